//! The replays of a session. A *replay* sends the matching retained messages, or the stored messages of a stream, to a new subscription.
//!
//! A replay stores only its progress, not the messages. It has a position in the queue: after everything that was queued before its
//! SUBSCRIBE, and before everything later. It sends the messages that were retained before that SUBSCRIBE and not replaced since
//! (`gate/fan_out/replaced.rs` sends those that are). Messages that are retained later are queued after the replay.
//!
//! ```text
//!            SUBSCRIBE                 all before it in the queue is sent
//!   (none) ─────────────► waiting ───────────────────────────────────────► due ──────────────► over
//!                            │                                              │ ▲ a slot in the window (QoS 1, 2);
//!                            │ UNSUBSCRIBE, or SUBSCRIBE again              └─┘ the previous batch is written (QoS 0)
//!                            ▼
//!                          (none)
//! ```
//!
//! The replay for a new subscription at QoS 0 goes ahead of a queue that has only QoS 1 and 2.
//!
//! A filter has at most one replay, which counts as one item of the queue. The subscription determines QoS and identifier at the time of
//! sending.
//!
//! QoS 0 messages have no window and are sent in batches (`outbound/qos0_batch.rs`).

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use quartet_packet::TopicFilter;

use crate::receivers::reading::Reading;
use crate::values::collections::lazy_box::Empty;
use crate::values::digest::{DigestHasher, DigestKind};
use crate::values::faults::{FaultKind, Faults};

/// The progress of sending retained messages, or the stored messages of a stream, to a new subscription.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Replay {
    /// The replay is sent before the queue item at this position. Positions are numbered like
    /// [`head_position`](crate::stored::parts::SessionPart::head_position).
    pub position: u64,
    /// Only retained messages with a lower sequence number are replayed. Newer messages arrive live, through the subscription.
    pub below: u64,
    /// Where the search through the retained topics continues. Empty at the start.
    pub from: Vec<u8>,
    /// If set, the replay sends the stored messages of a stream instead of retained messages.
    pub reading: Option<Box<Reading>>,
}

/// A session's new subscriptions that are still to get their retained or stored stream messages, each with its progress.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Replays {
    /// The replays in sending order, by queue position and filter.
    due: BTreeMap<(u64, TopicFilter), Replay>,
    positions: BTreeMap<TopicFilter, u64>,
    /// Whether the connection has not yet written the last batch of QoS 0 messages.
    writing: bool,
    digest: u64,
}

impl Empty for Replays {
    const EMPTY: &'static Self =
        &Self { due: BTreeMap::new(), positions: BTreeMap::new(), writing: false, digest: 0 };
}

impl Replays {
    pub(crate) fn restored(replays: Vec<(TopicFilter, Replay)>, writing: bool) -> Self {
        let mut restored = Self { writing, ..Self::default() };
        for (filter, replay) in replays {
            restored.put(filter, replay, &mut Faults::default());
        }
        restored
    }

    /// Schedules retained or stored stream messages for a filter, replacing any that were still pending for it.
    pub(crate) fn put(&mut self, filter: TopicFilter, replay: Replay, faults: &mut Faults) {
        self.remove(&filter, faults);
        self.digest ^= digest_part(&filter, &replay);
        self.positions.insert(filter.clone(), replay.position);
        self.due.insert((replay.position, filter), replay);
    }

    /// Cancels the retained or stored stream messages that are pending for a filter. Returns false if there were none.
    pub(crate) fn remove(&mut self, filter: &TopicFilter, faults: &mut Faults) -> bool {
        let Some(position) = self.positions.remove(filter) else {
            return false;
        };
        let due = self.due.remove_entry(&(position, filter.clone()));
        if let Some(((_, filter), replay)) = faults.expect(due, FaultKind::Index) {
            self.digest ^= digest_part(&filter, &replay);
        }
        self.shrink_if_empty();
        true
    }

    /// Removes and returns the first replay (of retained or stream messages), unless queued messages must be sent before it. `queue_front`
    /// is the position of the first queued item.
    pub(crate) fn take_due(
        &mut self,
        queue_front: u64,
        faults: &mut Faults,
    ) -> Option<(TopicFilter, Replay)> {
        let entry = self.due.first_entry().filter(|entry| entry.key().0 <= queue_front)?;
        let ((_, filter), replay) = entry.remove_entry();
        faults.expect(self.positions.remove(&filter), FaultKind::Index);
        self.digest ^= digest_part(&filter, &replay);
        self.shrink_if_empty();
        Some((filter, replay))
    }

    /// Frees both maps if they are empty. An emptied `BTreeMap` keeps its last node, which here adds up to 1.5 kB, more
    /// than the rest of a session.
    fn shrink_if_empty(&mut self) {
        if self.due.is_empty() {
            (self.due, self.positions) = Default::default();
        }
    }

    /// Whether retained or stream messages for a new subscription are next to be sent, ahead of the first queued item at position
    /// `queue_front`.
    pub(crate) fn is_due(&self, queue_front: u64) -> bool {
        self.due.first_key_value().is_some_and(|((position, _), _)| *position <= queue_front)
    }

    /// The filters that are still to get retained messages, each with its progress, in sending order.
    pub(crate) fn of_retained(&self) -> impl Iterator<Item = (&TopicFilter, &Replay)> {
        self.iter().filter(|(_, replay)| replay.reading.is_none())
    }

    /// The queue position of the last replay, or 0 if there is no replay.
    pub(crate) fn last_position(&self) -> u64 {
        self.due.last_key_value().map_or(0, |((position, _), _)| *position)
    }

    /// Whether the connection has not yet written the last batch of QoS 0 messages.
    pub(crate) fn is_writing(&self) -> bool {
        self.writing
    }

    pub(crate) fn set_writing(&mut self, writing: bool) {
        self.writing = writing;
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.due.is_empty()
    }

    pub(crate) fn len(&self) -> usize {
        self.due.len()
    }

    /// The filters that are still to get retained or stored stream messages, each with its progress, in sending order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&TopicFilter, &Replay)> {
        self.due.iter().map(|((_, filter), replay)| (filter, replay))
    }

    /// Whether the maps `due` and `positions` are consistent.
    pub(crate) fn is_indexed(&self) -> bool {
        let found = |(filter, replay): (&TopicFilter, &Replay)| {
            self.positions.get(filter) == Some(&replay.position)
                && self.due.contains_key(&(replay.position, filter.clone()))
        };
        self.positions.len() == self.due.len() && self.iter().all(found)
    }

    pub(crate) fn digest(&self) -> u64 {
        let Self { due: _, positions: _, writing, digest } = self;
        DigestHasher::new(DigestKind::Replay).flag(*writing).word(*digest).finish()
    }

    pub(crate) fn recompute_digest(&self) -> u64 {
        let elements = self.iter();
        let digest = elements.fold(0, |digest, (filter, replay)| digest ^ digest_part(filter, replay));
        DigestHasher::new(DigestKind::Replay).flag(self.writing).word(digest).finish()
    }
}

fn digest_part(filter: &TopicFilter, replay: &Replay) -> u64 {
    let Replay { position, below, from, reading } = replay;
    let mixer = DigestHasher::new(DigestKind::Replay)
        .bytes(filter.as_bytes())
        .word(*position)
        .word(*below)
        .bytes(from);
    reading.iter().fold(mixer, |mixer, reading| reading.add_to_digest(mixer)).finish()
}
