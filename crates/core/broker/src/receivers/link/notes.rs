//! [`LinkNotes`]: data that a link must remember across a failover, such as Kafka topic ids and Sparkplug birth messages. A *note* is a key
//! with a value of bytes. Each note is one row of the stored state.
//!
//! The core adds notes of the link's earlier definitions and of its drops, so that the runner knows what it may have missed.

use alloc::collections::BTreeMap;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::mem;

use bytes::Bytes;

use crate::values::digest::{DigestHasher, DigestKind};
use crate::values::receiver::SessionSlot;
use crate::values::timestamp::Timestamp;

/// The key under which a link stores the date at which it was added, as a decimal number of milliseconds.
pub const ADDED_NOTE: &str = "added";
/// The key under which a link stores the date at which it got its current definition, as a decimal number of milliseconds.
pub const DEFINED_NOTE: &str = "defined";

/// The key under which a link stores the cluster version at which it was added. Links from before cluster version 6 lack this key, and keep
/// their old defaults.
pub const VERSION_NOTE: &str = "version";

/// The key under which a link stores, as a decimal number, the last position that it has given to a message which is still queued.
pub const RESERVED_NOTE: &str = "reserved";

/// The key under which a renamed link stores the name that it was added with.
pub(crate) const FIRST_NAME_NOTE: &str = "first-name";

/// A key and value that a link remembers across a failover. No limit is enforced here: the code that writes notes must bound them.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct LinkNote {
    /// The name under which the value is stored. Writing the same key again replaces the value.
    pub key: String,
    /// The bytes to remember. An empty value deletes the key.
    pub value: Bytes,
}

/// The values that links remember across a failover, by the link's session slot and the key.
pub(crate) type NoteTable = BTreeMap<(SessionSlot, String), Bytes>;

/// The keys and values that all links remember across a failover.
#[derive(Clone, Debug, Default)]
pub struct LinkNotes {
    all: NoteTable,
    /// The hash of all keys and values. It is 0 if there are none, so that older releases get the same digest.
    digest: u64,
    /// Changes since the last checkpoint.
    changed: NoteTable,
}

impl LinkNotes {
    /// The value that a link has stored under `key`, if any.
    #[must_use]
    pub fn get(&self, link: SessionSlot, key: &str) -> Option<&Bytes> {
        self.all.get(&(link, key.into()))
    }

    /// A link's stored key-value pairs whose keys start with `prefix`, in key order.
    pub fn with_prefix(&self, link: SessionSlot, prefix: &str) -> impl Iterator<Item = LinkNote> {
        self.all
            .range((link, prefix.into())..)
            .take_while(move |((slot, key), _)| *slot == link && key.starts_with(prefix))
            .map(|((_, key), value)| LinkNote { key: key.clone(), value: value.clone() })
    }

    pub(crate) fn set(&mut self, link: SessionSlot, note: LinkNote) {
        self.changed.insert((link, note.key.clone()), note.value.clone());
        self.restore(link, note);
    }

    pub(crate) fn set_date(&mut self, link: SessionSlot, key: &str, date: Timestamp) {
        self.set(link, LinkNote { key: key.into(), value: date.0.to_string().into() });
    }

    /// Sets a link's key and value without marking them for the next checkpoint, as when they are loaded from disk.
    pub(crate) fn restore(&mut self, link: SessionSlot, LinkNote { key, value }: LinkNote) {
        let key = (link, key);
        self.digest ^= self.all.remove(&key).map_or(0, |old| element(&key, &old));
        if !value.is_empty() {
            self.digest ^= element(&key, &value);
            self.all.insert(key, value);
        }
    }

    pub(crate) fn remove_link(&mut self, link: SessionSlot) {
        for note in Vec::from_iter(self.with_prefix(link, "")) {
            self.set(link, LinkNote { value: Bytes::new(), ..note });
        }
    }

    pub(crate) fn all(&self) -> &NoteTable {
        &self.all
    }

    /// The number of keys that have changed since the last checkpoint.
    pub(crate) fn changed(&self) -> usize {
        self.changed.len()
    }

    /// Returns the changes since the last checkpoint, and treats them as written from now on.
    pub(crate) fn take_changed(&mut self) -> NoteTable {
        mem::take(&mut self.changed)
    }

    pub(crate) fn digest(&self) -> u64 {
        self.digest
    }

    pub(crate) fn recompute_digest(&self) -> u64 {
        let Self { all, digest: _, changed: _ } = self;
        all.iter().fold(0, |digest, (key, value)| digest ^ element(key, value))
    }
}

fn element((link, key): &(SessionSlot, String), value: &[u8]) -> u64 {
    DigestHasher::new(DigestKind::LinkNote).word(link.0.into()).bytes(key.as_bytes()).bytes(value).finish()
}
