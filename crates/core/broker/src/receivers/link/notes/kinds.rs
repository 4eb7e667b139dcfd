//! The notes that the core itself reads or writes: their keys, their types and their bytes. All of these bytes are released.
//!
//! | key | of | value |
//! | --- | --- | --- |
//! | `added`, `defined`, `tenant/NAME` | a link | a date in milliseconds, as decimal text |
//! | `version`, `reserved` | a link | a number, as decimal text |
//! | `first-name` | a link | text |
//! | `isolation` | a link | one byte for the direction, and one for the switch |
//! | `epoch/INDEX` | a link | the date, the number of the next message, the definition and each subscription, separated by NUL |
//! | `missed/WHAT` | a link | pairs of 64-bit numbers, big-endian |
//! | `purged/BLOCK` | a stream | positions, as `stream/purged.rs` writes them |
//! | `tenant` | a side queue | a 32-bit number, big-endian |
//! | `tally/ID`, `total` | dead letters | two 64-bit numbers, big-endian |
//!
//! A stored state with an unreadable note of these kinds does not load. So a missing value always means that there is no such note.

use alloc::borrow::Cow;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::fmt::Display;
use core::marker::PhantomData;
use core::num::NonZeroU32;

use bytes::Bytes;
use quartet_packet::Utf8String;

use crate::receivers::link::epoch::LinkEpoch;
use crate::receivers::link::isolation::{Direction, Isolation};
use crate::receivers::link::notes::LinkNote;
use crate::receivers::link::restored::Restored;
use crate::receivers::link::spans::Spans;
use crate::values::tenant::TenantId;
use crate::values::timestamp::Timestamp;

/// The date at which a link was added.
pub const ADDED_NOTE: NoteKey<Timestamp> = NoteKey::new("added");
/// The date at which a link got its current definition.
pub const DEFINED_NOTE: NoteKey<Timestamp> = NoteKey::new("defined");
/// The cluster version at which a link was added. Links from before cluster version 6 lack it, and keep their old defaults.
pub const VERSION_NOTE: NoteKey<u16> = NoteKey::new("version");
/// The last position that a link has given to a message which is still queued.
pub const RESERVED_NOTE: NoteKey<u64> = NoteKey::new("reserved");
/// How a link stood when its state became that of a new cluster.
pub const RESTORED_NOTE: NoteKey<Restored> = NoteKey::new("restored");
/// When a side queue began for a target that is only slow. Its runner deletes the note when the target fails.
pub const SLOW_NOTE: NoteKey<Timestamp> = NoteKey::new("slow");
/// The name that a renamed link was added with.
pub(crate) const FIRST_NAME_NOTE: NoteKey<Utf8String> = NoteKey::new("first-name");
/// How a link keeps its tenants apart.
pub const ISOLATION_NOTE: NoteKey<Isolation> = NoteKey::new("isolation");
/// The tenant of a side queue. The id changes if the tenant is removed and added again.
pub(crate) const TENANT_NOTE: NoteKey<TenantId> = NoteKey::new("tenant");
/// The dead letters of all tenants.
pub(crate) const TOTAL_NOTE: NoteKey<Tally> = NoteKey::new("total");

/// The date at which the last tenant of each name was removed.
pub(crate) const REMOVAL_NOTES: NoteFamily<Timestamp> = NoteFamily::new("tenant/");
/// The removed tenants whose messages a stream or a work queue may still have, each with the date of its removal.
pub(crate) const CLOSED_NOTES: NoteFamily<Timestamp> = NoteFamily::new("closed/");
/// A link's definitions, by the log index at which each took effect.
pub(crate) const EPOCH_NOTES: NoteFamily<LinkEpoch> = NoteFamily::new("epoch/");
/// The dead letters of each tenant, by its id.
pub(crate) const TALLY_NOTES: NoteFamily<Tally> = NoteFamily::new("tally/");
/// Where a link's queue has dropped messages, by [`DropNote`](crate::DropNote).
pub const DROP_NOTES: NoteFamily<Spans> = NoteFamily::new("missed/");

/// Whether the core could read this note. The notes of runners are not its business, and an empty value deletes a note.
pub(crate) fn is_readable(LinkNote { key, value }: &LinkNote) -> bool {
    fn reads<T: NoteValue>(_: &PhantomData<T>, value: &[u8]) -> bool {
        T::read(value).is_some()
    }
    macro_rules! kinds {
        ($($single:ident)*; $($family:ident)*) => {
            match key {
                _ if value.is_empty() => true,
                $(key if key == $single.as_str() => reads(&$single.value, value),)*
                $(key if key.starts_with($family.prefix) => reads(&$family.value, value),)*
                _ => true,
            }
        };
    }
    kinds!(
        ADDED_NOTE DEFINED_NOTE VERSION_NOTE RESERVED_NOTE RESTORED_NOTE SLOW_NOTE FIRST_NAME_NOTE ISOLATION_NOTE TENANT_NOTE TOTAL_NOTE;
        REMOVAL_NOTES EPOCH_NOTES TALLY_NOTES DROP_NOTES
    )
}

/// The key of a note whose value is a `T`.
#[derive(Clone, Debug)]
pub struct NoteKey<T> {
    key: Cow<'static, str>,
    value: PhantomData<T>,
}

impl<T: NoteValue> NoteKey<T> {
    const fn new(key: &'static str) -> Self {
        Self { key: Cow::Borrowed(key), value: PhantomData }
    }

    /// The key as it is stored.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.key
    }

    /// Reads a stored value. `None` if it is empty.
    #[must_use]
    pub fn read(&self, value: &[u8]) -> Option<T> {
        if value.is_empty() { None } else { T::read(value) }
    }

    /// The note that stores `value`.
    #[must_use]
    pub fn note(&self, value: &T) -> LinkNote {
        LinkNote { key: self.key.to_string(), value: value.bytes() }
    }

    /// The note that deletes this key.
    #[must_use]
    pub fn deletion(&self) -> LinkNote {
        LinkNote::deletion(&self.key)
    }
}

/// The notes whose keys have one prefix, and whose values are each a `T`.
#[derive(Clone, Copy, Debug)]
pub struct NoteFamily<T> {
    /// The start of their keys.
    pub prefix: &'static str,
    value: PhantomData<T>,
}

impl<T: NoteValue> NoteFamily<T> {
    const fn new(prefix: &'static str) -> Self {
        Self { prefix, value: PhantomData }
    }

    pub(crate) fn key(&self, member: impl Display) -> NoteKey<T> {
        NoteKey { key: format!("{}{member}", self.prefix).into(), value: PhantomData }
    }
}

/// A type that a note can store.
pub trait NoteValue: Sized {
    /// `None` if these bytes are no such value.
    fn read(bytes: &[u8]) -> Option<Self>;

    /// The stored bytes.
    fn bytes(&self) -> Bytes;
}

/// The dead letters of a tenant. They leave oldest first, and are not read when they expire. So a tally lasts until its last one has left.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Tally {
    /// The number of that dead letter among all that were counted.
    pub(crate) last: u64,
    pub(crate) weight: u64,
}

impl NoteValue for u64 {
    fn read(bytes: &[u8]) -> Option<Self> {
        str::from_utf8(bytes).ok()?.parse().ok()
    }

    fn bytes(&self) -> Bytes {
        self.to_string().into()
    }
}

impl NoteValue for u16 {
    fn read(bytes: &[u8]) -> Option<Self> {
        u64::read(bytes)?.try_into().ok()
    }

    fn bytes(&self) -> Bytes {
        u64::from(*self).bytes()
    }
}

impl NoteValue for Timestamp {
    fn read(bytes: &[u8]) -> Option<Self> {
        u64::read(bytes).map(Self)
    }

    fn bytes(&self) -> Bytes {
        self.0.bytes()
    }
}

impl NoteValue for Utf8String {
    fn read(bytes: &[u8]) -> Option<Self> {
        str::from_utf8(bytes).ok()?.try_into().ok()
    }

    fn bytes(&self) -> Bytes {
        Bytes::copy_from_slice(self.as_bytes())
    }
}

impl NoteValue for TenantId {
    fn read(bytes: &[u8]) -> Option<Self> {
        NonZeroU32::new(u32::from_be_bytes(bytes.try_into().ok()?)).map(Self)
    }

    fn bytes(&self) -> Bytes {
        Bytes::copy_from_slice(&self.0.get().to_be_bytes())
    }
}

impl NoteValue for Isolation {
    fn read(bytes: &[u8]) -> Option<Self> {
        let &[direction, is_on] = bytes else { return None };
        let direction = *[Direction::Out, Direction::Within, Direction::In].get(usize::from(direction))?;
        Some(Self { direction, is_on: is_on > 0 })
    }

    fn bytes(&self) -> Bytes {
        let direction = match self.direction {
            Direction::Out => 0,
            Direction::Within => 1,
            Direction::In => 2,
        };
        Bytes::copy_from_slice(&[direction, self.is_on.into()])
    }
}

impl NoteValue for LinkEpoch {
    fn read(bytes: &[u8]) -> Option<Self> {
        let mut parts = str::from_utf8(bytes).ok()?.split('\0');
        Some(Self {
            since: Timestamp(parts.next()?.parse().ok()?),
            first_message: parts.next()?.parse().ok()?,
            definition: parts.next()?.into(),
            subscriptions: parts.map(String::from).collect(),
        })
    }

    fn bytes(&self) -> Bytes {
        let Self { since, first_message, definition, subscriptions } = self;
        let mut text = format!("{}\0{first_message}\0{definition}", since.0);
        for subscription in subscriptions {
            text.push('\0');
            text.push_str(subscription);
        }
        text.into()
    }
}

impl NoteValue for Spans {
    fn read(bytes: &[u8]) -> Option<Self> {
        let (numbers, []) = bytes.as_chunks::<8>() else { return None };
        let (spans, []) = numbers.as_chunks::<2>() else { return None };
        Some(Self(Vec::from_iter(spans.iter().map(|span| span.map(u64::from_be_bytes)))))
    }

    fn bytes(&self) -> Bytes {
        self.0.iter().flatten().copied().flat_map(u64::to_be_bytes).collect()
    }
}

impl NoteValue for Restored {
    fn read(bytes: &[u8]) -> Option<Self> {
        let (numbers, []) = bytes.as_chunks::<8>() else { return None };
        let [cluster, first_message, last_position, dropped_unsent, date] =
            <[_; 5]>::try_from(numbers).ok()?.map(u64::from_be_bytes);
        Some(Self { cluster, first_message, last_position, dropped_unsent, date: Timestamp(date) })
    }

    fn bytes(&self) -> Bytes {
        let Self { cluster, first_message, last_position, dropped_unsent, date } = *self;
        [cluster, first_message, last_position, dropped_unsent, date.0]
            .into_iter()
            .flat_map(u64::to_be_bytes)
            .collect()
    }
}

impl NoteValue for Tally {
    fn read(bytes: &[u8]) -> Option<Self> {
        let (last, weight) = bytes.split_first_chunk()?;
        Some(Self { last: u64::from_be_bytes(*last), weight: u64::from_be_bytes(weight.try_into().ok()?) })
    }

    fn bytes(&self) -> Bytes {
        let Self { last, weight } = *self;
        [last, weight].into_iter().flat_map(u64::to_be_bytes).collect()
    }
}

#[cfg(test)]
mod tests {
    use core::fmt::Debug;

    use super::*;
    use crate::receivers::link::epoch::epoch_key;
    use crate::receivers::link::spans::DropNote;
    use crate::values::timestamp::LogIndex;

    #[track_caller]
    fn assert_stored_as<T: NoteValue + PartialEq + Debug>(
        key: &NoteKey<T>,
        value: T,
        name: &str,
        bytes: &[u8],
    ) {
        let note = key.note(&value);
        assert_eq!((note.key.as_str(), &note.value[..]), (name, bytes));
        assert!(is_readable(&note));
        assert_eq!(key.read(bytes), Some(value));
        assert!(!is_readable(&LinkNote { value: Bytes::from_static(b"\xff"), ..note }));
    }

    #[test]
    fn notes_keep_their_released_bytes() {
        let tenant = TenantId(NonZeroU32::new(258).expect("not 0"));
        let one_and_two = b"\0\0\0\0\0\0\0\x01\0\0\0\0\0\0\0\x02";
        assert_stored_as(&ADDED_NOTE, Timestamp(1200), "added", b"1200");
        assert_stored_as(&DEFINED_NOTE, Timestamp(0), "defined", b"0");
        assert_stored_as(&VERSION_NOTE, 7, "version", b"7");
        assert_stored_as(&RESERVED_NOTE, 90, "reserved", b"90");
        assert_stored_as(&SLOW_NOTE, Timestamp(7), "slow", b"7");
        assert_stored_as(&FIRST_NAME_NOTE, "erp".try_into().expect("a name"), "first-name", b"erp");
        for (direction, byte) in [(Direction::Out, 0), (Direction::Within, 1), (Direction::In, 2)] {
            assert_stored_as(&ISOLATION_NOTE, Isolation { direction, is_on: true }, "isolation", &[byte, 1]);
        }
        assert_stored_as(&TENANT_NOTE, tenant, "tenant", &[0, 0, 1, 2]);
        assert_stored_as(&TOTAL_NOTE, Tally { last: 1, weight: 2 }, "total", one_and_two);
        assert_stored_as(&TALLY_NOTES.key(tenant.0), Tally { last: 1, weight: 2 }, "tally/258", one_and_two);
        assert_stored_as(&REMOVAL_NOTES.key("acme"), Timestamp(5), "tenant/acme", b"5");
        assert_stored_as(&DropNote::Oldest.key(), Spans([[1, 2]].into()), "missed/oldest", one_and_two);
        let epoch = LinkEpoch {
            since: Timestamp(5),
            first_message: 6,
            definition: "{}".into(),
            subscriptions: ["a/#".into(), "b".into()].into(),
        };
        assert_stored_as(
            &epoch_key(LogIndex(42)),
            epoch,
            "epoch/00000000000000000042",
            b"5\x006\0{}\0a/#\0b",
        );
    }

    #[test]
    fn notes_of_runners_are_not_judged() {
        assert!(is_readable(&LinkNote { key: "topic/x".into(), value: Bytes::from_static(b"\xff") }));
    }
}
