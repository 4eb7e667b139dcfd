//! The instructions that `quartet init --add-node` prints. In their order, no step raises an alarm or sends clients to a node too early.

use std::fmt::{self, Write};
use std::path::Path;

use super::Growth;
use crate::commands::init::next_steps::install_commands;
use crate::commands::init::plan::TARGETS_FILE;
use crate::commands::init::written::read;
use crate::commands::shell::quoted;

pub(super) fn for_machines(growth: &Growth<'_>, has_package: bool) -> Result<String, fmt::Error> {
    let Growth { root, old, new, balancers, .. } = growth;
    let mut out = beginning(growth)?;
    let package = if has_package { "" } else { "the package and then " };
    writeln!(out, "\nOpen the same ports as for the other nodes. Install {package}the new nodes:")?;
    for file in new {
        writeln!(out, "{}", install_commands(root, &file.node.name, &file.node.host))?;
    }
    writeln!(out, "\nGive the other nodes the new seeds. None restarts:")?;
    for file in old {
        let name = file.directory().file_name().unwrap_or_default().to_string_lossy();
        writeln!(
            out,
            "{}\n  ssh {} sudo quartet reload",
            install_commands(root, &name, &file.node.host),
            file.node.host
        )?;
    }
    add_members(&mut out, growth, &format!("ssh {} sudo", old[0].node.host))?;
    writeln!(out, "\nLet the balancer send clients to them. Open connections stay:")?;
    for balancer in balancers {
        let name = balancer.file_name().unwrap_or_default().to_string_lossy();
        let text = read(&balancer.join("haproxy.cfg")).unwrap_or_default();
        let host = text.lines().find_map(|line| line.trim().strip_prefix("source ")).unwrap_or("BALANCER");
        writeln!(out, "{}", install_commands(root, &name, host))?;
    }
    writeln!(
        out,
        "\nCopy {} to Prometheus, which reads it again by itself (file_sd_configs).",
        quoted(&root.join(TARGETS_FILE))
    )?;
    Ok(out)
}

pub(super) fn for_compose(growth: &Growth<'_>, file: &Path) -> Result<String, fmt::Error> {
    let compose = format!("docker compose -f {}", quoted(file));
    let mut out = beginning(growth)?;
    let names = Vec::from_iter(growth.new.iter().map(|file| file.node.name.as_str()));
    writeln!(out, "\nStart the new nodes:\n  {compose} up -d {}", names.join(" "))?;
    writeln!(out, "\nGive the other nodes the new seeds. None restarts:")?;
    for file in &growth.old {
        writeln!(out, "  {compose} exec -T {} quartet reload", file.node.name)?;
    }
    add_members(&mut out, growth, &format!("{compose} exec -T {}", growth.old[0].node.name))?;
    writeln!(
        out,
        "\nLet the balancer send clients to them. Open connections stay:\n  {compose} exec -T balancer kill -USR2 1"
    )?;
    Ok(out)
}

fn beginning(growth: &Growth<'_>) -> Result<String, fmt::Error> {
    let mut out = String::new();
    writeln!(
        out,
        "The nodes are written, as copies of a node in {}. They lack what was edited only on a machine.",
        quoted(growth.root)
    )?;
    for note in &growth.notes {
        writeln!(out, "note: {note}")?;
    }
    Ok(out)
}

fn add_members(out: &mut String, growth: &Growth<'_>, on_a_node: &str) -> fmt::Result {
    writeln!(out, "\nAdd them to the cluster:")?;
    for file in &growth.new {
        let address = file.cluster_address();
        writeln!(
            out,
            "  {on_a_node} quartet cluster add {} {}",
            file.node.name,
            quoted(Path::new(&address))
        )?;
    }
    Ok(())
}
