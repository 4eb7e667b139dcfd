//! What `quartet init` is asked for.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use quartet_node::configuration::node::valid_name;

use crate::commands::cert;

/// Ports for clients, at the balancer and at nodes that get no PROXY header: MQTT and WebSocket, both with TLS.
pub(super) const CLIENT_PORTS: [u16; 2] = [8883, 8083];
/// The same at nodes that get a PROXY header. They differ, so that the balancer may share a machine with a node.
pub(super) const PROXIED_PORTS: [u16; 2] = [8884, 8084];
pub(super) const CLUSTER_PORT: u16 = 2883;
pub(super) const HTTP_PORT: u16 = 9884;

/// Names of the other directories and files beside those of nodes.
const RESERVED: [&str; 5] = ["authority", "balancer", "certs", "compose.yaml", "README.txt"];

/// A node, and the IP address or host name of its machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PlannedNode {
    pub(super) name: String,
    pub(super) host: String,
}

impl PlannedNode {
    /// Reads `NAME=ADDRESS`.
    pub(super) fn read(text: &str) -> Result<Self, String> {
        let (name, host) = text.split_once('=').ok_or("write NAME=ADDRESS, as node-1=10.0.0.1")?;
        if !valid_name(name) || name.starts_with(['.', '-']) {
            return Err(
                "a name has 1 to 64 letters, digits, '-', '_' or '.', and begins with a letter or digit"
                    .to_owned(),
            );
        }
        if RESERVED.contains(&name) {
            return Err(format!("{name} is the name of another file of the cluster; choose another"));
        }
        Ok(Self { name: name.to_owned(), host: read_host(host)? })
    }

    /// A node that is reached by its own name.
    pub(super) fn named(name: String) -> Self {
        Self { host: name.clone(), name }
    }

    /// Where others reach this port.
    pub(super) fn at(&self, port: u16) -> String {
        match self.host.parse::<IpAddr>() {
            Ok(ip) => SocketAddr::new(ip, port).to_string(),
            Err(_) => format!("{}:{port}", self.host),
        }
    }

    /// Where it listens for that. With a host name, it listens on all addresses.
    pub(super) fn bound(&self, port: u16) -> SocketAddr {
        SocketAddr::new(self.host.parse().unwrap_or(Ipv4Addr::UNSPECIFIED.into()), port)
    }
}

/// Reads a host name or an IP address that others can connect to.
pub(super) fn read_host(text: &str) -> Result<String, String> {
    let text = text.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or(text);
    let is_mistyped_ip =
        text.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.') && text.parse::<IpAddr>().is_err();
    if text.starts_with(['*', '-'])
        || is_mistyped_ip
        || text.parse().is_ok_and(|ip: IpAddr| ip.is_unspecified())
    {
        return Err("write the host name or the IP address of one machine".to_owned());
    }
    cert::host(text)
}

/// Where the nodes run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Platform {
    /// With the IP address from which the balancer connects, if it is known.
    Machines(Option<IpAddr>),
    Compose,
    Kubernetes,
}

/// The cluster to write.
#[derive(Clone, Debug)]
pub(super) struct InitPlan {
    pub(super) platform: Platform,
    pub(super) nodes: Vec<PlannedNode>,
    /// The name that clients use.
    pub(super) host: String,
    pub(super) image: String,
}

impl InitPlan {
    /// The networks that may send a PROXY header, if the balancer sends one.
    pub(super) fn trusted_proxies(&self) -> Option<Vec<String>> {
        match self.platform {
            Platform::Machines(balancer) => balancer.map(|ip| vec![ip.to_string()]),
            // Only the project's own network reaches these ports.
            Platform::Compose => {
                Some(["10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16"].map(str::to_owned).into())
            }
            Platform::Kubernetes => None,
        }
    }

    /// The ports of the nodes' listeners.
    pub(super) fn node_ports(&self) -> [u16; 2] {
        if self.trusted_proxies().is_some() { PROXIED_PORTS } else { CLIENT_PORTS }
    }
}

/// Refuses nodes that cannot form a cluster.
pub(super) fn check_nodes(nodes: &[PlannedNode]) -> Result<(), String> {
    for (place, node) in nodes.iter().enumerate() {
        if let Some(other) =
            nodes.iter().take(place).find(|other| other.name == node.name || other.host == node.host)
        {
            return Err(format!(
                "{other} and {node}: each node needs its own name and its own machine; `quartet dev` runs several on one"
            ));
        }
    }
    match nodes.len() {
        1 | 3 | 5 | 7 => Ok(()),
        count => Err(format!(
            "{count} nodes: name 3, or 1, 5 or 7. An even number tolerates no more failures than one node less"
        )),
    }
}

impl fmt::Display for PlannedNode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={}", self.name, self.host)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_that_is_typed_can_leave_its_place_in_a_file_or_a_path() {
        for text in [
            "a",
            "=10.0.0.1",
            "..=h",
            "a/b=h",
            "certs=h",
            "a=h\"",
            "a=h\nx",
            "a=10.0.0.1:2883",
            "a=0.0.0.0",
            "a=*.h",
            "a=10.0.1",
            "a=",
        ] {
            assert!(PlannedNode::read(text).is_err(), "{text:?}");
        }
        assert_eq!(PlannedNode::read("a=[fd00::1]").map(|node| node.at(1)), Ok("[fd00::1]:1".to_owned()));
    }

    #[test]
    fn nodes_differ_and_are_odd_in_number() {
        let check =
            |text: &str| check_nodes(&Vec::from_iter(text.split(' ').flat_map(PlannedNode::read))).is_ok();
        assert_eq!(
            ["a=x b=y c=z", "a=x b=y", "a=x a=y c=z", "a=x b=x c=z"].map(check),
            [true, false, false, false]
        );
    }
}
