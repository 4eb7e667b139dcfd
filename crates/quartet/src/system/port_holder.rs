//! The process that listens on an address, as far as the system tells.
//!
//! On Linux, `/proc/net/tcp` and `tcp6` name the inode of the socket, and `/proc/PID/fd` the process that has it open. The
//! descriptors of other users' processes cannot be read. On macOS, only the user can ask, with `lsof`.

use std::fs;
use std::io::ErrorKind;
use std::net::{IpAddr, SocketAddr};

use quartet_chaos::cluster::has_socket;
use tokio::net::TcpSocket;

use super::IS_LINUX;

/// The process that is in the way of this address, as "by mosquitto (pid 812)", or what is known of it.
pub(crate) fn describe(address: SocketAddr) -> String {
    if !IS_LINUX {
        return format!(
            "by another process (`sudo lsof -nP -iTCP:{} -sTCP:LISTEN` names it)",
            address.port()
        );
    }
    match listening_inode(address).and_then(process_with) {
        Some((pid, name)) => format!("by {name} (pid {pid})"),
        None => "by a process of another user (another broker, mosquitto perhaps?)".to_owned(),
    }
}

/// Whether a process is in the way of this address.
pub(crate) fn is_taken(address: SocketAddr) -> bool {
    if IS_LINUX { listening_inode(address).is_some() } else { cannot_be_bound(address) }
}

/// Binds without `SO_REUSEADDR`. With it, macOS lets one process have a port on `0.0.0.0` and another on `127.0.0.1`.
fn cannot_be_bound(address: SocketAddr) -> bool {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() };
    socket.and_then(|socket| socket.bind(address)).is_err_and(|error| error.kind() == ErrorKind::AddrInUse)
}

/// The inode of a listening socket that is in the way of this address.
fn listening_inode(wanted: SocketAddr) -> Option<u64> {
    ["/proc/net/tcp", "/proc/net/tcp6"].into_iter().find_map(|path| {
        let sockets = fs::read_to_string(path).ok()?;
        let mut listeners = sockets.lines().skip(1).filter_map(listener);
        listeners.find(|(address, _)| collide(*address, wanted)).map(|(_, inode)| inode)
    })
}

/// Several processes can have one port, each on its own IP address.
fn collide(one: SocketAddr, other: SocketAddr) -> bool {
    let (a, b) = (one.ip().to_canonical(), other.ip().to_canonical());
    // `::` includes IPv4.
    let covers = |all: IpAddr, ip: IpAddr| all.is_unspecified() && (all.is_ipv6() || ip.is_ipv4());
    one.port() == other.port() && (a == b || covers(a, b) || covers(b, a))
}

/// State number of a listening socket in those files.
const LISTEN: &str = "0A";

/// The address and the inode in a line of those files, if its socket listens.
fn listener(line: &str) -> Option<(SocketAddr, u64)> {
    let mut fields = line.split_whitespace();
    let (ip, port) = fields.nth(1)?.split_once(':')?;
    let (state, inode) = (fields.nth(1)?, fields.nth(5)?);
    // Linux prints each four bytes as a number of this machine.
    let word = |at| Some(u32::from_str_radix(ip.get(at..at + 8)?, 16).ok()?.to_ne_bytes());
    let bytes: Vec<u8> = (0..ip.len()).step_by(8).filter_map(word).flatten().collect();
    let ip = match <[u8; 4]>::try_from(bytes) {
        Ok(bytes) => IpAddr::from(bytes),
        Err(bytes) => IpAddr::from(<[u8; 16]>::try_from(bytes).ok()?),
    };
    let address = SocketAddr::new(ip, u16::from_str_radix(port, 16).ok()?);
    (state == LISTEN).then_some((address, inode.parse().ok()?))
}

/// The process that has this socket open, and its name.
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
    fn a_line_of_proc_net_tcp() {
        let line = "   0: 0100007F:075B 00000000:0000 0A 00000000:00000000 00:00000000 00000000  1000        0 424242 1";
        assert_eq!(listener(line), Some((address("127.0.0.1:1883"), 424_242)));
        let v6 = line.replace("0100007F", "00000000000000000000000001000000");
        assert_eq!(listener(&v6), Some((address("[::1]:1883"), 424_242)));
        assert_eq!(listener(&line.replace(" 0A ", " 01 ")), None, "not listening");
        assert_eq!(listener(""), None);
    }

    #[test]
    fn the_same_port_of_another_address_is_not_in_the_way() {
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
    fn a_taken_port_is_found_without_proc() {
        let holder = std::net::TcpListener::bind("127.0.0.1:0").expect("a free port");
        assert!(cannot_be_bound(holder.local_addr().expect("bound")));
        assert!(!cannot_be_bound(address("127.0.0.1:0")));
    }

    fn address(text: &str) -> SocketAddr {
        text.parse().expect("an address")
    }
}
