//! The replays of a session: for each subscription that asked for retained messages, how many of them were sent.
//!
//! A replay is a cursor and contains no messages. It has a place in the queue: after everything that was queued before its SUBSCRIBE, and
//! before everything later. It shows messages that were set before that SUBSCRIBE and not replaced since; messages that are set later are
//! queued behind it.
//!
//! ```text
//!            SUBSCRIBE                 all before it in the queue is sent
//!   (none) ─────────────► standing ──────────────────────────────────────► due ──────────────► over
//!                            │                                              │ ▲ a place in the window (QoS 1, 2);
//!                            │ UNSUBSCRIBE, or SUBSCRIBE anew               └─┘ the step before is written (QoS 0)
//!                            ▼
//!                          (none)
//! ```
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

/// One replay.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Replay {
    /// The replay's place in the queue, counted like [`passed`](crate::stored::parts::SessionPart::passed): it comes before the item there.
    pub place: u64,
    /// Only messages with a lower number are shown; others come through the subscription.
    pub below: u64,
    /// The position of the walk over the retained topics; empty at the beginning.
    pub from: Vec<u8>,
    /// If set, the replay shows the past of a stream, and no retained messages.
    pub reading: Option<Box<Reading>>,
}

/// All replays of a session.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Replays {
    /// The replays in order.
    due: BTreeMap<(u64, TopicFilter), Replay>,
    places: BTreeMap<TopicFilter, u64>,
    /// Whether the connection has not yet written the last batch of QoS 0 messages.
    writing: bool,
    digest: u64,
}

impl Empty for Replays {
    const EMPTY: &'static Self =
        &Self { due: BTreeMap::new(), places: BTreeMap::new(), writing: false, digest: 0 };
}

impl Replays {
    pub(crate) fn restored(replays: Vec<(TopicFilter, Replay)>, writing: bool) -> Self {
        let mut restored = Self { writing, ..Self::default() };
        for (filter, replay) in replays {
            restored.put(filter, replay, &mut Faults::default());
        }
        restored
    }

    /// Adds a replay, which replaces the filter's earlier one.
    pub(crate) fn put(&mut self, filter: TopicFilter, replay: Replay, faults: &mut Faults) {
        self.remove(&filter, faults);
        self.digest ^= element(&filter, &replay);
        self.places.insert(filter.clone(), replay.place);
        self.due.insert((replay.place, filter), replay);
    }

    /// Removes a filter's replay; false if there was none.
    pub(crate) fn remove(&mut self, filter: &TopicFilter, faults: &mut Faults) -> bool {
        let Some(place) = self.places.remove(filter) else {
            return false;
        };
        let due = self.due.remove_entry(&(place, filter.clone()));
        if let Some(((_, filter), replay)) = faults.expect(due, FaultKind::Index) {
            self.digest ^= element(&filter, &replay);
        }
        self.spare_memory();
        true
    }

    /// Removes and returns the first replay, if it is due when the queue has reached `passed`.
    pub(crate) fn take_due(&mut self, passed: u64, faults: &mut Faults) -> Option<(TopicFilter, Replay)> {
        let entry = self.due.first_entry().filter(|entry| entry.key().0 <= passed)?;
        let ((_, filter), replay) = entry.remove_entry();
        faults.expect(self.places.remove(&filter), FaultKind::Index);
        self.digest ^= element(&filter, &replay);
        self.spare_memory();
        Some((filter, replay))
    }

    /// An empty `BTreeMap` keeps its last node. These two have 1.5 kB, more than the rest of a session.
    fn spare_memory(&mut self) {
        if self.due.is_empty() {
            (self.due, self.places) = Default::default();
        }
    }

    /// Whether the first replay is due when the queue has reached `passed`.
    pub(crate) fn is_due(&self, passed: u64) -> bool {
        self.due.first_key_value().is_some_and(|((place, _), _)| *place <= passed)
    }

    /// The place of the last replay.
    pub(crate) fn last_place(&self) -> u64 {
        self.due.last_key_value().map_or(0, |((place, _), _)| *place)
    }

    /// Whether the connection has not yet written the last batch.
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

    /// All replays in order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&TopicFilter, &Replay)> {
        self.due.iter().map(|((_, filter), replay)| (filter, replay))
    }

    /// Whether both indexes agree.
    pub(crate) fn is_indexed(&self) -> bool {
        let found = |(filter, replay): (&TopicFilter, &Replay)| {
            self.places.get(filter) == Some(&replay.place)
                && self.due.contains_key(&(replay.place, filter.clone()))
        };
        self.places.len() == self.due.len() && self.iter().all(found)
    }

    pub(crate) fn digest(&self) -> u64 {
        DigestHasher::new(DigestKind::Replay).flag(self.writing).word(self.digest).finish()
    }

    pub(crate) fn recompute_digest(&self) -> u64 {
        let elements = self.iter();
        let digest = elements.fold(0, |digest, (filter, replay)| digest ^ element(filter, replay));
        DigestHasher::new(DigestKind::Replay).flag(self.writing).word(digest).finish()
    }
}

fn element(filter: &TopicFilter, replay: &Replay) -> u64 {
    let mixer = DigestHasher::new(DigestKind::Replay)
        .bytes(filter.as_bytes())
        .word(replay.place)
        .word(replay.below)
        .bytes(&replay.from);
    replay.reading.iter().fold(mixer, |mixer, reading| reading.mix(mixer)).finish()
}
