//! Encodes the stored rows of streams, work queues and delayed messages, and a subscriber's read progress in a stream.
//!
//! ```text
//!   collector   name rules, then for a stream: backlog last-time given-way gap*
//!                           for a queue: see `work_queue.rs`
//!   delayed     due size [key(16)] [user [added]]
//! ```

use alloc::boxed::Box;

use bytes::{Bytes, BytesMut};
use quartet_broker::{
    BacklogId, Collector, CollectorRules, Cursor, DelayedBy, DelayedMessage, HistoryItem, Loss,
    MessageStream, Reading, Timestamp, UsedPositions,
};

use super::backlog::{backlog, put_backlog};
use super::delivery::{delivery, put_delivery};
use super::work_queue::{put_work_queue, work_queue};
use crate::collector::{put_rules, rules};
use crate::reader::{Malformed, Reader};
use crate::registry::{TENANT_FOLLOWS, address, put_address};
use crate::subscription::filter;
use crate::writer::Writer;

const MESSAGE: u8 = 1;
const MISSED: u8 = 2;
const CAUGHT_UP: u8 = 3;

pub(super) fn put_collector(collector: &Collector, out: &mut BytesMut) {
    let out = &mut Writer::new(out);
    out.bytes(collector.name().as_bytes());
    put_rules(out, &collector.rules());
    match collector {
        Collector::Stream(MessageStream { name: _, rules: _, items, last_time, evicted, gaps }) => {
            put_backlog(out, items);
            out.u64(last_time.0);
            out.u64(*evicted);
            gaps.iter().flat_map(|gap| [gap.start, gap.end]).for_each(|position| out.u64(position));
        }
        Collector::Queue(queue) => put_work_queue(out, queue),
    }
}

pub(super) fn collector(bytes: Bytes) -> Result<Collector, Malformed> {
    let reader = &mut Reader::new("row of a stream or a work queue", bytes);
    let name = reader.text()?;
    let collector = match rules(reader)? {
        CollectorRules::Stream(rules) => {
            let (items, last_time, evicted) = (*backlog(reader)?, Timestamp(reader.u64()?), reader.u64()?);
            let gaps = core::iter::from_fn(|| reader.trailing(Reader::range).transpose())
                .collect::<Result<_, _>>()?;
            Collector::Stream(MessageStream { name, rules, items, last_time, evicted, gaps })
        }
        CollectorRules::Queue(rules) => Collector::Queue(work_queue(reader, name, rules)?),
    };
    reader.end().map(|()| collector)
}

pub(super) fn put_used_positions(out: &mut Writer<'_>, UsedPositions { by_name, of_others }: &UsedPositions) {
    out.length(by_name.len());
    by_name
        .iter()
        .flat_map(|(name, next)| [name, next])
        .chain([of_others])
        .for_each(|number| out.u64(*number));
}

pub(super) fn used_positions(reader: &mut Reader) -> Result<UsedPositions, Malformed> {
    let by_name = reader.list(2, |reader| Ok((reader.u64()?, reader.u64()?)))?.into_iter().collect();
    Ok(UsedPositions { by_name, of_others: reader.u64()? })
}

pub(super) fn put_reading(out: &mut Writer<'_>, reading: &Reading) {
    let Reading { backlog, unread, since, last, takes_oldest, notifies, ahead } = reading;
    [backlog.0, unread.start, unread.end, since.0].into_iter().for_each(|number| out.u64(number));
    out.u32(*last);
    out.bool(*takes_oldest);
    out.bool(*notifies);
    out.length(ahead.len());
    for past in ahead {
        match past {
            HistoryItem::Message(delivery) => {
                out.u8(MESSAGE);
                put_delivery(out, delivery);
            }
            HistoryItem::Missed(next) | HistoryItem::CaughtUp(next) => {
                out.u8(if matches!(past, HistoryItem::Missed(_)) { MISSED } else { CAUGHT_UP });
                out.u64(*next);
            }
        }
    }
}

pub(super) fn reading(reader: &mut Reader) -> Result<Box<Reading>, Malformed> {
    let past = |reader: &mut Reader| match reader.u8()? {
        MESSAGE => delivery(reader).map(HistoryItem::Message),
        MISSED => reader.u64().map(HistoryItem::Missed),
        CAUGHT_UP => reader.u64().map(HistoryItem::CaughtUp),
        _ => Err(reader.malformed("no such item of a reading")),
    };
    Ok(Box::new(Reading {
        backlog: BacklogId(reader.u64()?),
        unread: reader.range()?,
        since: Timestamp(reader.u64()?),
        last: reader.u32()?,
        takes_oldest: reader.bool()?,
        notifies: reader.bool()?,
        ahead: reader.list(2, past)?.into(),
    }))
}

pub(super) fn put_cursor(out: &mut Writer<'_>, Cursor { stream, next, queue_end, loss, joined }: &Cursor) {
    [stream.0, *next, *queue_end].into_iter().for_each(|number| out.u64(number));
    out.option(*loss, |out, loss| out.bool(loss == Loss::Oldest));
    out.length(joined.len());
    for (filter, position) in joined {
        out.bytes(filter.as_bytes());
        out.u64(*position);
    }
}

pub(super) fn cursor(reader: &mut Reader) -> Result<Cursor, Malformed> {
    Ok(Cursor {
        stream: BacklogId(reader.u64()?),
        next: reader.u64()?,
        queue_end: reader.u64()?,
        loss: reader
            .option(Reader::bool)?
            .map(|is_oldest| if is_oldest { Loss::Oldest } else { Loss::Newest }),
        joined: reader.list(3, |reader| Ok((filter(reader)?.detach(), reader.u64()?)))?,
    })
}

pub(super) fn put_delayed(
    DelayedMessage { number: _, due, is_date, size, key, by }: &DelayedMessage,
    out: &mut BytesMut,
) {
    let out = &mut Writer::new(out);
    out.u64(due.0);
    out.u32(*size);
    out.option(*key, |out, key| key.iter().for_each(|half| out.raw(&half.to_be_bytes())));
    if let Some(DelayedBy { user, added, address, tenant }) = by.as_deref() {
        out.bytes(user.as_bytes());
        out.option(*added, Writer::u32);
        out.option(*address, put_address);
        if let Some(tenant) = tenant {
            out.u8(TENANT_FOLLOWS);
            out.tenant_id(*tenant);
        }
        out.bool(*is_date);
    }
}

pub(super) fn delayed(number: u64, bytes: Bytes) -> Result<DelayedMessage, Malformed> {
    let mut reader = Reader::new("row of a delayed message", bytes);
    let (due, size) = (Timestamp(reader.u64()?), reader.u32()?);
    let key = reader.option(|reader| Ok([reader.fixed_u64()?, reader.fixed_u64()?]))?;
    let by = reader.trailing(|reader| {
        Ok(DelayedBy {
            user: reader.text()?,
            added: reader.option(Reader::u32)?,
            address: reader.option(address)?,
            tenant: reader.marked(TENANT_FOLLOWS, Reader::tenant_id)?,
        }
        .into())
    })?;
    let is_date = by.is_some() && reader.bool()?;
    reader.end().map(|()| DelayedMessage { number, due, is_date, size, key, by })
}

#[cfg(test)]
mod tests {
    use quartet_broker::{Backlog, Delivery, Mark, MessageHandle, Row};
    use quartet_broker::{
        Boot, ConnectionId, FailedJob, Handling, JobKey, KeyQueue, NodeId, OpenJob, SessionSlot, Stage,
        StreamRules, WorkProgress, WorkQueue, WorkRules,
    };
    use quartet_packet::{PacketId, QoS};

    use super::*;
    use crate::rows::{decode_row, put_key, put_row};

    fn job() -> Delivery {
        Delivery { mark: Mark::Attempt(2), ..Delivery::new(MessageHandle(1), QoS::AtLeastOnce, 3) }
    }

    const JOB: &[u8] = b"\x01\x11\0\0\x03\0\x04\x02";

    #[test]
    fn stream_work_queue_and_delayed_message_rows_encode_to_the_expected_bytes() {
        let rules = StreamRules { filters: vec!["#".try_into().expect("valid")], keep: 7, maximum: 8 };
        let stream = MessageStream {
            name: "s".into(),
            rules,
            items: Backlog::from_runs(BacklogId(9), vec![]),
            last_time: Timestamp(5),
            evicted: 6,
            gaps: vec![],
        };
        let (filter, dead_letters) = ("j".try_into().expect("valid"), "d".try_into().ok());
        let rules = WorkRules {
            filter,
            key: JobKey::Level(2),
            window: 9,
            one_in_doubt: false,
            attempts: 3,
            pause: 4,
            timeout: 5,
            dead_letters,
        };
        let open = OpenJob {
            worker: SessionSlot(1),
            packet_id: PacketId::MIN,
            qos: QoS::ExactlyOnce,
            is_shared: true,
            deadline: Some(Timestamp(2)),
            is_resumed: false,
        };
        let stages = [
            Stage::Ready,
            Stage::Open(open),
            Stage::Paused(Timestamp(7)),
            Stage::Dead(quartet_broker::JobFailure::WorkerLost),
        ];
        let key_queues = (0..).zip(stages.map(|stage| KeyQueue {
            jobs: [job()].into(),
            stage,
            attempts: 1,
            ..KeyQueue::default()
        }));
        let queue = WorkQueue::restored(
            "q".into(),
            rules,
            WorkProgress {
                done: 6,
                failed: 7,
                is_behind: true,
                last_worker: 8,
                served_at: 0,
                last_request: 0,
            },
            key_queues,
        );
        let stages: [&[u8]; 4] = [b"\x01", b"\x02\x01\0\x01\x02\x01\x01\x02", b"\x03\x07", b"\x04\x02"];
        let key_queues = (0_u64..)
            .zip(stages)
            .flat_map(|(key, stage)| [&key.to_be_bytes()[..], b"\x01", stage, b"\x01", JOB, b"\0"].concat());
        let rows = [
            (
                Row::Collector(SessionSlot(1), Collector::Stream(stream).into()),
                &b"\x58\0\0\0\x01"[..],
                [&b"\x01s\x01\x01\x01#\x07\x08\x09"[..], &[0; 12], b"\x05\x06"].concat(),
            ),
            (
                Row::Collector(SessionSlot(2), Collector::Queue(queue).into()),
                b"\x58\0\0\0\x02",
                b"\x01q\x02\x01j\x82\x02\x09\x03\x04\x05\x01\x01d\x06\x07\x01\x08\x04"
                    .iter()
                    .copied()
                    .chain(key_queues)
                    .collect(),
            ),
            (
                Row::Delayed(DelayedMessage {
                    number: 1,
                    due: Timestamp(2),
                    size: 3,
                    key: Some([0, u64::MAX]),
                    is_date: false,
                    by: None,
                }),
                b"\x59\0\0\0\0\0\0\0\x01",
                [&b"\x02\x03\x01"[..], &[0; 8], &[255; 8]].concat(),
            ),
        ];
        for (row, expected_key, expected) in rows {
            let (mut key, mut value) = (Vec::new(), BytesMut::new());
            put_key(&row.key(), &mut key);
            put_row(&row, &mut value);
            assert_eq!((&key[..], &value[..]), (expected_key, &expected[..]), "{row:?}");
            let value = value.freeze();
            assert!((0..value.len()).all(|cut| decode_row(&key, value.slice(..cut)).is_err()));
            assert_eq!(decode_row(&key, value), Ok(row));
        }
    }

    #[test]
    fn stream_read_progress_encodes_to_the_expected_bytes() {
        let ahead = [HistoryItem::Missed(6), HistoryItem::Message(job()), HistoryItem::CaughtUp(7)].into();
        let expected = Reading {
            backlog: BacklogId(1),
            unread: 2..3,
            since: Timestamp(4),
            last: 5,
            takes_oldest: true,
            notifies: false,
            ahead,
        };
        let mut bytes = BytesMut::new();
        put_reading(&mut Writer::new(&mut bytes), &expected);
        assert_eq!(bytes, [b"\x01\x02\x03\x04\x05\x01\0\x03\x02\x06\x01", JOB, b"\x03\x07"].concat());
        assert_eq!(reading(&mut Reader::new("reading", bytes.freeze())), Ok(Box::new(expected)));
    }

    #[test]
    fn row_fields_added_in_cluster_version_5_encode_to_the_expected_bytes() {
        let stream = [&b"\x01s\x01\x01\x01#\x07\x08\x09"[..], &[0; 12], b"\x05\x06\x02\x07"].concat();
        let key_queue =
            [&[0; 8][..], b"\x01\x06\x01\x02\x01\x03\0\x04\x01\x01\x05\x06\x07\x05\x08\x01", JOB, b"\0"]
                .concat();
        let queue = [
            &b"\x01q\x03\x01j\0\x09\x03\x04\x05\0\x06\x07\x01\x08\x01"[..],
            &key_queue,
            b"\x01\x0a\x02\x09",
            &[0; 12],
            b"\x03\x0b\x04\x01k\x05\x0c\0\x0d\x01\x0e\x0f",
        ]
        .concat();
        let rows = [stream, queue].map(|bytes| {
            let (read, mut written) = (collector(bytes.clone().into()).expect("a row"), BytesMut::new());
            put_collector(&read, &mut written);
            assert_eq!(written, bytes);
            read
        });
        let [Collector::Stream(stream), Collector::Queue(queue)] = rows else { panic!("{rows:?}") };
        assert_eq!(stream.gaps.first(), Some(&(2..7)));
        let (late, denied) = (
            vec![(SessionSlot(3), PacketId::new(4).expect("not 0"))],
            vec![ConnectionId { node: NodeId(5), boot: Boot(6), serial: 7 }],
        );
        let (_, key_queue) = queue.key_queues().next().expect("a line");
        assert_eq!(
            (key_queue.stage, &key_queue.handling),
            (
                Stage::Withheld(Timestamp(8)),
                &Handling {
                    since: Some(Timestamp(2)),
                    late,
                    is_done: true,
                    denied,
                    turn: Default::default()
                }
            )
        );
        assert!(
            queue.rules.one_in_doubt && queue.failed.is_some() && queue.former_filters[0].as_str() == "k"
        );
        assert_eq!((queue.progress.served_at, queue.progress.last_request), (10, 11));
        assert_eq!(
            queue.unanswered[&(SessionSlot(12), PacketId::new(13).expect("not 0"))],
            Some(FailedJob { position: 14, size: 15 })
        );

        let (read, mut written) = (
            delayed(1, Bytes::from_static(b"\x02\x03\0\x01u\x01\x04\x01\x04\x7f\0\0\x01\x01"))
                .expect("a row"),
            BytesMut::new(),
        );
        put_delayed(&read, &mut written);
        assert_eq!(
            (read.by, &written.split()[..]),
            (
                Some(
                    DelayedBy {
                        user: "u".into(),
                        tenant: None,
                        added: Some(4),
                        address: Some([127, 0, 0, 1].into())
                    }
                    .into()
                ),
                &b"\x02\x03\0\x01u\x01\x04\x01\x04\x7f\0\0\x01\x01"[..]
            )
        );

        let place = Cursor {
            stream: BacklogId(1),
            next: 2,
            queue_end: 3,
            loss: Some(Loss::Oldest),
            joined: vec![("f".try_into().expect("valid"), 4)],
        };
        put_cursor(&mut Writer::new(&mut written), &place);
        assert_eq!(written[..], b"\x01\x02\x03\x01\x01\x01\x01f\x04"[..]);
        assert_eq!(cursor(&mut Reader::new("cursor", written.freeze())).expect("a cursor"), place);
    }
}
