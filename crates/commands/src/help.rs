//! The top-level help, which groups the commands by task.

use clap::Command;

const GROUPS: [(&str, &str); 7] = [
    ("Run a server", "dev server config"),
    (
        "Define queues, topics and events",
        "queue topic bus schedule apply export",
    ),
    (
        "Work with messages",
        "send publish receive peek message worker outbox shovel",
    ),
    (
        "Manage tenants and access",
        "tenant plan key issuer iam-role token usage audit",
    ),
    (
        "Operate a cluster",
        "cluster node partition backup encryption volume",
    ),
    ("Diagnose and test", "doctor top version bench chaos"),
    ("Set up the shell", "context completion man"),
];

/// Replaces the list of commands in the help of `root`, because clap has no headings for subcommands.
pub fn group_commands(root: Command) -> Command {
    let (header, literal) = (
        *root.get_styles().get_header(),
        *root.get_styles().get_literal(),
    );
    let mut groups = Vec::new();
    for (task, names) in GROUPS {
        let mut group = format!("  {header}{}{header:#}\n", task.to_uppercase());
        for command in names
            .split(' ')
            .filter_map(|name| root.find_subcommand(name))
        {
            let (name, about) = (
                command.get_name(),
                command.get_about().cloned().unwrap_or_default(),
            );
            group.push_str(&format!("  {literal}{name:<12}{literal:#}{about}\n"));
        }
        groups.push(group);
    }
    root.help_template(format!(
        "{{about-with-newline}}\n{{usage-heading}} {{usage}}\n\n{header}Commands:{header:#}\n{}\n\
         {header}Options:{header:#}\n{{options}}\n",
        groups.join("\n")
    ))
}

#[cfg(test)]
mod tests {
    use crate::command;

    #[test]
    fn each_command_is_listed_once() {
        let help = command().render_help().to_string();
        for listed in command().get_subcommands() {
            let start = format!("  {} ", listed.get_name());
            let lines = help.lines().filter(|line| line.starts_with(&start));
            assert_eq!(lines.count(), usize::from(!listed.is_hide_set()), "{start}");
        }
    }

    #[test]
    fn the_first_line_is_that_of_the_readme() {
        let help = command().render_long_help().to_string();
        let first_line = help.lines().next().unwrap().replacen('A', " is a", 1);
        let readme = include_str!("../../../README.md");
        assert!(readme.contains(&format!("{first_line}.")), "{first_line}");
    }
}
