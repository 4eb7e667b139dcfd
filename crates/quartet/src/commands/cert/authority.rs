//! `quartet cert authority`: creates the certificate and the key of a private CA.

use std::io::Write;
use std::process::ExitCode;

use clap::Args;

use super::AuthorityDir;
use crate::certificate::authority::Authority;
use crate::certificate::description;

/// Make a private CA, which signs the certificates of nodes, operators and clients
///
/// Its key (authority.key) stays on this machine. Anybody who has it can join every cluster that trusts
/// authority.pem. The key is not encrypted: protect it like a password.
///
/// Examples:
///   quartet cert authority
///   quartet cert node node-1
///   quartet cert operator alice
#[derive(Args, Debug)]
#[command(verbatim_doc_comment)]
pub(crate) struct Arguments {
    #[command(flatten)]
    dir: AuthorityDir,

    /// Number of days that the CA is valid; the certificates that it signs stop working when it expires
    #[arg(long, value_name = "DAYS", default_value_t = 3650, value_parser = clap::value_parser!(u32).range(1..=36_500))]
    days: u32,
}

pub(crate) fn run(arguments: &Arguments) -> anyhow::Result<ExitCode> {
    let dir = &arguments.dir.dir;
    let pair = Authority::make(dir, arguments.days)?;
    let (certificate, key) = (pair.certificate.display(), pair.key.display());
    writeln!(
        anstream::stdout(),
        "made {certificate}, a CA until {}, and its key\n\
         copy {certificate} to every node and operator; keep {key} here, and private\n\
         next, for each node and each operator:\n  quartet cert node NAME --dir {dir}\n  quartet cert operator NAME \
         --dir {dir}",
        description::end(&pair.certificate)?,
        dir = dir.display(),
    )?;
    Ok(ExitCode::SUCCESS)
}
