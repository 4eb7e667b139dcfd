//! Encodes the optional fields at the end of a session's stored row, which cluster version 4 and later have added. Each field begins with a
//! tag byte and is omitted while it is empty, so rows of earlier cluster versions have none of them.

use alloc::boxed::Box;
use alloc::sync::Arc;
use core::num::{NonZeroU16, NonZeroU32, NonZeroU64};

use bytes::BytesMut;
use quartet_broker::{
    CertificateSerial, ClosedTo, Deduplication, DeduplicationTimes, Departure, FreeingAnswers, Habits,
    IdCount, KnownMessage, LinkMarks, LinkTenants, Login, Outcomes, RecentIds, SessionPart, Visit,
    WindowLimits,
};

use super::backlog::{backlog, put_backlog};
use super::collector::{cursor, put_cursor, put_reading, reading};
use super::undelivered::{put_undelivered, undelivered};
use crate::grants::{grants, put_grants};
use crate::link::{link_tenants, partition, put_link_tenants, put_partition};
use crate::reader::{Malformed, Reader};
use crate::registry::{login, put_login};
use crate::waiting::{put_wait, wait};
use crate::writer::Writer;

/// Tag of the field with one `KnownMessage` for each inbound QoS 2 packet identifier that awaits PUBREL, in the order of `unreleased`.
const HELD_MESSAGES: u8 = 1;
const DEDUPLICATION: u8 = 2;
const UNDELIVERED: u8 = 3;
const MAXIMUM_PACKET_SIZE: u8 = 4;
const BACKLOG: u8 = 5;
const DEFERRED: u8 = 6;
const LINK_MARKS: u8 = 7;
const LOGIN: u8 = 8;
/// Tag of the field with an optional `Reading` (the progress through a stream's history) for each entry of `replays`, in order.
const READINGS: u8 = 9;
/// Tag of one `Cursor`, the session's position in a stream. The field is repeated for each cursor.
const CURSOR: u8 = 10;
const UNFREED_IDS: u8 = 11;
const GRANTS: u8 = 12;
const PLACES: u8 = 13;
const RESUMED_HANDSHAKES: u8 = 14;
const OUTCOMES: u8 = 15;
const HAD_GRANTS: u8 = 16;
const MISSED_BEFORE: u8 = 17;
const FREEING_ANSWERS: u8 = 18;
const WINDOW_BYTES: u8 = 19;
/// Tag of `DeduplicationTimes::misused`. It follows `DEDUPLICATION`.
const MISUSED: u8 = 20;
/// Tag of `IdCount::has_been_dense`, without a value. It follows `DEDUPLICATION`.
const HAS_BEEN_DENSE: u8 = 21;
const WINDOW_CLOSED: u8 = 22;
const HABITS: u8 = 23;
const WINDOW_CLOSED_TO_JOBS: u8 = 24;
const ANSWER_WINDOW: u8 = 25;
const WAIT: u8 = 26;
const WILL_FINGERPRINT: u8 = 27;
const LINK_TENANTS: u8 = 30;
const VISIT: u8 = 31;

pub(super) fn put_additions(session: &SessionPart) -> BytesMut {
    let mut bytes = BytesMut::new();
    let out = &mut Writer::new(&mut bytes);
    if session.unreleased.iter().any(|(_, message)| *message != KnownMessage::default()) {
        out.u8(HELD_MESSAGES);
        session.unreleased.iter().for_each(|(_, message)| put_known_message(out, *message));
    }
    if let Some(deduplication) = &session.deduplication {
        out.u8(DEDUPLICATION);
        put_deduplication(out, deduplication);
    }
    if let Some(counts) = &session.undelivered {
        out.u8(UNDELIVERED);
        put_undelivered(out, counts);
    }
    if let Some(size) = session.maximum_packet_size {
        out.u8(MAXIMUM_PACKET_SIZE);
        out.u32(size);
    }
    if let Some(backlog) = &session.backlog {
        out.u8(BACKLOG);
        put_backlog(out, backlog);
    }
    if let Some(first) = session.deferred {
        out.u8(DEFERRED);
        out.packet_id(first);
    }
    if let Some(link) = session.link.as_ref().filter(|link| !link.marks.is_empty()) {
        out.u8(LINK_MARKS);
        put_marks(out, &link.marks);
    }
    if session.login != Login::default() {
        out.u8(LOGIN);
        put_login(out, session.login);
    }
    if session.replays.iter().any(|(_, replay)| replay.reading.is_some()) {
        out.u8(READINGS);
        session.replays.iter().for_each(|(_, replay)| out.option(replay.reading.as_deref(), put_reading));
    }
    for cursor in &session.cursors {
        out.u8(CURSOR);
        put_cursor(out, cursor);
    }
    let (left, awaited) = &session.unfreed_ids;
    if *left > 0 || !awaited.is_empty() {
        out.u8(UNFREED_IDS);
        out.u16(*left);
        out.length(awaited.len());
        awaited.iter().for_each(|packet_id| out.packet_id(*packet_id));
    }
    if session.grants.is_loaded() {
        out.u8(GRANTS);
        put_grants(out, &session.grants);
    }
    if session.window_limits != WindowLimits::default() {
        out.u8(PLACES);
        out.u16(session.window_limits.for_resumed);
        out.u16(session.window_limits.at_qos2.map_or(0, NonZeroU16::get));
    }
    if let Some(units) = session.window_limits.byte_units {
        out.u8(WINDOW_BYTES);
        out.u16(units.get());
    }
    if let Some(most) = session.window_limits.answer_window {
        out.u8(ANSWER_WINDOW);
        out.u16(most.get());
    }
    match session.window_limits.closed_to {
        Some(ClosedTo::All) => out.u8(WINDOW_CLOSED),
        Some(ClosedTo::Jobs) => out.u8(WINDOW_CLOSED_TO_JOBS),
        None => {}
    }
    if session.resumed_handshakes > 0 {
        out.u8(RESUMED_HANDSHAKES);
        out.u32(session.resumed_handshakes);
    }
    if session.outcomes != Outcomes::default() {
        out.u8(OUTCOMES);
        put_outcomes(out, &session.outcomes);
    }
    if session.had_grants {
        out.u8(HAD_GRANTS);
    }
    if session.freeing_answers != FreeingAnswers::default() {
        let FreeingAnswers { closes, has_answered, probe, is_guessed } = session.freeing_answers;
        out.raw(&[FREEING_ANSWERS, closes, has_answered.into()]);
        out.option(probe, Writer::packet_id);
        out.bool(is_guessed);
    }
    if session.habits != Habits::default() {
        let Habits { batch, resends_aliases } = session.habits;
        out.u8(HABITS);
        out.u16(batch);
        out.bool(resends_aliases);
    }
    if session.missed_before > 0 {
        out.u8(MISSED_BEFORE);
        out.u64(session.missed_before);
    }
    if let Some(wait) = &session.wait {
        out.u8(WAIT);
        put_wait(out, wait);
    }
    if let Some(fingerprint) = session.will.as_ref().and_then(|will| will.fingerprint) {
        out.u8(WILL_FINGERPRINT);
        out.raw(&fingerprint.get().to_be_bytes());
    }
    if let Some(link) = session.link.as_ref().filter(|link| link.tenants != LinkTenants::default()) {
        out.u8(LINK_TENANTS);
        put_link_tenants(out, &link.tenants);
    }
    if let Visit { since: Some(since), departure, certificate } = &session.visit {
        out.u8(VISIT);
        out.u32(since.get());
        out.u8(departure.map_or(0, Departure::number));
        out.option(certificate.as_deref(), |out, serial| out.raw(&serial.0));
    }
    bytes
}

/// Decodes the tagged optional fields into `session`, up to the end of the row. An unknown tag is an error.
pub(super) fn additions(reader: &mut Reader, session: &mut SessionPart) -> Result<(), Malformed> {
    while let Some(number) = reader.trailing(Reader::u8)? {
        match number {
            HELD_MESSAGES => {
                for (_, message) in &mut session.unreleased {
                    *message = known_message(reader)?;
                }
            }
            DEDUPLICATION => session.deduplication = Some(deduplication(reader)?),
            MISUSED if let Some(deduplication) = &mut session.deduplication => {
                deduplication.times.misused = reader.u64()?
            }
            HAS_BEEN_DENSE if let Some(deduplication) = &mut session.deduplication => {
                deduplication.count.has_been_dense = true
            }
            UNDELIVERED => session.undelivered = Some(Box::new(undelivered(reader)?)),
            MAXIMUM_PACKET_SIZE => session.maximum_packet_size = Some(reader.u32()?),
            BACKLOG => session.backlog = Some(backlog(reader)?),
            DEFERRED => session.deferred = Some(reader.packet_id()?),
            WAIT => session.wait = Some(Box::new(wait(reader)?)),
            WILL_FINGERPRINT if let Some(will) = &mut session.will => {
                will.fingerprint = NonZeroU64::new(reader.fixed_u64()?)
            }
            CURSOR => session.cursors.push(cursor(reader)?),
            UNFREED_IDS => session.unfreed_ids = (reader.u16()?, reader.list(2, Reader::packet_id)?),
            LOGIN => session.login = login(reader)?,
            GRANTS => session.grants = grants(reader)?,
            PLACES => {
                session.window_limits = WindowLimits {
                    for_resumed: reader.u16()?,
                    at_qos2: NonZeroU16::new(reader.u16()?),
                    ..session.window_limits
                }
            }
            WINDOW_BYTES => session.window_limits.byte_units = NonZeroU16::new(reader.u16()?),
            ANSWER_WINDOW => session.window_limits.answer_window = NonZeroU16::new(reader.u16()?),
            WINDOW_CLOSED => session.window_limits.closed_to = Some(ClosedTo::All),
            WINDOW_CLOSED_TO_JOBS => session.window_limits.closed_to = Some(ClosedTo::Jobs),
            RESUMED_HANDSHAKES => session.resumed_handshakes = reader.u32()?,
            FREEING_ANSWERS => {
                session.freeing_answers = FreeingAnswers {
                    closes: reader.u8()?,
                    has_answered: reader.bool()?,
                    probe: reader.option(Reader::packet_id)?,
                    is_guessed: reader.bool()?,
                }
            }
            VISIT => {
                session.visit = Visit {
                    since: NonZeroU32::new(reader.u32()?),
                    departure: Departure::of_number(reader.u8()?),
                    certificate: reader.option(Reader::array)?.map(CertificateSerial).map(Box::new),
                }
            }
            HAD_GRANTS => session.had_grants = true,
            HABITS => session.habits = Habits { batch: reader.u16()?, resends_aliases: reader.bool()? },
            MISSED_BEFORE => session.missed_before = reader.u64()?,
            OUTCOMES => session.outcomes = outcomes(reader)?,
            READINGS => {
                for (_, replay) in &mut session.replays {
                    replay.reading = reader.option(reading)?;
                }
            }
            LINK_MARKS if let Some(link) = &mut session.link => link.marks = Arc::new(marks(reader)?),
            LINK_TENANTS if let Some(link) = &mut session.link => link.tenants = link_tenants(reader)?,
            _ => return Err(reader.malformed("unknown addition; run a newer release")),
        }
    }
    Ok(())
}

fn put_outcomes(out: &mut Writer<'_>, outcomes: &Outcomes) {
    let Outcomes { accepted, refused: _ } = outcomes;
    out.option(*accepted, |out, (lowest, highest)| {
        [lowest, highest].into_iter().for_each(|id| out.packet_id(id))
    });
    out.length(outcomes.refused_words().count());
    for (word, bits) in outcomes.refused_words() {
        out.u16(*word);
        out.u64(*bits);
    }
}

fn outcomes(reader: &mut Reader) -> Result<Outcomes, Malformed> {
    let accepted = reader.option(|reader| Ok((reader.packet_id()?, reader.packet_id()?)))?;
    let refused = reader.list(2, |reader| Ok((reader.u16()?, reader.u64()?)))?;
    Ok(Outcomes { accepted, refused: (!refused.is_empty()).then(|| Box::new(refused.into_iter().collect())) })
}

fn put_marks(out: &mut Writer<'_>, LinkMarks { skipped, dead_letters, offsets }: &LinkMarks) {
    out.u64(*skipped);
    out.length(dead_letters.len());
    dead_letters.iter().for_each(|position| out.u64(*position));
    out.length(offsets.len());
    for (partition, next) in offsets {
        put_partition(out, partition);
        out.u64(*next);
    }
}

fn marks(reader: &mut Reader) -> Result<LinkMarks, Malformed> {
    Ok(LinkMarks {
        skipped: reader.u64()?,
        dead_letters: reader.list(1, Reader::u64)?.into_iter().collect(),
        offsets: reader.list(3, |reader| Ok((partition(reader)?, reader.u64()?)))?.into_iter().collect(),
    })
}

fn put_known_message(out: &mut Writer<'_>, KnownMessage { content, begun, answered }: KnownMessage) {
    out.raw(&content.map_or(0, NonZeroU64::get).to_be_bytes());
    out.u64(begun);
    out.u64(answered);
}

fn known_message(reader: &mut Reader) -> Result<KnownMessage, Malformed> {
    Ok(KnownMessage {
        content: NonZeroU64::new(reader.fixed_u64()?),
        begun: reader.u64()?,
        answered: reader.u64()?,
    })
}

fn put_deduplication(out: &mut Writer<'_>, deduplication: &Deduplication) {
    let (times, count, released) = deduplication.stored();
    let DeduplicationTimes { now, connected, fresh, count_connected, given_up, given_up_earlier, misused } =
        *times;
    for time in [now, connected, fresh, count_connected, given_up, given_up_earlier] {
        out.u64(time);
    }
    let IdCount { now, before, length, since, idle, known_since, has_reused, has_been_dense } = *count;
    for number in [now.top, now.chosen, before.top, before.chosen, length, since] {
        out.u64(number);
    }
    out.option(idle, Writer::u64);
    out.option(known_since, Writer::u64);
    out.bool(has_reused);
    out.length(released.len());
    for (packet_id, message) in released.iter() {
        out.packet_id(*packet_id);
        put_known_message(out, *message);
    }
    if has_been_dense {
        out.u8(HAS_BEEN_DENSE);
    }
    if misused > 0 {
        out.u8(MISUSED);
        out.u64(misused);
    }
}

fn deduplication(reader: &mut Reader) -> Result<Deduplication, Malformed> {
    let times = DeduplicationTimes {
        now: reader.u64()?,
        connected: reader.u64()?,
        fresh: reader.u64()?,
        count_connected: reader.u64()?,
        given_up: reader.u64()?,
        given_up_earlier: reader.u64()?,
        misused: 0,
    };
    let count = IdCount {
        now: RecentIds { top: reader.u64()?, chosen: reader.u64()? },
        before: RecentIds { top: reader.u64()?, chosen: reader.u64()? },
        length: reader.u64()?,
        since: reader.u64()?,
        idle: reader.option(Reader::u64)?,
        known_since: reader.option(Reader::u64)?,
        has_reused: reader.bool()?,
        has_been_dense: false,
    };
    let released = reader.list(12, |reader| Ok((reader.packet_id()?, known_message(reader)?)))?;
    Ok(Deduplication::new(times, count, released.into_iter().collect()))
}
