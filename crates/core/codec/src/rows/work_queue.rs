//! Encodes the state of a work queue. In the stored row it follows the queue's name and rules, which `collector.rs` writes.
//!
//! ```text
//!   queue       done failed is-behind last-worker count key-queue* addition*
//!   key-queue   key(8) attempts [handling [turn]] stage count job* [backlog]
//! ```

use alloc::boxed::Box;

use quartet_broker::{
    AwaitedLetters, Barrier, Boot, ConnectionId, FailedJob, Handling, KeyQueue, NodeId, OpenJob, SessionSlot,
    Stage, Timestamp, Turn, WorkProgress, WorkQueue, WorkRules,
};
use quartet_packet::PacketId;

use super::backlog::{backlog, put_backlog};
use super::delivery::{delivery, put_delivery, qos};
use crate::mark::{failure, put_failure};
use crate::reader::{Malformed, Reader};
use crate::subscription::filter;
use crate::writer::Writer;

const READY: u8 = 1;
const OPEN: u8 = 2;
const PAUSED: u8 = 3;
const DEAD: u8 = 4;
const WITHHELD: u8 = 5;

/// Written where a job's stage tag is expected, to say that a [`Handling`] comes first and the real stage tag follows it.
const HANDLING: u8 = 6;
/// Stage tag of an open job whose handshake [is resumed](OpenJob::is_resumed) on a later connection of the worker.
const RESUMED: u8 = 7;
/// Like `HANDLING`, with a [`Turn`] after the handling.
const WITH_TURN: u8 = 8;

/// The tag bytes of the optional fields at the end of a work queue's row. Each field is omitted while it is empty.
const SERVED_AT: u8 = 1;
const FAILED_JOBS: u8 = 2;
const LAST_REQUEST: u8 = 3;
const FORMER_FILTER: u8 = 4;
const UNANSWERED: u8 = 5;
const IN_DOUBT: u8 = 6;
const ANSWERED: u8 = 7;
const AWAITED_LETTER: u8 = 8;
const ACKNOWLEDGED_LETTERS: u8 = 9;
const BARRIER: u8 = 10;

pub(super) fn put_work_queue(out: &mut Writer<'_>, queue: &WorkQueue) {
    // The caller stores the name and the rules.
    let WorkQueue {
        name: _,
        rules: _,
        progress,
        failed: failed_jobs,
        in_doubt,
        former_filters,
        unanswered,
        answered,
        letters: AwaitedLetters { jobs, acknowledged },
        barriers,
        key_queues,
        indexes: _,
    } = queue;
    let WorkProgress { done, failed, is_behind, last_worker, served_at, last_request } = *progress;
    out.u64(done);
    out.u64(failed);
    out.bool(is_behind);
    out.u32(last_worker);
    out.length(key_queues.len());
    key_queues.iter().for_each(|(key, key_queue)| put_key_queue(out, *key, key_queue));
    if served_at > 0 {
        out.u8(SERVED_AT);
        out.u64(served_at);
    }
    if let Some(failed) = failed_jobs {
        out.u8(FAILED_JOBS);
        put_backlog(out, failed);
    }
    if let Some(in_doubt) = in_doubt {
        out.u8(IN_DOUBT);
        put_backlog(out, in_doubt);
    }
    if last_request > 0 {
        out.u8(LAST_REQUEST);
        out.u64(last_request);
    }
    for filter in former_filters {
        out.u8(FORMER_FILTER);
        out.bytes(filter.as_bytes());
    }
    for (attempt, job) in unanswered {
        out.u8(UNANSWERED);
        put_attempt(out, *attempt);
        out.option(*job, put_failed_job);
    }
    for (worker, sequence) in answered {
        out.u8(ANSWERED);
        out.u32(worker.0);
        out.u64(*sequence);
    }
    for (number, job) in jobs {
        out.u8(AWAITED_LETTER);
        out.u64(*number);
        put_failed_job(out, *job);
    }
    if *acknowledged > 0 {
        out.u8(ACKNOWLEDGED_LETTERS);
        out.u64(*acknowledged);
    }
    for Barrier { position, number } in barriers {
        out.u8(BARRIER);
        out.u64(*position);
        out.u64(*number);
    }
}

pub(super) fn work_queue(
    reader: &mut Reader,
    name: Box<str>,
    rules: WorkRules,
) -> Result<WorkQueue, Malformed> {
    let progress = WorkProgress {
        done: reader.u64()?,
        failed: reader.u64()?,
        is_behind: reader.bool()?,
        last_worker: reader.u32()?,
        served_at: 0,
        last_request: 0,
    };
    let mut queue = WorkQueue::restored(name, rules, progress, reader.list(12, key_queue)?);
    while let Some(number) = reader.trailing(Reader::u8)? {
        match number {
            FAILED_JOBS => queue.failed = Some(backlog(reader)?),
            IN_DOUBT => queue.in_doubt = Some(backlog(reader)?),
            LAST_REQUEST => queue.progress.last_request = reader.u64()?,
            FORMER_FILTER => queue.former_filters.push(filter(reader)?.detach()),
            UNANSWERED => queue.unanswered.extend([(attempt(reader)?, reader.option(failed_job)?)]),
            ANSWERED => queue.answered.extend([(SessionSlot(reader.u32()?), reader.u64()?)]),
            AWAITED_LETTER => queue.letters.jobs.extend([(reader.u64()?, failed_job(reader)?)]),
            ACKNOWLEDGED_LETTERS => queue.letters.acknowledged = reader.u64()?,
            BARRIER => queue.barriers.push(Barrier { position: reader.u64()?, number: reader.u64()? }),
            SERVED_AT => queue.progress.served_at = reader.u64()?,
            _ => return Err(reader.malformed("unknown addition; run a newer release")),
        }
    }
    Ok(queue)
}

fn put_key_queue(
    out: &mut Writer<'_>,
    key: u64,
    KeyQueue { jobs, backlog, stage, attempts, handling, bytes: _ }: &KeyQueue,
) {
    out.raw(&key.to_be_bytes());
    out.u32(*attempts);
    if *handling != Handling::default() {
        put_handling(out, handling);
    }
    match *stage {
        Stage::Withheld(until) => {
            out.u8(WITHHELD);
            out.u64(until.0);
        }
        Stage::Ready => out.u8(READY),
        Stage::Open(OpenJob { worker, packet_id, qos, is_shared, deadline, is_resumed }) => {
            out.u8(if is_resumed { RESUMED } else { OPEN });
            out.u32(worker.0);
            out.packet_id(packet_id);
            out.u8(qos.value());
            out.bool(is_shared);
            out.option(deadline, |out, at| out.u64(at.0));
        }
        Stage::Paused(until) => {
            out.u8(PAUSED);
            out.u64(until.0);
        }
        Stage::Dead(failure) => {
            out.u8(DEAD);
            put_failure(out, failure);
        }
    }
    out.length(jobs.len());
    jobs.iter().for_each(|job| put_delivery(out, job));
    out.option(backlog.as_deref(), put_backlog);
}

fn key_queue(reader: &mut Reader) -> Result<(u64, KeyQueue), Malformed> {
    let (key, attempts) = (reader.fixed_u64()?, reader.u32()?);
    let (handling, stage) = match reader.u8()? {
        tag @ (HANDLING | WITH_TURN) => (handling(reader, tag == WITH_TURN)?, reader.u8()?),
        stage => (Handling::default(), stage),
    };
    let stage = match stage {
        WITHHELD => Stage::Withheld(Timestamp(reader.u64()?)),
        READY => Stage::Ready,
        OPEN | RESUMED => Stage::Open(OpenJob {
            is_resumed: stage == RESUMED,
            worker: SessionSlot(reader.u32()?),
            packet_id: reader.packet_id()?,
            qos: qos(reader)?,
            is_shared: reader.bool()?,
            deadline: reader.option(Reader::u64)?.map(Timestamp),
        }),
        PAUSED => Stage::Paused(Timestamp(reader.u64()?)),
        DEAD => Stage::Dead(failure(reader)?),
        _ => return Err(reader.malformed("no such stage of a job")),
    };
    Ok((
        key,
        KeyQueue {
            stage,
            attempts,
            jobs: reader.list(6, delivery)?.into(),
            backlog: reader.option(backlog)?,
            handling,
            bytes: 0,
        },
    ))
}

fn put_failed_job(out: &mut Writer<'_>, FailedJob { position, size }: FailedJob) {
    out.u64(position);
    out.u32(size);
}

fn failed_job(reader: &mut Reader) -> Result<FailedJob, Malformed> {
    Ok(FailedJob { position: reader.u64()?, size: reader.u32()? })
}

fn put_attempt(out: &mut Writer<'_>, (worker, packet_id): (SessionSlot, PacketId)) {
    out.u32(worker.0);
    out.packet_id(packet_id);
}

fn attempt(reader: &mut Reader) -> Result<(SessionSlot, PacketId), Malformed> {
    Ok((SessionSlot(reader.u32()?), reader.packet_id()?))
}

fn put_handling(out: &mut Writer<'_>, Handling { since, late, is_done, denied, turn }: &Handling) {
    let has_turn = *turn != Turn::default();
    out.u8(if has_turn { WITH_TURN } else { HANDLING });
    out.option(*since, |out, at| out.u64(at.0));
    out.length(late.len());
    late.iter().for_each(|attempt| put_attempt(out, *attempt));
    out.bool(*is_done);
    out.length(denied.len());
    denied.iter().flat_map(|id| [id.node.0, id.boot.0, id.serial]).for_each(|number| out.u64(number));
    if has_turn {
        let Turn { silences, was_cleared, behind } = *turn;
        out.u8(silences);
        out.bool(was_cleared);
        out.u64(behind);
    }
}

fn handling(reader: &mut Reader, has_turn: bool) -> Result<Handling, Malformed> {
    Ok(Handling {
        since: reader.option(Reader::u64)?.map(Timestamp),
        late: reader.list(3, attempt)?,
        is_done: reader.bool()?,
        denied: reader.list(3, |reader| {
            Ok(ConnectionId { node: NodeId(reader.u64()?), boot: Boot(reader.u64()?), serial: reader.u64()? })
        })?,
        turn: if has_turn {
            Turn { silences: reader.u8()?, was_cleared: reader.bool()?, behind: reader.u64()? }
        } else {
            Turn::default()
        },
    })
}

#[cfg(test)]
mod tests {
    use bytes::{Bytes, BytesMut};
    use quartet_broker::Collector;

    use super::*;
    use crate::rows::collector::{collector, put_collector};

    #[test]
    fn turn_of_a_job_encodes_to_the_expected_bytes() {
        let bytes = b"\0\0\0\0\0\0\0\x01\x03\x08\0\0\0\0\x02\x01\x09\x01\0\0";
        let (key, read) =
            key_queue(&mut Reader::new("test", Bytes::from_static(bytes))).expect("a key queue");
        let mut written = BytesMut::new();
        put_key_queue(&mut Writer::new(&mut written), key, &read);
        assert_eq!(
            (&written[..], read.handling.turn),
            (&bytes[..], Turn { silences: 2, was_cleared: true, behind: 9 })
        );
    }

    #[test]
    fn work_queue_fields_added_in_cluster_version_6_encode_to_the_expected_bytes() {
        let bytes =
            b"\x01q\x02\x01j\0\x01\x01\x01\x01\0\0\0\0\0\0\x07\x01\x02\x08\x03\x04\x05\x09\x06\x0a\x07\x08";
        let (read, mut written) = (collector(Bytes::from_static(bytes)).expect("a row"), BytesMut::new());
        put_collector(&read, &mut written);
        assert_eq!(written[..], bytes[..]);
        let Collector::Queue(queue) = read else { panic!("{read:?}") };
        assert_eq!((queue.answered[&SessionSlot(1)], queue.letters.acknowledged), (2, 6));
        assert_eq!(queue.letters.jobs[&3], FailedJob { position: 4, size: 5 });
        assert_eq!(queue.barriers, [Barrier { position: 7, number: 8 }]);
    }
}
