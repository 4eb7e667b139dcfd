//! `quartet cert renew`.

use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args;

use super::Issuance;
use crate::certificate::authority::Authority;
use crate::certificate::description;

/// Extend the validity of certificates; holders and keys stay the same
///
/// A running node notices the new certificate by itself. Open connections stay open.
///
/// Examples:
///   quartet cert renew certs/node-1.pem
///   quartet cert renew certs/*.pem --days 90
#[derive(Args, Debug)]
#[command(verbatim_doc_comment)]
pub(crate) struct Arguments {
    /// Certificates that this authority made, with their keys beside them
    #[arg(value_name = "FILE", required = true)]
    files: Vec<PathBuf>,

    #[command(flatten)]
    issuance: Issuance,
}

pub(crate) fn run(arguments: &Arguments) -> anyhow::Result<ExitCode> {
    let authority = Authority::open(&arguments.issuance.dir.dir)?;
    let mut out = anstream::stdout();
    for file in &arguments.files {
        if file == authority.certificate() {
            writeln!(out, "{} is the authority itself, and is not changed", file.display())?;
            continue;
        }
        authority.renew(file, arguments.issuance.days)?;
        writeln!(out, "{} is valid until {}", file.display(), description::end(file)?)?;
    }
    Ok(ExitCode::SUCCESS)
}
