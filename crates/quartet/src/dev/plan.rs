//! The number of nodes, and their ports.
//!
//! ```text
//!   PORT            balancer                     PORT + 6200       the same for WebSocket: 8083 beside 1883
//!   PORT + k        MQTT of node k               PORT + 6200 + k   MQTT over WebSocket of node k
//!   PORT + 1000 + k gRPC of node k              PORT + 8000 + k   HTTP of node k: probes and metrics
//! ```

use quartet_chaos::cluster::SiteLayout;

use std::io::ErrorKind;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::Path;

use anyhow::bail;

use crate::system::{self, port_holder};

/// Default number of nodes.
const DEFAULT_NODES: u16 = 3;
/// Default port: that of MQTT.
const DEFAULT_PORT: u16 = 1883;
/// Ports to suggest instead. Several, since an installed node or another local cluster may be in the way too.
const SUGGESTED_PORTS: [u16; 4] = [2883, 3883, 4883, 5883];
/// Limit of nodes. Each is a process with threads, a log and its fsyncs on one disk.
const MAXIMUM_NODES: u16 = 9;
/// Distance from a node's MQTT port to its gRPC port.
const CLUSTER_OFFSET: u16 = 1000;
/// Distance from an MQTT port to the one for MQTT over WebSocket. Many people look for it at 8083.
const WEBSOCKET_OFFSET: u16 = 6200;
/// Distance from a node's MQTT port to the one for probes and metrics: 9884 beside 1884.
const HTTP_OFFSET: u16 = 8000;

/// Size and ports of a local cluster. They never change for a directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ClusterPlan {
    pub(crate) nodes: u16,
    /// Port of the balancer, from which all others follow.
    pub(crate) port: u16,
    pub(crate) sites: Option<SiteLayout>,
}

impl ClusterPlan {
    /// The plan that was requested, that of the directory, or the default, in this order. The first two must agree.
    pub(crate) fn settle(
        nodes: Option<u16>,
        port: Option<u16>,
        before: Option<Self>,
        dir: &Path,
    ) -> anyhow::Result<Self> {
        let dir = dir.display();
        if let Some(before) = before {
            if nodes.is_some_and(|nodes| nodes != before.nodes) {
                bail!(
                    "{dir}: this cluster has {} nodes, and restarting never changes membership; leave out --nodes, or \
                     use another --dir for a new cluster",
                    before.nodes
                );
            }
            if port.is_some_and(|port| port != before.port) {
                bail!(
                    "{dir}: this cluster has port {}, which its nodes know each other by; leave out --port, or use \
                     another --dir for a new cluster",
                    before.port
                );
            }
            return Ok(before);
        }
        let plan =
            Self { nodes: nodes.unwrap_or(DEFAULT_NODES), port: port.unwrap_or(DEFAULT_PORT), sites: None };
        if !(1..=MAXIMUM_NODES).contains(&plan.nodes) {
            bail!("--nodes {}: a local cluster has 1 to {MAXIMUM_NODES} nodes", plan.nodes);
        }
        let highest = u16::MAX - HTTP_OFFSET - plan.nodes;
        if plan.port == 0 || plan.port > highest {
            bail!(
                "--port {}: the nodes use the ports up to PORT+{}, so PORT is 1 to {highest}",
                plan.port,
                HTTP_OFFSET + plan.nodes
            );
        }
        Ok(plan)
    }

    /// This plan with the sites that were requested, if any.
    pub(crate) fn with_sites(self, sites: Option<SiteLayout>, is_new: bool) -> anyhow::Result<Self> {
        match sites.map(SiteLayout::sizes) {
            None => Ok(self),
            Some(_) if !is_new && sites != self.sites => bail!(
                "this cluster has another layout; leave out --sites, or use another --dir for a new cluster"
            ),
            Some(sizes) if sizes.contains(&self.nodes) => Ok(Self { sites, ..self }),
            Some([few, many]) => bail!("--nodes {}: this layout has {few} or {many} nodes", self.nodes),
        }
    }

    /// Checks that all ports are free. The error names the process that has one.
    pub(crate) fn claim_all(self, otherwise: &dyn Fn() -> String) -> anyhow::Result<()> {
        drop(claim(self.balancer(), "the balancer", otherwise)?);
        drop(claim(self.websocket_balancer(), "the balancer, WebSocket", otherwise)?);
        for number in 1..=self.nodes {
            let ports =
                [self.listener(number), self.websocket(number), self.cluster(number), self.http(number)];
            check_node(&format!("node-{number}"), ports.map(Some), otherwise)?;
        }
        Ok(())
    }

    /// Advice for a port that is taken: a command with ports that are free now. `keeps_ports`: the directory has a cluster already.
    pub(crate) fn other_ports(self, keeps_ports: bool) -> String {
        let mut ports = SUGGESTED_PORTS.into_iter().filter(|port| *port != self.port);
        let port = ports.find(|&port| Self { port, ..self }.claim_all(&String::new).is_ok());
        let port = port.map_or_else(|| "PORT".to_owned(), |port| port.to_string());
        // make sets this variable for the programs that it runs.
        match (std::env::var_os("MAKELEVEL").is_some(), keeps_ports) {
            (true, false) => format!("choose another --port: make run PORT={port}"),
            (true, true) => {
                format!("make a new cluster with another --port: make run PORT={port} ARGS='--dir DIR'")
            }
            (false, false) => format!("choose other ports with --port {port}"),
            (false, true) => format!("make a new cluster with --port {port} and another --dir DIR"),
        }
    }

    /// The first port that the system uses for outgoing connections, if our ports reach that far. While a node is down, connections of its
    /// peers may take its port.
    pub(crate) fn overlaps_outgoing(self) -> Option<u16> {
        let first = system::first_outgoing_port()?;
        (self.http(self.nodes).port() >= first).then_some(first)
    }

    pub(crate) fn balancer(self) -> SocketAddr {
        loopback(self.port)
    }

    pub(crate) fn listener(self, number: u16) -> SocketAddr {
        loopback(self.port + number)
    }

    pub(crate) fn websocket_balancer(self) -> SocketAddr {
        loopback(self.port + WEBSOCKET_OFFSET)
    }

    pub(crate) fn websocket(self, number: u16) -> SocketAddr {
        loopback(self.port + WEBSOCKET_OFFSET + number)
    }

    pub(crate) fn cluster(self, number: u16) -> SocketAddr {
        loopback(self.port + CLUSTER_OFFSET + number)
    }

    /// The port in front of the consoles of all nodes.
    pub(crate) fn console(self) -> SocketAddr {
        self.http(0)
    }

    pub(crate) fn http(self, number: u16) -> SocketAddr {
        loopback(self.port + HTTP_OFFSET + number)
    }
}

fn loopback(port: u16) -> SocketAddr {
    SocketAddr::from((Ipv4Addr::LOCALHOST, port))
}

/// Checks that the ports of a node are free: MQTT, WebSocket, gRPC and HTTP.
pub(crate) fn check_node(
    name: &str,
    ports: [Option<SocketAddr>; 4],
    otherwise: &dyn Fn() -> String,
) -> anyhow::Result<()> {
    for (address, protocol) in ports.into_iter().zip(["MQTT", "WebSocket", "gRPC", "HTTP"]) {
        if let Some(address) = address {
            drop(claim(address, &format!("{name}, {protocol}"), otherwise)?);
        }
    }
    Ok(())
}

/// Listens on `address`. The error names the process that has the port, and `otherwise` is more advice.
pub(crate) fn claim(
    address: SocketAddr,
    purpose: &str,
    otherwise: &dyn Fn() -> String,
) -> anyhow::Result<TcpListener> {
    let error = match TcpListener::bind(address) {
        Ok(listener) => return Ok(listener),
        Err(error) => error,
    };
    let (port, otherwise) = (address.port(), otherwise());
    match error.kind() {
        ErrorKind::AddrInUse => {
            bail!(
                "port {port} ({purpose}) is taken {}; end that process, or {otherwise}",
                port_holder::describe(address)
            )
        }
        ErrorKind::PermissionDenied => {
            bail!("port {port} ({purpose}) needs privileges; {otherwise}, from 1024")
        }
        _ => bail!("port {port} ({purpose}) cannot be used: {error}; {otherwise}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settle(
        nodes: Option<u16>,
        port: Option<u16>,
        before: Option<ClusterPlan>,
    ) -> Result<ClusterPlan, String> {
        ClusterPlan::settle(nodes, port, before, Path::new("d")).map_err(|error| error.to_string())
    }

    #[test]
    fn ports_follow_from_one() {
        let plan = settle(None, None, None).expect("the usual");
        assert_eq!(plan, ClusterPlan { nodes: 3, port: 1883, sites: None });
        assert_eq!(plan.balancer().to_string(), "127.0.0.1:1883");
        assert_eq!(plan.listener(1).to_string(), "127.0.0.1:1884");
        assert_eq!(plan.listener(3).to_string(), "127.0.0.1:1886");
        assert_eq!(plan.cluster(1).to_string(), "127.0.0.1:2884");
        assert_eq!(plan.websocket_balancer().to_string(), "127.0.0.1:8083");
        assert_eq!(plan.websocket(3).to_string(), "127.0.0.1:8086");
        assert_eq!(plan.http(1).to_string(), "127.0.0.1:9884");
        let highest = settle(Some(5), Some(57530), None).expect("the highest port");
        assert_eq!(highest.http(5).port(), 65535);
    }

    #[test]
    fn impossible_plans_are_refused() {
        assert_eq!(
            settle(Some(5), Some(57531), None).expect_err("too high"),
            "--port 57531: the nodes use the ports up to PORT+8005, so PORT is 1 to 57530"
        );
        assert_eq!(
            settle(Some(0), None, None).expect_err("none"),
            "--nodes 0: a local cluster has 1 to 9 nodes"
        );
        assert!(settle(None, Some(0), None).is_err());
    }

    #[test]
    fn a_directory_keeps_its_size_and_ports() {
        let before = ClusterPlan { nodes: 5, port: 4000, sites: None };
        assert_eq!(settle(None, None, Some(before)), Ok(before));
        assert_eq!(settle(Some(5), Some(4000), Some(before)), Ok(before));
        assert_eq!(
            settle(Some(3), None, Some(before)).expect_err("other nodes"),
            "d: this cluster has 5 nodes, and restarting never changes membership; leave out --nodes, or use another \
             --dir for a new cluster"
        );
        assert!(settle(None, Some(1883), Some(before)).expect_err("other port").contains("port 4000"));
    }

    #[test]
    fn the_error_for_a_taken_port_names_its_process() {
        let holder = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let address = holder.local_addr().expect("bound");
        let said = claim(address, "node-1, MQTT", &|| "choose other ports with --port PORT".to_owned())
            .expect_err("taken")
            .to_string();
        let begin = format!("port {} (node-1, MQTT) is taken by ", address.port());
        assert!(said.starts_with(&begin), "{said}");
        assert!(said.contains(&format!("(pid {})", std::process::id())), "{said}");
        assert!(said.ends_with("; end that process, or choose other ports with --port PORT"), "{said}");
    }
}
