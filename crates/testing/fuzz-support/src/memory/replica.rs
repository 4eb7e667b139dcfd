//! A replica of the state, with what a node keeps beside it.

use crate::memory::without_acl;

use std::collections::BTreeMap;
use std::sync::Arc;

use quartet_broker::{Broker, ConnectionId, Effect, Message, MessageHandle, Routes};
use quartet_connection::Input;

/// The messages that a state refers to.
pub type StoredMessages = BTreeMap<MessageHandle, Arc<Message>>;

/// A replica.
#[derive(Debug)]
pub struct MemoryReplica {
    /// The replicated state.
    pub broker: Broker,
    /// The stored messages.
    pub messages: StoredMessages,
    /// The published copy of the subscriptions. Only effects keep it up to date.
    pub routes: Routes,
}

impl MemoryReplica {
    /// A replica with this state.
    #[must_use]
    pub fn new(broker: Broker, messages: StoredMessages) -> Self {
        Self { routes: broker.routes(), broker, messages }
    }

    /// Carries out an effect on messages and subscriptions. An effect on a connection is returned as that connection's input.
    ///
    /// # Errors
    /// The effect contradicts the stored messages.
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
