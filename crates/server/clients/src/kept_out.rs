//! Counts the clients that this node keeps out through no fault of their own.

use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

use quartet_connection::{ConnectRefusal, DisconnectReason, Error, StopReason};
use quartet_packet::ReasonCode;

use crate::context::ClientContext;

/// Why a client was kept out: something that it shares with others. Limits of the replicated state are counted there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// The node's rate of CONNECTs.
    NodeRate,
    /// The rate of CONNECTs from one address.
    AddressRate,
    /// The limit of connections from one address.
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

/// Why this node has no room for any new client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NoRoom {
    /// Memory is above its mark.
    Memory,
    /// The node has its maximum of connections.
    Connections,
}

/// The counts since the start of the process.
#[derive(Debug, Default)]
pub struct KeptOut {
    counts: [AtomicU64; Obstacle::ALL.len()],
    /// Listeners that accept nothing until a connection ends.
    full_listeners: AtomicUsize,
}

impl KeptOut {
    /// Counts the end of a connection, if an obstacle has caused it.
    pub(super) fn ended(&self, disconnect_reason: Option<DisconnectReason>) {
        if let Some(obstacle) = disconnect_reason.and_then(Obstacle::of) {
            self.counts[obstacle as usize].fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Counts a listener as full while it waits.
    pub(super) async fn while_full<T>(&self, wait: impl Future<Output = T>) -> T {
        self.full_listeners.fetch_add(1, Ordering::Relaxed);
        // A listener is cancelled only when the node stops.
        let room = wait.await;
        self.full_listeners.fetch_sub(1, Ordering::Relaxed);
        room
    }

    /// How many clients each obstacle has kept out.
    pub fn counts(&self) -> impl Iterator<Item = (Obstacle, u64)> {
        Obstacle::ALL
            .into_iter()
            .map(|obstacle| (obstacle, self.counts[obstacle as usize].load(Ordering::Relaxed)))
    }
}

impl ClientContext {
    /// Why a client without a session would have to wait now, whoever it is.
    pub fn no_room(&self) -> Option<NoRoom> {
        let is_full = self.kept_out.full_listeners.load(Ordering::Relaxed) > 0;
        is_full.then_some(NoRoom::Connections).or(self.memory.refuses_connects().then_some(NoRoom::Memory))
    }
}

#[cfg(test)]
mod tests {
    use quartet_broker::CloseReason;

    use super::*;

    #[test]
    fn a_mistake_of_the_client_is_not_counted() {
        let kept_out = KeptOut::default();
        for disconnect_reason in [
            DisconnectReason::Broken(Error::Authentication(ReasonCode::BadUserNameOrPassword)),
            DisconnectReason::Broken(Error::Authentication(ReasonCode::ConnectionRateExceeded)),
            DisconnectReason::Refused(ConnectRefusal::TakenOverTooOften),
            DisconnectReason::Closed(CloseReason::NotAuthorized),
            DisconnectReason::Broken(Error::Authentication(ReasonCode::ServerBusy)),
        ] {
            kept_out.ended(Some(disconnect_reason));
        }
        assert_eq!(
            Vec::from_iter(kept_out.counts().filter(|(_, count)| *count > 0)),
            [(Obstacle::LoginsBusy, 1)]
        );
    }
}
