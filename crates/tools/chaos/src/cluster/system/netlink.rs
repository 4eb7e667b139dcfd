//! Finds the socket of a TCP connection of this machine, and so the process that it belongs to.
//!
//! ```text
//!   netlink, sock_diag   both addresses of a connection ─► its inode
//!   /proc/PID/fd/N       ─► socket:[inode]
//! ```
//!
//! `/proc/net/tcp` has the inode too, but reading it walks the kernel's whole table of connections. That takes some 20 ms on a
//! busy machine, and nodes that connect again and again would wait for their proxy.

use std::net::SocketAddrV4;

use nix::sys::socket::{AddressFamily, MsgFlags, SockFlag, SockProtocol, SockType, recv, send, socket};

/// From `linux/sock_diag.h` and `linux/netlink.h`.
const SOCK_DIAG_BY_FAMILY: u16 = 20;
const NLM_F_REQUEST: u16 = 1;
/// From `linux/inet_diag.h`: the length of `inet_diag_sockid`, and the value for an unknown cookie.
const SOCKID: usize = 48;
const NO_COOKIE: [u8; 8] = [0xFF; 8];
/// The byte offset of the inode in the kernel's reply: after the netlink header, four one-byte fields, the socket id and four 32-bit
/// fields.
const INODE: usize = 16 + 4 + SOCKID + 16;
const IPV4: u8 = 2;
const TCP: u8 = 6;

/// The inode of the socket at `local` that is connected to `remote`. `None` if that socket is closed.
pub(crate) fn inode(local: SocketAddrV4, remote: SocketAddrV4) -> Option<u64> {
    let asked = socket(
        AddressFamily::Netlink,
        SockType::Datagram,
        SockFlag::SOCK_CLOEXEC,
        SockProtocol::NetlinkSockDiag,
    )
    .ok()?;
    let fd = std::os::fd::AsRawFd::as_raw_fd(&asked);
    send(fd, &request(local, remote), MsgFlags::empty()).ok()?;
    let mut answer = [0; 512];
    let length = recv(fd, &mut answer, MsgFlags::empty()).ok()?;
    let answer = answer.get(..length)?;
    let number = |at: usize| Some(u32::from_ne_bytes(answer.get(at..at + 4)?.try_into().ok()?));
    let is_socket = answer.get(4..6)? == SOCK_DIAG_BY_FAMILY.to_ne_bytes();
    // Inode 0 means that the socket is closed and only its connection lingers.
    is_socket.then(|| number(INODE)).flatten().filter(|inode| *inode != 0).map(u64::from)
}

/// The request for one connection: netlink header and `inet_diag_req_v2`.
fn request(local: SocketAddrV4, remote: SocketAddrV4) -> Vec<u8> {
    let mut body = vec![IPV4, TCP, 0, 0];
    body.extend(u32::MAX.to_ne_bytes());
    body.extend(local.port().to_be_bytes());
    body.extend(remote.port().to_be_bytes());
    for address in [local, remote] {
        body.extend(address.ip().octets());
        body.extend([0; 12]);
    }
    body.extend([0; 4]);
    body.extend(NO_COOKIE);
    let length = u32::try_from(16 + body.len()).unwrap_or(0);
    let mut request = Vec::new();
    request.extend(length.to_ne_bytes());
    request.extend(SOCK_DIAG_BY_FAMILY.to_ne_bytes());
    request.extend(NLM_F_REQUEST.to_ne_bytes());
    request.extend([0; 8]);
    request.extend(body);
    request
}

#[cfg(test)]
mod tests {
    use std::net::{SocketAddr, TcpListener, TcpStream};

    use super::*;
    use crate::cluster::system::has_socket;

    fn ipv4(address: std::io::Result<SocketAddr>) -> SocketAddrV4 {
        match address.expect("bound") {
            SocketAddr::V4(address) => address,
            SocketAddr::V6(address) => panic!("{address}"),
        }
    }

    #[test]
    fn socket_inode_is_found_only_while_the_socket_is_open() {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let there = ipv4(listener.local_addr());
        let stream = TcpStream::connect(there).expect("connected");
        let here = ipv4(stream.local_addr());
        let found = inode(here, there).expect("it is there");
        assert!(has_socket(std::process::id(), found));
        assert!(!has_socket(0, found));
        drop(stream);
        // Poll until the socket is gone, because a child process forked by another test holds a copy of it until its `exec`.
        let deadline = std::time::Instant::now() + std::time::Duration::from_secs(60);
        while inode(here, there).is_some() {
            assert!(std::time::Instant::now() < deadline, "a closed socket is still found");
            std::thread::yield_now();
        }
    }
}
