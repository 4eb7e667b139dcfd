//! The encoding of all stored values and of values that peers exchange. It is hand-written, so that an upgrade of openraft cannot change
//! the data on disk.
//!
//! All values have the same envelope, in big-endian order:
//!
//! ```text
//!   ┌─────────┬──────────────┬─────────────────────────────┐
//!   │ version │ body         │ crc32 of version and body   │
//!   │ 1 byte  │ 0..n bytes   │ 4 bytes                     │
//!   └─────────┴──────────────┴─────────────────────────────┘
//! ```
//!
//! The version comes first, so that a later release can recognise an old value. The checksum is needed besides RocksDB's own, because
//! values are also sent to peers. The last field of a body may have no length: it takes all remaining bytes.
//!
//! There is one file for each type, with `encode_x` and `decode_x`. Encoding cannot fail.

mod entry;
mod identity;
mod log_id;
mod membership;
mod number;
mod placement;
mod reader;
mod vote;

pub(crate) use entry::{PayloadPlace, decode_entry_in_file, encode_entry_in_file};
pub use entry::{decode_entry, encode_entry, encoded_entry_len};
pub use identity::{decode_identity, encode_identity};
pub use log_id::{decode_log_id, encode_log_id};
pub use membership::{
    decode_membership, decode_stored_membership, encode_membership, encode_stored_membership,
};
pub(crate) use number::{decode_number, encode_number};
pub use placement::{decode_lineage, decode_predecessor, encode_lineage, encode_predecessor};
pub use vote::{decode_vote, encode_vote};

use crate::error::Error;

/// The version that this release writes and reads: the first byte of every value.
pub const VERSION: u8 = 1;

/// Length of the version and the checksum around a body.
pub(crate) const ENVELOPE_LEN: usize = 1 + 4;

/// Appends one value to `out`. `body` writes the bytes between version and checksum.
fn seal(out: &mut Vec<u8>, body: impl FnOnce(&mut Vec<u8>)) {
    let start = out.len();
    out.push(VERSION);
    body(out);
    let checksum = crc32fast::hash(&out[start..]);
    out.extend_from_slice(&checksum.to_be_bytes());
}

/// Checks version and checksum of a value and returns its body.
fn unseal<'a>(what: &'static str, value: &'a [u8]) -> Result<&'a [u8], Error> {
    let malformed = |why| Error::Malformed { what, why };
    let (sealed, checksum) =
        value.split_last_chunk::<4>().ok_or(malformed("shorter than version and checksum"))?;
    let (version, body) = sealed.split_first().ok_or(malformed("shorter than version and checksum"))?;
    if *version != VERSION {
        return Err(malformed("unknown format version"));
    }
    if crc32fast::hash(sealed) != u32::from_be_bytes(*checksum) {
        return Err(malformed("checksum mismatch"));
    }
    Ok(body)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn value_with_a_flipped_bit_or_truncation_is_rejected() {
        let mut value = Vec::new();
        seal(&mut value, |out| out.extend_from_slice(b"some body"));
        assert_eq!(unseal("test", &value), Ok(&b"some body"[..]));
        for bit in 0..value.len() * 8 {
            let mut damaged = value.clone();
            damaged[bit / 8] ^= 1 << (bit % 8);
            assert!(unseal("test", &damaged).is_err(), "bit {bit}");
        }
        for cut in 0..value.len() {
            assert!(unseal("test", &value[..cut]).is_err(), "cut at {cut}");
        }
    }
}
