//! The encoding of a log entry, on disk and between peers.
//!
//! ```text
//!   version(1)  term(8)  index(8)  kind(1)  payload  crc32(4)
//!                                  │ 0 blank       empty
//!                                  │ 1 batch       the commands, to the end
//!                                  │ 2 membership  as in `membership`
//!                                  └ 3 in a file   file(8) offset(8) length(4) crc32(4) of a batch; on disk only
//! ```

use bytes::Bytes;

use super::log_id::{log_id, put_log_id};
use super::membership::{membership, membership_len, put_membership};
use super::reader::RecordReader;
use super::{ENVELOPE_LEN, seal, unseal};
use crate::batch::Batch;
use crate::error::Error;
use crate::type_config::{Entry, EntryPayload, LogId};

const BLANK: u8 = 0;
const BATCH: u8 = 1;
const MEMBERSHIP: u8 = 2;
const IN_FILE: u8 = 3;

/// Length of the fields before the payload: version, term, index, kind.
const PAYLOAD_AT: usize = 1 + 8 + 8 + 1;

/// Appends one entry to `out`, with [`encoded_entry_len`] bytes.
pub fn encode_entry(entry: &Entry, out: &mut Vec<u8>) {
    seal(out, |out| {
        put_log_id(&entry.log_id, out);
        match &entry.payload {
            EntryPayload::Blank => out.push(BLANK),
            EntryPayload::Normal(batch) => {
                out.push(BATCH);
                out.extend_from_slice(&batch.0);
            }
            EntryPayload::Membership(membership) => {
                out.push(MEMBERSHIP);
                put_membership(membership, out);
            }
        }
    });
}

/// The inverse of [`encode_entry`]. A batch is a slice of `value`: it keeps the whole buffer alive.
///
/// # Errors
/// [`Error::Malformed`] if the version, the checksum or the layout is wrong.
pub fn decode_entry(value: &Bytes) -> Result<Entry, Error> {
    let body = unseal("log entry", value)?;
    let mut reader = RecordReader::new("log entry", body);
    let log_id = log_id(&mut reader)?;
    let payload = match reader.u8()? {
        BLANK => {
            reader.end()?;
            EntryPayload::Blank
        }
        BATCH => {
            let end = value.len() - (ENVELOPE_LEN - 1);
            EntryPayload::Normal(Batch(value.slice(PAYLOAD_AT..end)))
        }
        MEMBERSHIP => {
            let membership = membership(&mut reader)?;
            reader.end()?;
            EntryPayload::Membership(membership)
        }
        _ => return Err(reader.malformed("unknown kind of entry")),
    };
    Ok(Entry { log_id, payload })
}

/// The location and checksum of a large entry's payload, which is stored in a separate file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PayloadPlace {
    pub(crate) file: u64,
    pub(crate) offset: u64,
    pub(crate) length: u32,
    pub(crate) checksum: u32,
}

/// Appends to `out` an entry that holds only the location of its payload, which is in a separate file.
pub(crate) fn encode_entry_in_file(id: &LogId, place: PayloadPlace, out: &mut Vec<u8>) {
    seal(out, |out| {
        put_log_id(id, out);
        out.push(IN_FILE);
        out.extend([place.file, place.offset].iter().flat_map(|number| number.to_be_bytes()));
        out.extend([place.length, place.checksum].iter().flat_map(|number| number.to_be_bytes()));
    });
}

/// The inverse of [`encode_entry_in_file`]; `None` for any other kind of entry.
pub(crate) fn decode_entry_in_file(value: &[u8]) -> Result<Option<(LogId, PayloadPlace)>, Error> {
    if value.get(PAYLOAD_AT - 1) != Some(&IN_FILE) {
        return Ok(None);
    }
    let mut reader = RecordReader::new("log entry", unseal("log entry", value)?);
    let (id, _kind) = (log_id(&mut reader)?, reader.u8()?);
    let place = PayloadPlace {
        file: reader.u64()?,
        offset: reader.u64()?,
        length: reader.u32()?,
        checksum: reader.u32()?,
    };
    reader.end().map(|()| Some((id, place)))
}

/// The number of bytes that [`encode_entry`] writes.
#[must_use]
pub fn encoded_entry_len(entry: &Entry) -> usize {
    let payload = match &entry.payload {
        EntryPayload::Blank => 0,
        EntryPayload::Normal(batch) => batch.len(),
        EntryPayload::Membership(membership) => membership_len(membership),
    };
    PAYLOAD_AT + payload + (ENVELOPE_LEN - 1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::MemberRecord;
    use crate::type_config::Membership;
    use std::collections::BTreeMap;

    fn samples() -> Vec<Entry> {
        let members = BTreeMap::from([(1u64, MemberRecord::default())]);
        let payloads = [
            EntryPayload::Blank,
            EntryPayload::Normal(Batch::default()),
            EntryPayload::Normal(Batch(Bytes::from_static(b"commands"))),
            EntryPayload::Membership(Membership::from(members)),
        ];
        let entry = |payload| Entry { log_id: LogId::new_term_index(3, 1 << 40), payload };
        payloads.into_iter().map(entry).collect()
    }

    #[test]
    fn entry_round_trips_and_has_the_predicted_length() {
        for entry in samples() {
            let mut out = Vec::new();
            encode_entry(&entry, &mut out);
            assert_eq!(out.len(), encoded_entry_len(&entry));
            assert_eq!(decode_entry(&Bytes::from(out)), Ok(entry));
        }
    }

    #[test]
    fn entry_with_a_flipped_bit_or_truncation_is_rejected() {
        for entry in samples() {
            let mut out = Vec::new();
            encode_entry(&entry, &mut out);
            for bit in 0..out.len() * 8 {
                let mut damaged = out.clone();
                damaged[bit / 8] ^= 1 << (bit % 8);
                assert!(decode_entry(&Bytes::from(damaged)).is_err(), "bit {bit}");
            }
            for cut in 0..out.len() {
                assert!(decode_entry(&Bytes::copy_from_slice(&out[..cut])).is_err());
            }
        }
    }

    /// This layout is stored on disk, so changing it needs a new format version.
    #[test]
    fn entry_encodes_to_the_expected_bytes() {
        let mut out = Vec::new();
        encode_entry(&samples()[2], &mut out);
        let (sealed, checksum) = out.split_at(out.len() - 4);
        let expected = b"\x01\0\0\0\0\0\0\0\x03\0\0\x01\0\0\0\0\0\x01commands";
        assert_eq!(sealed, expected);
        assert_eq!(checksum, crc32fast::hash(sealed).to_be_bytes());
    }

    #[test]
    fn entry_with_its_payload_in_a_file_encodes_to_the_expected_bytes() {
        let (id, place) =
            (LogId::new_term_index(3, 4), PayloadPlace { file: 5, offset: 6, length: 7, checksum: 8 });
        let mut out = Vec::new();
        encode_entry_in_file(&id, place, &mut out);
        let expected = b"\x01\0\0\0\0\0\0\0\x03\0\0\0\0\0\0\0\x04\x03\0\0\0\0\0\0\0\x05\0\0\0\0\0\0\0\x06\0\0\0\x07\0\0\0\x08";
        assert_eq!(&out[..out.len() - 4], expected);
        assert_eq!(decode_entry_in_file(&out), Ok(Some((id, place))));
    }
}
