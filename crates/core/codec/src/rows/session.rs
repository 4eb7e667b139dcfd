//! Encodes the stored row of a session, and the rows of its queued messages.

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::num::NonZeroU32;

use bytes::{Bytes, BytesMut};
use quartet_broker::{
    Boot, ConnectionId, GroupId, GroupSource, Inflight, InflightMessage, KnownMessage, Link, LogIndex, Login,
    MessageHandle, NodeId, PacketIdRun, Principal, QueueItem, RememberedMessage, Repetitions, Replay,
    SessionPart, SessionSlot, SessionWill, StoredMessage, Subscription, Timestamp,
};
use quartet_packet::{PacketId, Version};

use super::delivery::{delivery, put_delivery, qos};
use super::session_additions::{additions, put_additions};
use crate::reader::{Malformed, Reader};
use crate::subscription::{filter, pack_options, unpack_options};
use crate::writer::Writer;

/// The tag bytes for the handshake state of an outbound in-flight message.
const AWAITING_PUBACK: u8 = 1;
const AWAITING_PUBREC: u8 = 2;
const AWAITING_PUBCOMP: u8 = 3;
const RESUMED: u8 = 4;

pub(crate) fn put_session(session: &SessionPart, out: &mut BytesMut) {
    let SessionPart {
        slot,
        client_id,
        principal,
        version,
        connection,
        last_connect,
        session_expiry,
        expires_at,
        ending,
        unpumped,
        overflowed,
        unreleased,
        window,
        next_packet_id,
        next_sequence,
        inflight,
        head_position,
        queue: _,
        replays,
        replay_writing,
        subscriptions,
        will,
        repetitions,
        deduplication: _,
        backlog: _,
        login: _,
        grants: _,
        had_grants: _,
        habits: _,
        missed_before: _,
        visit: _,
        deferred: _,
        wait: _,
        window_limits: _,
        outcomes: _,
        resumed_handshakes: _,
        cursors: _,
        unfreed_ids: _,
        freeing_answers: _,
        undelivered: _,
        maximum_packet_size: _,
        left_at,
        link,
    } = session;
    let out = &mut Writer::new(out);
    out.u32(slot.0);
    out.bytes(client_id.as_bytes());
    out.bytes(principal.0.as_bytes());
    out.u8(version.level());
    out.option(*connection, |out, connection| {
        out.u64(connection.node.0);
        out.u64(connection.boot.0);
        out.u64(connection.serial);
    });
    out.u64(last_connect.0);
    out.u32(*session_expiry);
    out.option(*expires_at, |out, at| out.u64(at.0));
    out.bool(*ending);
    out.bool(*unpumped);
    out.u64(*overflowed);
    out.length(unreleased.len());
    for (packet_id, _) in unreleased {
        out.packet_id(*packet_id);
    }
    out.u16(*window);
    out.packet_id(*next_packet_id);
    out.u64(*next_sequence);
    out.length(inflight.len());
    for (packet_id, message) in inflight {
        put_inflight(out, *packet_id, message);
    }
    out.u64(*head_position);
    out.length(replays.len());
    for (filter, Replay { position, below, from, reading: _ }) in replays {
        out.bytes(filter.as_bytes());
        out.u64(*position);
        out.u64(*below);
        out.bytes(from);
    }
    out.bool(*replay_writing);
    out.length(subscriptions.len());
    for (filter, Subscription { options, identifier }) in subscriptions {
        out.bytes(filter.as_bytes());
        out.u8(pack_options(*options));
        out.u32(identifier.map_or(0, NonZeroU32::get));
    }
    out.option(will.as_ref(), put_will);
    // The remaining fields are omitted while they are empty, because release 0.2.0 cannot read a row that has them.
    let additions = put_additions(session);
    let has_more = link.is_some() || !additions.is_empty();
    if repetitions.is_some() || left_at.is_some() || has_more {
        out.option(repetitions.as_deref(), put_repetitions);
    }
    if left_at.is_some() || has_more {
        out.u64(left_at.map_or(0, |at| at.0));
    }
    if let Some(Link { definition, paused, added_at, changed_at, marks: _, tenants: _ }) = link.as_deref() {
        out.bytes(definition.as_bytes());
        out.bool(*paused);
        out.u64(added_at.0);
        out.u64(changed_at.0);
    } else if has_more {
        // An empty definition means that the session is not a link. A real link's definition is never empty.
        out.bytes(&[]);
    }
    out.raw(&additions);
}

pub(crate) fn session(bytes: Bytes) -> Result<SessionPart, Malformed> {
    let mut reader = Reader::new("session row", bytes);
    let mut session = SessionPart {
        slot: SessionSlot(reader.u32()?),
        client_id: reader.string()?.detach(),
        principal: Principal(reader.string()?.detach()),
        version: {
            let level = reader.u8()?;
            Version::from_level(level).ok_or_else(|| reader.malformed("no such protocol level"))?
        },
        connection: reader.option(|reader| {
            Ok(ConnectionId { node: NodeId(reader.u64()?), boot: Boot(reader.u64()?), serial: reader.u64()? })
        })?,
        last_connect: LogIndex(reader.u64()?),
        session_expiry: reader.u32()?,
        expires_at: reader.option(|reader| reader.u64().map(Timestamp))?,
        ending: reader.bool()?,
        unpumped: reader.bool()?,
        overflowed: reader.u64()?,
        unreleased: reader.list(2, |reader| Ok((reader.packet_id()?, KnownMessage::default())))?,
        window: reader.u16()?,
        next_packet_id: reader.packet_id()?,
        next_sequence: reader.u64()?,
        inflight: reader.list(6, inflight)?,
        head_position: reader.u64()?,
        queue: Vec::new(),
        replays: reader.list(4, |reader| {
            let filter = filter(reader)?.detach();
            let (position, below) = (reader.u64()?, reader.u64()?);
            Ok((filter, Replay { position, below, from: reader.bytes()?.to_vec(), reading: None }))
        })?,
        replay_writing: reader.bool()?,
        subscriptions: reader.list(3, |reader| {
            let filter = filter(reader)?.detach();
            let options = reader.u8()?;
            let options =
                unpack_options(options).ok_or_else(|| reader.malformed("unknown subscription options"))?;
            Ok((filter, Subscription { options, identifier: NonZeroU32::new(reader.u32()?) }))
        })?,
        will: reader.option(will)?,
        repetitions: reader.trailing(|reader| reader.option(repetitions))?.flatten().map(Into::into),
        left_at: reader.trailing(Reader::u64)?.filter(|at| *at > 0).map(Timestamp),
        link: reader.trailing(link)?.flatten(),
        deduplication: None,
        undelivered: None,
        maximum_packet_size: None,
        login: Login::default(),
        grants: Default::default(),
        had_grants: false,
        habits: Default::default(),
        missed_before: 0,
        visit: Default::default(),
        backlog: None,
        deferred: None,
        wait: None,
        window_limits: Default::default(),
        resumed_handshakes: 0,
        outcomes: Default::default(),
        cursors: Vec::new(),
        unfreed_ids: Default::default(),
        freeing_answers: Default::default(),
    };
    additions(&mut reader, &mut session)?;
    Ok(session)
}

fn link(reader: &mut Reader) -> Result<Option<Box<Link>>, Malformed> {
    let definition: Arc<str> = reader.text()?;
    if definition.is_empty() {
        return Ok(None);
    }
    let (paused, added_at, changed_at) = (reader.bool()?, LogIndex(reader.u64()?), LogIndex(reader.u64()?));
    Ok(Some(Box::new(Link {
        definition,
        paused,
        added_at,
        changed_at,
        marks: Default::default(),
        tenants: Default::default(),
    })))
}

fn put_repetitions(out: &mut Writer<'_>, repetitions: &Repetitions) {
    let Repetitions { clock, connected, opening, messages, counting, .. } = repetitions;
    out.u64(*clock);
    out.u64(connected.0);
    out.bool(*opening);
    out.length(messages.len());
    for (packet_id, RememberedMessage { content, begun, released, answered }) in messages.iter() {
        out.packet_id(*packet_id);
        content.iter().for_each(|word| out.raw(&word.to_be_bytes()));
        out.u64(*begun);
        out.bool(*released);
        out.u64(*answered);
    }
    let PacketIdRun { first, top, last, seen, since, open, idle } = counting;
    for packet_id in [first, top, last] {
        out.packet_id(*packet_id);
    }
    out.u64(*seen);
    out.u64(*since);
    out.option(*open, Writer::packet_id);
    out.option(*idle, |out, (packet_id, since)| {
        out.packet_id(packet_id);
        out.u64(since);
    });
}

fn repetitions(reader: &mut Reader) -> Result<Repetitions, Malformed> {
    let (clock, connected, opening) = (reader.u64()?, LogIndex(reader.u64()?), reader.bool()?);
    let messages = reader.list(21, remembered)?.into_iter().collect();
    let counting = PacketIdRun {
        first: reader.packet_id()?,
        top: reader.packet_id()?,
        last: reader.packet_id()?,
        seen: reader.u64()?,
        since: reader.u64()?,
        open: reader.option(Reader::packet_id)?,
        idle: reader.option(|reader| Ok((reader.packet_id()?, reader.u64()?)))?,
    };
    Ok(Repetitions::new(clock, connected, opening, messages, counting))
}

fn remembered(reader: &mut Reader) -> Result<(PacketId, RememberedMessage), Malformed> {
    let packet_id = reader.packet_id()?;
    let content = [reader.fixed_u64()?, reader.fixed_u64()?];
    let (begun, released, answered) = (reader.u64()?, reader.bool()?, reader.u64()?);
    Ok((packet_id, RememberedMessage { content, begun, released, answered }))
}

pub(crate) fn put_queued(item: &QueueItem, out: &mut BytesMut) {
    let out = &mut Writer::new(out);
    out.u8(item.kind());
    match item {
        QueueItem::Message(delivery) => put_delivery(out, delivery),
    }
}

pub(crate) fn queued(bytes: Bytes) -> Result<QueueItem, Malformed> {
    let mut reader = Reader::new("row of a queue", bytes);
    let item = match reader.u8()? {
        1 => QueueItem::Message(delivery(&mut reader)?),
        _ => return Err(reader.malformed("no such item of a queue")),
    };
    reader.end()?;
    Ok(item)
}

fn put_inflight(out: &mut Writer<'_>, packet_id: PacketId, message: &InflightMessage) {
    let InflightMessage { sequence, owed, from, step, is_resumed } = message;
    out.packet_id(packet_id);
    out.u64(*sequence);
    out.bool(*owed);
    out.option(*from, |out, GroupSource { group, qos, retain }| {
        out.u64(group.0);
        out.u8(qos.value());
        out.bool(retain);
    });
    match step {
        Inflight::AwaitingPubAck(delivery) => {
            out.u8(AWAITING_PUBACK);
            put_delivery(out, delivery);
        }
        Inflight::AwaitingPubRec(delivery) => {
            out.u8(AWAITING_PUBREC);
            put_delivery(out, delivery);
        }
        Inflight::AwaitingPubComp => out.u8(if *is_resumed { RESUMED } else { AWAITING_PUBCOMP }),
    }
}

fn inflight(reader: &mut Reader) -> Result<(PacketId, InflightMessage), Malformed> {
    let packet_id = reader.packet_id()?;
    let sequence = reader.u64()?;
    let owed = reader.bool()?;
    let from = reader.option(|reader| {
        Ok(GroupSource { group: GroupId(reader.u64()?), qos: qos(reader)?, retain: reader.bool()? })
    })?;
    let number = reader.u8()?;
    let step = match number {
        AWAITING_PUBACK => Inflight::AwaitingPubAck(delivery(reader)?),
        AWAITING_PUBREC => Inflight::AwaitingPubRec(delivery(reader)?),
        AWAITING_PUBCOMP | RESUMED => Inflight::AwaitingPubComp,
        _ => return Err(reader.malformed("no such step of a message in flight")),
    };
    Ok((packet_id, InflightMessage { sequence, owed, from, step, is_resumed: number == RESUMED }))
}

fn put_will(out: &mut Writer<'_>, will: &SessionWill) {
    let SessionWill { message, delay_interval, due_at, fingerprint: _ } = will;
    put_stored_message(out, message);
    out.u32(*delay_interval);
    out.option(*due_at, |out, at| out.u64(at.0));
}

fn will(reader: &mut Reader) -> Result<SessionWill, Malformed> {
    Ok(SessionWill {
        message: stored_message(reader)?,
        delay_interval: reader.u32()?,
        due_at: reader.option(|reader| reader.u64().map(Timestamp))?,
        fingerprint: None,
    })
}

fn put_stored_message(out: &mut Writer<'_>, message: &StoredMessage) {
    let StoredMessage { handle, topic, qos, retain, message_expiry, size, has_payload } = message;
    out.u64(handle.0);
    out.bytes(topic.as_bytes());
    out.u8(qos.value());
    out.bool(*retain);
    out.option(*message_expiry, Writer::u32);
    out.u32(*size);
    out.bool(*has_payload);
}

fn stored_message(reader: &mut Reader) -> Result<StoredMessage, Malformed> {
    Ok(StoredMessage {
        handle: MessageHandle(reader.u64()?),
        topic: reader.topic()?.detach(),
        qos: qos(reader)?,
        retain: reader.bool()?,
        message_expiry: reader.option(Reader::u32)?,
        size: reader.u32()?,
        has_payload: reader.bool()?,
    })
}

#[cfg(test)]
mod tests {
    use quartet_broker::Deduplication;

    use super::*;

    /// The row of an MQTT 5 session in which all else is empty, and whose next packet identifier is 1.
    fn empty_session() -> SessionPart {
        let mut row = BytesMut::new();
        let out = &mut Writer::new(&mut row);
        out.raw(&[0; 3]);
        out.u8(5);
        out.raw(&[0; 9]);
        out.packet_id(PacketId::new(1).expect("not 0"));
        out.raw(&[0; 7]);
        session(row.freeze()).expect("it reads")
    }

    #[test]
    fn misuse_and_density_of_identifiers_round_trip() {
        let mut deduplication = Deduplication::default();
        deduplication.times.misused = 7;
        deduplication.count.has_been_dense = true;
        let (whole, mut row) =
            (SessionPart { deduplication: Some(deduplication), ..empty_session() }, BytesMut::new());
        put_session(&whole, &mut row);
        assert_eq!(session(row.freeze()).expect("it reads"), whole);
    }

    #[test]
    fn habits_and_a_closed_window_round_trip() {
        for closed_to in [quartet_broker::ClosedTo::All, quartet_broker::ClosedTo::Jobs] {
            let (mut whole, mut row) = (empty_session(), BytesMut::new());
            whole.habits = quartet_broker::Habits { batch: 300, resends_aliases: true };
            whole.window_limits.closed_to = Some(closed_to);
            whole.window_limits.answer_window = core::num::NonZeroU16::new(10);
            put_session(&whole, &mut row);
            assert_eq!(session(row.freeze()).expect("it reads"), whole);
        }
    }

    #[test]
    fn largest_duplicate_detection_state_round_trips_in_under_64_kib() {
        let id = |id| PacketId::new(id).expect("not 0");
        let remembered = |packet_id| {
            let answered = u64::MAX - u64::from(packet_id);
            (
                id(packet_id),
                RememberedMessage { content: [u64::MAX; 2], begun: u64::MAX, released: true, answered },
            )
        };
        let last = id(u16::MAX);
        let idle = Some((last, u64::MAX));
        let (seen, since, open) = (u64::MAX, u64::MAX, Some(last));
        let counting = PacketIdRun { first: last, top: last, last, seen, since, open, idle };
        // A session remembers at most 1,024 messages for duplicate detection.
        let messages = (1..=1024).map(remembered).collect();
        let whole = Repetitions::new(u64::MAX, LogIndex(u64::MAX), true, messages, counting);
        let mut bytes = BytesMut::new();
        put_repetitions(&mut Writer::new(&mut bytes), &whole);
        assert!(bytes.len() < 64 << 10, "{}", bytes.len());
        let mut reader = Reader::new("repetitions", bytes.freeze());
        assert_eq!(repetitions(&mut reader).expect("it reads"), whole);
        reader.end().expect("nothing is left");
    }
}
