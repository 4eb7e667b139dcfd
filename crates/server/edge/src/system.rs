//! What differs between operating systems.

use std::os::fd::AsFd;

/// A count that changes whenever the peer's TCP confirms bytes. `None` for other sockets.
///
/// A write shows that much later: Linux calls a socket writable only when a third of its buffer is free, and that may be over 1 MiB.
pub(crate) fn delivered_bytes(socket: &impl AsFd) -> Option<u64> {
    use nix::{getsockopt_impl, libc, sockopt_impl};

    // The start of `struct tcp_info`, up to `tcpi_bytes_acked` (Linux 4.1). Its fields never move, and newer ones follow.
    sockopt_impl!(TcpInfo, GetOnly, libc::IPPROTO_TCP, libc::TCP_INFO, [u64; 16]);
    nix::sys::socket::getsockopt(socket, TcpInfo).ok().map(|[.., bytes_acked]| bytes_acked)
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};
    use std::net::{TcpListener, TcpStream};
    use std::os::unix::net::UnixStream;

    use super::*;

    #[test]
    fn delivered_bytes_are_those_that_the_peer_has_confirmed() -> std::io::Result<()> {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let mut client = TcpStream::connect(listener.local_addr()?)?;
        let (mut server, _) = listener.accept()?;
        let before = delivered_bytes(&server);
        server.write_all(&[7; 1000])?;
        client.read_exact(&mut [0; 1000])?;
        // The answer carries the confirmation.
        client.write_all(b"x")?;
        server.read_exact(&mut [0])?;
        assert_eq!(delivered_bytes(&server).zip(before).map(|(after, before)| after - before), Some(1000));
        assert_eq!(delivered_bytes(&UnixStream::pair()?.0), None);
        Ok(())
    }
}
