//! Refused connections to the cluster port. All are counted, and some are logged.

use std::net::IpAddr;
use std::time::{Duration, Instant};
use std::{fmt, io};

use parking_lot::Mutex;
use rustls::{Error, InvalidMessage};

use quartet_metrics::cluster_port::ClusterRefusal;

/// The minimum time between two log lines about refusals, because refused clients usually keep retrying.
const SAY: Duration = Duration::from_secs(5);

/// A refused connection, for the log.
#[derive(Debug)]
pub(super) struct RefusedConnection {
    pub(super) why: ClusterRefusal,
    /// The text of the TLS error, or empty if there is none.
    pub(super) detail: String,
}

impl RefusedConnection {
    /// A refusal without details.
    pub(super) fn of(why: ClusterRefusal) -> Self {
        Self { why, detail: String::new() }
    }

    /// The reason of a failed handshake. `None` if the client closed without sending anything, like a port check.
    pub(super) fn of_handshake(error: &io::Error) -> Option<Self> {
        let tls = error.get_ref().and_then(|inner| inner.downcast_ref::<Error>());
        let why = match tls {
            None if error.kind() == io::ErrorKind::UnexpectedEof => return None,
            None => ClusterRefusal::Broken,
            Some(Error::InvalidMessage(InvalidMessage::InvalidContentType)) => ClusterRefusal::Plain,
            Some(Error::NoCertificatesPresented | Error::InvalidCertificate(_)) => {
                ClusterRefusal::Certificate
            }
            Some(Error::AlertReceived(_)) => ClusterRefusal::Unbelieved,
            Some(_) => ClusterRefusal::Broken,
        };
        Some(Self { why, detail: error.to_string() })
    }
}

impl fmt::Display for RefusedConnection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self.why {
            ClusterRefusal::Plain => {
                "it speaks no TLS; nodes need certificate, key and authority under [cluster], commands --certificate, --key \
                 and --authority"
            }
            ClusterRefusal::Tls => {
                "it speaks TLS, and this port does not; give this node certificate, key and authority under [cluster]"
            }
            ClusterRefusal::Key => {
                "it does not prove the shared key; nodes need the same file (cluster.shared_key), commands --shared-key, and both \
                 release 0.9.0 or newer"
            }
            ClusterRefusal::Certificate => "it has no valid certificate of cluster.authority",
            ClusterRefusal::Unbelieved => "it does not trust this node's certificate (cluster.certificate)",
            ClusterRefusal::Silent => "it did not authenticate in time",
            ClusterRefusal::Crowded => "there are too many unauthenticated connections",
            ClusterRefusal::Broken => "its handshake failed",
        })?;
        if !self.detail.is_empty() && !matches!(self.why, ClusterRefusal::Plain) {
            write!(f, ": {}", self.detail)?;
        }
        Ok(())
    }
}

/// Limits repeated log lines.
#[derive(Debug, Default)]
pub(super) struct LogThrottle {
    last: Mutex<Option<Instant>>,
}

impl LogThrottle {
    /// Runs `say`, which writes a log line, unless a line was written within the last `SAY`.
    pub(super) fn tell(&self, say: impl FnOnce()) {
        let now = Instant::now();
        let mut last = self.last.lock();
        if last.is_none_or(|last| now.duration_since(last) >= SAY) {
            *last = Some(now);
            say();
        }
    }

    pub(super) fn refused(&self, from: IpAddr, refusal: &RefusedConnection) {
        self.tell(|| tracing::warn!("a connection from {from} to the cluster port is refused: {refusal}"));
    }
}
