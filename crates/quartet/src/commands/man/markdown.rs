//! `docs/commands.md`: every command with its arguments and flags, made from clap's description of them.

use std::collections::BTreeSet;

use clap::{Arg, ArgAction, Args, Command, CommandFactory, Id};

use crate::commands::Arguments;
use crate::commands::connect_flags::ConnectFlags;
use crate::commands::target::Target;

const HEAD: &str = "\
# Commands

Made by `quartet man --markdown docs` from the program itself; a test checks that it is up to date.

`quartet COMMAND --help` says more about a command, with examples. All commands take `-h` and `--help`; `pub` and `sub` only `--help`.

A span of time is a whole number and `ms`, `s`, `min` (or `m`), `h` or `d`, as in the configuration. A flag of SECONDS also takes a number alone.

Exit codes: 0, it is done, or the answer is yes; 1, it is not done, or the answer is no (standard error says why); 2, the command line is wrong.
`quartet cluster status` ends with 0 if the cluster is healthy, 1 if it is degraded, and 2 if it acknowledges nothing. `quartet chaos` also ends with 2
if it cannot run.
";

/// Flags that many commands have, which the page describes once: heading, meaning, and the flags.
type SharedFlags = (&'static str, &'static str, Command);

pub(super) fn page() -> String {
    let shared: [SharedFlags; 2] = [
        (
            "Cluster flags",
            "They say which cluster a command is for, and how to log in to it.",
            Target::augment_args(Command::new("cluster")),
        ),
        (
            "Connection flags",
            "They say which broker `quartet pub` and `quartet sub` connect to, and as which client.",
            ConnectFlags::augment_args(Command::new("connection")),
        ),
    ];
    let mut text = HEAD.to_owned();
    for (heading, meaning, flags) in &shared {
        text += &format!("\n## {heading}\n\n{meaning}\n{}", table(flags.get_arguments()));
    }
    let mut quartet = Arguments::command();
    quartet.build();
    for command in quartet.get_subcommands_mut() {
        describe(&mut text, "##", command, &shared);
    }
    text
}

/// Appends the Markdown section of a command and of each of its subcommands.
fn describe(text: &mut String, level: &str, command: &mut Command, shared: &[SharedFlags]) {
    if command.get_name() == "help" {
        return;
    }
    let name = command.get_bin_name().unwrap_or_default();
    let about = command.get_about().map(ToString::to_string).unwrap_or_default();
    *text += &format!("\n{level} `{name}`\n\n{about}.\n");
    if !command.is_subcommand_required_set() {
        let usage = command.render_usage().to_string();
        let usage = usage.trim_start_matches("Usage:").lines().map(|line| format!("`{}`", line.trim()));
        *text += &format!("\n{}", usage.collect::<Vec<_>>().join(" or "));
        let ids = |command: &Command| -> BTreeSet<Id> {
            command.get_arguments().map(|argument| argument.get_id().clone()).collect()
        };
        let own = ids(command);
        let shared = shared.iter().map(|(heading, _, flags)| (heading.to_lowercase(), ids(flags)));
        let (heading, shared) = shared.into_iter().find(|(_, ids)| ids.is_subset(&own)).unwrap_or_default();
        if !heading.is_empty() {
            *text += &format!(", with the [{heading}](#{})", heading.replace(' ', "-"));
        }
        let own = command.get_arguments().filter(|argument| !shared.contains(argument.get_id()));
        *text += &format!("\n{}", table(own));
    }
    for command in command.get_subcommands_mut() {
        describe(text, "###", command, shared);
    }
}

/// A Markdown table with a row for each visible argument; empty if there is none.
fn table<'a>(arguments: impl Iterator<Item = &'a Arg>) -> String {
    let is_help = |argument: &Arg| matches!(argument.get_action(), ArgAction::Help | ArgAction::Version);
    let rows: String = arguments.filter(|one| !one.is_hide_set() && !is_help(one)).map(row).collect();
    if rows.is_empty() { rows } else { format!("\n| Argument | Meaning | Default |\n|---|---|---|\n{rows}") }
}

fn row(argument: &Arg) -> String {
    let takes_value = argument.get_action().takes_values();
    let short = argument.get_short().map(|short| format!("-{short}"));
    let long = argument.get_long().map(|long| format!("--{long}"));
    let mut name = short.into_iter().chain(long).collect::<Vec<_>>().join(", ");
    let help = argument.get_long_help().or(argument.get_help()).map(ToString::to_string).unwrap_or_default();
    // A default that clap does not know is written in the help text as `[default: …]`. Move it to the column of defaults.
    let (help, described) = help.split_once(" [default: ").unwrap_or((&help, ""));
    let mut help = help.replace("\n\n", ". ").replace('\n', " ");
    let mut defaults = vec![described.trim_end_matches(']').to_owned()];
    if takes_value {
        name = format!("{name} {}", argument.get_value_names().unwrap_or_default().join(" "));
        let values = argument.get_possible_values();
        let values: Vec<_> = values.iter().map(|value| format!("`{}`", value.get_name())).collect();
        if !values.is_empty() {
            help += &format!(": {}", values.join(", "));
        }
        if !argument.is_hide_default_value_set() {
            let values = argument.get_default_values().iter();
            defaults.extend(values.map(|value| format!("`{}`", value.to_string_lossy())));
        }
        defaults.extend(argument.get_env().map(|name| format!("environment `{}`", name.to_string_lossy())));
    }
    if argument.is_required_set() {
        defaults.push("required".to_owned());
    }
    defaults.retain(|default| !default.is_empty());
    let cells = [format!("`{}`", name.trim()), help, defaults.join(", ")];
    format!("| {} |\n", cells.map(|cell| cell.replace('|', "\\|")).join(" | "))
}

#[cfg(test)]
mod tests {
    #[test]
    fn docs_commands_md_matches_the_generated_page() {
        let (made, path) = (super::page(), "../../docs/commands.md");
        if std::env::var_os("QUARTET_BLESS").is_some() {
            std::fs::write(path, &made).expect("written");
        }
        let kept = std::fs::read_to_string(path).unwrap_or_default();
        assert!(kept == made, "write it with `quartet man --markdown docs`");
    }
}
