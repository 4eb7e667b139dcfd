//! `quartet cert revoke`: adds certificates to the CA's revocation list.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::Args;

use super::AuthorityDir;
use crate::certificate::authority::{Authority, PREVIOUS};
use crate::commands::init::written::WrittenCluster;

/// Revoke certificates before they expire: listeners with this CA's revocation list refuse them
///
/// The list is authority.crl beside authority.pem. Copy it to each node and set client_revocation_list
/// there; a running node notices a new list by itself. Without a NAME the list is written unchanged;
/// the first one is empty. In a directory of `quartet init`, each node's directory gets the list too.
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
    let file = |name: &String| match Path::new(name) {
        file if file.is_file() => file.to_owned(),
        _ => dir.join(format!("{name}.pem")),
    };
    let files: Vec<PathBuf> = arguments.names.iter().map(file).collect();
    let dir = &directory_with_all_lists(dir)?;
    let revoked = Authority::open(dir)?.revoke(&files)?;
    let cluster = WrittenCluster::around(dir);
    cluster.iter().try_for_each(WrittenCluster::hand_out)?;
    writeln!(
        anstream::stdout(),
        "{list} has {count} revoked certificates now\n\
         copy it to each node; its listeners need client_revocation_list = \"{list}\"\n\
         a node disconnects their clients within ten seconds; the list has no effect between nodes",
        list = revoked.list.display(),
        count = revoked.count,
    )?;
    if let Some(cluster) = cluster {
        writeln!(anstream::stdout(), "The nodes' directories have the list. {}", cluster.next_step())?;
    }
    Ok(ExitCode::SUCCESS)
}

/// Returns the new CA's directory if `dir` holds the previous CA and that is still trusted, and otherwise `dir`. The nodes need the new
/// CA's revocation file, which has the lists of both.
fn directory_with_all_lists(dir: &Path) -> anyhow::Result<PathBuf> {
    let above = dir.parent().filter(|_| dir.ends_with(PREVIOUS));
    Ok(match above {
        Some(above) if Authority::open(dir)?.is_in(&above.join("authority.pem"))? => above.to_owned(),
        _ => dir.to_owned(),
    })
}
