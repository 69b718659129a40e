//! Connection and output flags before the subcommand: `hikyaku --tenant shop queue list`.

use crate::connection::TenantArgs;
use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, Args, Command};
use std::ffi::OsString;

/// Flags that only some commands have. They are moved behind the subcommand, which then uses or rejects them.
const MOVED: [&str; 2] = ["tenant", "endpoint-url"];

/// `chaos` has flags of its own with these names, so they are moved for it too.
const MOVED_FOR_CHAOS: [&str; 2] = ["output", "ca-file"];

/// Adds the flags to the root command. They are not global there, so other commands do not inherit them.
pub fn add(root: Command) -> Command {
    let flags = TenantArgs::augment_args(Command::new("flags"));
    root.args(flags.get_arguments().cloned().map(|it| it.global(false)))
}

/// Moves the leading flags in [`MOVED`] to the end of the options.
pub fn reorder(root: &Command, arguments: impl Iterator<Item = OsString>) -> Vec<OsString> {
    let mut rest = arguments.peekable();
    let mut kept = Vec::from_iter(rest.next());
    let mut leading: Vec<(&str, Vec<OsString>)> = Vec::new();
    while let Some((flag, words)) = rest
        .peek()
        .and_then(|word| find(root, &word.to_string_lossy()))
    {
        leading.push((
            flag.get_long().unwrap_or_default(),
            rest.by_ref().take(words).collect(),
        ));
    }
    let is_chaos = rest.peek().is_some_and(|command| command == "chaos");
    let mut moved = Vec::new();
    for (name, words) in leading {
        let is_moved = MOVED.contains(&name) || (is_chaos && MOVED_FOR_CHAOS.contains(&name));
        if is_moved { &mut moved } else { &mut kept }.extend(words);
    }
    kept.extend(rest);
    let end = kept.iter().position(|it| it == "--").unwrap_or(kept.len());
    kept.splice(end..end, moved);
    kept
}

/// The flag that a word starts, and its number of words including the value.
fn find<'a>(root: &'a Command, word: &str) -> Option<(&'a Arg, usize)> {
    root.get_arguments().find_map(|flag| {
        let attached = match word.strip_prefix("--") {
            Some(long) => long
                .strip_prefix(flag.get_long()?)
                .filter(|rest| rest.is_empty() || rest.starts_with('='))?,
            None => word.strip_prefix('-')?.strip_prefix(flag.get_short()?)?,
        };
        let value_follows = attached.is_empty() && flag.get_action().takes_values();
        Some((flag, 1 + usize::from(value_follows)))
    })
}

/// A warning if a leading flag selects a cluster for a command that ignores it, such as `bench`.
pub fn ignored(root: &Command, matches: &ArgMatches) -> Option<String> {
    let name = matches.subcommand_name()?;
    let command = root.find_subcommand(name)?;
    let flag = ["context", "admin"].into_iter().find(|id| {
        matches.value_source(id) == Some(ValueSource::CommandLine) && !has_flag(command, id)
    })?;
    Some(format!("warning: `hikyaku {name}` ignores --{flag}"))
}

fn has_flag(command: &Command, id: &str) -> bool {
    command.get_arguments().any(|it| it.get_id() == id)
        || command.get_subcommands().any(|it| has_flag(it, id))
}
