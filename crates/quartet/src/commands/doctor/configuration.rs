//! Checks the configuration and the files that it names. A fault here does not stop the other checks.

use std::path::Path;

use quartet_configuration::{Config, Overrides};

use super::finding::{Finding, Severity};

const WHAT: &str = "configuration";

/// The single-node configuration that the checks use if there is no configuration file.
const ONE_NODE: &str = r#"
node = { name = "node-1", data_dir = "." }
listener = [{ address = "127.0.0.1:1883", anonymous = "allow" }]
cluster = { address = "127.0.0.1:2883", seeds = ["node-1=127.0.0.1:2883"] }
"#;

/// Checks the configuration file. Returns as much of the configuration as can be read, and the findings.
pub(super) fn check(
    file: Option<&Path>,
    overrides: Overrides,
) -> anyhow::Result<(Option<Config>, Vec<Finding>)> {
    let Some(file) = file else {
        let found = "there is none; the checks are for one node in this directory";
        let finding = Finding::new(WHAT, Severity::Unknown, found, "name yours with --config FILE");
        return Ok((Some(Config::read(Path::new("defaults"), ONE_NODE, overrides)?), vec![finding]));
    };
    let (config, mut faults) = Config::examine(file, overrides);
    faults.extend(config.iter().flat_map(Config::faults_of_access_files).map(|(_, fault)| fault));
    // These findings need no separate remedy, because each error text already ends with one.
    let mut findings: Vec<_> =
        faults.into_iter().map(|fault| Finding::new(WHAT, Severity::Bad, fault, "")).collect();
    if findings.is_empty() {
        findings.push(Finding::good(WHAT, file.display().to_string()));
    }
    if config.is_none() {
        let what = "open files, disk, certificates, ports, peers";
        findings.push(Finding::new(
            what,
            Severity::Unknown,
            "not checked",
            "correct the configuration first",
        ));
    }
    Ok((config, findings))
}
