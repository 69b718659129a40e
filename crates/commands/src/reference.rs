//! The reference of all commands in `docs/cli.md`: written from their definitions. Only the examples are edited on the page.
//!
//! The tests of the pages run the examples, one after the other, as the marks say.

use crate::command;
use clap::{Arg, Command};
use std::{env, fs};

const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/cli.md");
const BEGIN: &str = "<!-- commands: written by a test -->\n";
const END: &str = "<!-- end of commands -->\n";

/// Headings of flags that many commands have, which are described once.
const SHARED: [&str; 2] = ["Connection", "Output"];

/// The heading of flags that are keys of the configuration.
const KEYS: &str = "Configuration";

/// The commands that run without a subcommand, in order.
fn leaves<'a>(command: &'a Command, path: &str, found: &mut Vec<(String, &'a Command)>) {
    for below in command
        .get_subcommands()
        .filter(|it| it.get_name() != "help" && !it.is_hide_set())
    {
        let path = format!("{path} {}", below.get_name());
        if !below.is_subcommand_required_set() {
            found.push((path.trim().to_owned(), below));
        }
        leaves(below, &path, found);
    }
}

fn is_under(arg: &Arg, headings: &[&str]) -> bool {
    let heading = arg.get_help_heading();
    heading.is_some_and(|heading| headings.contains(&heading))
}

/// A table of arguments and flags; empty if there are none.
fn table<'a>(arguments: impl Iterator<Item = &'a Arg>) -> String {
    let rows = arguments.filter(|it| it.get_id() != "help" && !it.is_hide_set());
    let rows: String = rows.map(row).collect();
    if rows.is_empty() {
        return rows;
    }
    format!("| argument | description |\n|---|---|\n{rows}\n")
}

/// A text with the full stop that help leaves out.
fn sentence(text: &str) -> String {
    match text.ends_with('.') {
        true => text.to_owned(),
        false => format!("{text}."),
    }
}

fn row(arg: &Arg) -> String {
    let help = arg.get_long_help().or(arg.get_help());
    let help = help.map(ToString::to_string).unwrap_or_default();
    let mut meaning = sentence(&help.split_whitespace().collect::<Vec<_>>().join(" "));
    let values = arg.get_possible_values();
    if !values.is_empty() && arg.get_action().takes_values() {
        let names = values.iter().map(|it| format!("`{}`", it.get_name()));
        meaning.push_str(&format!(
            " One of {}.",
            names.collect::<Vec<_>>().join(", ")
        ));
    }
    let defaults = arg
        .get_default_values()
        .iter()
        .map(|it| it.to_string_lossy());
    let default = defaults.collect::<Vec<_>>().join(",");
    if !default.is_empty() && arg.get_action().takes_values() {
        meaning.push_str(&format!(" Default: `{default}`."));
    }
    for alias in arg.get_visible_aliases().unwrap_or_default() {
        meaning.push_str(&format!(" Alias: `--{alias}`."));
    }
    if let Some(variable) = arg.get_env() {
        meaning.push_str(&format!(
            " Environment variable: `{}`.",
            variable.to_string_lossy()
        ));
    }
    let name = arg.to_string().replace('|', "\\|");
    format!("| `{name}` | {} |\n", meaning.replace('|', "\\|"))
}

/// The code block that ends the section of a command on the page.
fn example<'a>(page: &'a str, name: &str) -> Option<&'a str> {
    let (_, following) = page.split_once(&format!("## hikyaku {name}\n"))?;
    let section = following.split("## hikyaku ").next()?;
    Some(section[section.find("```sh ")?..].trim_end())
}

/// The part of the page that is written from the definitions, with the examples that `shown` has.
fn reference(shown: &str) -> String {
    let mut all = command();
    all.build();
    let mut commands = Vec::new();
    leaves(&all, "", &mut commands);
    let (_, queue_list) = commands
        .iter()
        .find(|(name, _)| name == "queue list")
        .unwrap();
    let mut text = "## Common flags\n\n".to_owned();
    text.push_str(&table(
        queue_list
            .get_arguments()
            .filter(|it| is_under(it, &SHARED)),
    ));
    for (name, command) in &commands {
        let example = example(shown, name).unwrap_or_else(|| {
            panic!("docs/cli.md needs the heading `## hikyaku {name}` with an example")
        });
        let about = command.get_long_about().or(command.get_about()).unwrap();
        let about = sentence(&about.to_string());
        text.push_str(&format!("## hikyaku {name}\n\n{about}\n\n"));
        for alias in command.get_visible_aliases() {
            text.push_str(&format!("Alias: `{alias}`.\n\n"));
        }
        let own = |arg: &&Arg| !is_under(arg, &SHARED) && !is_under(arg, &[KEYS]);
        text.push_str(&table(command.get_arguments().filter(own)));
        if command.get_arguments().any(|arg| is_under(arg, &[KEYS])) {
            text.push_str("Every [configuration key](configuration.md) is also a flag.\n\n");
        }
        text.push_str(&format!("{example}\n\n"));
    }
    text
}

#[test]
fn the_page_has_every_command_with_an_example() {
    let page = fs::read_to_string(PAGE).unwrap();
    let (before, rest) = page.split_once(BEGIN).unwrap();
    let (shown, after) = rest.split_once(END).unwrap();
    let reference = reference(shown);
    if env::var_os("HIKYAKU_REGENERATE").is_some() {
        fs::write(PAGE, [before, BEGIN, &reference, END, after].concat()).unwrap();
        return;
    }
    for (shown, is) in shown.lines().zip(reference.lines()) {
        assert_eq!(shown, is, "HIKYAKU_REGENERATE=1 writes docs/cli.md");
    }
    assert_eq!(shown, reference, "HIKYAKU_REGENERATE=1 writes docs/cli.md");
}
