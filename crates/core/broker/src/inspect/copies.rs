//! Finds the streams, work queues and links that keep their own copies of messages which an operator deletes elsewhere.

use alloc::vec::Vec;

use quartet_packet::{TopicFilter, overlap};

use crate::broker::Broker;
use crate::receivers::session::Session;
use crate::values::receiver::{QueueName, Receiver, ReceiverKind, SessionSlot};
use crate::values::stream_request::StreamRequest;

impl Broker {
    /// Those that hold any messages, and take topics which match `filter`.
    #[must_use]
    pub fn receivers_with_copies(&self, filter: &TopicFilter) -> Vec<Receiver> {
        let takes = |own: &TopicFilter| {
            let topics = StreamRequest::parse(own.as_str()).map_or(own.pattern(), |request| request.filter);
            overlap(topics, filter.as_str())
        };
        let mut found = Vec::new();
        for (slot, session) in self.receivers.linked() {
            // The earlier filters of one that was changed are not known.
            let was_changed = session.link.as_ref().is_some_and(|link| link.changed_at != link.added_at);
            let is_shared = self.ledger().tenant_of(QueueName::Session(slot)).is_none();
            let may_have_taken =
                was_changed && is_shared || session.filters.iter().any(|(own, _)| takes(own));
            if may_have_taken && self.holds_messages(slot, session) {
                found.push(session.receiver());
            }
        }
        found
    }

    /// The streams and work queues outside all tenants that may have messages of this tenant.
    #[must_use]
    pub fn collectors_with_copies_of(&self, tenant: &str) -> Vec<Receiver> {
        let slots = self.receivers.collectors.iter().map(|(slot, _)| slot);
        let holders = slots.filter(|slot| self.may_have_collected(*slot, tenant));
        holders.filter_map(|slot| Some(self.receivers.sessions.get(slot)?.receiver())).collect()
    }

    fn holds_messages(&self, slot: SessionSlot, session: &Session) -> bool {
        if session.kind() != ReceiverKind::Link {
            return self.ledger().size_charged_to(QueueName::Session(slot)).messages > 0;
        }
        let name = session.name().as_str();
        session.waiting() > 0
            || self.inspect().waiting_aside(name) > 0
            || self.inspect().link(name).is_some_and(|link| link.dead_letters > 0)
    }
}
