//! Encodes the log commands that client connections propose.
//!
//! ```text
//!   Connect      serial read-at client-id principal level(1) clean(1) session-expiry receive-maximum
//!                will(1: 0 none, 1 follows) [delay message] [address [maximum-packet-size [login [00 certificate(20)] [grants]]]]
//!                an empty address and size 0 are none
//!   Disconnect   serial slot flags(1: expiry follows, will due, by the client) [session-expiry] [reason]
//!   Publish      serial slot packet-id(2; 0: none, QoS 0) verdict(1: 0 admit, else the refusal) message [DUP(1) [key]]
//!   Acknowledge  serial slot count run* [reader-window]
//!                run = head(1: kind 0-2, more than one 3, reason follows 4)  first packet-id(2)  [how many more]  [reason(1)]
//!   Subscribe    serial slot packet-id(2) subscription-identifier (0: none)  count request*
//!                request = options(1) filter, or 0xff reason(1)
//!   Unsubscribe  serial slot packet-id(2) count filter*
//!   SetGrants    serial slot grants
//!   PublishSuperseded  serial login message
//!   AwaitRoom    serial slot stalled(1) [outline]
//! ```

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::num::{NonZeroU16, NonZeroU32};

use quartet_broker::{
    Ack, AckKind, Acknowledge, AwaitRoom, CertificateSerial, Connect, ConnectionId, Disconnect,
    FilterRequest, IDEMPOTENCY_KEY, LineTurn, LogIndex, Login, Origin, Principal, Publish, PublishMarks,
    PublishSuperseded, PublishVerdict, SessionSlot, SetGrants, Subscribe, Unsubscribe, Will,
};
use quartet_packet::{PacketId, QoS, ReasonCode, Version};

use super::kind;
use crate::grants::{grants, put_grants};
use crate::message::{message, put_message};
use crate::reader::{Malformed, Reader};
use crate::registry::{login, put_login};
use crate::subscription::{filter, pack_options, unpack_options};
use crate::waiting::{outline, put_outline};
use crate::writer::Writer;

/// Marks the certificate in a `Connect` command. Grants, which may stand there instead, never have the length 0.
const CERTIFICATE_FOLLOWS: u8 = 0;

/// Flag of the `Disconnect` command: a Session Expiry Interval follows the flags.
const EXPIRY_FOLLOWS: u8 = 1;
/// Flag of the `Disconnect` command: the client's will is to be published.
const WILL_DUE: u8 = 2;
/// Flag of the `Disconnect` command: the client has sent a DISCONNECT packet.
const BY_CLIENT: u8 = 4;

/// Flag in the header of a run of consecutive acknowledgements: the run has more than one, and the number of further ones follows.
const RUN: u8 = 1 << 3;
/// Flag in the header of a run of consecutive acknowledgements: a reason code other than Success follows.
const REASON: u8 = 1 << 4;

/// Written instead of the subscription options if the client's node rejected the filter before proposing it. A reason code follows.
const REFUSED: u8 = 0xff;

/// The maximum number of acknowledgements in one [`Acknowledge`] command. It bounds the memory that run-length encoded input can expand to.
const MAX_ACKS: usize = 65_535;

pub(super) fn put_head(out: &mut Writer<'_>, kind: u8, connection: ConnectionId, session: SessionSlot) {
    out.u8(kind);
    out.u64(connection.serial);
    out.u32(session.0);
}

pub(super) fn connection(origin: Origin, reader: &mut Reader) -> Result<ConnectionId, Malformed> {
    Ok(ConnectionId { node: origin.node, boot: origin.boot, serial: reader.u64()? })
}

pub(super) fn slot(reader: &mut Reader) -> Result<SessionSlot, Malformed> {
    reader.u32().map(SessionSlot)
}

pub(super) fn put_connect(out: &mut Writer<'_>, command: &Connect) {
    let Connect {
        connection,
        read_at,
        client_id,
        principal,
        version,
        clean_start,
        session_expiry,
        receive_maximum,
        will,
        address,
        maximum_packet_size,
        login,
        grants,
        certificate,
    } = command;
    out.u8(kind::CONNECT);
    out.u64(connection.serial);
    out.u64(read_at.0);
    out.bytes(client_id.as_bytes());
    out.bytes(principal.0.as_bytes());
    out.u8(version.level());
    out.bool(*clean_start);
    out.u32(*session_expiry);
    out.u16(*receive_maximum);
    out.option(will.as_ref(), |out, Will { message, delay_interval }| {
        out.u32(*delay_interval);
        put_message(out, message);
    });
    let has_login = *login != Login::default() || grants.is_loaded() || certificate.is_some();
    if address.is_some() || maximum_packet_size.is_some() || has_login {
        out.bytes(address.as_ref().map_or(&[], |address| address.as_bytes()));
    }
    if maximum_packet_size.is_some() || has_login {
        out.u32(maximum_packet_size.unwrap_or(0));
    }
    if has_login {
        put_login(out, *login);
    }
    if let Some(serial) = certificate {
        out.u8(CERTIFICATE_FOLLOWS);
        out.raw(&serial.0);
    }
    if grants.is_loaded() {
        put_grants(out, grants);
    }
}

pub(super) fn connect(origin: Origin, reader: &mut Reader) -> Result<Connect, Malformed> {
    Ok(Connect {
        connection: connection(origin, reader)?,
        read_at: LogIndex(reader.u64()?),
        client_id: reader.string()?,
        principal: Principal(reader.string()?),
        version: {
            let level = reader.u8()?;
            Version::from_level(level).ok_or_else(|| reader.malformed("no such protocol level"))?
        },
        clean_start: reader.bool()?,
        session_expiry: reader.u32()?,
        receive_maximum: reader.u16()?,
        will: reader
            .option(|reader| Ok(Will { delay_interval: reader.u32()?, message: message(reader)? }))?,
        address: reader
            .trailing(Reader::string)?
            .filter(|address| !address.as_bytes().is_empty())
            .map(Box::new),
        maximum_packet_size: reader.trailing(Reader::u32)?.filter(|size| *size > 0),
        login: reader.trailing(login)?.unwrap_or_default(),
        certificate: reader.marked(CERTIFICATE_FOLLOWS, Reader::array)?.map(CertificateSerial).map(Box::new),
        grants: reader.trailing(grants)?.unwrap_or_default(),
    })
}

pub(super) fn put_set_grants(out: &mut Writer<'_>, SetGrants { connection, session, grants }: &SetGrants) {
    put_head(out, kind::SET_GRANTS, *connection, *session);
    put_grants(out, grants);
}

pub(super) fn set_grants(origin: Origin, reader: &mut Reader) -> Result<SetGrants, Malformed> {
    Ok(SetGrants { connection: connection(origin, reader)?, session: slot(reader)?, grants: grants(reader)? })
}

pub(super) fn put_publish_superseded(out: &mut Writer<'_>, command: &PublishSuperseded) {
    let PublishSuperseded { connection, login, message } = command;
    out.u8(kind::PUBLISH_SUPERSEDED);
    out.u64(connection.serial);
    put_login(out, *login);
    put_message(out, message);
}

pub(super) fn publish_superseded(
    origin: Origin,
    reader: &mut Reader,
) -> Result<PublishSuperseded, Malformed> {
    Ok(PublishSuperseded {
        connection: connection(origin, reader)?,
        login: login(reader)?,
        message: message(reader)?,
    })
}

pub(super) fn put_disconnect(out: &mut Writer<'_>, command: &Disconnect) {
    let Disconnect { connection, session, session_expiry, will_due, reason, by_client } = command;
    put_head(out, kind::DISCONNECT, *connection, *session);
    let mut flags = 0;
    if session_expiry.is_some() {
        flags |= EXPIRY_FOLLOWS;
    }
    if *will_due {
        flags |= WILL_DUE;
    }
    if *by_client {
        flags |= BY_CLIENT;
    }
    out.u8(flags);
    if let Some(seconds) = session_expiry {
        out.u32(*seconds);
    }
    reason.iter().for_each(|reason| out.bytes(reason.as_bytes()));
}

pub(super) fn disconnect(origin: Origin, reader: &mut Reader) -> Result<Disconnect, Malformed> {
    let connection = connection(origin, reader)?;
    let session = slot(reader)?;
    let flags = reader.u8()?;
    if flags & !(EXPIRY_FOLLOWS | WILL_DUE | BY_CLIENT) != 0 {
        return Err(reader.malformed("unknown disconnect flags"));
    }
    let session_expiry = if flags & EXPIRY_FOLLOWS == 0 { None } else { Some(reader.u32()?) };
    Ok(Disconnect {
        connection,
        session,
        session_expiry,
        will_due: flags & WILL_DUE != 0,
        reason: reader.trailing(Reader::string)?,
        by_client: flags & BY_CLIENT != 0,
    })
}

/// The flags behind the message of a PUBLISH. Before cluster version 7 there is only the first.
const DUP: u8 = 1;
const RESENT_BY_ALIAS: u8 = 2;
const KEY_IN_PROPERTIES: u8 = 4;
/// The others come with cluster version 9. Two bits have the `LineTurn`.
const TURN_FIRST: u8 = 8;
const TURN_NEXT: u8 = 16;
const TURN_ASIDE: u8 = TURN_FIRST | TURN_NEXT;
const EXPIRED: u8 = 32;
const OUTDATED: u8 = 64;
const REFUSED_WHEN_FULL: u8 = 128;

pub(super) fn put_publish(out: &mut Writer<'_>, command: &Publish) {
    let Publish { connection, session, packet_id, message, verdict, dup, key, marks } = command;
    let PublishMarks {
        is_resent_by_alias,
        has_key_in_properties,
        turn,
        has_expired,
        is_outdated,
        is_refused_when_full,
    } = *marks;
    put_head(out, kind::PUBLISH, *connection, *session);
    out.optional_packet_id(*packet_id);
    match verdict {
        PublishVerdict::Admit => out.u8(0),
        PublishVerdict::Refuse(reason) => out.reason(*reason),
        // No PUBACK or PUBREC may have this code, so no refusal has it.
        PublishVerdict::StaleAlias => out.reason(ReasonCode::TopicAliasInvalid),
    }
    put_message(out, message);
    let flags = (u8::from(*dup) * DUP)
        | (u8::from(is_resent_by_alias) * RESENT_BY_ALIAS)
        | (u8::from(has_key_in_properties) * KEY_IN_PROPERTIES)
        | match turn {
            LineTurn::None => 0,
            LineTurn::First => TURN_FIRST,
            LineTurn::Next => TURN_NEXT,
            LineTurn::Aside => TURN_ASIDE,
        }
        | (u8::from(has_expired) * EXPIRED)
        | (u8::from(is_outdated) * OUTDATED)
        | (u8::from(is_refused_when_full) * REFUSED_WHEN_FULL);
    if flags != 0 || key.is_some() {
        out.u8(flags);
    }
    if let Some(key) = key
        && !has_key_in_properties
    {
        out.bytes(key.as_bytes());
    }
}

pub(super) fn publish(origin: Origin, reader: &mut Reader) -> Result<Publish, Malformed> {
    let (connection, session) = (connection(origin, reader)?, slot(reader)?);
    let packet_id = reader.optional_packet_id()?;
    let verdict = match reader.reason()? {
        ReasonCode::Success => PublishVerdict::Admit,
        ReasonCode::TopicAliasInvalid => PublishVerdict::StaleAlias,
        refusal => PublishVerdict::Refuse(refusal),
    };
    let message = message(reader)?;
    if packet_id.is_none() != (message.qos == QoS::AtMostOnce) {
        return Err(reader.malformed("a packet identifier at qos 0, or none above it"));
    }
    let flags = reader.trailing(Reader::u8)?.unwrap_or(0);
    let marks = PublishMarks {
        is_resent_by_alias: flags & RESENT_BY_ALIAS != 0,
        has_key_in_properties: flags & KEY_IN_PROPERTIES != 0,
        turn: match flags & TURN_ASIDE {
            0 => LineTurn::None,
            TURN_FIRST => LineTurn::First,
            TURN_NEXT => LineTurn::Next,
            _ => LineTurn::Aside,
        },
        has_expired: flags & EXPIRED != 0,
        is_outdated: flags & OUTDATED != 0,
        is_refused_when_full: flags & REFUSED_WHEN_FULL != 0,
    };
    let key = match marks.has_key_in_properties {
        true => message.properties.last_user_property(IDEMPOTENCY_KEY),
        false => reader.trailing(Reader::string)?,
    };
    let (dup, key) = (flags & DUP != 0, key.map(Box::new));
    Ok(Publish { connection, session, packet_id, message, verdict, dup, key, marks })
}

pub(super) fn put_await_room(out: &mut Writer<'_>, command: &AwaitRoom) {
    let AwaitRoom { connection, session, next, is_stalled } = command;
    put_head(out, kind::AWAIT_ROOM, *connection, *session);
    out.bool(*is_stalled);
    if let Some(next) = next {
        put_outline(out, next);
    }
}

pub(super) fn await_room(origin: Origin, reader: &mut Reader) -> Result<AwaitRoom, Malformed> {
    Ok(AwaitRoom {
        connection: connection(origin, reader)?,
        session: slot(reader)?,
        is_stalled: reader.bool()?,
        next: reader.trailing(outline)?,
    })
}

pub(super) fn put_acknowledge(out: &mut Writer<'_>, command: &Acknowledge) {
    let Acknowledge { connection, session, acks, reader_window } = command;
    put_head(out, kind::ACKNOWLEDGE, *connection, *session);
    out.length(acks.len());
    let mut rest = acks.as_slice();
    while let Some(first) = rest.first() {
        let more = run_behind(*first, &rest[1..]);
        let mut head = ack_kind(first.kind);
        if more > 0 {
            head |= RUN;
        }
        if first.reason != ReasonCode::Success {
            head |= REASON;
        }
        out.u8(head);
        out.packet_id(first.packet_id);
        if more > 0 {
            out.length(more);
        }
        if first.reason != ReasonCode::Success {
            out.reason(first.reason);
        }
        rest = &rest[1 + more..];
    }
    reader_window.iter().for_each(|most| out.u16(most.get()));
}

/// How many acknowledgements of `rest` continue the run of `first`: same kind and reason, consecutive identifiers.
fn run_behind(first: Ack, rest: &[Ack]) -> usize {
    let mut expected = first;
    rest.iter()
        .take_while(|ack| {
            expected.packet_id = following(expected.packet_id);
            **ack == expected
        })
        .count()
}

/// Returns the next packet identifier. It wraps from 65,535 to 1, because 0 is not valid.
fn following(packet_id: PacketId) -> PacketId {
    PacketId::new(packet_id.get().wrapping_add(1)).unwrap_or(PacketId::MIN)
}

pub(super) fn acknowledge(origin: Origin, reader: &mut Reader) -> Result<Acknowledge, Malformed> {
    let connection = connection(origin, reader)?;
    let session = slot(reader)?;
    let count = reader.u64()?;
    let count = usize::try_from(count).ok().filter(|count| *count <= MAX_ACKS);
    let count = count.ok_or_else(|| reader.malformed("more acknowledgements than one command holds"))?;
    let mut acks = Vec::with_capacity(count);
    while acks.len() < count {
        let head = reader.u8()?;
        let kind = match head & !(RUN | REASON) {
            0 => AckKind::PubAck,
            1 => AckKind::PubRec,
            2 => AckKind::PubRel,
            3 => AckKind::PubComp,
            4 => AckKind::Discard,
            5 => AckKind::Replayed,
            6 => AckKind::Withheld,
            7 => AckKind::LeftOut,
            32 => AckKind::Overdue,
            33 => AckKind::CloseWindow,
            34 => AckKind::Batch,
            35 => AckKind::AnswerWindow,
            36 => AckKind::Behind,
            37 => AckKind::Silent,
            _ => return Err(reader.malformed("unknown acknowledgement flags")),
        };
        let mut packet_id = reader.packet_id()?;
        let more = if head & RUN == 0 { 0 } else { reader.u64()? };
        if more >= (count - acks.len()) as u64 {
            return Err(reader.malformed("a run of acknowledgements is longer than their count"));
        }
        let reason = if head & REASON == 0 { ReasonCode::Success } else { reader.reason()? };
        acks.push(Ack { kind, packet_id, reason });
        for _ in 0..more {
            packet_id = following(packet_id);
            acks.push(Ack { kind, packet_id, reason });
        }
    }
    let reader_window = reader.trailing(Reader::u16)?.and_then(NonZeroU16::new);
    Ok(Acknowledge { connection, session, acks, reader_window })
}

fn ack_kind(kind: AckKind) -> u8 {
    match kind {
        AckKind::PubAck => 0,
        AckKind::PubRec => 1,
        AckKind::PubRel => 2,
        AckKind::PubComp => 3,
        AckKind::Discard => 4,
        AckKind::Replayed => 5,
        AckKind::Withheld => 6,
        AckKind::LeftOut => 7,
        AckKind::Overdue => 32,
        AckKind::CloseWindow => 33,
        AckKind::Batch => 34,
        AckKind::AnswerWindow => 35,
        AckKind::Behind => 36,
        AckKind::Silent => 37,
    }
}

pub(super) fn put_subscribe(out: &mut Writer<'_>, command: &Subscribe) {
    let Subscribe { connection, session, packet_id, subscription_identifier, filters } = command;
    put_head(out, kind::SUBSCRIBE, *connection, *session);
    out.packet_id(*packet_id);
    out.u32(subscription_identifier.map_or(0, NonZeroU32::get));
    out.length(filters.len());
    for filter in filters {
        match filter {
            FilterRequest::Admit(filter, options) => {
                out.u8(pack_options(*options));
                out.bytes(filter.as_bytes());
            }
            FilterRequest::Refuse(reason) => {
                out.u8(REFUSED);
                out.reason(*reason);
            }
        }
    }
}

pub(super) fn subscribe(origin: Origin, reader: &mut Reader) -> Result<Subscribe, Malformed> {
    Ok(Subscribe {
        connection: connection(origin, reader)?,
        session: slot(reader)?,
        packet_id: reader.packet_id()?,
        subscription_identifier: NonZeroU32::new(reader.u32()?),
        filters: reader.list(2, |reader| match reader.u8()? {
            REFUSED => reader.reason().map(FilterRequest::Refuse),
            options => {
                let options = unpack_options(options)
                    .ok_or_else(|| reader.malformed("unknown subscription options"))?;
                Ok(FilterRequest::Admit(filter(reader)?, options))
            }
        })?,
    })
}

pub(super) fn put_unsubscribe(out: &mut Writer<'_>, command: &Unsubscribe) {
    let Unsubscribe { connection, session, packet_id, filters } = command;
    put_head(out, kind::UNSUBSCRIBE, *connection, *session);
    out.packet_id(*packet_id);
    out.length(filters.len());
    for filter in filters {
        out.bytes(filter.as_bytes());
    }
}

pub(super) fn unsubscribe(origin: Origin, reader: &mut Reader) -> Result<Unsubscribe, Malformed> {
    Ok(Unsubscribe {
        connection: connection(origin, reader)?,
        session: slot(reader)?,
        packet_id: reader.packet_id()?,
        filters: reader.list(1, Reader::string)?,
    })
}
