//! `quartet backup show`: verifies a backup file, and prints a summary of its contents.

use std::fs::File;
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::Context;
use clap::Args;
use quartet_replica::{BackupContents, BackupExaminer};

use super::progress::{expect_bytes, progress_bar};
use super::{STANDARD, describe};
use crate::commands::output::Output;

/// Check a backup, and print what is in it
///
/// Exit codes: 0 the backup is complete; 1 the file is damaged or is not a backup.
///
/// Examples:
///   quartet backup show monday.backup
#[derive(Args, Debug)]
#[command(verbatim_doc_comment)]
pub(crate) struct Arguments {
    /// Backup to read; - is standard input
    #[arg(value_name = "FILE")]
    file: PathBuf,

    #[command(flatten)]
    output: Output,
}

/// The size of the read buffer in bytes.
const READ: usize = 1 << 20;

pub(crate) fn run(arguments: &Arguments) -> anyhow::Result<ExitCode> {
    write!(anstream::stdout(), "{}", describe::summary(&examine(&arguments.file)?, arguments.output))?;
    Ok(ExitCode::SUCCESS)
}

/// Reads and checks all of a backup.
pub(crate) fn examine(file: &Path) -> anyhow::Result<BackupContents> {
    let mut from = open(file)?;
    let (mut examiner, mut buffer) = (BackupExaminer::default(), vec![0; READ]);
    loop {
        let read = from.read(&mut buffer).with_context(|| format!("reading {}", file.display()))?;
        if read == 0 {
            break;
        }
        examiner.push(&buffer[..read])?;
    }
    Ok(examiner.finish()?)
}

/// Opens a backup to be read once, with a progress bar.
pub(super) fn open(file: &Path) -> anyhow::Result<Box<dyn Read + Send>> {
    let progress = progress_bar("reading");
    if file.as_os_str() == STANDARD {
        return Ok(Box::new(progress.wrap_read(io::stdin())));
    }
    let from = File::open(file).with_context(|| format!("opening {}", file.display()))?;
    expect_bytes(&progress, from.metadata().map_or(0, |metadata| metadata.len()));
    Ok(Box::new(progress.wrap_read(from)))
}
