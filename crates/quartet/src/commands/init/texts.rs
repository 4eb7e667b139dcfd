//! Generates the configuration files that `quartet init` writes for the nodes, HAProxy and Docker Compose.

use std::net::IpAddr;

use quartet_configuration::node::NodeRole;
use quartet_configuration::settings::STRICT_SECTION;

use super::plan::{CLIENT_PORTS, CLUSTER_PORT, HTTP_PORT, InitPlan, PlannedNode, Platform};

pub(super) const ACCESS_LIST: &str = include_str!("templates/access-list");
pub(super) const INSTALL_NODE: &str = include_str!("templates/install-node.sh");
pub(super) const INSTALL_BALANCER: &str = include_str!("templates/install-balancer.sh");

/// Generates the `quartet.toml` of one node.
pub(super) fn node(plan: &InitPlan, node: &PlannedNode) -> String {
    let name = &node.name;
    let identity = format!("certificate = \"{name}.pem\"\nkey = \"{name}.key\"");
    let for_clients =
        if plan.public.is_some() { "certificate = \"public.pem\"\nkey = \"public.key\"" } else { &identity };
    let proxies = plan
        .trusted_proxies()
        .map(|networks| format!("proxy_protocol = \"required\"\ntrusted_proxies = {networks:?}\n"));
    let proxies = proxies.unwrap_or_default();
    let [mqtt, websocket] = plan.node_ports().map(|port| node.bound(port));
    let (cluster, http) = (node.bound(CLUSTER_PORT), node.bound(HTTP_PORT));
    let seeds =
        Vec::from_iter(plan.nodes.iter().map(|seed| format!("{}={}", seed.name, seed.at(CLUSTER_PORT))));
    let site = node.site.as_ref().map(|site| format!("site = \"{site}\"\n")).unwrap_or_default();
    let listeners = format!(
        r#"# MQTT
[[listener]]
address = "{mqtt}"
tls = true
{for_clients}
{proxies}
# MQTT over WebSocket. Web pages of other hosts need allowed_origins.
[[listener]]
address = "{websocket}"
protocol = "websocket"
tls = true
{for_clients}
{proxies}
"#
    );
    let (role, listeners) = match node.role {
        NodeRole::Broker => ("", &*listeners),
        NodeRole::Witness => ("role = \"witness\"\n", ""),
        NodeRole::Standby => ("role = \"standby\"\n", &*listeners),
    };
    let settings = if plan.is_strict { STRICT_SECTION } else { "" };
    format!(
        r#"# Written by `quartet init`. Paths start at this file's directory. `quartet config print` shows all keys.

[node]
name = "{name}"
{site}{role}data_dir = "/var/lib/quartet"
# Until the balancer has noticed that this node stops.
drain_wait = "5s"

{listeners}# Raft and commands, with mutual TLS
[cluster]
address = "{cluster}"
{identity}
authority = "authority.pem"
seeds = {seeds:?}

[access]
file = "access-list"

# A file for each password or token that a link names. A new file needs no restart.
[links]
secrets = "link-secrets"

# Health checks and metrics. The console and the API need TLS and a token.
[http]
address = "{http}"
{identity}

[http.api]
from = "anywhere"
{settings}"#
    )
}

/// Generates `haproxy.cfg`. HAProxy passes TLS through, so it has no key and sees no password.
pub(super) fn haproxy(plan: &InitPlan, address: Option<IpAddr>) -> String {
    let (global, resolvers, lookup) = match plan.platform {
        Platform::Compose => (
            "log stdout format raw local0",
            "\nresolvers docker\n    parse-resolv-conf\n",
            " resolvers docker init-addr last,libc,none",
        ),
        Platform::Machines(_) | Platform::Kubernetes => {
            ("log /dev/log local0\n    user haproxy\n    group haproxy", "", "")
        }
    };
    let header = if plan.trusted_proxies().is_some() { " send-proxy-v2" } else { "" };
    // Make HAProxy connect from the balancer's address, because the nodes accept a PROXY header only from there.
    let source = match address {
        Some(balancer) if balancer.is_ipv4() => format!("    source {balancer}\n"),
        _ => String::new(),
    };
    let any = match address {
        Some(balancer) if balancer.is_ipv6() => "[::]",
        _ => "",
    };
    let mut text = format!(
        "# Written by `quartet init`, for HAProxy 2.4 or newer. TLS passes through to the nodes.
# Any node takes any client at any step of a handshake, so there is no stickiness.

global
    {global}

defaults
    mode tcp
    log global
    option tcplog
    option dontlognull
    timeout connect 3s
    # Longer than one and a half keep alives: the nodes detect lost clients.
    timeout client 2h
    timeout server 2h
    option clitcpka
    option srvtcpka
    retries 2
    option redispatch 1
{source}{resolvers}"
    );
    for ((name, port), node_port) in
        ["mqtt", "websocket"].into_iter().zip(CLIENT_PORTS).zip(plan.node_ports())
    {
        let servers = plan
            .nodes
            .iter()
            .filter(|node| node.role != NodeRole::Witness)
            .map(|node| format!("    server {} {}\n", node.name, node.at(node_port)));
        text += &format!(
            "
frontend {name}
    bind {any}:{port}
    default_backend {name}-nodes

backend {name}-nodes
    balance leastconn
    # A node that is only full answers 404, and keeps its clients. Those of a node that is down are closed.
    option httpchk GET /readyz?full=404
    http-check disable-on-404
    default-server check port {HTTP_PORT} inter 1s fall 3 rise 2 on-marked-down shutdown-sessions{header}{lookup}
{}",
            String::from_iter(servers)
        );
    }
    text
}

/// Generates `compose.yaml`, with a service for each node and one for HAProxy.
pub(super) fn compose(plan: &InitPlan) -> String {
    let (image, [mqtt, websocket]) = (&plan.image, CLIENT_PORTS);
    let names = Vec::from_iter(plan.nodes.iter().map(|node| node.name.as_str()));
    let services = names.iter().zip(HTTP_PORT..).map(|(name, console)| compose_service(name, console));
    format!(
        r#"# Written by `quartet init`. All nodes are on one machine, so the cluster outlives a process and not the machine.

x-node: &node
  image: "{image}"
  restart: unless-stopped
  stop_grace_period: 30s
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

services:
{}  balancer:
    image: haproxy:3.2-alpine
    restart: unless-stopped
    depends_on: {names:?}
    ports: ["{mqtt}:{mqtt}", "{websocket}:{websocket}"]
    volumes: [./balancer:/usr/local/etc/haproxy:ro]

volumes:
{}"#,
        String::from_iter(services),
        String::from_iter(names.iter().map(|name| format!("  {name}:\n"))),
    )
}

/// The service of one node in `compose.yaml`. `console` is the port of the machine that leads to its console.
pub(super) fn compose_service(name: &str, console: u16) -> String {
    format!(
        "  {name}:
    <<: *node
    ports: [\"127.0.0.1:{console}:{HTTP_PORT}\"]
    volumes: [./{name}:/etc/quartet/config:ro, {name}:/var/lib/quartet]

"
    )
}
