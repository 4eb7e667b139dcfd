//! `quartet cert revoke`.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::Args;

use super::AuthorityDir;
use crate::certificate::authority::Authority;

/// Revoke certificates before they expire: listeners with this CA's revocation list refuse them
///
/// The list is authority.crl beside authority.pem. Copy it to each node and set client_revocation_list
/// there; a running node notices a new list by itself. Without a NAME the list is written unchanged;
/// the first one is empty.
///
/// Examples:
///   quartet cert revoke press-7
///   quartet cert revoke certs/press-7.pem certs/press-8.pem
#[derive(Args, Debug)]
#[command(verbatim_doc_comment)]
pub(crate) struct Arguments {
    /// Certificates of this CA to revoke, by holder name or by file
    #[arg(value_name = "NAME")]
    names: Vec<String>,

    #[command(flatten)]
    dir: AuthorityDir,
}

pub(crate) fn run(arguments: &Arguments) -> anyhow::Result<ExitCode> {
    let dir = &arguments.dir.dir;
    let authority = Authority::open(dir)?;
    let file = |name: &String| match Path::new(name) {
        file if file.is_file() => file.to_owned(),
        _ => dir.join(format!("{name}.pem")),
    };
    let files: Vec<PathBuf> = arguments.names.iter().map(file).collect();
    let revoked = authority.revoke(&files)?;
    writeln!(
        anstream::stdout(),
        "{list} has {count} revoked certificates now\n\
         copy it to each node; its listeners need client_revocation_list = \"{list}\"\n\
         connected clients stay connected until quartet client kick CLIENT-ID; the list has no effect between nodes",
        list = revoked.list.display(),
        count = revoked.count,
    )?;
    Ok(ExitCode::SUCCESS)
}
