//! Validation rules that involve more than one section of the configuration.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use quartet_units::ByteSize;

use super::reader::ConfigReader;
use super::{Config, cluster, http, limits, listener, node};
use quartet_authentication as authentication;
use quartet_authentication::jwt::KeySource;

/// Checks all rules, and reports problems to the reader.
pub(super) fn all(reader: &mut ConfigReader, config: &Config) {
    let Config { node, listeners, authentication, cluster, http, limits, .. } = config;
    exposure(reader, node, listeners, cluster);
    key_server(reader, node, authentication);
    tokens(reader, node, http);
    http.oidc.iter().filter(|_| !node.insecure).for_each(|oidc| super::oidc::check_exposure(reader, oidc));
    ports(reader, listeners, cluster, http);
    membership(reader, node, cluster);
    sizes(reader, cluster, limits);
    standby(reader, node);
}

/// Rejects an unauthenticated listener or cluster port, unless it is on loopback or `insecure` is set.
fn exposure(
    reader: &mut ConfigReader,
    node: &node::Config,
    listeners: &[listener::Config],
    cluster: &cluster::Config,
) {
    if node.insecure {
        return;
    }
    for (index, listener) in listeners.iter().enumerate() {
        if listener.listener().is_open() {
            let (path, address) = (format!("listener.{index}.address"), listener.address);
            let text = format!(
                "{path} = \"{address}\" accepts any client from other machines; write anonymous = \"deny\" and say which users \
                 there are, or use {}, or allow it with --insecure or insecure = true under [node]",
                loopback(address)
            );
            reader.problem(&path, text);
        }
    }
    let address = cluster.address;
    if cluster.certificates.is_none() && !address.ip().is_loopback() {
        let text = format!(
            "cluster.address = \"{address}\" is open to other machines without certificates: whoever has the one shared key could \
             read and change everything. Make certificates with `quartet cert authority`, then `quartet cert node {}` (and so for each \
             node), then `quartet cert operator YOU`, and write certificate, key and authority under [cluster]; or use {}; \
             or allow it with --insecure or insecure = true under [node]",
            node.name,
            loopback(address)
        );
        reader.problem("cluster.address", text);
    }
}

/// The loopback address with the port of `address`.
fn loopback(address: SocketAddr) -> SocketAddr {
    let host = if address.is_ipv6() { IpAddr::from(Ipv6Addr::LOCALHOST) } else { Ipv4Addr::LOCALHOST.into() };
    SocketAddr::new(host, address.port())
}

/// Rejects a remote `jwks_url` without TLS, unless `insecure` is set: whoever can alter the keys in transit can forge tokens.
fn key_server(reader: &mut ConfigReader, node: &node::Config, authentication: &authentication::Config) {
    if let Some(KeySource::Server(server)) = authentication.jwt.as_ref().map(|jwt| &jwt.key)
        && server.url.is_exposed()
        && !node.insecure
    {
        let text = "authentication.jwt.jwks_url gives keys over the network without TLS, so others could put in their own; write \
                    https://, or allow it with --insecure or insecure = true under [node]";
        reader.problem("authentication.jwt.jwks_url", text);
    }
}

/// Rejects a configuration that accepts API tokens from other machines without TLS, unless `insecure` is set. Probes and metrics need no
/// TLS.
fn tokens(reader: &mut ConfigReader, node: &node::Config, http: &http::Config) {
    let open = http.address.is_some_and(|address| !address.ip().is_loopback());
    if open
        && (http.tokens.is_some() || http.oidc.is_some())
        && http.from == http::ApiClients::Anywhere
        && http.tls.is_none()
        && !node.insecure
    {
        let text = "http.api.from = \"anywhere\" accepts tokens from other machines, without encryption; write \
                    certificate and key under [http], or remove it, or \
                    allow it with --insecure or insecure = true under [node]";
        reader.problem("http.api.from", text);
    }
}

/// Rejects two listening addresses that use the same port, because the second could not be bound.
fn ports(
    reader: &mut ConfigReader,
    listeners: &[listener::Config],
    cluster: &cluster::Config,
    http: &http::Config,
) {
    let mut taken = vec![("cluster.address".to_owned(), cluster.address)];
    let listeners = listeners.iter().enumerate().map(|(i, l)| (format!("listener.{i}.address"), l.address));
    let http = http.address.map(|address| ("http.address".to_owned(), address));
    for (path, own) in listeners.chain(http) {
        if let Some((other, _)) = taken.iter().find(|(_, address)| collide(*address, own)) {
            let text = format!("{path} = \"{own}\" is the port of {other} too; use two ports");
            reader.problem(&path, text);
        }
        taken.push((path, own));
    }
}

/// Whether two listening addresses conflict. An IPv4 and an IPv6 address never do, because the node binds separate sockets for them.
fn collide(a: SocketAddr, b: SocketAddr) -> bool {
    let same_address = a.ip() == b.ip() || a.ip().is_unspecified() || b.ip().is_unspecified();
    a.port() == b.port() && a.is_ipv4() == b.is_ipv4() && same_address
}

/// Checks that `cluster.seeds` lists this node at the address where it listens. A joining node need not be listed.
fn membership(reader: &mut ConfigReader, node: &node::Config, cluster: &cluster::Config) {
    if cluster.seeds.is_empty() {
        return; // A missing list is reported already.
    }
    let Some(own) = cluster.seeds.iter().find(|seed| seed.name == node.name) else {
        if cluster.join {
            return;
        }
        let names: Vec<&str> = cluster.seeds.iter().map(|seed| seed.name.as_str()).collect();
        let text = format!(
            "cluster.seeds does not name this node, {:?} (it names {}); every node's list holds all first members: \
             add \"{}={}\" or fix node.name; a node that joins a living cluster has join = true",
            node.name,
            names.join(", "),
            node.name,
            cluster.address
        );
        reader.problem("cluster.seeds", text);
        return;
    };
    // A seed may differ from the listening address because of a host name, port mapping or a wildcard. Report a mismatch only if both are
    // IP addresses of the same machine.
    if let Ok(seed) = own.address.parse::<SocketAddr>()
        && same_machine(seed.ip(), cluster.address.ip())
        && seed != cluster.address
    {
        let text = format!(
            "cluster.seeds says that {} listens at {seed}, but cluster.address is \"{}\"; make them the same",
            node.name, cluster.address
        );
        reader.problem("cluster.seeds", text);
    }
}

fn standby(reader: &mut ConfigReader, node: &node::Config) {
    if node.role == node::NodeRole::Standby && node.site.is_empty() {
        reader.problem(
            "node.role",
            "node.role = \"standby\" needs node.site, by which it is promoted; write site = \"NAME\"",
        );
    }
}

fn same_machine(seed: IpAddr, own: IpAddr) -> bool {
    seed == own || (seed.is_loopback() && own.is_loopback())
}

/// Checks the publish byte rate and the proposal window. The limits for batches, peer messages and the window need not fit the largest
/// packet, because a larger packet is sent on its own.
fn sizes(reader: &mut ConfigReader, cluster: &cluster::Config, limits: &limits::Config) {
    let (rate, packet) = (limits.publish_bytes_per_second, limits.maximum_packet_size);
    if rate.0 > 0 && rate.0.saturating_mul(limits::MAXIMUM_PAUSE) < packet.0 {
        let text = format!(
            "limits.publish_bytes_per_second = \"{rate}\" would leave a client unread for over {} s after one packet of \
             limits.maximum_packet_size ({packet}), and the client would give up; raise the rate or lower the packet size",
            limits::MAXIMUM_PAUSE
        );
        reader.problem("limits.publish_bytes_per_second", text);
    }
    let window = cluster.proposal_window;
    if window < MINIMUM_WINDOW {
        let text = format!(
            "cluster.proposal_window = \"{window}\" has no room for a few commands; write at least \"{MINIMUM_WINDOW}\""
        );
        reader.problem("cluster.proposal_window", text);
    }
}

/// The smallest `cluster.proposal_window` that the replica accepts.
const MINIMUM_WINDOW: ByteSize = ByteSize::kib(256);
