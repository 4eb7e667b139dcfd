//! TCP keepalive: detects dead clients where MQTT cannot.
//!
//! Clients of MQTT 3.1 and 3.1.1 with keep alive 0 may be silent for ever, as is a client whose cable was pulled. Only a live one answers
//! probes. The option is set on the listening socket, and Linux copies it to accepted sockets without further calls.
//! On macOS it is set on each accepted socket.

use std::os::fd::AsFd;
use std::time::Duration;

use socket2::{SockRef, TcpKeepalive};

/// Pause between probes. Linux gives up after nine unanswered ones, so a dead client is closed within 90 seconds of the first.
const INTERVAL: Duration = Duration::from_secs(10);

/// Enables TCP keepalive on a socket, or on the sockets that it accepts. Probes start after `idle` without traffic. Does nothing if `idle`
/// is zero.
pub(super) fn set(socket: &impl AsFd, idle: Duration) {
    if idle.is_zero() {
        return;
    }
    let keepalive = TcpKeepalive::new().with_time(idle).with_interval(INTERVAL);
    if let Err(error) = SockRef::from(socket).set_tcp_keepalive(&keepalive) {
        tracing::warn!("tcp keepalive: {error}; dead clients without an MQTT keep alive are not detected");
    }
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn accepted_socket_inherits_tcp_keepalive_from_the_listener() {
        for idle in [0, 60] {
            let listener = TcpListener::bind("127.0.0.1:0").await.expect("binds");
            set(&listener, Duration::from_secs(idle));
            let address = listener.local_addr().expect("is bound");
            let _client = tokio::net::TcpStream::connect(address).await.expect("connects");
            let (accepted, _) = listener.accept().await.expect("accepts");
            assert_eq!(SockRef::from(&accepted).keepalive().expect("is a socket"), idle > 0);
        }
    }
}
