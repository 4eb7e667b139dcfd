//! The interface through which a link's runner reads the replicated state and proposes commands.

use std::sync::Arc;

use bytes::Bytes;
use futures::future::BoxFuture;
use quartet_broker::{
    Ack, Capability, IdMask, LinkNote, LinkView, MessageHandle, NoteKey, NoteValue, RelayStep, Relayed,
    Timestamp,
};
use quartet_link::error::ForbiddenMessage;
use quartet_link::mqtt::{BridgeCommand, HeldAccount};
use quartet_link::sparkplug::Scope;
use quartet_link::{Record, SessionEvent};
use quartet_packet::{PacketId, PublishProperties, Topic};

/// This runner does not own the link any more.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LinkLost;

/// The session of a link, owned by this runner.
pub trait LinkSession: Send {
    /// Returns the link as it is in this node's copy of the replicated state.
    ///
    /// # Errors
    /// [`LinkLost`] if this runner no longer owns the link.
    fn view(&self) -> Result<LinkView, LinkLost>;

    /// Renews this runner's ownership of the link, with up to `window` messages in flight. Fails if another runner has owned the link in
    /// between. All unacknowledged messages are redelivered. Returns the QoS 2 identifiers that the session holds.
    fn take(&mut self, window: u16) -> BoxFuture<'_, Result<Vec<PacketId>, LinkLost>>;

    /// Waits for events. Cancelling it loses nothing.
    fn receive(&mut self) -> BoxFuture<'_, Result<Vec<SessionEvent>, LinkLost>>;

    /// Like `receive`, but returns only answers to commands. Records stay queued, where they take no memory.
    fn receive_answers(&mut self) -> BoxFuture<'_, Result<Vec<SessionEvent>, LinkLost>>;

    /// Reads up to `most` queued messages after this position, without taking them. They have the positions that they get if none is
    /// dropped.
    fn look_ahead(&mut self, after: u64, most: u16) -> BoxFuture<'_, Vec<Record>>;

    /// Checks a message that enters through the link against the rules for messages from MQTT clients.
    ///
    /// # Errors
    /// The rule that the message breaks.
    fn check(&self, topic: &Topic, properties: &PublishProperties) -> Result<(), ForbiddenMessage>;

    /// False if this topic of the cluster belongs to a tenant that the link may not reach.
    fn may_reach(&self, topic: &Topic) -> bool;

    /// Whether a message of this date was meant for a removed tenant, while `topic` now belongs to a new tenant of that name.
    fn is_for_removed_tenant(&self, topic: &Topic, date: Timestamp) -> bool;

    /// Shows the session records that have got their Sparkplug births, so that it can count what a changed definition leaves out.
    fn decoded(&mut self, records: &[Record]);

    /// Returns up to `most` of the link's notes (its replicated key-value entries) whose keys have this prefix, in key order.
    fn notes(&self, prefix: &str, most: usize) -> Vec<LinkNote>;

    /// The value of a note; empty if there is none.
    fn note(&self, key: &str) -> Bytes {
        self.notes(key, 1).pop().filter(|note| note.key == key).map(|note| note.value).unwrap_or_default()
    }

    /// The tenants for which the link has a side queue, each with the number of messages in it.
    fn side_queues(&self) -> Vec<(String, u64)>;

    /// The node's account for messages that wait for room.
    fn held_account(&self) -> Arc<HeldAccount>;

    /// The cluster's replicated wall-clock time.
    fn date(&self) -> Timestamp;

    /// Returns the link's current and earlier topic filters. `stream` names the stream that the link reads, if any.
    fn scope(&self, stream: Option<&str>) -> Scope;

    /// Returns the Sparkplug birth certificate that the cluster retains for the birth topic `birth`, if any.
    fn certificate(&self, birth: &str) -> Option<MessageHandle>;

    /// The retained message on this topic, unless it has come through this link, which then does not send it.
    fn retained_to_send(&self, topic: &Topic) -> Option<MessageHandle>;

    /// Whether the retained message on this topic has come through this link.
    fn has_brought_retained(&self, topic: &Topic) -> bool;

    /// Up to `most` topics that have a retained message, in order, from `from` on.
    fn retained_topics(&self, from: &str, most: usize) -> Vec<String>;

    /// The key that seals the marks of retried dead letters.
    fn retry_seal(&self) -> IdMask;

    /// Whether all nodes that may run the link know this.
    fn has(&self, capability: Capability) -> bool;

    /// Reads the payload of a message. `None` if the message is no longer stored.
    fn payload(&self, handle: MessageHandle) -> BoxFuture<'static, Option<Bytes>>;

    /// Proposes steps that move messages inside the cluster, and waits for the result of applying them.
    fn relay(&mut self, steps: Vec<RelayStep>) -> BoxFuture<'_, Result<Relayed, LinkLost>>;

    /// Proposes acknowledgements to which the session sends no answer.
    fn acknowledge(&mut self, acks: Vec<Ack>);

    /// Proposes commands to the log. Waits while the node has no capacity for more proposals.
    fn propose(&mut self, commands: Vec<BridgeCommand>) -> BoxFuture<'_, ()>;
}

/// The value of one of the notes that the core knows too.
pub(crate) fn noted<T: NoteValue>(session: &dyn LinkSession, key: &NoteKey<T>) -> Option<T> {
    key.read(&session.note(key.as_str()))
}
