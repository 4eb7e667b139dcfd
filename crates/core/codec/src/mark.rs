//! Encodes a `Mark`, the extra data that a stream or work queue attaches to a queued message: a tag byte, followed by the value.

use quartet_broker::{JobFailure, Mark, SessionSlot, TopicSignature};

use crate::reader::{Malformed, Reader};
use crate::writer::Writer;

const TOPIC: u8 = 1;
const POSITION: u8 = 2;
const KEY: u8 = 3;
const ATTEMPT: u8 = 4;
const EXPIRING: u8 = 5;
const FAILED: u8 = 6;
const LIVE: u8 = 7;
const IN_DOUBT: u8 = 8;

/// Writes the mark's tag and value. Writes nothing for `Mark::None`, so the caller must record in a flag whether a mark follows.
pub(crate) fn put_mark(out: &mut Writer<'_>, mark: Mark) {
    match mark {
        Mark::None => {}
        Mark::Topic(signature) => {
            out.u8(TOPIC);
            out.raw(&signature.levels().to_be_bytes());
            out.raw(&signature.whole.to_be_bytes());
        }
        Mark::Position(position) => {
            out.u8(POSITION);
            out.u64(position);
        }
        Mark::Live(position, tag) => {
            out.u8(LIVE);
            out.u64(position);
            out.u32(tag);
        }
        Mark::Key(key) => {
            out.u8(KEY);
            out.raw(&key.to_be_bytes());
        }
        Mark::Expiring(key, seconds) => {
            out.u8(EXPIRING);
            out.raw(&key.to_be_bytes());
            out.u32(seconds);
        }
        Mark::Failed(key, attempts, failure) => {
            out.u8(FAILED);
            out.raw(&key.to_be_bytes());
            out.u32(attempts);
            put_failure(out, failure);
        }
        Mark::InDoubt(key, worker, check) => {
            out.u8(IN_DOUBT);
            out.raw(&key.to_be_bytes());
            out.u32(worker.0);
            out.u16(check);
        }
        Mark::Attempt(attempt) => {
            out.u8(ATTEMPT);
            out.u32(attempt);
        }
    }
}

#[inline]
pub(crate) fn mark(reader: &mut Reader) -> Result<Mark, Malformed> {
    Ok(match reader.u8()? {
        TOPIC => Mark::Topic(TopicSignature::new(reader.fixed_u64()?, u32::from_be_bytes(reader.array()?))),
        POSITION => Mark::Position(reader.u64()?),
        LIVE => Mark::Live(reader.u64()?, reader.u32()?),
        KEY => Mark::Key(reader.fixed_u64()?),
        EXPIRING => Mark::Expiring(reader.fixed_u64()?, reader.u32()?),
        FAILED => Mark::Failed(reader.fixed_u64()?, reader.u32()?, failure(reader)?),
        IN_DOUBT => Mark::InDoubt(reader.fixed_u64()?, SessionSlot(reader.u32()?), reader.u16()?),
        ATTEMPT => Mark::Attempt(reader.u32()?),
        _ => return Err(reader.malformed("unknown mark; run a newer release")),
    })
}

pub(crate) fn put_failure(out: &mut Writer<'_>, failure: JobFailure) {
    out.length(JobFailure::ALL.iter().take_while(|other| **other != failure).count());
}

pub(crate) fn failure(reader: &mut Reader) -> Result<JobFailure, Malformed> {
    JobFailure::ALL
        .get(usize::from(reader.u8()?))
        .copied()
        .ok_or_else(|| reader.malformed("no such failure of a job"))
}
