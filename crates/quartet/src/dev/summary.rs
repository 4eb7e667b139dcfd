//! Where a local cluster is, for programs: one line of JSON, and variables for a command.

use std::ffi::OsString;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use serde::Serialize;

use super::directory::{self, ClusterDirectory};
use super::node::DevNode;

/// The file in a temporary cluster's directory with the secrets that `apply` has generated.
pub(super) const SECRETS: &str = "secrets";

/// The addresses of the balancers, as programs on this machine reach them.
#[derive(Clone, Copy)]
pub(super) struct Entrances {
    pub(super) mqtt: SocketAddr,
    pub(super) websocket: Option<SocketAddr>,
    pub(super) http: Option<SocketAddr>,
}

#[derive(Serialize)]
pub(super) struct Summary {
    host: String,
    port: u16,
    url: String,
    websocket_url: Option<String>,
    api_url: Option<String>,
    token: Option<String>,
    dir: PathBuf,
    /// A file with a line `NAME:SECRET` for each user whose secret was generated.
    secrets_file: Option<PathBuf>,
    nodes: Vec<NodeSummary>,
}

#[derive(Serialize)]
struct NodeSummary {
    name: String,
    /// `None` for a witness.
    port: Option<u16>,
    http_url: Option<String>,
    pid: Option<u32>,
    /// It has the pid of a later process too.
    pid_file: PathBuf,
    config: PathBuf,
    log: PathBuf,
}

impl Summary {
    pub(super) fn new(dir: &Path, entrances: Entrances, nodes: &[DevNode]) -> anyhow::Result<Self> {
        let dir = std::path::absolute(dir)?;
        anyhow::ensure!(
            dir.to_str().is_some(),
            "{}: JSON cannot name this directory; choose one in UTF-8",
            dir.display()
        );
        let directory = ClusterDirectory::new(&dir);
        let of_node = |node: &DevNode| NodeSummary {
            name: node.name.clone(),
            port: (!node.is_witness).then(|| node.listener.port()),
            http_url: node.http.map(|address| format!("http://{address}")),
            pid: node.pid(),
            pid_file: directory.node(node.number).join("pid"),
            config: directory.configuration(node.number),
            log: directory.log(node.number),
        };
        Ok(Self {
            host: entrances.mqtt.ip().to_string(),
            port: entrances.mqtt.port(),
            url: format!("mqtt://{}", entrances.mqtt),
            websocket_url: entrances.websocket.map(|address| format!("ws://{address}/mqtt")),
            api_url: entrances.http.map(|address| format!("http://{address}/api/v1")),
            token: nodes.iter().find_map(DevNode::token),
            secrets_file: Some(dir.join(SECRETS)).filter(|file| file.exists()),
            nodes: nodes.iter().map(of_node).collect(),
            dir,
        })
    }

    pub(super) fn variables(&self) -> Vec<(&'static str, OsString)> {
        let text = |value: &Option<String>| value.clone().unwrap_or_default().into();
        vec![
            ("QUARTET_HOST", self.host.clone().into()),
            ("QUARTET_PORT", self.port.to_string().into()),
            ("QUARTET_URL", self.url.clone().into()),
            ("QUARTET_WEBSOCKET_URL", text(&self.websocket_url)),
            ("QUARTET_API_URL", text(&self.api_url)),
            ("QUARTET_TOKEN", text(&self.token)),
            (directory::VARIABLE, self.dir.clone().into()),
            ("QUARTET_DEV", serde_json::json!(self).to_string().into()),
        ]
    }
}
