//! Finds the process that listens on an address, for error messages about a taken port.
//!
//! On Linux, `/proc/net/tcp` and `tcp6` give the socket's inode, and `/proc/PID/fd` shows which process has it open, except for other
//! users' processes. On macOS, the message tells the user to run `lsof`.

use std::fs;
use std::io::ErrorKind;
use std::net::{IpAddr, SocketAddr};

use quartet_chaos::cluster::has_socket;
use tokio::net::TcpSocket;

use super::IS_LINUX;

/// Describes the process that occupies `address`, such as "by mosquitto (pid 812)", or gives a hint if the process is unknown.
pub(crate) fn describe(address: SocketAddr) -> String {
    if !IS_LINUX {
        return format!(
            "by another process (`sudo lsof -nP -iTCP:{} -sTCP:LISTEN` names it)",
            address.port()
        );
    }
    let Some(inode) = listening_inode(address) else {
        return format!(
            "by a socket that does not listen, such as an outgoing connection (`ss -anp sport = :{}` names it)",
            address.port()
        );
    };
    match process_with(inode) {
        Some((pid, name)) => format!("by {name} (pid {pid})"),
        None => "by a process of another user (another broker, mosquitto perhaps?)".to_owned(),
    }
}

/// Whether a process already listens on `address`, or on an address that conflicts with it.
pub(crate) fn is_taken(address: SocketAddr) -> bool {
    if IS_LINUX { listening_inode(address).is_some() } else { cannot_be_bound(address) }
}

/// Whether binding to `address` fails because it is in use. Does not set `SO_REUSEADDR`, with which macOS lets one process bind a port on
/// `0.0.0.0` and another on `127.0.0.1`.
fn cannot_be_bound(address: SocketAddr) -> bool {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() };
    socket.and_then(|socket| socket.bind(address)).is_err_and(|error| error.kind() == ErrorKind::AddrInUse)
}

/// Returns the inode of a listening socket whose address conflicts with `wanted`.
fn listening_inode(wanted: SocketAddr) -> Option<u64> {
    ["/proc/net/tcp", "/proc/net/tcp6"].into_iter().find_map(|path| {
        let sockets = fs::read_to_string(path).ok()?;
        let mut listeners = sockets.lines().skip(1).filter_map(listener);
        listeners.find(|(address, _)| collide(*address, wanted)).map(|(_, inode)| inode)
    })
}

/// Whether two listening addresses conflict: they have the same port, and their IP addresses are equal or one is a wildcard that covers the
/// other.
fn collide(one: SocketAddr, other: SocketAddr) -> bool {
    let (a, b) = (one.ip().to_canonical(), other.ip().to_canonical());
    // The IPv6 wildcard `::` also covers IPv4 addresses.
    let covers = |all: IpAddr, ip: IpAddr| all.is_unspecified() && (all.is_ipv6() || ip.is_ipv4());
    one.port() == other.port() && (a == b || covers(a, b) || covers(b, a))
}

/// The state code of a listening socket in `/proc/net/tcp` and `tcp6`.
const LISTEN: &str = "0A";

/// Parses a line of `/proc/net/tcp` or `tcp6` into the socket's address and inode. `None` unless the socket is listening.
fn listener(line: &str) -> Option<(SocketAddr, u64)> {
    let mut fields = line.split_whitespace();
    let (ip, port) = fields.nth(1)?.split_once(':')?;
    let (state, inode) = (fields.nth(1)?, fields.nth(5)?);
    // Linux prints the IP address as hexadecimal 32-bit words in native byte order.
    let word = |at| Some(u32::from_str_radix(ip.get(at..at + 8)?, 16).ok()?.to_ne_bytes());
    let bytes: Vec<u8> = (0..ip.len()).step_by(8).filter_map(word).flatten().collect();
    let ip = match <[u8; 4]>::try_from(bytes) {
        Ok(bytes) => IpAddr::from(bytes),
        Err(bytes) => IpAddr::from(<[u8; 16]>::try_from(bytes).ok()?),
    };
    let address = SocketAddr::new(ip, u16::from_str_radix(port, 16).ok()?);
    (state == LISTEN).then_some((address, inode.parse().ok()?))
}

/// Returns the pid and name of the process that has the socket with this inode open.
fn process_with(inode: u64) -> Option<(u32, String)> {
    let mut pids =
        fs::read_dir("/proc").ok()?.flatten().filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    let pid = pids.find(|pid| has_socket(*pid, inode))?;
    Some((pid, fs::read_to_string(format!("/proc/{pid}/comm")).unwrap_or_default().trim().to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn proc_net_tcp_line_yields_address_and_inode_of_listening_sockets_only() {
        let line = "   0: 0100007F:075B 00000000:0000 0A 00000000:00000000 00:00000000 00000000  1000        0 424242 1";
        assert_eq!(listener(line), Some((address("127.0.0.1:1883"), 424_242)));
        let v6 = line.replace("0100007F", "00000000000000000000000001000000");
        assert_eq!(listener(&v6), Some((address("[::1]:1883"), 424_242)));
        assert_eq!(listener(&line.replace(" 0A ", " 01 ")), None, "not listening");
        assert_eq!(listener(""), None);
    }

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
        assert!(cannot_be_bound(holder.local_addr().expect("bound")));
        assert!(!cannot_be_bound(address("127.0.0.1:0")));
    }

    fn address(text: &str) -> SocketAddr {
        text.parse().expect("an address")
    }
}
