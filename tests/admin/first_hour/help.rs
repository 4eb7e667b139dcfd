//! Tests the command-line help, and the suggestions for commands that do not exist.

use anyhow::{Result, ensure};
use quartet_tests::{LIMIT, quartet, story};

use crate::admin::first_hour::{at_terminal, fits, into_closed_pipe, says};

/// Returns the lines of the top-level help that list the commands in groups.
fn groups(help: &str) -> impl Iterator<Item = &str> {
    help.lines().skip_while(|line| *line != "Get started:").take_while(|line| *line != "Options:")
}

#[test]
fn top_level_help_groups_commands_and_lists_dev_pub_and_sub_first() -> Result<()> {
    story(LIMIT, async {
        for word in ["--help", "-h", "help"] {
            let help = quartet([word]).await?.expect_code(0)?.stdout;
            let first = groups(&help).filter_map(|line| line.strip_prefix("  ")?.split(' ').next());
            ensure!(first.filter(|name| !name.is_empty()).take(3).eq(["dev", "pub", "sub"]), "{help}");
            says(&help, &["\nControl access:\n", "--version"])?;
        }
        Ok(())
    })
}

#[test]
fn the_help_of_every_command_fits_80_columns() -> Result<()> {
    story(LIMIT, async {
        let (mut commands, mut seen) = (vec![String::new()], 0);
        while let Some(command) = commands.pop() {
            let help = quartet(format!("{command} --help").split_whitespace()).await?.expect_code(0)?.stdout;
            fits(&help, 80)?;
            fits(&quartet(format!("{command} -h").split_whitespace()).await?.stdout, 80)?;
            let section = |name: &'static str| {
                help.lines().skip_while(move |line| *line != name).skip(1).take_while(|line| !line.is_empty())
            };
            // An example that wraps onto a second line needs a backslash, or it could not be pasted into a shell.
            for example in section("Examples:").collect::<Vec<_>>().join("\n").replace("\\\n", "").lines() {
                ensure!(
                    example.contains("quartet ") || example.starts_with("  #"),
                    "{example:?} in:\n{help}"
                );
            }
            let listed = match command.is_empty() {
                true => Vec::from_iter(groups(&help)),
                false => Vec::from_iter(section("Commands:")),
            };
            let names = listed.into_iter().filter_map(|line| line.strip_prefix("  ")?.split(' ').next());
            commands.extend(
                names.filter(|name| !["", "help"].contains(name)).map(|name| format!("{command} {name}")),
            );
            seen += 1;
        }
        ensure!(seen > 60, "only {seen} commands were found");
        for columns in [60, 200] {
            fits(
                &at_terminal(columns, "", &["help", "link", "add"]).await?.expect_code(0)?.stdout,
                columns.min(80),
            )?;
            fits(&at_terminal(columns, "", &[]).await?.expect_code(2)?.stdout, columns.min(80))?;
        }
        Ok(())
    })
}

#[test]
fn unknown_or_misspelled_commands_get_a_suggestion() -> Result<()> {
    story(LIMIT, async {
        for (guess, answer) in [
            ("start", "'quartet dev'"),
            ("users", "'quartet user list'"),
            ("clients", "'quartet client list'"),
            ("link delete x", "dismiss, rebirth, remove"),
            ("doctr", "'doctor'"),
            ("subscription list --access", "--access <TOPIC>"),
        ] {
            says(&quartet(guess.split(' ')).await?.expect_code(2)?.stderr, &[answer])?;
        }
        Ok(())
    })
}

#[test]
fn commands_succeed_when_their_output_pipe_is_closed() -> Result<()> {
    story(LIMIT, async {
        for words in
            [["completions", "bash"], ["completions", "zsh"], ["config", "reference"], ["dev", "--help"]]
        {
            let status = into_closed_pipe(&words)?.wait().await?;
            ensure!(status.success(), "{words:?}: {status}");
        }
        Ok(())
    })
}
