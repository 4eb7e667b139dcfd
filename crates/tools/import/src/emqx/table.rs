//! Reads Mnesia's backup of one table, which is a `disk_log` of Erlang terms.
//!
//! ```text
//!   file   01 02 03 04, four bytes of state, items
//!   item   length, "bWLA", an MD5 of the length if the term is long, the term
//!   terms  {log_header, …}, {schema, Table, …}, then {Table, Key, Field…} for a record and {Table, Key} for a deletion
//! ```

use std::io::Read;

use super::Error;
use super::term::Term;

/// A log item of at least this many bytes carries an MD5 sum. The sum is not checked, because the gzip checksum covers all bytes.
const LONG: u64 = 65_528;

/// The maximum size of a record in bytes: MQTT's largest message plus the fields that EMQX adds.
const LONGEST: u64 = 257 << 20;

pub(super) struct Record {
    pub(super) key: Term,
    /// The record's fields after the key. Empty if the record was deleted while the backup was written.
    pub(super) fields: Vec<Term>,
    /// The number of Erlang values in the record, as a measure of its memory use.
    pub(super) values: usize,
}

/// Calls `each` for every record in a table file of `size` bytes. `place` names the file in errors.
pub(super) fn read(
    file: &mut dyn Read,
    size: u64,
    place: &str,
    mut each: impl FnMut(Record) -> Result<(), Error>,
) -> Result<(), Error> {
    let unreadable = |why: &str| Error::unreadable(place, why);
    let mut file = file.take(size);
    if !bytes(&mut file, 8, place)?.starts_with(&[1, 2, 3, 4]) {
        return Err(unreadable("it is no backup of a Mnesia table"));
    }
    let mut has_schema = false;
    while file.limit() > 0 {
        let head = bytes(&mut file, 8, place)?;
        let Some((length, b"bWLA")) = head.split_first_chunk() else {
            return Err(unreadable("the beginning of a record is damaged"));
        };
        let length = u64::from(u32::from_be_bytes(*length));
        if length > LONGEST {
            return Err(Error::TooLarge(format!("a record of {place} has more than {} MiB", LONGEST >> 20)));
        }
        if length >= LONG {
            bytes(&mut file, 16, place)?;
        }
        let (term, values) = Term::decode(&bytes(&mut file, length, place)?).map_err(unreadable)?;
        let Term::Tuple(fields) = term else { return Err(Error::unknown_record(place)) };
        let mut fields = fields.into_iter();
        match (fields.next(), fields.next()) {
            (Some(tag), _) if tag.is("log_header") => {}
            (Some(tag), _) if tag.is("schema") => has_schema = true,
            (_, Some(key)) => each(Record { key, fields: fields.collect(), values })?,
            (_, None) => return Err(Error::unknown_record(place)),
        }
    }
    if has_schema { Ok(()) } else { Err(unreadable("it is cut off")) }
}

/// Reads exactly `length` bytes. The buffer grows with the bytes actually read, so a false length cannot cause a huge allocation.
pub(super) fn bytes(file: &mut dyn Read, length: u64, place: &str) -> Result<Vec<u8>, Error> {
    let (mut part, mut bytes) = (file.take(length), Vec::new());
    part.read_to_end(&mut bytes)
        .map_err(|error| Error::unreadable(place, format!("it is cut off or damaged ({error})")))?;
    if part.limit() == 0 { Ok(bytes) } else { Err(Error::unreadable(place, "it is cut off")) }
}
