//! `quartet completions`: prints a tab-completion script for a shell.

use std::io::Write;
use std::process::ExitCode;

use clap::{Args, CommandFactory};
use clap_complete::Shell;

/// Print a shell completion script
///
/// Examples:
///   source <(quartet completions bash)
///   quartet completions zsh > ~/.zfunc/_quartet        (a directory in $fpath)
///   quartet completions fish > ~/.config/fish/completions/quartet.fish
#[derive(Args, Debug)]
#[command(verbatim_doc_comment)]
pub(crate) struct Arguments {
    /// Name of the shell
    shell: Shell,
}

pub(crate) fn run(arguments: &Arguments) -> anyhow::Result<ExitCode> {
    let mut command = super::Arguments::command();
    // Generate into a buffer, because the generator panics on a write error such as a closed pipe.
    let mut script = Vec::new();
    clap_complete::generate(arguments.shell, &mut command, "quartet", &mut script);
    std::io::stdout().write_all(&script)?;
    Ok(ExitCode::SUCCESS)
}
