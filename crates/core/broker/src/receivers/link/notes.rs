//! [`LinkNotes`]: data that a link must remember across a failover, such as Kafka topic ids and Sparkplug birth messages. A *note* is a key
//! with a value of bytes. Each note is one row of the stored state.
//!
//! Most notes are the runner's own. Those that the core reads or writes have types (`notes/kinds.rs`).

pub(crate) mod kinds;

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use core::mem;
use core::ops::Range;

use bytes::Bytes;

use crate::receivers::link::notes::kinds::{NoteFamily, NoteKey, NoteValue};
use crate::values::digest::{DigestHasher, DigestKind};
use crate::values::receiver::SessionSlot;

/// A key and value that a link remembers across a failover. No limit is enforced here: the code that writes notes must bound them.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct LinkNote {
    /// The name under which the value is stored. Writing the same key again replaces the value.
    pub key: String,
    /// The bytes to remember. An empty value deletes the key.
    pub value: Bytes,
}

impl LinkNote {
    /// The note that deletes `key`.
    #[must_use]
    pub fn deletion(key: &str) -> Self {
        Self { key: key.into(), value: Bytes::new() }
    }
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

    /// The value of one of the core's notes.
    pub(crate) fn value<T: NoteValue>(&self, link: SessionSlot, key: &NoteKey<T>) -> Option<T> {
        key.read(self.get(link, key.as_str())?)
    }

    /// The notes of one family, in key order. Each comes with the rest of its key.
    pub(crate) fn family<T: NoteValue>(
        &self,
        link: SessionSlot,
        family: &NoteFamily<T>,
    ) -> impl Iterator<Item = (&str, T)> + use<'_, T> {
        let prefix = family.prefix;
        let later = self.all.range((link, prefix.into())..).take_while(move |((slot, _), _)| *slot == link);
        later
            .map_while(move |((_, key), value)| Some((key.strip_prefix(prefix)?, value)))
            .filter_map(|(member, value)| Some((member, T::read(value)?)))
    }

    /// A link's stored key-value pairs whose keys start with `prefix`, in key order.
    pub fn with_prefix(&self, link: SessionSlot, prefix: &str) -> impl Iterator<Item = LinkNote> {
        self.all
            .range((link, prefix.into())..)
            .take_while(move |((slot, key), _)| *slot == link && key.starts_with(prefix))
            .map(|((_, key), value)| LinkNote { key: key.clone(), value: value.clone() })
    }

    /// A link's notes whose keys are in a range, in key order.
    pub(crate) fn between(
        &self,
        link: SessionSlot,
        keys: Range<String>,
    ) -> impl Iterator<Item = (&str, &Bytes)> {
        self.all.range((link, keys.start)..(link, keys.end)).map(|((_, key), value)| (key.as_str(), value))
    }

    pub(crate) fn set(&mut self, link: SessionSlot, note: LinkNote) {
        self.changed.insert((link, note.key.clone()), note.value.clone());
        self.restore(link, note);
    }

    /// Stores or deletes a value. An unchanged one costs the next checkpoint nothing.
    pub(crate) fn update<T: NoteValue + PartialEq>(
        &mut self,
        link: SessionSlot,
        key: &NoteKey<T>,
        value: Option<&T>,
    ) {
        if self.value(link, key).as_ref() != value {
            self.set(link, value.map_or_else(|| key.deletion(), |value| key.note(value)));
        }
    }

    /// Sets a link's key and value without marking them for the next checkpoint, as when they are loaded from disk.
    pub(crate) fn restore(&mut self, link: SessionSlot, LinkNote { key, value }: LinkNote) {
        let key = (link, key);
        self.digest ^= self.all.remove(&key).map_or(0, |old| digest_part(&key, &old));
        if !value.is_empty() {
            self.digest ^= digest_part(&key, &value);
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
        all.iter().fold(0, |digest, (key, value)| digest ^ digest_part(key, value))
    }
}

fn digest_part((link, key): &(SessionSlot, String), value: &[u8]) -> u64 {
    DigestHasher::new(DigestKind::LinkNote).word(link.0.into()).bytes(key.as_bytes()).bytes(value).finish()
}
