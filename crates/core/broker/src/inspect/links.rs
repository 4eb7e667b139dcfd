//! Links as operators see them.

use quartet_packet::{PacketId, Utf8String};

use crate::receivers::inspector::Inspector;
use crate::receivers::link::Link;
use crate::receivers::session::Session;
use crate::values::connection_id::ConnectionId;
use crate::values::digest::length;
use crate::values::receiver::{SessionSlot, dead_letter_queue_name};
use crate::values::timestamp::{LogIndex, Timestamp};
use crate::values::undelivered::Undelivered;

/// A link, for runners and operators.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LinkView {
    /// The link's name.
    pub name: Utf8String,
    /// The link's definition and changes.
    pub link: Link,
    /// The link's session.
    pub slot: SessionSlot,
    /// The link's runner, if the runner's boot is alive.
    pub runner: Option<ConnectionId>,
    /// The entry in which a runner last took it, or that added it.
    pub taken_at: LogIndex,
    /// The last position that a message has.
    pub last_position: u64,
    /// The lowest position that is not acknowledged, or the next one.
    pub first_open: u64,
    /// Messages that have a position and are not acknowledged.
    pub inflight: u64,
    /// Messages in the queue, which have no position yet.
    pub queued: u64,
    /// Bytes of both.
    pub waiting_bytes: u64,
    /// Messages that were not queued because of the session's limits.
    pub overflowed: u64,
    /// Messages that expired in the link's queue.
    pub expired: u64,
    /// The number of dead letters that are kept.
    pub dead_letters: u64,
    /// An identifier that no message in flight has.
    pub free_packet_id: PacketId,
}

impl LinkView {
    /// The number of acknowledged messages.
    #[must_use]
    pub fn position(&self) -> u64 {
        self.last_position - self.inflight
    }
}

impl Inspector<'_> {
    /// All links, ordered by name.
    pub fn links(self) -> impl Iterator<Item = LinkView> {
        self.receivers.link_names().filter_map(move |name| self.link(name))
    }

    /// The link with this name.
    #[must_use]
    pub fn link(self, name: &str) -> Option<LinkView> {
        let (name, slot) = self.receivers.links.get_key_value(name.as_bytes())?;
        let session = self.receivers.sessions.get(*slot)?;
        let outbound = &session.outbound;
        let first = outbound.inflight().values().map(|message| message.sequence).min();
        let refused = self.receivers.links.get(dead_letter_queue_name(name.as_str()).as_bytes());
        Some(LinkView {
            name: name.clone(),
            link: session.link.as_deref()?.clone(),
            slot: *slot,
            runner: self.cluster.live(session),
            taken_at: session.last_connect,
            last_position: outbound.next_sequence(),
            first_open: first.unwrap_or(outbound.next_sequence()) + 1,
            inflight: length(outbound.inflight().len()),
            queued: outbound.queue().len(),
            waiting_bytes: outbound.queue().bytes() + outbound.held().bytes,
            overflowed: session.overflowed,
            expired: session.undelivered.as_ref().map_or(0, |counts| counts.of(Undelivered::Expired)),
            dead_letters: refused
                .and_then(|slot| self.receivers.sessions.get(*slot))
                .map_or(0, Session::waiting),
            free_packet_id: outbound.free_packet_id(),
        })
    }

    /// The time of the oldest message that waits for a link. It looks at all messages in flight.
    #[must_use]
    pub fn oldest_of_link(self, link: &LinkView) -> Option<Timestamp> {
        let outbound = &self.receivers.sessions.get(link.slot)?.outbound;
        let inflight = outbound.inflight().values().filter_map(|message| message.step.delivery());
        let queued = outbound.queue().front().and_then(|item| item.delivery());
        let on_disk =
            outbound.queue().backlog().and_then(|backlog| backlog.runs().first()).map(|run| run.since);
        inflight.chain(queued).map(|delivery| delivery.link_time).min().or(on_disk)
    }
}
