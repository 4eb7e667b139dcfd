//! The encoding of a log id: term (8 bytes), index (8 bytes).

use super::reader::RecordReader;
use super::{seal, unseal};
use crate::error::Error;
use crate::type_config::LogId;

/// Appends the encoded `log_id` to `out`. It takes 21 bytes.
pub fn encode_log_id(log_id: &LogId, out: &mut Vec<u8>) {
    seal(out, |out| put_log_id(log_id, out));
}

/// The inverse of [`encode_log_id`].
///
/// # Errors
/// [`Error::Malformed`] if the version, the checksum or the layout is wrong.
pub fn decode_log_id(value: &[u8]) -> Result<LogId, Error> {
    let mut reader = RecordReader::new("log id", unseal("log id", value)?);
    let log_id = log_id(&mut reader)?;
    reader.end()?;
    Ok(log_id)
}

pub(super) fn put_log_id(log_id: &LogId, out: &mut Vec<u8>) {
    out.extend_from_slice(&log_id.leader_id.term.to_be_bytes());
    out.extend_from_slice(&log_id.index.to_be_bytes());
}

pub(super) fn log_id(reader: &mut RecordReader<'_>) -> Result<LogId, Error> {
    let term = reader.u64()?;
    Ok(LogId::new_term_index(term, reader.u64()?))
}
