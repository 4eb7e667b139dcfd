//! The status of links (bridges to other systems).
//!
//! A link's *runner* is the task on one node that sends its messages. A message gets a *position*, counted from 1, when it is first sent.

use alloc::string::{String, ToString};
use alloc::vec::Vec;

use quartet_packet::{PacketId, Topic, Utf8String};

use crate::receivers::inspector::Inspector;
use crate::receivers::link::Link;
use crate::receivers::link::notes::kinds::{FIRST_NAME_NOTE, VERSION_NOTE};
use crate::receivers::session::Session;
use crate::values::connection_id::ConnectionId;
use crate::values::digest::length;
use crate::values::message::MessageHandle;
use crate::values::receiver::{SessionSlot, dead_letter_queue_name};
use crate::values::timestamp::{LogIndex, Timestamp};
use crate::values::undelivered::Undelivered;

/// The status of a link (a bridge to another system), for operators and for the task that runs it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LinkView {
    /// The link's name.
    pub name: Utf8String,
    /// The name that the link was added with. Its target knows it by that name, also after a rename.
    pub first_name: Utf8String,
    /// The cluster version at which the link was added; 0 before version 6.
    pub added_in: u16,
    /// The link's definition and stored state.
    pub link: Link,
    /// The session that holds the link's queue.
    pub slot: SessionSlot,
    /// The connection of the task that runs the link. `None` if no live node runs it.
    pub runner: Option<ConnectionId>,
    /// The log entry in which a node last took over the link, or else the entry that added the link.
    pub taken_at: LogIndex,
    /// The position (sequence number, from 1) of the last message sent; 0 if none was sent.
    pub last_position: u64,
    /// The sequence number of the oldest message that the link has not acknowledged, or that of the next message to send if all are
    /// acknowledged.
    pub first_open: u64,
    /// The number of messages that are sent but not acknowledged.
    pub inflight: u64,
    /// The number of messages that are queued and not sent yet.
    pub queued: u64,
    /// The positions of its stream that the link has yet to read. Not all of them need match its filter.
    pub unread: u64,
    /// The positions that its stream has deleted before the link read them.
    pub missed: u64,
    /// The messages that have left the queue without a position, or a few more.
    pub dropped_unsent: u64,
    /// The bytes of the queued and in-flight messages.
    pub waiting_bytes: u64,
    /// Messages that were not queued because of the session's limits.
    pub overflowed: u64,
    /// Messages that expired in the link's queue.
    pub expired: u64,
    /// The number of dead letters that are kept.
    pub dead_letters: u64,
    /// A packet identifier that no in-flight message uses, for a bridge's SUBSCRIBE to its remote broker.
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

    /// The retained message on this topic, unless the session `link` has published it.
    #[must_use]
    pub fn retained_of_others(self, link: SessionSlot, topic: &Topic) -> Option<MessageHandle> {
        let retained = self.store.retained.get(topic)?;
        (!self.has_retained_from(link, topic) && !retained.expired(self.cluster.time))
            .then_some(retained.handle)
    }

    /// Whether the session `link` has published the retained message on this topic.
    #[must_use]
    pub fn has_retained_from(self, link: SessionSlot, topic: &Topic) -> bool {
        let found = self.receivers.sessions.get(link).zip(self.store.retained.get(topic));
        found.is_some_and(|(link, retained)| {
            retained.is_published_by(self.cluster.seed, link.client_id.as_str())
        })
    }

    /// The link with this name.
    #[must_use]
    pub fn link(self, name: &str) -> Option<LinkView> {
        let (name, slot) = self.receivers.links.get_key_value(name.as_bytes())?;
        let session = self.receivers.sessions.get(*slot)?;
        let outbound = &session.outbound;
        let first = outbound.inflight().values().map(|message| message.sequence).min();
        let refused = self.receivers.links.get(dead_letter_queue_name(name.as_str()).as_bytes());
        let undelivered = |reason| session.undelivered.as_ref().map_or(0, |counts| counts.of(reason));
        let (mut unread, mut missed) = (0, undelivered(Undelivered::Deleted));
        for reading in outbound.replays().iter().filter_map(|(_, replay)| replay.reading.as_deref()) {
            let Some(stream) = self.receivers.collectors.stream_by_backlog_id(reading.backlog) else {
                continue;
            };
            let kept = stream.positions().start.max(reading.unread.start).min(reading.unread.end);
            unread += length(reading.ahead.len()) + stream.count(kept..reading.unread.end);
            missed += if reading.last == 0 { stream.count(reading.unread.start..kept) } else { 0 };
        }
        Some(LinkView {
            unread,
            missed,
            dropped_unsent: session.overflowed
                + missed
                + [Undelivered::Expired, Undelivered::Removed, Undelivered::ReceiverDenied]
                    .map(undelivered)
                    .iter()
                    .sum::<u64>(),
            first_name: self.receivers.notes.value(*slot, &FIRST_NAME_NOTE).unwrap_or_else(|| name.clone()),
            added_in: self.receivers.notes.value(*slot, &VERSION_NOTE).unwrap_or(0),
            name: name.clone(),
            link: session.link.as_deref()?.clone(),
            slot: *slot,
            runner: self.cluster.live(session),
            taken_at: session.last_connect,
            last_position: outbound.next_sequence(),
            first_open: first.unwrap_or(outbound.next_sequence()) + 1,
            inflight: length(outbound.inflight().len()),
            queued: outbound.queue().len(),
            waiting_bytes: outbound.queue().bytes() + outbound.inflight_totals().bytes,
            overflowed: session.overflowed,
            expired: undelivered(Undelivered::Expired),
            dead_letters: refused
                .and_then(|slot| self.receivers.sessions.get(*slot))
                .map_or(0, Session::waiting),
            free_packet_id: outbound.next_unused_packet_id(),
        })
    }

    /// The tenants for which a link has a side queue, each with the number of messages in it.
    #[must_use]
    pub fn tenants_aside(self, link: &str) -> Vec<(String, u64)> {
        self.receivers
            .side_queues(link)
            .map(|(tenant, _, side)| (tenant.to_string(), side.waiting()))
            .collect()
    }

    /// The number of messages in all side queues of a link.
    #[must_use]
    pub fn waiting_aside(self, link: &str) -> u64 {
        self.receivers.side_queues(link).map(|(.., side)| side.waiting()).sum()
    }

    /// The arrival time of a link's oldest queued or in-flight message, if any. This scans all in-flight messages.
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
