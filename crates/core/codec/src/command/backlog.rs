//! Encodes the log commands that manage backlogs (the on-disk parts of queues), their disk budget, and queue limits.
//!
//! ```text
//!   Refill         count (queue backlog from items)*
//!   ReportRoom     origin disk short-of-memory [measure] [memory]
//!   RaiseBudget    disk node
//!   SetQueueRule   holder rule read-at
//! ```

use quartet_broker::{BacklogId, LogIndex, RaiseBudget, Refill, RefillPart, ReportRoom, SetQueueRule};

use super::kind;
use super::origin::{origin, put_origin};
use crate::backlog::{items, put_items};
use crate::limits::{basis, measure, put_basis, put_measure, put_rule, rule};
use crate::queue_name::{put_queue_name, queue_name};
use crate::reader::{Malformed, Reader};
use crate::writer::Writer;

pub(super) fn put_refill(out: &mut Writer<'_>, command: &Refill) {
    out.u8(kind::REFILL);
    out.length(command.parts.len());
    for RefillPart { queue, backlog, from, items } in &command.parts {
        put_queue_name(out, *queue);
        out.u64(backlog.0);
        out.u64(*from);
        put_items(out, items);
    }
}

pub(super) fn refill(reader: &mut Reader) -> Result<Refill, Malformed> {
    let parts = reader.list(5, |reader| {
        let (queue, backlog, from) = (queue_name(reader)?, BacklogId(reader.u64()?), reader.u64()?);
        Ok(RefillPart { queue, backlog, from, items: items(reader)? })
    })?;
    Ok(Refill { parts })
}

pub(super) fn put_report_room(out: &mut Writer<'_>, command: &ReportRoom) {
    let ReportRoom { origin, disk, short_of_memory, memory, measured } = *command;
    put_origin(out, kind::REPORT_ROOM, origin);
    out.u64(disk);
    out.bool(short_of_memory);
    out.option(measured, put_measure);
    if memory > 0 {
        out.u64(memory);
    }
}

pub(super) fn report_room(reader: &mut Reader) -> Result<ReportRoom, Malformed> {
    let (origin, disk, short_of_memory) = (origin(reader)?, reader.u64()?, reader.bool()?);
    let measured = reader.option(measure)?;
    Ok(ReportRoom {
        origin,
        disk,
        short_of_memory,
        measured,
        memory: reader.trailing(Reader::u64)?.unwrap_or(0),
    })
}

pub(super) fn put_set_queue_rule(out: &mut Writer<'_>, command: &SetQueueRule) {
    out.u8(kind::SET_QUEUE_RULE);
    put_rule(out, &command.holder, &command.rule);
    out.u64(command.read_at.0);
}

pub(super) fn set_queue_rule(reader: &mut Reader) -> Result<SetQueueRule, Malformed> {
    let (holder, rule) = rule(reader)?;
    Ok(SetQueueRule { holder, rule, read_at: LogIndex(reader.u64()?) })
}

pub(super) fn put_raise_budget(out: &mut Writer<'_>, RaiseBudget(basis): &RaiseBudget) {
    out.u8(kind::RAISE_BUDGET);
    put_basis(out, *basis);
}

pub(super) fn raise_budget(reader: &mut Reader) -> Result<RaiseBudget, Malformed> {
    basis(reader).map(RaiseBudget)
}
