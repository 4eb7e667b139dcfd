//! Finds a PUBLISH that was dropped, was a repetition, or had a held identifier. Its client gets no error, so the operator is warned.

use quartet_broker::{Broker, ConnectionCommand, ConnectionId, Origin};
use quartet_packet::{Topic, Utf8String};

/// A warning about one PUBLISH.
#[derive(Debug)]
pub struct ClientWarning {
    /// The client that the warning is about.
    pub client_id: Utf8String,
    /// What has happened to the message.
    pub what: WarningCause,
}

/// Why there is a warning.
#[derive(Debug)]
pub enum WarningCause {
    /// The client sent the message again after its PUBREL, and it was recognised.
    Repetition,
    /// The message is new, and its identifier was held for an earlier message.
    HeldIdentifier,
    /// The message was acknowledged and dropped, since the client may not publish to this topic.
    Denied(Topic),
    /// The same for a delayed message, when it was due.
    DelayedDenied(Topic),
}

/// A PUBLISH of this node before it is applied. The broker's counters show afterwards whether there is a warning.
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
    /// `None` for other commands, and for those of other nodes.
    pub(crate) fn new(command: &ConnectionCommand, own: Option<Origin>, broker: &Broker) -> Option<Self> {
        let ConnectionCommand::Publish(publish) = command else { return None };
        let is_own = own == Some(publish.connection.origin());
        is_own.then(|| Self {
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
