//! Tracks the last `seq` of each Sparkplug edge node. It is stored in the link's replicated notes, because a failover is just when messages
//! get lost.

use std::collections::{BTreeSet, HashMap};

use quartet_broker::{LinkNote, text_digest};
use serde::{Deserialize, Serialize};

use crate::{Record, note, read_note};

/// The key prefix of the link's notes that store the last `seq` of an edge node.
pub(super) const PREFIX: &str = "seq/";

/// The last `seq` of each edge node with a known birth, by its NBIRTH topic. Each node also has an event in the `Timeline`, which bounds
/// their number.
#[derive(Debug, Default)]
pub(super) struct Sequences {
    by_node: HashMap<String, Cursor>,
    changed: BTreeSet<String>,
}

/// The last message of an edge node that had a `seq`.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Cursor {
    pub(super) position: u64,
    pub(super) time: u64,
    pub(super) number: u64,
    seq: u8,
    /// The number of later messages without a `seq`. Each may have used up a `seq` value.
    unnumbered: u8,
    /// Whether the edge node's `seq` has ever changed. Simple programs always send the same value.
    counts: bool,
    /// A hash of the message's topic and payload, to recognise a duplicate that a bridge delivers.
    content: u64,
}

impl Sequences {
    /// Loads the stored `seq` values. If the link does not check `seq` (`is_followed` is false), they would get stale, and are deleted
    /// instead.
    pub(super) fn new(notes: &[LinkNote], is_followed: bool) -> Self {
        let read =
            |note: &LinkNote| Some((note.key.strip_prefix(PREFIX)?.to_owned(), read_note(&note.value)?));
        let by_node = HashMap::from_iter(notes.iter().filter_map(read));
        if is_followed {
            Self { by_node, ..Self::default() }
        } else {
            Self { changed: by_node.into_keys().collect(), ..Self::default() }
        }
    }

    pub(super) fn get(&self, node: &str) -> Option<&Cursor> {
        self.by_node.get(node)
    }

    /// Records the next message of an edge node. If its `seq` shows a gap, returns the last message before the gap.
    pub(super) fn follow(&mut self, node: &str, record: &Record, seq: Option<u8>) -> Option<Cursor> {
        let (before, position) = (self.get(node).copied(), record.position());
        if before.is_some_and(|before| before.position >= position) {
            return None;
        }
        let next = match seq {
            None => {
                before.map(|before| Cursor { unnumbered: before.unnumbered.saturating_add(1), ..before })?
            }
            Some(seq) => Cursor {
                position,
                time: record.delivery.time.0,
                number: record.delivery.handle.number(),
                seq,
                unnumbered: 0,
                counts: before.is_some_and(|before| before.counts || before.seq != seq),
                content: text_digest(record.message.topic.as_str())
                    ^ u64::from(crc32fast::hash(&record.message.payload)),
            },
        };
        self.by_node.insert(node.to_owned(), next);
        self.changed.insert(node.to_owned());
        before.filter(|before| match next.seq.wrapping_sub(before.seq) {
            0 => next.counts && next.content != before.content,
            step => step - 1 > before.unnumbered,
        })
    }

    pub(super) fn take_changes(&mut self) -> impl Iterator<Item = LinkNote> {
        std::mem::take(&mut self.changed).into_iter().map(|node| {
            match ([PREFIX, &node].concat(), self.get(&node)) {
                (key, Some(cursor)) => note(&key, cursor),
                (key, None) => LinkNote { key, value: Default::default() },
            }
        })
    }
}
