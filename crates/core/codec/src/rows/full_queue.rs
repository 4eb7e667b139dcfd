//! A full queue for which publishers are refused, in the header's row.

use quartet_broker::{FullQueue, GroupId, QueueName, SessionSlot, Timestamp};

use crate::{Malformed, Reader, Writer};

/// Kinds of queues, as stored.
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

pub(super) fn put_full_queue(name: QueueName, full: FullQueue, out: &mut Writer<'_>) {
    put_queue_name(out, name);
    out.u64(full.since.0);
    out.u64(full.taken);
}

pub(super) fn full_queue(reader: &mut Reader) -> Result<(QueueName, FullQueue), Malformed> {
    Ok((queue_name(reader)?, FullQueue { since: Timestamp(reader.u64()?), taken: reader.u64()? }))
}
