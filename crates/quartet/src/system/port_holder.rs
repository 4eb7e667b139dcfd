//! Finds the process that listens on an address, for error messages about a taken port.

use std::io::ErrorKind;
use std::net::{IpAddr, SocketAddr};

use listeners::{Listener, Protocol, SocketState};
use tokio::net::TcpSocket;

use super::IS_LINUX;

/// Describes the process that occupies `address`, such as "by mosquitto (pid 812)", or gives a hint if the process is unknown.
pub(crate) fn describe(address: SocketAddr) -> String {
    let sockets = listeners::get_all().unwrap_or_default().into_iter();
    let holders = sockets.filter(|one| one.protocol == Protocol::TCP && collide(one.socket, address));
    // An outgoing connection can hold a port too.
    match holders.max_by_key(|one| one.state == SocketState::Listen) {
        Some(Listener { process, .. }) => format!("by {} (pid {})", process.name, process.pid),
        None => format!(
            "by another process, mosquitto perhaps (`sudo lsof -nP -iTCP:{}` names it)",
            address.port()
        ),
    }
}

/// Whether a process of any user holds `address`, or an address that conflicts with it.
pub(crate) fn is_taken(address: SocketAddr) -> bool {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() };
    // Without `SO_REUSEADDR`, closed connections count on Linux. With it, macOS lets one process bind a port on `0.0.0.0` and another on
    // `127.0.0.1`.
    let bound = socket.and_then(|socket| socket.set_reuseaddr(IS_LINUX).and_then(|()| socket.bind(address)));
    bound.is_err_and(|error| error.kind() == ErrorKind::AddrInUse)
}

/// Whether two listening addresses conflict: they have the same port, and their IP addresses are equal or one is a wildcard that covers the
/// other.
fn collide(one: SocketAddr, other: SocketAddr) -> bool {
    let (a, b) = (one.ip().to_canonical(), other.ip().to_canonical());
    // The IPv6 wildcard `::` also covers IPv4 addresses.
    let covers = |all: IpAddr, ip: IpAddr| all.is_unspecified() && (all.is_ipv6() || ip.is_ipv4());
    one.port() == other.port() && (a == b || covers(a, b) || covers(b, a))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_collide_only_with_the_same_port_and_overlapping_ips() {
        for (one, other, expected) in [
            ("127.0.0.1:1883", "127.0.0.1:1883", true),
            ("127.0.0.1:1883", "127.0.0.1:1884", false),
            ("127.0.0.1:1883", "127.0.0.2:1883", false),
            ("127.0.0.1:1883", "0.0.0.0:1883", true),
            ("127.0.0.1:1883", "[::]:1883", true),
            ("127.0.0.1:1883", "[::ffff:127.0.0.1]:1883", true),
            ("[::1]:1883", "0.0.0.0:1883", false),
        ] {
            assert_eq!(collide(address(one), address(other)), expected, "{one} and {other}");
            assert_eq!(collide(address(other), address(one)), expected, "{other} and {one}");
        }
    }

    #[test]
    fn taken_port_is_detected_by_trying_to_bind_it() {
        let holder = std::net::TcpListener::bind("127.0.0.1:0").expect("a free port");
        assert!(is_taken(holder.local_addr().expect("bound")));
        assert!(!is_taken(address("127.0.0.1:0")));
    }

    fn address(text: &str) -> SocketAddr {
        text.parse().expect("an address")
    }
}
