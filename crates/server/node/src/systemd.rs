//! Notifies systemd of the state of this process, for units with `Type=notify` (sd_notify(3)): one datagram for each change.

use std::ffi::OsStr;
use std::io;
#[cfg(target_os = "linux")]
use std::os::linux::net::SocketAddrExt;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};

/// A change that is reported to systemd.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Notification<'a> {
    /// Startup is complete: the ports are open and the state is loaded. This is sent without waiting for other nodes, since they may be
    /// waiting for this one.
    Ready,
    /// The process is about to end.
    Stopping,
    /// A line for `systemctl status`.
    Status(&'a str),
}

/// Sends the notification if systemd started this process. A failure has no effect.
pub(crate) fn notify(notification: Notification<'_>) {
    let Some(socket) = std::env::var_os("NOTIFY_SOCKET") else { return };
    if let Err(error) = send(&socket, notification) {
        tracing::debug!("cannot notify systemd at {socket:?} of {notification:?}: {error}");
    }
}

fn send(socket: &OsStr, notification: Notification<'_>) -> io::Result<()> {
    let address = match socket.as_bytes() {
        // An abstract socket name, without a file. Only Linux has them.
        #[cfg(target_os = "linux")]
        [b'@', name @ ..] => SocketAddr::from_abstract_name(name)?,
        _ => SocketAddr::from_pathname(socket)?,
    };
    let text = match notification {
        Notification::Ready => "READY=1".to_owned(),
        Notification::Stopping => "STOPPING=1".to_owned(),
        Notification::Status(line) => format!("STATUS={line}"),
    };
    let out = UnixDatagram::unbound()?;
    // A full queue must not block the broker.
    out.set_nonblocking(true)?;
    out.send_to_addr(text.as_bytes(), &address).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_notification_is_one_datagram_to_a_path_or_an_abstract_socket() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("notify");
        let name = format!("quartet-test-{}", std::process::id());
        let named = SocketAddr::from_abstract_name(&name).expect("a name");
        for (socket, at) in [
            (UnixDatagram::bind(&path), path.into_os_string()),
            (UnixDatagram::bind_addr(&named), format!("@{name}").into()),
        ] {
            let socket = socket.expect("bound");
            for (notification, text) in [
                (Notification::Ready, "READY=1"),
                (Notification::Status("serving clients"), "STATUS=serving clients"),
                (Notification::Stopping, "STOPPING=1"),
            ] {
                send(&at, notification).expect("sent");
                let mut bytes = [0; 64];
                let length = socket.recv(&mut bytes).expect("received");
                assert_eq!(&bytes[..length], text.as_bytes());
            }
        }
    }
}
