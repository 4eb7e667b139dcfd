//! `quartet init`: writes the configuration, certificates and install files of a new production cluster.

mod directory;
mod growth;
mod kubernetes;
mod next_steps;
mod plan;
mod public_certificate;
mod questions;
mod texts;
pub(super) mod written;

use quartet_configuration::node::NodeRole;

use public_certificate::PublicCertificate;

use std::io::Write;
use std::net::IpAddr;
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::ensure;
use clap::Args;

use super::new_directory::{self, check_unused};
use super::shell::quoted;
use crate::new_file::PRIVATE;
use plan::{InitPlan, PlannedNode, Platform};
use questions::ask;

const USUAL_DIRECTORY: &str = "quartet-cluster";

/// Write the files of a new cluster for production, or add nodes to them
///
/// Each node gets its configuration and certificate, TLS for clients, an ACL that restricts each device to
/// its own topics, and the console. The load balancer passes TLS through to the nodes. The command starts
/// nothing: it prints the next commands, and the ports for the firewall.
///
/// In a terminal, the command prompts for values that the flags do not give.
///
/// With --add-node it changes the directory that it has written before. A new node gets a certificate, and
/// a copy of another node's files. The seeds, the balancer and the targets of Prometheus then name it.
///
/// Examples:
///   quartet init
///   quartet init --node a=10.0.0.1 --node b=10.0.0.2 --node c=10.0.0.3 --balancer 10.0.0.10 --host mqtt.example.org
///   quartet init --node a=10.0.1.1@room-a --node b=10.0.2.1@room-b --witness w=10.0.3.1@office --host mqtt.example.org
///   quartet init --compose --host mqtt.example.org
///   quartet init --kubernetes --host mqtt.example.org --image registry.example.org/quartet:0.9.0
///   quartet init --add-node d=10.0.0.4 --add-node e=10.0.0.5
#[derive(Args, Debug)]
#[command(verbatim_doc_comment)]
pub(crate) struct Arguments {
    /// A node, and the IP address or host name at which the others reach its machine; repeat it for each node. With several sites,
    /// write NAME=ADDRESS@SITE
    #[arg(long = "node", value_name = "NAME=ADDRESS", value_parser = PlannedNode::read, conflicts_with = "containers")]
    nodes: Vec<PlannedNode>,

    /// A node in a third site that only stores and votes, so that either of two server rooms may be lost
    #[arg(long, value_name = "NAME=ADDRESS@SITE", value_parser = PlannedNode::read, requires = "nodes")]
    witness: Option<PlannedNode>,
    /// A node of a standby site, which replicates the log but serves no clients until the site is promoted; repeat the flag for each node
    #[arg(long, value_name = "NAME=ADDRESS@SITE", value_parser = PlannedNode::read, requires = "nodes")]
    standby: Vec<PlannedNode>,
    /// The host name or IP address that clients connect to; repeat it for further names
    #[arg(long = "host", value_name = "HOST", value_parser = plan::read_host)]
    hosts: Vec<String>,
    /// Certificate chain (PEM) from a public CA, presented to clients. Connections between nodes still use the cluster's own CA
    #[arg(long, value_name = "FILE", requires = "key")]
    certificate: Option<PathBuf>,
    /// The key of that certificate (PEM)
    #[arg(long, value_name = "FILE", requires = "certificate")]
    key: Option<PathBuf>,

    /// Make the cluster strict: it makes no guess about duplicates, and closes a denied MQTT 3.x client (docs/strict.md)
    #[arg(long)]
    strict: bool,

    /// Add this node to the cluster in --into; may be repeated. With several sites, write NAME=ADDRESS@SITE, and for containers only NAME
    #[arg(long = "add-node", value_name = "NAME=ADDRESS",
        conflicts_with_all = ["nodes", "witness", "standby", "hosts", "certificate", "key", "strict", "balancer", "containers", "image"])]
    added: Vec<String>,

    /// A new directory for the files; with --add-node, that of the cluster [default: quartet-cluster]
    #[arg(long, value_name = "DIR")]
    into: Option<PathBuf>,

    /// The IP address of the balancer's machine, which may be that of a node. The nodes then learn each client's address from it, and
    /// accept clients only through it. Repeat it for a balancer in each site
    #[arg(long, value_name = "IP", conflicts_with = "containers")]
    balancer: Vec<IpAddr>,

    /// Quartet's Debian package, to be installed with each node
    #[arg(long, value_name = "FILE", conflicts_with = "containers")]
    package: Option<PathBuf>,

    /// Write a project for Docker Compose: three nodes and the balancer on one machine
    #[arg(long, group = "containers")]
    compose: bool,

    /// Write manifests for Kubernetes: three pods and a service
    #[arg(long, group = "containers")]
    kubernetes: bool,

    /// The container image [default: quartet, with this version]
    #[arg(long, value_name = "IMAGE", value_parser = image, requires = "containers")]
    image: Option<String>,
}

pub(crate) fn run(arguments: Arguments) -> anyhow::Result<ExitCode> {
    let Arguments {
        mut nodes,
        witness,
        standby,
        mut hosts,
        certificate,
        key,
        strict,
        added,
        into,
        balancer,
        package,
        compose,
        kubernetes,
        image,
    } = arguments;
    if let Some(package) = &package {
        ensure!(
            package.is_file(),
            "{}: there is no such file; `make release` builds the package",
            package.display()
        );
    }
    if !added.is_empty() {
        let steps = growth::add_nodes(&into.unwrap_or(USUAL_DIRECTORY.into()), &added, package.as_deref())?;
        write!(anstream::stdout(), "{steps}")?;
        return Ok(ExitCode::SUCCESS);
    }
    nodes.extend(witness.map(|node| PlannedNode { role: NodeRole::Witness, ..node }));
    nodes.extend(standby.into_iter().map(|node| PlannedNode { role: NodeRole::Standby, ..node }));
    let (balancer, further_balancers) = (balancer.first().copied(), balancer.into_iter().skip(1).collect());
    let is_dialogue = hosts.is_empty();
    let (platform, nodes) = if compose {
        (Platform::Compose, (1..=3).map(|number| PlannedNode::named(format!("node-{number}"))).collect())
    } else if kubernetes {
        (Platform::Kubernetes, (0..3).map(|number| PlannedNode::named(format!("quartet-{number}"))).collect())
    } else if nodes.is_empty() {
        let nodes = ask("--node", "Addresses of the machines, as 10.0.0.1 10.0.0.2 10.0.0.3", read_nodes)?;
        let ask_balancer = || ask("--balancer", "IP address of the load balancer [none]", read_balancer);
        (Platform::Machines(balancer.map_or_else(ask_balancer, |ip| Ok(Some(ip)))?), nodes)
    } else {
        plan::check_nodes(&nodes)
            .map_err(|why| clap::Error::raw(clap::error::ErrorKind::ValueValidation, why + "\n"))?;
        (Platform::Machines(balancer), nodes)
    };
    if is_dialogue {
        hosts.push(ask("--host", "Host name that clients connect to", plan::read_host)?);
    }
    let public = certificate
        .zip(key)
        .map(|(certificate, key)| PublicCertificate::read(&certificate, &key, &hosts))
        .transpose()?;
    let into = match into {
        Some(into) => into,
        None if is_dialogue => {
            ask("--into", &format!("Directory for the files [{USUAL_DIRECTORY}]"), read_directory)?
        }
        None => USUAL_DIRECTORY.into(),
    };
    check_unused(&into)?;
    let image = image.unwrap_or_else(|| format!("quartet:{}", env!("CARGO_PKG_VERSION")));
    let plan = InitPlan {
        platform,
        nodes,
        host: hosts.remove(0),
        further_hosts: hosts,
        further_balancers,
        public,
        image,
        is_strict: strict,
    };
    new_directory::fill(&into, || directory::write(&plan, &into, package.as_deref()))?;
    let (steps, kept) = (next_steps::text(&plan, &into, package.is_some())?, into.join("README.txt"));
    directory::write_file(&kept, &steps, PRIVATE)?;
    writeln!(
        anstream::stdout(),
        "The cluster is written. These steps are also in {}.\n\n{}",
        quoted(&kept),
        steps.trim_end()
    )?;
    Ok(ExitCode::SUCCESS)
}

/// Parses the list of machines typed at the prompt. Addresses without `NAME=` get the names `node-1`, `node-2` and so on.
fn read_nodes(answer: &str) -> Result<Vec<PlannedNode>, String> {
    let words = answer.split([' ', ',']).filter(|word| !word.is_empty());
    let read = |(number, word): (u32, &str)| match word.contains('=') {
        true => PlannedNode::read(word),
        false => PlannedNode::read(&format!("node-{number}={word}")),
    };
    let nodes = (1..).zip(words).map(read).collect::<Result<Vec<_>, _>>()?;
    plan::check_nodes(&nodes).map(|()| nodes)
}

fn read_balancer(answer: &str) -> Result<Option<IpAddr>, String> {
    let is_none = answer.is_empty() || answer == "none";
    (!is_none).then(|| answer.parse().map_err(|_| "write an IP address, or nothing".to_owned())).transpose()
}

fn read_directory(answer: &str) -> Result<PathBuf, String> {
    let directory = PathBuf::from(if answer.is_empty() { USUAL_DIRECTORY } else { answer });
    check_unused(&directory).map(|()| directory).map_err(|error| error.to_string())
}

fn image(text: &str) -> Result<String, String> {
    let is_valid = !text.is_empty()
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-/:@".contains(&byte));
    is_valid
        .then(|| text.to_owned())
        .ok_or_else(|| "write an image, as registry.example.org/quartet:0.9.0".to_owned())
}
