//! Detects a PUBLISH that was denied, was a duplicate, or reused a packet identifier that was still in use. The client gets no error in
//! these cases, so the operator is warned.

use quartet_broker::{Broker, ConnectionCommand, ConnectionId, Origin};
use quartet_packet::{Topic, Utf8String};

/// A warning for the operator about a PUBLISH that was dropped or suspicious, although its client got no error.
#[derive(Debug)]
pub struct ClientWarning {
    /// The client that the warning is about.
    pub client_id: Utf8String,
    /// What has happened to the message.
    pub what: WarningCause,
}

/// What was wrong with a PUBLISH that the operator is warned about.
#[derive(Debug)]
pub enum WarningCause {
    /// The client sent the message again after its PUBREL, and the broker recognised the duplicate.
    Repetition,
    /// The message is new, but its packet identifier was still in use for an earlier message.
    HeldIdentifier,
    /// The message was acknowledged but not published, since the client may not publish to this topic.
    Denied(Topic),
    /// A delayed message was not published when it became due, because its client may no longer publish to this topic.
    DelayedDenied(Topic),
}

/// Detects whether a local client's PUBLISH was denied, was a duplicate or reused a packet identifier. It does so by comparing the broker's
/// counters before and after the PUBLISH is applied.
pub(crate) struct WatchedPublish {
    connection: ConnectionId,
    topic: Topic,
    before: PublishCounts,
}

struct PublishCounts {
    repetitions: u64,
    held_identifiers_reused: u64,
    publishes_denied: u64,
}

impl PublishCounts {
    fn of(broker: &Broker) -> Self {
        let counters = broker.counters();
        Self {
            repetitions: counters.newer.repetitions,
            held_identifiers_reused: counters.held_identifiers_reused,
            publishes_denied: counters.newer.publishes_denied,
        }
    }
}

impl WatchedPublish {
    /// Records the counters before `command` is applied. Returns `None` unless the command is a PUBLISH from a client of this node.
    pub(crate) fn new(command: &ConnectionCommand, local: Option<Origin>, broker: &Broker) -> Option<Self> {
        let ConnectionCommand::Publish(publish) = command else { return None };
        let is_local = local == Some(publish.connection.origin());
        is_local.then(|| Self {
            connection: publish.connection,
            topic: publish.message.topic.clone(),
            before: PublishCounts::of(broker),
        })
    }

    /// The warning about the applied PUBLISH, if there is one.
    pub(crate) fn warning(self, broker: &Broker) -> Option<ClientWarning> {
        let now = PublishCounts::of(broker);
        let what = if now.repetitions > self.before.repetitions {
            WarningCause::Repetition
        } else if now.publishes_denied > self.before.publishes_denied {
            WarningCause::Denied(self.topic.detach())
        } else if now.held_identifiers_reused > self.before.held_identifiers_reused {
            WarningCause::HeldIdentifier
        } else {
            return None;
        };
        Some(ClientWarning { client_id: broker.inspect().client_of(self.connection)?.clone(), what })
    }
}
