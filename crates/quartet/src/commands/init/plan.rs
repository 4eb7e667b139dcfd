//! The validated input of `quartet init`: nodes, sites, platform and host names.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use quartet_configuration::node::{NodeRole, valid_name};

use super::public_certificate::PublicCertificate;
use crate::commands::cert;

/// Ports for clients, at the balancer and at nodes that get no PROXY header: MQTT and WebSocket, both with TLS.
pub(super) const CLIENT_PORTS: [u16; 2] = [8883, 8083];
/// Ports for clients at nodes that get a PROXY header. They differ from `CLIENT_PORTS`, so that the balancer may share a machine with a
/// node.
pub(super) const PROXIED_PORTS: [u16; 2] = [8884, 8084];
pub(super) const CLUSTER_PORT: u16 = 2883;
pub(super) const HTTP_PORT: u16 = 9884;

/// The nodes for Prometheus, in the format of its `file_sd_configs`.
pub(super) const TARGETS_FILE: &str = "prometheus-targets.json";

/// Names that a node may not have, because other files and directories of the output use them.
const RESERVED: [&str; 8] =
    ["admin", "public", "authority", "balancer", "certs", "compose.yaml", "README.txt", TARGETS_FILE];

/// A node, and the IP address or host name of its machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PlannedNode {
    pub(super) name: String,
    pub(super) host: String,
    pub(super) site: Option<String>,
    pub(super) role: NodeRole,
}

impl PlannedNode {
    /// Reads `NAME=ADDRESS`, or `NAME=ADDRESS@SITE`.
    pub(super) fn read(text: &str) -> Result<Self, String> {
        let (name, host) = text.split_once('=').ok_or("write NAME=ADDRESS, as node-1=10.0.0.1")?;
        if !valid_name(name) || name.starts_with(['.', '-']) {
            return Err(
                "a name has 1 to 64 letters, digits, '-', '_' or '.', and begins with a letter or digit"
                    .to_owned(),
            );
        }
        let (host, site) =
            host.split_once('@').map_or((host, None), |(host, site)| (host, Some(site.to_owned())));
        if !site.as_deref().is_none_or(valid_name) {
            return Err("a site has 1 to 64 letters, digits, '-', '_' or '.'".to_owned());
        }
        if RESERVED.contains(&name) {
            return Err(format!("{name} is the name of another file of the cluster; choose another"));
        }
        Ok(Self { name: name.to_owned(), host: read_host(host)?, site, role: NodeRole::Broker })
    }

    /// A node whose host name is its node name, as in containers.
    pub(super) fn named(name: String) -> Self {
        Self { host: name.clone(), name, site: None, role: NodeRole::Broker }
    }

    /// The `HOST:PORT` at which other machines reach this port of the node.
    pub(super) fn at(&self, port: u16) -> String {
        match self.host.parse::<IpAddr>() {
            Ok(ip) => SocketAddr::new(ip, port).to_string(),
            Err(_) => format!("{}:{port}", self.host),
        }
    }

    /// Where the node listens on this port. With a host name, it listens on all addresses.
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
    /// The nodes run directly on machines. The value is the IP address from which the load balancer connects, if it is known.
    Machines(Option<IpAddr>),
    Compose,
    Kubernetes,
}

/// The description of the cluster whose files `quartet init` writes.
pub(super) struct InitPlan {
    pub(super) platform: Platform,
    pub(super) nodes: Vec<PlannedNode>,
    /// The host name or IP address to which clients connect.
    pub(super) host: String,
    pub(super) further_hosts: Vec<String>,
    /// The IP addresses of the load balancers after the first, for clusters with several sites.
    pub(super) further_balancers: Vec<IpAddr>,
    pub(super) public: Option<PublicCertificate>,
    pub(super) image: String,
    pub(super) is_strict: bool,
}

impl InitPlan {
    /// The networks that may send a PROXY header, if the balancer sends one.
    pub(super) fn trusted_proxies(&self) -> Option<Vec<String>> {
        match self.platform {
            Platform::Machines(balancer) => balancer
                .map(|ip| [&ip].into_iter().chain(&self.further_balancers).map(IpAddr::to_string).collect()),
            // Trust all private ranges: only the Compose project's own network can reach the nodes' listeners.
            Platform::Compose => {
                Some(["10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16"].map(str::to_owned).into())
            }
            Platform::Kubernetes => None,
        }
    }

    /// The directory name of each load balancer, and its address if known. `balancer+N` cannot clash with a node's directory, because node
    /// names have no `+`.
    pub(super) fn balancers(&self) -> impl Iterator<Item = (String, Option<IpAddr>)> {
        let first = match self.platform {
            Platform::Machines(ip) => ip,
            Platform::Compose | Platform::Kubernetes => None,
        };
        [("balancer".to_owned(), first)].into_iter().chain(
            (1..).zip(&self.further_balancers).map(|(number, ip)| (format!("balancer+{number}"), Some(*ip))),
        )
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
    check_sites(nodes)?;
    match nodes.iter().filter(|node| node.role != NodeRole::Standby).count() {
        1 | 3 | 5 | 7 => Ok(()),
        count => Err(format!(
            "{count} nodes: name 3, or 1, 5 or 7. An even number tolerates no more failures than one node less"
        )),
    }
}

/// Checks the placement in sites: a standby needs a site without voters, and with a witness, a majority must survive the loss of any one
/// site.
fn check_sites(nodes: &[PlannedNode]) -> Result<(), String> {
    let voters = || nodes.iter().filter(|node| node.role != NodeRole::Standby);
    let votes_beside = |node: &PlannedNode| voters().filter(|voter| voter.site == node.site).count();
    let has_sites = nodes.iter().any(|node| node.site.is_some() || node.role != NodeRole::Broker);
    let has_witness = voters().any(|node| node.role == NodeRole::Witness);
    nodes.iter().filter(|_| has_sites).try_for_each(|node| match (&node.site, node.role) {
        (None, _) => Err(format!("{node} has no site; write {node}@SITE")),
        (Some(site), NodeRole::Standby) if votes_beside(node) > 0 => {
            Err(format!("{node}: {site} has voters; a standby needs a site of its own"))
        }
        (Some(site), _) if has_witness && 2 * votes_beside(node) >= voters().count() => Err(format!(
            "the cluster would stop without {site}; put as many nodes into each of two sites, and the \
             witness into a third"
        )),
        (Some(_), _) => Ok(()),
    })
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
    fn node_argument_with_an_unsafe_name_or_an_invalid_address_is_rejected() {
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
    fn cluster_needs_an_odd_number_of_nodes_with_distinct_names_and_hosts() {
        let check =
            |text: &str| check_nodes(&Vec::from_iter(text.split(' ').flat_map(PlannedNode::read))).is_ok();
        assert_eq!(
            ["a=x b=y c=z", "a=x b=y", "a=x a=y c=z", "a=x b=x c=z"].map(check),
            [true, false, false, false]
        );
    }
}
