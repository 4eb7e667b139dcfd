//! Encodes the log commands for streams, work queues and delayed messages.
//!
//! ```text
//!   History         session backlog from to since last filter count until items
//!   PublishDue      count (is-dead [queue key(8)] handle message)*
//!   CancelDelayed   count number*
//!   jobs            1 is-purge items place* | 2 is-purge count number* | 3 (purge failed) | 4 (purge all)
//! ```

use alloc::vec::Vec;

use quartet_broker::{
    BacklogId, CancelDelayed, Due, History, HistoryRequest, JobAction, JobChange, MessageHandle, PublishDue,
    SessionSlot, Timestamp,
};

use super::kind;
use crate::backlog::{items, put_items};
use crate::message::{message, put_message};
use crate::reader::{Malformed, Reader};
use crate::subscription::filter;
use crate::writer::Writer;

const FAILED: u8 = 1;
const CURRENT: u8 = 2;
const PURGE_FAILED: u8 = 3;
const PURGE_ALL: u8 = 4;
const IN_DOUBT: u8 = 5;
const PURGE_IN_DOUBT: u8 = 6;

pub(super) fn put_history(out: &mut Writer<'_>, History { request, until, items }: &History) {
    let HistoryRequest { session, backlog, unread, since, last, filter, count } = request;
    out.u8(kind::HISTORY);
    out.u32(session.0);
    [backlog.0, unread.start, unread.end, since.0].into_iter().for_each(|number| out.u64(number));
    out.u32(*last);
    out.bytes(filter.as_bytes());
    out.u64(*count);
    out.u64(*until);
    put_items(out, items);
}

pub(super) fn history(reader: &mut Reader) -> Result<History, Malformed> {
    let request = HistoryRequest {
        session: SessionSlot(reader.u32()?),
        backlog: BacklogId(reader.u64()?),
        unread: reader.range()?,
        since: Timestamp(reader.u64()?),
        last: reader.u32()?,
        filter: filter(reader)?,
        count: reader.u64()?,
    };
    Ok(History { request, until: reader.u64()?, items: items(reader)? })
}

pub(super) fn put_publish_due(out: &mut Writer<'_>, PublishDue { messages }: &PublishDue) {
    out.u8(kind::PUBLISH_DUE);
    out.length(messages.len());
    for (due, handle, message) in messages {
        out.bool(*due != Due::Delayed);
        if let Due::DeadLetter { queue, key } = due {
            out.u32(queue.0);
            out.raw(&key.to_be_bytes());
        }
        out.u64(handle.0);
        put_message(out, message);
    }
}

pub(super) fn publish_due(reader: &mut Reader) -> Result<PublishDue, Malformed> {
    let dead = |reader: &mut Reader| {
        Ok(Due::DeadLetter { queue: SessionSlot(reader.u32()?), key: reader.fixed_u64()? })
    };
    let one = |reader: &mut Reader| {
        Ok((reader.option(dead)?.unwrap_or(Due::Delayed), MessageHandle(reader.u64()?), message(reader)?))
    };
    Ok(PublishDue { messages: reader.list(6, one)? })
}

pub(super) fn put_cancel_delayed(out: &mut Writer<'_>, CancelDelayed { numbers }: &CancelDelayed) {
    out.u8(kind::CANCEL_DELAYED);
    out.length(numbers.len());
    numbers.iter().for_each(|number| out.u64(*number));
}

pub(super) fn cancel_delayed(reader: &mut Reader) -> Result<CancelDelayed, Malformed> {
    Ok(CancelDelayed { numbers: reader.list(1, Reader::u64)? })
}

pub(super) fn put_job_change(out: &mut Writer<'_>, change: &JobChange) {
    match change {
        JobChange::Failed(action, jobs) | JobChange::InDoubt(action, jobs) => {
            out.u8(if matches!(change, JobChange::Failed(..)) { FAILED } else { IN_DOUBT });
            out.bool(*action == JobAction::Purge);
            put_items(out, &Vec::from_iter(jobs.iter().map(|(_, job)| job.clone())));
            jobs.iter().for_each(|(place, _)| out.u64(*place));
        }
        JobChange::Current(action, numbers) => {
            out.u8(CURRENT);
            out.bool(*action == JobAction::Purge);
            out.length(numbers.len());
            numbers.iter().for_each(|number| out.u64(*number));
        }
        JobChange::PurgeFailed => out.u8(PURGE_FAILED),
        JobChange::PurgeInDoubt => out.u8(PURGE_IN_DOUBT),
        JobChange::PurgeAll => out.u8(PURGE_ALL),
    }
}

pub(super) fn job_change(reader: &mut Reader) -> Result<JobChange, Malformed> {
    let action = |is_purge| if is_purge { JobAction::Purge } else { JobAction::Retry };
    Ok(match reader.u8()? {
        kind @ (FAILED | IN_DOUBT) => {
            let action = action(reader.bool()?);
            let jobs = items(reader)?.into_iter().map(|job| reader.u64().map(|place| (place, job)));
            let jobs = jobs.collect::<Result<_, _>>()?;
            if kind == FAILED { JobChange::Failed(action, jobs) } else { JobChange::InDoubt(action, jobs) }
        }
        PURGE_IN_DOUBT => JobChange::PurgeInDoubt,
        CURRENT => JobChange::Current(action(reader.bool()?), reader.list(1, Reader::u64)?),
        PURGE_FAILED => JobChange::PurgeFailed,
        PURGE_ALL => JobChange::PurgeAll,
        _ => return Err(reader.malformed("no such change of jobs")),
    })
}
