//! Counts the clients that this node rejects through no fault of their own, such as at a shared limit.

use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

use quartet_connection::{ConnectRefusal, DisconnectReason, Error, StopReason};
use quartet_packet::ReasonCode;

use crate::context::ClientContext;

/// A shared limit or an outage that made this node reject a client. The replicated state counts rejections at its own limits separately.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// The node's limit on CONNECTs per second was exceeded.
    NodeRate,
    /// The limit on CONNECTs per second from one address was exceeded.
    AddressRate,
    /// The limit on connections from one address was reached.
    AddressFull,
    /// Too many packets are only partly read.
    UnfinishedPackets,
    /// Too many logins wait for their check.
    LoginsBusy,
    /// A login service or key server is down.
    LoginServerDown,
}

impl Obstacle {
    const ALL: [Self; 6] = [
        Self::NodeRate,
        Self::AddressRate,
        Self::AddressFull,
        Self::UnfinishedPackets,
        Self::LoginsBusy,
        Self::LoginServerDown,
    ];

    fn of(disconnect_reason: DisconnectReason) -> Option<Self> {
        Some(match disconnect_reason {
            DisconnectReason::Refused(ConnectRefusal::NodeRateExceeded) => Self::NodeRate,
            DisconnectReason::Refused(ConnectRefusal::AddressRateExceeded) => Self::AddressRate,
            DisconnectReason::Refused(ConnectRefusal::AddressFull) => Self::AddressFull,
            DisconnectReason::Stopped(StopReason::SlowUpload) => Self::UnfinishedPackets,
            DisconnectReason::Broken(Error::Authentication(ReasonCode::ServerBusy)) => Self::LoginsBusy,
            DisconnectReason::Broken(Error::Authentication(ReasonCode::ServerUnavailable)) => {
                Self::LoginServerDown
            }
            _ => return None,
        })
    }
}

/// Why this node currently cannot accept new clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NoRoom {
    /// Memory use is above the configured limit (`limits.memory_mark`).
    Memory,
    /// The node has its maximum of connections.
    Connections,
}

/// The number of clients rejected for each `Obstacle` since the process started.
#[derive(Debug, Default)]
pub struct Rejections {
    counts: [AtomicU64; Obstacle::ALL.len()],
    /// Number of listeners that have stopped accepting because the connection limit is reached.
    full_listeners: AtomicUsize,
}

struct FullListener<'a>(&'a AtomicUsize);

impl Drop for FullListener<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Rejections {
    /// Counts a closed connection, if its disconnect reason is an `Obstacle` and not the client's own fault.
    pub(super) fn ended(&self, disconnect_reason: Option<DisconnectReason>) {
        if let Some(obstacle) = disconnect_reason.and_then(Obstacle::of) {
            self.counts[obstacle as usize].fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Awaits a free connection slot, counting the listener as full in the meantime.
    pub(super) async fn while_full<T>(&self, wait: impl Future<Output = T>) -> T {
        self.full_listeners.fetch_add(1, Ordering::Relaxed);
        // A reload may remove the listener while it waits.
        let _full = FullListener(&self.full_listeners);
        wait.await
    }

    /// Returns the number of rejected clients for each cause.
    pub fn counts(&self) -> impl Iterator<Item = (Obstacle, u64)> {
        Obstacle::ALL
            .into_iter()
            .map(|obstacle| (obstacle, self.counts[obstacle as usize].load(Ordering::Relaxed)))
    }
}

impl ClientContext {
    /// Returns why this node cannot accept any client without an existing session now, or `None` if it can.
    pub fn no_room(&self) -> Option<NoRoom> {
        let is_full = self.rejections.full_listeners.load(Ordering::Relaxed) > 0;
        is_full.then_some(NoRoom::Connections).or(self.memory.refuses_connects().then_some(NoRoom::Memory))
    }
}

#[cfg(test)]
mod tests {
    use quartet_broker::CloseReason;

    use super::*;

    #[test]
    fn rejection_caused_by_the_client_itself_is_not_counted() {
        let rejections = Rejections::default();
        for disconnect_reason in [
            DisconnectReason::Broken(Error::Authentication(ReasonCode::BadUserNameOrPassword)),
            DisconnectReason::Broken(Error::Authentication(ReasonCode::ConnectionRateExceeded)),
            DisconnectReason::Refused(ConnectRefusal::TakenOverTooOften),
            DisconnectReason::Closed(CloseReason::NotAuthorized),
            DisconnectReason::Broken(Error::Authentication(ReasonCode::ServerBusy)),
        ] {
            rejections.ended(Some(disconnect_reason));
        }
        assert_eq!(
            Vec::from_iter(rejections.counts().filter(|(_, count)| *count > 0)),
            [(Obstacle::LoginsBusy, 1)]
        );
    }
}
