//! `quartet doctor`: checks whether this machine can run a node. Each check has its own file, and reports what it found and what to do
//! about it.

mod certificates;
mod clock;
mod configuration;
mod disk;
mod files;
mod finding;
mod peers;
mod ports;
mod protections;
mod secrets;
mod user;

use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args;
use quartet_configuration::{Config, Overrides};

use super::config_file;
use super::output::Output;
use crate::{system, test_aids};
use finding::{Finding, Severity};

/// Check whether this machine is fit to run a node with this configuration
///
/// It checks the configuration and its files, the clock, the open file limit, the disk (synced writes, for a
/// second), certificates, ports, and the other nodes, and reports all findings at once. Run it as the node's
/// user, before the first start or while the node runs. If run as root, it checks as the owner of
/// node.data_dir. It changes nothing.
///
/// Notes list each protection that is off: queues that drop nothing, the ACL, backups, and limits for clients.
///
/// Exit codes: 0 all is well, even with notes; 1 something should be fixed, or the configuration is wrong.
///
/// Examples:
///   sudo -u quartet quartet doctor
///   quartet doctor --config quartet.toml
#[derive(Args, Debug)]
#[command(verbatim_doc_comment)]
pub(crate) struct Arguments {
    /// The same as --config FILE
    #[arg(value_name = "FILE", conflicts_with = "config")]
    file: Option<PathBuf>,

    /// Configuration file of the node; its environment variables are used too [default: the file in QUARTET_CONFIG, else
    /// /etc/quartet/quartet.toml, else node-1 of ./quartet-dev]
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,

    /// Override a setting of the file and the environment, such as limits.maximum_connections=100000
    #[arg(long, value_name = "SECTION.KEY=VALUE")]
    set: Vec<String>,

    #[command(flatten)]
    output: Output,
}

pub(crate) async fn run(arguments: Arguments) -> anyhow::Result<ExitCode> {
    let file = config_file::find(arguments.file.or(arguments.config).as_deref())?
        .or_else(config_file::of_local_cluster);
    let overrides = || Overrides::of_process(&arguments.set);
    let mut findings = vec![clock::check()];
    findings
        .extend(system::CAVEAT.map(|(found, remedy)| Finding::new("system", Severity::Poor, found, remedy)));
    let mut holders = ports::Holders::default();
    if let Some(config) = file.as_deref().and_then(|file| Config::examine(file, overrides()).0) {
        holders = ports::Holders::of(&config);
        findings.push(user::become_that_of_the_node(&config));
    }
    let (config, of_configuration) = configuration::check(file.as_deref(), overrides())?;
    if let Some(config) = &config {
        findings.extend([files::check(config), disk::room(config), disk::speed(config)]);
        findings.extend(certificates::check(config));
        findings.extend(secrets::check(config));
        findings.extend(ports::check(config, &holders).await);
        let (peers, protections) = tokio::join!(peers::check(config), protections::check(config));
        findings.extend(peers);
        findings.extend(protections);
    }
    findings.extend(of_configuration);
    findings.extend(
        test_aids::switches()
            .map(|found| Finding::new("environment", Severity::Poor, found, test_aids::REMEDY)),
    );
    let mut out = anstream::stdout().lock();
    if arguments.output.json {
        let all: Vec<_> = findings.iter().map(Finding::json).collect();
        writeln!(out, "{:#}", serde_json::Value::from(all))?;
    } else {
        findings.iter().try_for_each(|finding| write!(out, "{finding}"))?;
    }
    let faulty = findings.iter().any(|finding| matches!(finding.severity, Severity::Poor | Severity::Bad));
    Ok(if faulty { ExitCode::FAILURE } else { ExitCode::SUCCESS })
}
