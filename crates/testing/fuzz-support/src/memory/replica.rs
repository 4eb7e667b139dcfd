//! An in-memory replica: the broker state, plus the message store and the routes that a node keeps beside it.

use crate::memory::without_acl;

use std::collections::BTreeMap;
use std::sync::Arc;

use quartet_broker::{
    BacklogId, Broker, ConnectionId, Delivery, Effect, Message, MessageHandle, Refill, RefillPart,
    RefillRequest, Routes,
};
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
    /// Stands in for the disk: the items of all backlogs, by their position. A run is short, so none is ever deleted.
    spilled: BTreeMap<(BacklogId, u64), Delivery>,
}

impl MemoryReplica {
    /// Creates a replica from a broker state and its messages.
    #[must_use]
    pub fn new(broker: Broker, messages: StoredMessages) -> Self {
        Self { routes: broker.routes(), broker, messages, spilled: BTreeMap::new() }
    }

    /// The command that loads queued messages from disk, if a queue waits for one.
    #[must_use]
    pub fn refill(&self) -> Option<Refill> {
        let part = |RefillRequest { queue, backlog, from, count }| {
            let items = self.spilled.range((backlog, from)..(backlog, from + count));
            RefillPart { queue, backlog, from, items: items.map(|(_, item)| item.clone()).collect() }
        };
        let parts = Vec::from_iter(self.broker.disk_reads().refill_requests(None).map(part));
        (!parts.is_empty()).then_some(Refill { parts })
    }

    /// Carries out an effect on messages and subscriptions. An effect on a connection is returned as that connection's input.
    ///
    /// # Errors
    /// The effect contradicts the message store: it stores a handle twice, or uses an unknown one.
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
            Effect::Copy { from, to } => {
                let message =
                    self.messages.get(&from).ok_or_else(|| format!("{from:?} is copied and not stored"))?;
                self.messages.insert(to, Arc::clone(message));
            }
            Effect::Spill { backlog, position, delivery } => {
                self.spilled.insert((backlog, position), delivery);
            }
            Effect::BootEnded(_)
            | Effect::EndedByOperator { .. }
            | Effect::DelayedDenied { .. }
            | Effect::Undelivered { .. } => {}
        }
        Ok(None)
    }
}
