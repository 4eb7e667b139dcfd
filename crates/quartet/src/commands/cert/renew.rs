//! `quartet cert renew`: reissues certificates with a new expiry date, for the same holders and keys.

use clap::builder::ArgPredicate;

use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args;

use super::Issuance;
use crate::certificate::authority::Authority;
use crate::certificate::description;
use crate::commands::init::written::WrittenCluster;

/// Extend the validity of certificates; holders and keys stay the same
///
/// A running node notices the new certificate by itself. Open connections stay open.
/// After `quartet cert rotate switch`, a client of the old CA gets a certificate of the new one, unless it is revoked.
///
/// Examples:
///   quartet cert renew --cluster quartet-cluster
///   quartet cert renew certs/node-1.pem
///   quartet cert renew certs/*.pem --days 90
#[derive(Args, Debug)]
#[command(verbatim_doc_comment, mut_arg("days", |days| days.default_value_if("cluster", ArgPredicate::IsPresent, "820")))]
pub(crate) struct Arguments {
    /// Certificates that this CA made, with their keys beside them
    #[arg(value_name = "FILE", required_unless_present = "cluster")]
    files: Vec<PathBuf>,
    /// Renew all node and operator certificates in this directory from `quartet init`, for 820 days unless --days is given
    #[arg(long, value_name = "DIR", conflicts_with_all = ["files", "dir"])]
    cluster: Option<PathBuf>,
    /// Host name or IP address to add to node certificates; may be repeated
    #[arg(long = "host", value_name = "HOST", value_parser = super::host)]
    hosts: Vec<String>,

    #[command(flatten)]
    issuance: Issuance,
}

pub(crate) fn run(arguments: &Arguments) -> anyhow::Result<ExitCode> {
    let Some(root) = &arguments.cluster else {
        renew(&Authority::open(&arguments.issuance.dir.dir)?, &arguments.files, arguments)?;
        return Ok(ExitCode::SUCCESS);
    };
    let cluster = WrittenCluster::open(root)?;
    renew(&cluster.authority()?, &cluster.certificates()?, arguments)?;
    cluster.hand_out()?;
    writeln!(anstream::stdout(), "{}", cluster.next_step())?;
    Ok(ExitCode::SUCCESS)
}

fn renew(authority: &Authority, files: &[PathBuf], arguments: &Arguments) -> anyhow::Result<()> {
    let mut out = anstream::stdout();
    for file in files {
        if file == authority.certificate() {
            writeln!(out, "{} is the CA itself, and is not changed", file.display())?;
            continue;
        }
        if !authority.renew(file, arguments.issuance.days, &arguments.hosts)? {
            writeln!(out, "{} is revoked, and gets no certificate of the new CA", file.display())?;
            continue;
        }
        writeln!(out, "{} is valid until {}", file.display(), description::end(file)?)?;
    }
    Ok(())
}
