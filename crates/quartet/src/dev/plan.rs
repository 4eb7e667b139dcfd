//! The size of a `quartet dev` cluster and its ports, which are all derived from one base port.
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
/// Default base port: the standard MQTT port.
const DEFAULT_PORT: u16 = 1883;
/// Base ports to suggest when a port is taken. There are several, because an installed node or another local cluster may use some of them.
const SUGGESTED_PORTS: [u16; 4] = [2883, 3883, 4883, 5883];
/// Maximum number of nodes. It is low because each node is a process with its own threads and log, and all fsync to one disk.
const MAXIMUM_NODES: u16 = 9;
/// Distance from a node's MQTT port to its gRPC port.
const CLUSTER_OFFSET: u16 = 1000;
/// Offset from an MQTT port to its WebSocket port. It maps 1883 to the customary 8083.
const WEBSOCKET_OFFSET: u16 = 6200;
/// Offset from a node's MQTT port to its HTTP port for probes and metrics: 1884 maps to 9884.
const HTTP_OFFSET: u16 = 8000;

/// Size and ports of a local cluster. They never change for a directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ClusterPlan {
    pub(crate) nodes: u16,
    /// The balancer's MQTT port, from which all other ports are derived.
    pub(crate) port: u16,
    pub(crate) sites: Option<SiteLayout>,
}

/// The addresses of one node.
#[derive(Clone, Copy, Debug)]
pub(crate) struct NodePorts {
    pub(crate) mqtt: SocketAddr,
    pub(crate) websocket: SocketAddr,
    pub(crate) cluster: SocketAddr,
    pub(crate) http: SocketAddr,
}

impl ClusterPlan {
    /// Chooses the size and port. An existing cluster keeps its plan (`before`), and conflicting flags are an error. A new cluster uses the
    /// flags, or else the defaults.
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
        if plan.port == 0 {
            bail!(
                "--port 0: a cluster that is kept needs fixed ports; for free ones, use --temporary without --port"
            );
        }
        if plan.port > highest {
            bail!(
                "--port {}: the nodes use the ports up to PORT+{}, so PORT is 1 to {highest}",
                plan.port,
                HTTP_OFFSET + plan.nodes
            );
        }
        Ok(plan)
    }

    /// Applies `--sites` to this plan. Fails if the layout differs from the existing cluster's, or does not fit the number of nodes.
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

    /// Checks that all ports of the plan are free. The error names the process that holds a taken port.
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

    /// Returns the advice to print when a port is taken, suggesting a base port that is free now. `keeps_ports` means that the directory
    /// already has a cluster, whose ports cannot change.
    pub(crate) fn other_ports(self, keeps_ports: bool) -> String {
        let mut ports = SUGGESTED_PORTS.into_iter().filter(|port| *port != self.port);
        let port = ports.find(|&port| Self { port, ..self }.claim_all(&String::new).is_ok());
        let port = port.map_or_else(|| "PORT".to_owned(), |port| port.to_string());
        // `MAKELEVEL` is set when this program runs under `make`; then suggest a `make` command.
        match (std::env::var_os("MAKELEVEL").is_some(), keeps_ports) {
            (true, false) => format!("choose another --port: make run PORT={port}"),
            (true, true) => {
                format!("make a new cluster with another --port: make run PORT={port} ARGS='--dir DIR'")
            }
            (false, false) => format!("choose other ports with --port {port}"),
            (false, true) => format!("make a new cluster with --port {port} and another --dir DIR"),
        }
    }

    /// Returns the start of the system's ephemeral port range, if the plan's ports reach into it. While a node is down, an outgoing
    /// connection of a peer could then take its port.
    pub(crate) fn overlaps_outgoing(self) -> Option<u16> {
        let first = system::first_outgoing_port()?;
        (self.http(self.nodes).port() >= first).then_some(first)
    }

    pub(crate) fn node_ports(self) -> Vec<NodePorts> {
        let of_node = |number| NodePorts {
            mqtt: self.listener(number),
            websocket: self.websocket(number),
            cluster: self.cluster(number),
            http: self.http(number),
        };
        (1..=self.nodes).map(of_node).collect()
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

    /// The address of the balancer for the nodes' web consoles.
    pub(crate) fn console(self) -> SocketAddr {
        self.http(0)
    }

    pub(crate) fn http(self, number: u16) -> SocketAddr {
        loopback(self.port + HTTP_OFFSET + number)
    }
}

pub(crate) fn loopback(port: u16) -> SocketAddr {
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

/// Binds a listener to `address`. If the port is taken, the error names the process that holds it, followed by the advice from `otherwise`.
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
    fn all_ports_are_derived_from_the_base_port() {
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
    fn out_of_range_port_or_node_count_is_rejected() {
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
    fn existing_cluster_rejects_a_different_node_count_or_port() {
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
