//! Finds the streams, work queues, links and readers that keep their own copies of messages which an operator deletes elsewhere.

use alloc::string::String;
use alloc::vec::Vec;

use quartet_packet::{TopicFilter, Utf8String, overlap};

use crate::broker::Broker;
use crate::inspect::listing::Page;
use crate::receivers::reading::Reading;
use crate::receivers::session::Session;
use crate::values::backlog::BacklogId;
use crate::values::delivery::Delivery;
use crate::values::digest::length;
use crate::values::mark::Mark;
use crate::values::receiver::{QueueName, Receiver, ReceiverKind, SessionSlot};
use crate::values::stream_request::StreamRequest;
use crate::values::tenant::namespace::Namespace;

const SESSIONS_PER_STEP: usize = 2048;

/// The earlier filters of a link, stream or work queue that was changed are not known.
fn was_changed(session: &Session) -> bool {
    session.link.as_ref().is_some_and(|link| link.changed_at != link.added_at)
}

fn read_ahead(session: &Session, stream: BacklogId) -> impl Iterator<Item = &Delivery> {
    let readings = session.outbound.replays().iter().filter_map(|(_, replay)| replay.reading.as_deref());
    readings.filter(move |reading| reading.backlog == stream).flat_map(Reading::buffered)
}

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
            let is_shared = self.ledger().tenant_of(QueueName::Session(slot)).is_none();
            let may_have_taken =
                was_changed(session) && is_shared || session.filters.iter().any(|(own, _)| takes(own));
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

    pub(crate) fn may_have_collected(&self, slot: SessionSlot, tenant: &str) -> bool {
        let Some(session) = self.receivers.sessions.get(slot) else { return false };
        let queue = QueueName::Session(slot);
        self.ledger().tenant_of(queue).is_none()
            && self.ledger().size_charged_to(queue).messages > 0
            && (was_changed(session)
                || session.filters.iter().any(|(filter, _)| Namespace(tenant).may_match(filter.pattern())))
    }

    /// The sessions that hold messages of this stream which they have not been sent yet, from the client id `from` on. Each comes with
    /// how many of those the stream itself may have deleted by its limits.
    #[must_use]
    pub fn readers_with_copies(&self, stream: BacklogId, from: &str) -> Page<(String, u64)> {
        let oldest = self
            .receivers
            .collectors
            .stream_by_backlog_id(stream)
            .map_or(0, |stream| stream.positions().start);
        let sessions = &self.receivers.sessions;
        let mut later = sessions.clients_after(from.as_bytes()).map(Utf8String::as_str);
        let mut items = Vec::new();
        for client_id in [from].into_iter().chain(later.by_ref().take(SESSIONS_PER_STEP)) {
            let Some(session) = sessions.find(client_id.as_bytes()).and_then(|slot| sessions.get(slot))
            else {
                continue;
            };
            let cursor = session.outbound.cursors.0.iter().find(|cursor| cursor.stream == stream);
            if cursor.is_some() || read_ahead(session, stream).next().is_some() {
                let queued =
                    cursor.map_or(0, |cursor| oldest.saturating_sub(cursor.next).min(session.waiting()));
                let ahead = read_ahead(session, stream)
                    .filter(|item| matches!(item.mark, Mark::Position(at) if at < oldest));
                items.push((client_id.into(), queued + length(ahead.count())));
            }
        }
        Page { items, next: later.next().map(String::from) }
    }

    /// The messages of a stream that have been read from disk for this client, and wait outside its queue.
    #[must_use]
    pub fn read_ahead_for(&self, client_id: &str, stream: BacklogId) -> Vec<Delivery> {
        let session = self
            .receivers
            .sessions
            .find(client_id.as_bytes())
            .and_then(|slot| self.receivers.sessions.get(slot));
        session.into_iter().flat_map(|session| read_ahead(session, stream)).cloned().collect()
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
