//! Determines the socket addresses of a Mosquitto listener.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use super::Import;
use super::lines::{Line, Section};
use crate::Outcome;

/// The default port, for a listener that specifies no port.
pub(super) const PORT: u16 = 1883;

/// Where a listener listens.
pub(super) struct Addresses {
    /// The listener's socket addresses. Never empty.
    pub(super) all: Vec<SocketAddr>,
    /// Whether the listener was bound to a network interface by name. Quartet cannot do that, so loopback is used instead.
    pub(super) lacks_interface: bool,
}

/// Determines the addresses of `listener`. `is_local_only` means that the configuration defines no listener, so Mosquitto listens on
/// loopback only.
pub(super) fn of(
    listener: &Section<'_>,
    is_local_only: bool,
    import: &Import<'_>,
) -> Result<Addresses, String> {
    let port = listener.any(&["listener", "port"]).map(|line| {
        let port = line.word().parse().ok().filter(|port| *port > 0);
        port.ok_or_else(|| line.fault("write a port from 1 to 65535"))
    });
    let port = port.transpose()?.unwrap_or(PORT);
    let host = match listener.get("listener") {
        Some(line) => line
            .value
            .split_whitespace()
            .nth(1)
            .filter(|host| !host.starts_with('#'))
            .map(|host| (line, host)),
        None => listener.get("bind_address").map(|line| (line, line.word())),
    };
    let loopback: Vec<IpAddr> = vec![Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()];
    let mut ips = match host {
        Some((_, host)) if let Ok(ip) = host.parse() => vec![ip],
        Some((_, "lo")) => loopback.clone(),
        Some((_, host)) => import.machine.addresses(host),
        None if is_local_only => loopback.clone(),
        None => vec![Ipv4Addr::UNSPECIFIED.into(), Ipv6Addr::UNSPECIFIED.into()],
    };
    let mut interface = listener.get("bind_interface").map(|line| (line, line.word()));
    if let Some((line, _)) = host.filter(|_| ips.is_empty()) {
        // Mosquitto's library for WebSockets takes an interface in place of the host.
        let is_websocket = listener.get("protocol").is_some_and(|line| line.word() == "websockets");
        interface = Some(
            host.filter(|_| is_websocket)
                .ok_or_else(|| line.fault("its host has no address here; write the IP address"))?,
        );
    }
    let mut lacks_interface = false;
    if let Some((line, name)) = interface
        && (name == "lo" || ips.iter().all(IpAddr::is_unspecified))
    {
        (ips, lacks_interface) = (loopback, name != "lo");
        match lacks_interface {
            true => line.say(Outcome::Differs, "a listener has an address, and no interface"),
            false => line.say(Outcome::Same, "the addresses of loopback"),
        }
    }
    ips.sort_unstable();
    ips.dedup();
    let domain = listener.get("socket_domain").map(Line::word);
    let is_wanted = |ip: &IpAddr| match domain {
        Some("ipv6") => ip.is_ipv6(),
        _ => ip.is_ipv4() || (domain.is_none() && import.machine.has_ipv6()),
    };
    if ips.iter().any(is_wanted) {
        ips.retain(is_wanted);
    }
    Ok(Addresses { all: ips.into_iter().map(|ip| SocketAddr::new(ip, port)).collect(), lacks_interface })
}
