//! `quartet healthcheck`: queries a node's readiness or liveness probe over HTTP, for containers without curl.

use std::io::Write;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::Path;
use std::process::ExitCode;

use anyhow::{Context, anyhow, bail};
use clap::Args;
use hyper::header::HOST;
use hyper::{Request, StatusCode};
use quartet_configuration::{Config, Overrides};
use quartet_egress::http::{HttpConnection, read_body};
use quartet_units::{Span, parse_span};
use serde_json::json;
use tokio::net::TcpStream;

use super::config_file::ConfigFile;
use super::output::Output;

/// Check whether a node is ready for clients; made for containers, which have no curl
///
/// It requests /readyz, or with --live /livez, from the HTTP address of the node (`address` under
/// `[http]`).
///
/// Exit codes: 0 yes; 1 no, or no answer, with each error on standard error.
///
/// Examples:
///   quartet healthcheck --config /etc/quartet/quartet.toml
///   quartet healthcheck --address 127.0.0.1:9884 --live
#[derive(Args, Debug)]
#[command(verbatim_doc_comment)]
pub(crate) struct Arguments {
    #[command(flatten)]
    config: ConfigFile,

    /// HTTP address of the node
    #[arg(long, value_name = "HOST:PORT", conflicts_with = "config")]
    address: Option<String>,

    /// Only check whether the process is alive
    #[arg(long)]
    live: bool,

    /// How long the answer may take
    #[arg(long, value_name = "TIME", default_value = "2s", value_parser = parse_span)]
    timeout: Span,

    #[command(flatten)]
    output: Output,
}

pub(crate) async fn run(arguments: Arguments) -> anyhow::Result<ExitCode> {
    let address = match &arguments.address {
        Some(address) => address.clone(),
        None => configured(&arguments.config.path()?)?.to_string(),
    };
    let path = if arguments.live { "/livez" } else { "/readyz" };
    let answer = tokio::time::timeout(arguments.timeout.0, get(&address, path)).await;
    let (status, body) =
        answer.with_context(|| format!("{address} does not answer within {}", arguments.timeout))??;
    let is_well = status.is_success();
    if !is_well {
        write!(anstream::stderr(), "{body}")?;
    }
    let answer = json!({ "ok": is_well, "lines": Vec::from_iter(body.lines()) });
    arguments.output.print(&answer, |_| if is_well { body.clone() } else { String::new() })?;
    Ok(if is_well { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

async fn get(address: &str, path: &str) -> anyhow::Result<(StatusCode, String)> {
    let socket = TcpStream::connect(address).await.with_context(|| format!("{address} does not answer"))?;
    let foreign = || format!("{address} does not answer as a quartet node does");
    let mut connection = HttpConnection::new(socket).await.with_context(foreign)?;
    let request = Request::get(path).header(HOST, address).body(bytes::Bytes::new())?;
    let (head, body) = connection.send(request).await.with_context(foreign)?.into_parts();
    let body = read_body(body).await.map_err(|error| anyhow!("{}: {error}", foreign()))?;
    Ok((head.status, String::from_utf8_lossy(&body).into_owned()))
}

/// The HTTP address of a node with this configuration, as seen from its machine.
fn configured(file: &Path) -> anyhow::Result<SocketAddr> {
    let config = Config::load(file, Overrides::of_process(&[]))?;
    let Some(address) = config.http.address else {
        bail!(
            "{}: the node has no HTTP address; write address = \"127.0.0.1:9884\" under [http]",
            file.display()
        );
    };
    Ok(SocketAddr::new(local(address.ip()), address.port()))
}

/// Returns the address for reaching a local listener: loopback if it listens on all addresses, and otherwise its own address.
fn local(listens: IpAddr) -> IpAddr {
    match listens {
        IpAddr::V4(address) if address.is_unspecified() => Ipv4Addr::LOCALHOST.into(),
        IpAddr::V6(address) if address.is_unspecified() => Ipv6Addr::LOCALHOST.into(),
        address => address,
    }
}
