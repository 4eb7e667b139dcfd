//! The mark of a message in a stream or a work queue: a kind, and its value.

use quartet_broker::{Mark, TopicSignature};

use crate::{Malformed, Reader, Writer};

const TOPIC: u8 = 1;
const POSITION: u8 = 2;
const KEY: u8 = 3;
const ATTEMPT: u8 = 4;

/// Writes nothing for `Mark::None`: a flag before it has to say that.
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
        Mark::Key(key) => {
            out.u8(KEY);
            out.raw(&key.to_be_bytes());
        }
        Mark::Attempt(attempt) => {
            out.u8(ATTEMPT);
            out.u32(attempt);
        }
    }
}

pub(crate) fn mark(reader: &mut Reader) -> Result<Mark, Malformed> {
    Ok(match reader.u8()? {
        TOPIC => Mark::Topic(TopicSignature::new(reader.fixed_u64()?, u32::from_be_bytes(reader.array()?))),
        POSITION => Mark::Position(reader.u64()?),
        KEY => Mark::Key(reader.fixed_u64()?),
        ATTEMPT => Mark::Attempt(reader.u32()?),
        _ => return Err(reader.malformed("unknown mark; run a newer release")),
    })
}
