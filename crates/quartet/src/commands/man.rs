//! `quartet man`: the descriptions of all commands, as manual pages or as one page in Markdown.

mod markdown;

use std::fs;
use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::Context;
use clap::{Args, CommandFactory};

/// Write manual pages: one for quartet, and one for each command
///
/// Examples:
///   quartet man ~/.local/share/man/man1 && man quartet-server
#[derive(Args, Debug)]
#[command(verbatim_doc_comment)]
pub(crate) struct Arguments {
    /// Directory to write them to; it is created if it does not exist
    #[arg(value_name = "DIR")]
    directory: PathBuf,

    /// Write one page in Markdown instead, commands.md, as in docs/
    #[arg(long, hide = true)]
    markdown: bool,
}

pub(crate) fn run(arguments: &Arguments) -> anyhow::Result<ExitCode> {
    let directory = &arguments.directory;
    let written = fs::create_dir_all(directory).and_then(|()| match arguments.markdown {
        true => fs::write(directory.join("commands.md"), markdown::page()),
        false => clap_mangen::generate_to(super::Arguments::command(), directory),
    });
    written.with_context(|| format!("{}: the pages cannot be written there", directory.display()))?;
    writeln!(anstream::stdout(), "manual pages are in {}", directory.display())?;
    Ok(ExitCode::SUCCESS)
}
