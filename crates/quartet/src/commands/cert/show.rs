//! `quartet cert show`: prints the holder, the uses and the validity of certificates.

use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::anyhow;
use clap::Args;
use quartet_text_file as text_file;

use crate::certificate::description;

/// Show certificates: their holder, what Quartet can use them for, and when they expire
#[derive(Args, Debug)]
pub(crate) struct Arguments {
    /// Certificates in PEM
    #[arg(value_name = "FILE", required = true)]
    files: Vec<PathBuf>,
}

/// Largest file that is read, in bytes: four times the size of all CAs that browsers trust.
const LARGEST: u64 = 1 << 20;

pub(crate) fn run(arguments: &Arguments) -> anyhow::Result<ExitCode> {
    let mut out = anstream::stdout();
    for file in &arguments.files {
        let text = text_file::read_pem(file, LARGEST).map_err(|fault| anyhow!(fault.at(file)))?;
        for description in description::of_file(file, &text)? {
            write!(out, "{}\n{description}", file.display())?;
        }
    }
    Ok(ExitCode::SUCCESS)
}
