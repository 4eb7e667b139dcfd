//! The options of every outgoing TCP connection.

use std::io;
use std::time::Duration;

use socket2::{SockRef, TcpKeepalive};
use tokio::net::{TcpStream, ToSocketAddrs};

/// When a quiet connection is probed. Without probes a firewall forgets it, and the next write then waits for its time-out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Keepalive {
    /// The silence before the first probe.
    pub idle: Duration,
    /// The pause between probes.
    pub interval: Duration,
    /// The unanswered probes after which the connection ends.
    pub probes: u32,
}

impl Default for Keepalive {
    fn default() -> Self {
        Self { idle: Duration::from_secs(30), interval: Duration::from_secs(10), probes: 6 }
    }
}

/// Opens a connection with the options of [`tune`] and the usual keepalive.
///
/// # Errors
/// Those of the system.
pub async fn connect(address: impl ToSocketAddrs) -> io::Result<TcpStream> {
    let socket = TcpStream::connect(address).await?;
    tune(&socket, Some(Keepalive::default()))?;
    Ok(socket)
}

/// Sets `TCP_NODELAY` and the keepalive.
///
/// # Errors
/// Those of the system.
pub fn tune(socket: &TcpStream, keepalive: Option<Keepalive>) -> io::Result<()> {
    socket.set_nodelay(true)?;
    let Some(Keepalive { idle, interval, probes }) = keepalive else { return Ok(()) };
    SockRef::from(socket)
        .set_tcp_keepalive(&TcpKeepalive::new().with_time(idle).with_interval(interval).with_retries(probes))
}

/// Ends the connection once written bytes stay unacknowledged for this long. As in libpq, only Linux does that.
///
/// # Errors
/// Those of the system.
pub fn set_user_timeout(socket: &TcpStream, timeout: Duration) -> io::Result<()> {
    cfg_select! {
        target_os = "linux" => SockRef::from(socket).set_tcp_user_timeout(Some(timeout)),
        _ => {
            let _ = (socket, timeout);
            Ok(())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn outgoing_connection_is_probed_after_half_a_minute() -> io::Result<()> {
        let listener = std::net::TcpListener::bind("127.0.0.1:0")?;
        let socket = connect(listener.local_addr()?).await?;
        assert!(socket.nodelay()? && SockRef::from(&socket).keepalive()?);
        assert_eq!(SockRef::from(&socket).tcp_keepalive_time()?, Duration::from_secs(30));
        Ok(())
    }
}
