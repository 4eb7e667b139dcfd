//! Encodes a `QueueName`, which identifies the queue of a session or of a shared subscription. Used by log commands and stored rows.

use quartet_broker::{GroupId, QueueName, SessionSlot};

use crate::reader::{Malformed, Reader};
use crate::writer::Writer;

/// The tag bytes that say whether a queue belongs to a session or to a shared subscription group.
const SESSION: u8 = 1;
const GROUP: u8 = 2;

pub(crate) fn put_queue_name(out: &mut Writer<'_>, name: QueueName) {
    match name {
        QueueName::Session(slot) => {
            out.u8(SESSION);
            out.u32(slot.0);
        }
        QueueName::Group(id) => {
            out.u8(GROUP);
            out.u64(id.0);
        }
    }
}

pub(crate) fn queue_name(reader: &mut Reader) -> Result<QueueName, Malformed> {
    match reader.u8()? {
        SESSION => Ok(QueueName::Session(SessionSlot(reader.u32()?))),
        GROUP => Ok(QueueName::Group(GroupId(reader.u64()?))),
        _ => Err(reader.malformed("no such kind of queue")),
    }
}
