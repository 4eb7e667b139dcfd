//! The queues that nobody reads, because their clients are offline.

use quartet_packet::{TopicFilter, Utf8String};

use crate::broker::Broker;
use crate::values::receiver::QueueName;

/// A session that is offline, or a shared subscription whose consumers all are.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Absence {
    /// The client id of the session, or of one consumer.
    pub client_id: Utf8String,
    /// How much of its user's limits or of its tenant's quota is used, whichever is more.
    pub shared_percent: u64,
    /// Whether any limit keeps out another message of its average size.
    pub is_full: bool,
}

impl Broker {
    /// `None` if the session is connected, or does not exist.
    #[must_use]
    pub fn absent_session(&self, client_id: &str) -> Option<Absence> {
        let slot = self.receivers.sessions.find(client_id.as_bytes())?;
        let session = self.receivers.sessions.get(slot).filter(|session| session.connection.is_none())?;
        Some(self.absence(QueueName::Session(slot), &session.client_id))
    }

    /// `None` if a consumer of the shared subscription is connected, or it has none.
    #[must_use]
    pub fn absent_consumers(&self, filter: &TopicFilter) -> Option<Absence> {
        let consumers = self.receivers.sessions.consumers().of(filter)?;
        if consumers.attached().next().is_some() {
            return None;
        }
        let session = self.receivers.sessions.get(consumers.away().next()?)?;
        Some(self.absence(QueueName::Group(self.receivers.groups.find(filter)?), &session.client_id))
    }

    fn absence(&self, name: QueueName, client_id: &Utf8String) -> Absence {
        let ledger = self.ledger();
        Absence {
            client_id: client_id.clone(),
            shared_percent: ledger.percent_of_shared_limits(name),
            is_full: ledger.is_full(name),
        }
    }
}
