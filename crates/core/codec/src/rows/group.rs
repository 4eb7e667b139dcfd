//! Encodes the stored row of a shared subscription. Its queued messages have rows of their own.

use alloc::boxed::Box;
use alloc::vec::Vec;

use bytes::{Bytes, BytesMut};
use quartet_broker::{GroupId, GroupPart, SessionSlot};

use super::backlog::{backlog, put_backlog};
use super::delivery::{delivery, put_delivery};
use super::undelivered::{put_undelivered, undelivered};
use crate::reader::{Malformed, Reader};
use crate::subscription::filter;
use crate::writer::Writer;

pub(crate) fn put_group(group: &GroupPart, out: &mut BytesMut) {
    let GroupPart {
        id,
        filter,
        abandoned,
        unpumped,
        cursor,
        overflowed,
        head_position,
        queue: _,
        backlog,
        returned,
        undelivered,
    } = group;
    let out = &mut Writer::new(out);
    out.u64(id.0);
    out.bytes(filter.as_bytes());
    out.bool(*abandoned);
    out.bool(*unpumped);
    out.u32(cursor.0);
    out.u64(*overflowed);
    out.u64(*head_position);
    out.length(returned.len());
    for delivery in returned {
        put_delivery(out, delivery);
    }
    // Omit these two fields if both are `None`, because release 0.3.0 cannot read a row that has them.
    if undelivered.is_some() || backlog.is_some() {
        out.option(undelivered.as_deref(), put_undelivered);
        out.option(backlog.as_deref(), put_backlog);
    }
}

pub(crate) fn group(bytes: Bytes) -> Result<GroupPart, Malformed> {
    let mut reader = Reader::new("group row", bytes);
    let group = GroupPart {
        id: GroupId(reader.u64()?),
        filter: filter(&mut reader)?.detach(),
        abandoned: reader.bool()?,
        unpumped: reader.bool()?,
        cursor: SessionSlot(reader.u32()?),
        overflowed: reader.u64()?,
        head_position: reader.u64()?,
        queue: Vec::new(),
        returned: reader.list(6, delivery)?,
        undelivered: reader.trailing(|reader| reader.option(undelivered))?.flatten().map(Box::new),
        backlog: reader.trailing(|reader| reader.option(backlog))?.flatten(),
    };
    reader.end()?;
    Ok(group)
}
