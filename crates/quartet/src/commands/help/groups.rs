//! Lists the commands of `quartet --help` in groups. clap has only one heading for all commands.

use clap::Command;

use crate::commands::terminal::wrap;

/// Each heading with its commands, the commonest first.
const GROUPS: &[(&str, &[&str])] = &[
    ("Get started", &["dev", "pub", "sub", "status", "why"]),
    ("Look at clients and messages", &["client", "subscription", "retained", "trace", "rr"]),
    ("Control access", &["user", "acl", "cert", "token", "tenant", "ban", "passwd", "audit"]),
    ("Store and forward messages", &["stream", "queue", "link", "delayed", "dead-letters", "backlog"]),
    (
        "Set up and run a node",
        &["init", "server", "config", "doctor", "reload", "drain", "healthcheck", "import"],
    ),
    ("Operate a cluster", &["cluster", "settings", "apply", "export", "backup", "site", "log"]),
    ("Test a broker", &["bench", "chaos"]),
    ("Get help", &["help", "completions", "man"]),
];

/// Replaces the list of subcommands in the help of `root` with the grouped list. `Command::build` must have been called on `root`.
pub(super) fn grouped(root: Command, width: usize) -> Command {
    let (header, literal) = (*root.get_styles().get_header(), *root.get_styles().get_literal());
    let longest = root.get_subcommands().map(|command| command.get_name().len()).max().unwrap_or(0);
    // The descriptions begin after the longest name, with two spaces on each side of it.
    let indent = " ".repeat(longest + 4);
    let mut template = "{about-with-newline}\n{usage-heading} {usage}\n".to_owned();
    for (heading, names) in GROUPS {
        template += &format!("\n{header}{heading}:{header:#}\n");
        for command in names.iter().filter_map(|name| root.find_subcommand(name)) {
            let about = command.get_about().map(ToString::to_string).unwrap_or_default();
            let about = wrap(&about, width - indent.len()).join(&format!("\n{indent}"));
            template += &format!("  {literal}{:longest$}{literal:#}  {about}\n", command.get_name());
        }
    }
    root.help_template(format!("{template}\n{header}Options:{header:#}\n{{options}}"))
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    #[test]
    fn each_command_is_in_exactly_one_help_group() {
        let mut root = crate::commands::Arguments::command();
        root.build();
        let mut commands = Vec::from_iter(
            root.get_subcommands().filter(|command| !command.is_hide_set()).map(Command::get_name),
        );
        let mut grouped = Vec::from_iter(GROUPS.iter().flat_map(|(_, names)| names.iter().copied()));
        commands.sort_unstable();
        grouped.sort_unstable();
        assert_eq!(commands, grouped);
    }
}
