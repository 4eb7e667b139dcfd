//! Gives tests addresses that stay free: for a server that binds later or restarts, and for a port that must refuse connections.
//!
//! A port that comes from binding port 0 does not stay free. Once its socket is closed, the kernel may give it to any other socket.

use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::ops::Range;
use std::sync::atomic::{AtomicU16, Ordering};

/// These ports lie below the kernel's ephemeral ports, so only a socket that names one can get it.
const PORTS: Range<u16> = 24_000..26_000;

/// Returns a loopback address on which nothing listens. No other call returns it, in this process or (on Linux) in another.
///
/// # Panics
/// Panics if this process has used up its 2,000 ports.
#[must_use]
pub fn free_address() -> SocketAddr {
    static NEXT_PORT: AtomicU16 = AtomicU16::new(PORTS.start);
    std::iter::repeat_with(|| NEXT_PORT.fetch_add(1, Ordering::Relaxed))
        .take_while(|port| PORTS.contains(port))
        .map(|port| SocketAddr::from((own_host(), port)))
        // A server of this machine may listen at the port on all addresses.
        .find(|address| TcpListener::bind(address).is_ok())
        .expect("a free port among 2,000")
}

/// On Linux, all of 127.0.0.0/8 is loopback, and a process id has at most 22 bits. So each process has an IP address of its own.
fn own_host() -> Ipv4Addr {
    if cfg!(target_os = "linux") {
        let [_, high, middle, low] = std::process::id().to_be_bytes();
        Ipv4Addr::new(127, 128 + high, middle, low)
    } else {
        Ipv4Addr::LOCALHOST
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_address_is_given_twice_and_a_taken_one_is_skipped() {
        let first = free_address();
        let taken = TcpListener::bind((first.ip(), first.port() + 1)).expect("a free port");
        let second = free_address();
        assert_ne!(second, first);
        assert_ne!(second, taken.local_addr().expect("its address"));
        TcpListener::bind(second).expect("still free");
    }
}
