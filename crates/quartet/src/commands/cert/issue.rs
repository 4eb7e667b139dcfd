//! `quartet cert node`, `quartet cert operator` and `quartet cert client`: each makes a key and its certificate.

use std::io::Write;
use std::net::IpAddr;
use std::process::ExitCode;

use clap::Args;
use quartet_configuration::node::valid_name;
use quartet_edge::tls::holder::HolderRole;

use super::Issuance;
use crate::certificate::authority::{Authority, Holder};
use crate::certificate::description;

/// Make the certificate of a node, by which the other nodes recognise it
///
/// Nodes do not check each other's host names. Give hosts only if a TLS listener uses the certificate as
/// well, since MQTT clients do check the host name.
///
/// Examples:
///   quartet cert node node-1
///   quartet cert node node-1 10.0.0.1 mqtt.example.org --days 90
#[derive(Args, Debug)]
#[command(verbatim_doc_comment)]
pub(crate) struct NodeArguments {
    /// Name of the node (node.name)
    #[arg(value_name = "NAME", value_parser = name)]
    name: String,

    /// Host names and addresses at which MQTT clients reach the node
    #[arg(value_name = "HOST", value_parser = host)]
    hosts: Vec<String>,

    #[command(flatten)]
    issuance: Issuance,
}

/// Make the certificate of an operator, who may inspect and change a cluster
///
/// It is for quartet cluster, quartet session and all other commands that connect to nodes.
///
/// Examples:
///   quartet cert operator alice
///   quartet cluster status --address 10.0.0.1:2883 --certificate certs/alice.pem --authority certs/authority.pem
#[derive(Args, Debug)]
#[command(verbatim_doc_comment)]
pub(crate) struct OperatorArguments {
    /// Name of the operator, for the logs
    #[arg(value_name = "NAME", value_parser = name)]
    name: String,

    #[command(flatten)]
    issuance: Issuance,
}

/// Make the certificate of an MQTT client, for listeners that ask for one
///
/// Its common name is NAME. It gives no access to the connections between nodes.
#[derive(Args, Debug)]
#[command(verbatim_doc_comment)]
pub(crate) struct ClientArguments {
    /// Name of the client
    #[arg(value_name = "NAME", value_parser = name)]
    name: String,

    #[command(flatten)]
    issuance: Issuance,
}

pub(super) fn node(arguments: NodeArguments) -> anyhow::Result<ExitCode> {
    let NodeArguments { name, hosts, issuance } = arguments;
    make(&Holder { role: HolderRole::Node, name, hosts }, &issuance)
}

pub(super) fn operator(arguments: OperatorArguments) -> anyhow::Result<ExitCode> {
    let OperatorArguments { name, issuance } = arguments;
    make(&Holder { role: HolderRole::Operator, name, hosts: Vec::new() }, &issuance)
}

pub(super) fn client(arguments: ClientArguments) -> anyhow::Result<ExitCode> {
    let ClientArguments { name, issuance } = arguments;
    make(&Holder { role: HolderRole::Client, name, hosts: Vec::new() }, &issuance)
}

fn make(holder: &Holder, issuance: &Issuance) -> anyhow::Result<ExitCode> {
    let dir = &issuance.dir.dir;
    let authority = Authority::open(dir)?;
    let pair = authority.issue(dir, holder, issuance.days)?;
    let (role, name) = (holder.role.word(), &holder.name);
    let (certificate, key) = (pair.certificate.display(), pair.key.display());
    let trusted = authority.certificate().display();
    let mut out = anstream::stdout();
    writeln!(
        out,
        "made {certificate}, for {role} {name} until {}, and its key",
        description::end(&pair.certificate)?
    )?;
    match holder.role {
        HolderRole::Node => writeln!(
            out,
            "copy both files and {trusted} to the node, and write in its configuration (paths are relative to its directory):\n\n\
             [cluster]\ncertificate = \"{certificate}\"\nkey = \"{key}\"\nauthority = \"{trusted}\""
        )?,
        HolderRole::Operator => writeln!(
            out,
            "use it like this, or set these variables once:\n\n\
             quartet cluster status --address HOST:PORT --certificate {certificate} --key {key} --authority {trusted}\n\n\
             export QUARTET_CERTIFICATE={certificate} QUARTET_KEY={key} QUARTET_AUTHORITY={trusted}"
        )?,
        HolderRole::Client => writeln!(
            out,
            "it is for listeners with client_authority = \"{trusted}\"; the client needs both files, and the CA of \
             the listener's certificate"
        )?,
    }
    Ok(ExitCode::SUCCESS)
}

/// Accepts names that can be used unchanged in file names, common names and logs.
fn name(text: &str) -> Result<String, String> {
    let fault = "a name has 1 to 64 letters, digits, '-', '_' or '.', as node-1";
    if valid_name(text) { Ok(text.to_owned()) } else { Err(fault.to_owned()) }
}

pub(crate) fn host(text: &str) -> Result<String, String> {
    let label = |label: &str| {
        (1..=63).contains(&label.len())
            && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
    };
    let labels = text.strip_prefix("*.").unwrap_or(text);
    let valid = text.parse::<IpAddr>().is_ok() || (text.len() <= 253 && labels.split('.').all(label));
    if valid {
        Ok(text.to_owned())
    } else {
        Err("write a host name or an address, without a port".to_owned())
    }
}
