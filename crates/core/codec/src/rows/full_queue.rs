//! Encodes the record of a queue that is full and therefore rejects publishers. These records are stored in the header row.

use quartet_broker::{FullQueue, QueueName, Timestamp};

use crate::queue_name::{put_queue_name, queue_name};
use crate::reader::{Malformed, Reader};
use crate::writer::Writer;

pub(super) fn put_full_queue(name: QueueName, full: FullQueue, out: &mut Writer<'_>) {
    let FullQueue { since, taken } = full;
    put_queue_name(out, name);
    out.u64(since.0);
    out.u64(taken);
}

pub(super) fn full_queue(reader: &mut Reader) -> Result<(QueueName, FullQueue), Malformed> {
    Ok((queue_name(reader)?, FullQueue { since: Timestamp(reader.u64()?), taken: reader.u64()? }))
}
