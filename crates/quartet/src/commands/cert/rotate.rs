//! `quartet cert rotate`: replaces a cluster's CA in three steps, without an outage.

use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Args, ValueEnum};

use crate::commands::init::written::WrittenCluster;

/// Replace the CA that `quartet init` created, in three steps, without an outage
///
/// After each step, copy the files to all nodes, as the command says. Any step may be run again.
/// If there is a revocation list, certs/authority.crl gets one for each trusted CA.
///
/// Examples:
///   quartet cert rotate add --cluster quartet-cluster
#[derive(Args, Debug)]
#[command(verbatim_doc_comment)]
pub(crate) struct Arguments {
    /// The step to run
    step: Step,
    /// The directory that `quartet init` has written
    #[arg(long, value_name = "DIR", default_value = "quartet-cluster")]
    cluster: PathBuf,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Step {
    /// Make a new CA, and trust both
    Add,
    /// Give nodes and operators new keys, with certificates of the new CA
    Switch,
    /// Stop trusting the old CA
    Finish,
}

pub(crate) fn run(arguments: &Arguments) -> anyhow::Result<ExitCode> {
    let cluster = WrittenCluster::open(&arguments.cluster)?;
    let then = match arguments.step {
        Step::Add => cluster.add_authority().map(|()| {
            "certs/authority.pem has both CAs. Give it to all devices and operators before the step \
             switch."
        }),
        Step::Switch => cluster.switch_authority().map(|()| {
            "The new CA signs. Whoever logs in with a certificate needs a new one before the step \
             finish: quartet cert renew FILE makes it."
        }),
        Step::Finish => cluster
            .drop_old_authority()
            .map(|()| "certs/authority.pem has only the new CA. The old one is in certs/previous."),
    }?;
    cluster.hand_out()?;
    writeln!(anstream::stdout(), "{then}\n{}", cluster.next_step())?;
    Ok(ExitCode::SUCCESS)
}
