//! The keys of the database.
//!
//! | column family | key bytes                    | value                                  | variant     |
//! |---------------|------------------------------|----------------------------------------|-------------|
//! | `log`         | index (8)                    | the entry                              | `Entry`     |
//! | `meta`        | `F`                          | format version of the directory        | `Format`    |
//! | `meta`        | `I`                          | cluster id, node id, name              | `Identity`  |
//! | `meta`        | `B`                          | the highest boot made durable          | `Boot`      |
//! | `meta`        | `V`                          | vote: Raft's term and voted-for        | `Vote`      |
//! | `meta`        | `C`                          | log id known to be committed           | `Committed` |
//! | `meta`        | `P`                          | log id of the last purged entry        | `Purged`    |
//! | `meta`        | `W`                          | number of the last write               | `Write`     |
//! | `meta`        | `N` number of a write (8)    | empty; see `chain`                     | `Chained`   |
//! | `meta`        | `L` number of a file (8)     | the index behind its highest entry     | `PayloadFile` |
//! | `meta`        | `X` index (8) position (4)   | empty                                  | `Poisoned`  |
//! | `meta`        | `S` slot (1)                 | bytes of the replica crate             | `Slot`      |
//!
//! All numbers are big-endian, so that keys sort like their numbers. [`crate::codec`] encodes all values except for those of slots.

use crate::poisoned::Poisoned;

/// Column family of the entries. They are separate because they are large and are purged in ranges.
pub(crate) const LOG: &str = "log";
/// Column family of all other values: few, small and often overwritten.
pub(crate) const META: &str = "meta";

/// The format version of a newly formatted directory and its keys.
pub(crate) const FORMAT: u32 = 1;
/// The directory's format version once it has a payload file, so that release 0.3.0 refuses to open it.
pub(crate) const FORMAT_WITH_PAYLOADS: u32 = 2;

/// A key in the log's database. The table in the module header lists the bytes and the value of each.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Key {
    Entry(u64),
    Format,
    Identity,
    Boot,
    Vote,
    Committed,
    Purged,
    Write,
    Chained(u64),
    PayloadFile(u64),
    Poisoned(Poisoned),
    Slot(u8),
}

impl Key {
    pub(crate) fn family(self) -> &'static str {
        match self {
            Self::Entry(_) => LOG,
            Self::Format
            | Self::Identity
            | Self::Boot
            | Self::Vote
            | Self::Committed
            | Self::Purged
            | Self::Write
            | Self::Chained(_)
            | Self::PayloadFile(_)
            | Self::Poisoned(_)
            | Self::Slot(_) => META,
        }
    }

    pub(crate) fn bytes(self) -> Vec<u8> {
        match self {
            Self::Entry(index) => index.to_be_bytes().to_vec(),
            Self::Format => b"F".to_vec(),
            Self::Identity => b"I".to_vec(),
            Self::Boot => b"B".to_vec(),
            Self::Vote => b"V".to_vec(),
            Self::Committed => b"C".to_vec(),
            Self::Purged => b"P".to_vec(),
            Self::Write => b"W".to_vec(),
            Self::Chained(number) => [b"N", &number.to_be_bytes()[..]].concat(),
            Self::PayloadFile(number) => [b"L", &number.to_be_bytes()[..]].concat(),
            Self::Poisoned(Poisoned { index, position }) => {
                [b"X", &index.to_be_bytes()[..], &position.to_be_bytes()[..]].concat()
            }
            Self::Slot(slot) => vec![b'S', slot],
        }
    }

    /// Parses a key of the `log` column family into its entry index. `None` if the key has the wrong length.
    pub(crate) fn entry_index(key: &[u8]) -> Option<u64> {
        key.try_into().ok().map(u64::from_be_bytes)
    }

    /// Parses a `Key::Chained` and returns its write number, or `None` for other keys.
    pub(crate) fn chained(key: &[u8]) -> Option<u64> {
        key.strip_prefix(b"N")?.try_into().ok().map(u64::from_be_bytes)
    }

    /// Parses a `Key::PayloadFile` and returns its file number, or `None` for other keys.
    pub(crate) fn payload_file(key: &[u8]) -> Option<u64> {
        key.strip_prefix(b"L")?.try_into().ok().map(u64::from_be_bytes)
    }

    /// Parses a `Key::Poisoned`, which identifies a command that panicked. `None` for other keys.
    pub(crate) fn poisoned(key: &[u8]) -> Option<Poisoned> {
        let (index, position) = key.strip_prefix(b"X")?.split_first_chunk::<8>()?;
        Some(Poisoned {
            index: u64::from_be_bytes(*index),
            position: u32::from_be_bytes(position.try_into().ok()?),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_sort_like_their_numbers() {
        let poisoned = |index, position| Key::Poisoned(Poisoned { index, position });
        let ascending = [poisoned(0, u32::MAX), poisoned(255, 0), poisoned(256, 0), poisoned(256, 256)];
        assert!(ascending.map(Key::bytes).is_sorted());
        assert!([0, 255, 256, u64::MAX].map(|i| Key::Entry(i).bytes()).is_sorted());
    }

    #[test]
    fn key_parsers_decode_their_own_keys_and_reject_others() {
        let poisoned = Poisoned { index: 1 << 33, position: 70_000 };
        assert_eq!(Key::poisoned(&Key::Poisoned(poisoned).bytes()), Some(poisoned));
        assert_eq!(Key::poisoned(&Key::Purged.bytes()), None);
        assert_eq!(Key::entry_index(&Key::Entry(9).bytes()), Some(9));
        assert_eq!(Key::entry_index(b"short"), None);
    }
}
