//! An in-memory replica: the broker state, plus the message store and the routes that a node keeps beside it.

use crate::memory::without_acl;

use std::collections::BTreeMap;
use std::sync::Arc;

use quartet_broker::{Broker, ConnectionId, Effect, Message, MessageHandle, Routes};
use quartet_connection::Input;

/// The messages that the broker state refers to, by handle.
pub type StoredMessages = BTreeMap<MessageHandle, Arc<Message>>;

/// An in-memory replica: the broker state, its messages and its routes.
#[derive(Debug)]
pub struct MemoryReplica {
    /// The replicated state.
    pub broker: Broker,
    /// The stored messages.
    pub messages: StoredMessages,
    /// The copy of the subscriptions that a node uses to route QoS 0 messages. It is updated only by `Effect::Route`.
    pub routes: Routes,
}

impl MemoryReplica {
    /// Creates a replica from a broker state and its messages.
    #[must_use]
    pub fn new(broker: Broker, messages: StoredMessages) -> Self {
        Self { routes: broker.routes(), broker, messages }
    }

    /// Carries out an effect on messages and subscriptions. An effect on a connection is returned as that connection's input.
    ///
    /// # Errors
    /// The effect contradicts the message store (it stores a handle twice, or uses an unknown one), or needs a queue on disk.
    #[deny(clippy::wildcard_enum_match_arm)]
    pub fn perform(&mut self, effect: Effect) -> Result<Option<(ConnectionId, Input<'static>)>, String> {
        match effect {
            Effect::Send { to, packet } => {
                let stored = |handle| {
                    self.messages
                        .get(&handle)
                        .cloned()
                        .ok_or_else(|| format!("{to:?} is sent {handle:?}, which is not stored"))
                };
                let message = packet.handle().map(stored).transpose()?;
                return Ok(Some((to, without_acl(packet, message))));
            }
            Effect::Close { connection, reason } => return Ok(Some((connection, Input::Closed(reason)))),
            Effect::Store { handle, message } => {
                if self.messages.insert(handle, Arc::new(message)).is_some() {
                    return Err(format!("{handle:?} is stored twice"));
                }
            }
            Effect::Release { handle } => {
                self.messages
                    .remove(&handle)
                    .ok_or_else(|| format!("{handle:?} is released and not stored"))?;
            }
            Effect::Route(change) => self.routes.apply(&change),
            Effect::Copy { .. } | Effect::Spill { .. } => {
                return Err("two clients do not fill a queue's head".to_owned());
            }
            Effect::BootEnded(_)
            | Effect::EndedByOperator { .. }
            | Effect::DelayedDenied { .. }
            | Effect::Undelivered { .. } => {}
        }
        Ok(None)
    }
}
