//! The effects of a log entry on connections of all nodes, for inspection. A running node only performs its own.

use std::collections::BTreeMap;
use std::sync::Arc;

use quartet_broker::{CloseReason, ConnectionId, Effect, Message, MessageHandle, ServerPacket};
use quartet_replica_core::apply::{MessageLocation, MessageStore};

/// An effect of an entry on a connection.
#[derive(Clone, Debug, PartialEq)]
pub struct ConnectionEvent {
    /// The affected connection.
    pub to: ConnectionId,
    /// What happens to the connection.
    pub what: ConnectionAction,
}

/// An effect on a connection.
#[derive(Clone, Debug, PartialEq)]
pub enum ConnectionAction {
    /// A packet is sent.
    Sent {
        /// The packet that is sent to the client.
        packet: ServerPacket,
        /// The message of a PUBLISH, if it still exists.
        message: Option<Arc<Message>>,
    },
    /// The connection is closed.
    Closed(CloseReason),
}

impl ConnectionEvent {
    /// Extracts the sends and closes from an entry's effects. Call it before any effect is performed. Messages that are only on disk are
    /// not loaded.
    #[deny(clippy::wildcard_enum_match_arm)]
    pub(crate) fn all_of(effects: &[Effect], messages: &MessageStore) -> Vec<Self> {
        let mut stored: BTreeMap<MessageHandle, Arc<Message>> = BTreeMap::new();
        let mut events = Vec::new();
        for effect in effects {
            match effect {
                Effect::Store { handle, message } => {
                    stored.insert(*handle, Arc::new(message.clone()));
                }
                Effect::Send { to, packet } => {
                    let message = packet.handle().and_then(|handle| match messages.get(handle) {
                        MessageLocation::Memory(message) => Some(message),
                        MessageLocation::Disk(_) | MessageLocation::Missing => stored.get(&handle).cloned(),
                    });
                    events.push(ConnectionEvent {
                        to: *to,
                        what: ConnectionAction::Sent { packet: packet.clone(), message },
                    });
                }
                Effect::Close { connection, reason } => {
                    events.push(ConnectionEvent { to: *connection, what: ConnectionAction::Closed(*reason) });
                }
                Effect::Release { .. }
                | Effect::Copy { .. }
                | Effect::Spill { .. }
                | Effect::Route(_)
                | Effect::BootEnded(_)
                | Effect::EndedByOperator { .. }
                | Effect::DelayedDenied { .. }
                | Effect::Undelivered { .. } => {}
            }
        }
        events
    }
}
