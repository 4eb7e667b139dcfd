//! What a runner needs of its node.

use bytes::Bytes;
use futures::future::BoxFuture;
use quartet_broker::{Ack, LinkNote, LinkView, MessageHandle, RelayStep, Relayed, Timestamp};
use quartet_link::SessionEvent;
use quartet_link::error::ForbiddenMessage;
use quartet_link::mqtt::BridgeCommand;
use quartet_link::sparkplug::Scope;
use quartet_packet::{PacketId, PublishProperties, Topic};

/// This runner does not own the link any more.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LinkLost;

/// The session of a link, owned by this runner.
pub trait LinkSession: Send {
    /// The link in the state of this node.
    ///
    /// # Errors
    /// [`LinkLost`].
    fn view(&self) -> Result<LinkView, LinkLost>;

    /// Takes the link again, with this window. That is committed only if no other runner has had it in between. All unacknowledged
    /// messages come again. Returns the QoS 2 identifiers that the session holds.
    fn take(&mut self, window: u16) -> BoxFuture<'_, Result<Vec<PacketId>, LinkLost>>;

    /// Waits for events. Cancelling it loses nothing.
    fn receive(&mut self) -> BoxFuture<'_, Result<Vec<SessionEvent>, LinkLost>>;

    /// The same for answers alone. Records wait where they take no memory.
    fn receive_answers(&mut self) -> BoxFuture<'_, Result<Vec<SessionEvent>, LinkLost>>;

    /// Checks a message of another broker as one of a client.
    ///
    /// # Errors
    /// The rule that it breaks.
    fn check(&self, topic: &Topic, properties: &PublishProperties) -> Result<(), ForbiddenMessage>;

    /// The cluster version in force. During an upgrade it may lack [`relay`](Self::relay) or notes.
    fn cluster_version(&self) -> u16;

    /// Up to `most` of the link's notes whose keys have this prefix, in the order of the keys.
    fn notes(&self, prefix: &str, most: usize) -> Vec<LinkNote>;

    /// The value of a note; empty if there is none.
    fn note(&self, key: &str) -> Bytes {
        self.notes(key, 1).pop().filter(|note| note.key == key).map(|note| note.value).unwrap_or_default()
    }

    /// The date of the cluster.
    fn date(&self) -> Timestamp;

    /// The link's filters over time. It may read this stream.
    fn scope(&self, stream: Option<&str>) -> Scope;

    /// The cluster's certificate for the topic of a Sparkplug birth.
    fn certificate(&self, birth: &str) -> Option<MessageHandle>;

    /// Reads the payload of a message, unless that is gone.
    fn payload(&self, handle: MessageHandle) -> BoxFuture<'static, Option<Bytes>>;

    /// Proposes steps, and waits until the log has decided on them.
    fn relay(&mut self, steps: Vec<RelayStep>) -> BoxFuture<'_, Result<Relayed, LinkLost>>;

    /// Proposes acknowledgements that have no answer.
    fn acknowledge(&mut self, acks: Vec<Ack>);

    /// Proposes commands, and waits for room if necessary.
    fn propose(&mut self, commands: Vec<BridgeCommand>) -> BoxFuture<'_, ()>;
}
