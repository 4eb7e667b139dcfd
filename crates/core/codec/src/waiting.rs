//! Encodes what the log and the stored state have of publishers that wait for room, from cluster version 9 on.
//!
//! ```text
//!   outline  flags(1: QoS 2, retain, has a payload, has a key) topic size
//!   wait     outline obstacle place since moves(1) stalled(1) leeway(1) step(1) [called-at messages]
//!   header   next-slot left due count (client(8) wills(1) last)*
//! ```

use quartet_broker::{
    Leeway, Limit, LogIndex, MessageOutline, Obstacle, RecentWills, StateHeader, Timestamp, Wait, WaitStep,
    WaiterSweep,
};
use quartet_packet::QoS;

use crate::queue_name::{put_queue_name, queue_name};
use crate::reader::{Malformed, Reader};
use crate::writer::Writer;

const AT_QOS_2: u8 = 1;
const RETAIN: u8 = 2;
const HAS_PAYLOAD: u8 = 4;
const HAS_KEY: u8 = 8;

pub(crate) fn put_outline(out: &mut Writer<'_>, outline: &MessageOutline) {
    let MessageOutline { topic, qos, retain, has_payload, size, has_key } = outline;
    out.u8((u8::from(*qos == QoS::ExactlyOnce) * AT_QOS_2)
        | (u8::from(*retain) * RETAIN)
        | (u8::from(*has_payload) * HAS_PAYLOAD)
        | (u8::from(*has_key) * HAS_KEY));
    out.bytes(topic.as_bytes());
    out.u32(*size);
}

pub(crate) fn outline(reader: &mut Reader) -> Result<MessageOutline, Malformed> {
    let flags = reader.u8()?;
    if flags & !(AT_QOS_2 | RETAIN | HAS_PAYLOAD | HAS_KEY) != 0 {
        return Err(reader.malformed("an unknown flag of a waiting message"));
    }
    Ok(MessageOutline {
        topic: reader.topic()?,
        qos: if flags & AT_QOS_2 == 0 { QoS::AtLeastOnce } else { QoS::ExactlyOnce },
        retain: flags & RETAIN != 0,
        has_payload: flags & HAS_PAYLOAD != 0,
        size: reader.u32()?,
        has_key: flags & HAS_KEY != 0,
    })
}

pub(crate) fn put_wait(out: &mut Writer<'_>, wait: &Wait) {
    let Wait { message, obstacle, place, since, moves, is_stalled, leeway, step } = wait;
    put_outline(out, message);
    put_obstacle(out, *obstacle);
    out.u64(place.0);
    out.u64(since.0);
    out.u8(*moves);
    out.bool(*is_stalled);
    out.u8(match leeway {
        Leeway::None => 0,
        Leeway::OneMessage => 1,
        Leeway::UpToBudget => 2,
    });
    match *step {
        WaitStep::InLine => out.u8(0),
        WaitStep::Called { at, messages } => {
            out.u8(1);
            out.u64(at.0);
            out.u32(messages);
        }
        WaitStep::Late => out.u8(2),
        WaitStep::Passing => out.u8(3),
        WaitStep::Away => out.u8(4),
    }
}

pub(crate) fn wait(reader: &mut Reader) -> Result<Wait, Malformed> {
    let mut message = outline(reader)?;
    message.topic = message.topic.detach();
    Ok(Wait {
        message,
        obstacle: obstacle(reader)?,
        place: LogIndex(reader.u64()?),
        since: Timestamp(reader.u64()?),
        moves: reader.u8()?,
        is_stalled: reader.bool()?,
        leeway: match reader.u8()? {
            0 => Leeway::None,
            1 => Leeway::OneMessage,
            2 => Leeway::UpToBudget,
            _ => return Err(reader.malformed("no such leeway")),
        },
        step: match reader.u8()? {
            0 => WaitStep::InLine,
            1 => WaitStep::Called { at: Timestamp(reader.u64()?), messages: reader.u32()? },
            2 => WaitStep::Late,
            3 => WaitStep::Passing,
            4 => WaitStep::Away,
            _ => return Err(reader.malformed("no such step of a wait")),
        },
    })
}

fn put_obstacle(out: &mut Writer<'_>, obstacle: Obstacle) {
    match obstacle {
        Obstacle::Queue(name, limit) => {
            out.u8(1);
            put_queue_name(out, name);
            put_limit(out, limit);
        }
        Obstacle::Retained(limit) => {
            out.u8(2);
            put_limit(out, limit);
        }
        Obstacle::Delayed(limit) => {
            out.u8(3);
            put_limit(out, limit);
        }
        Obstacle::Disk => out.u8(4),
        Obstacle::Keys => out.u8(5),
    }
}

fn obstacle(reader: &mut Reader) -> Result<Obstacle, Malformed> {
    match reader.u8()? {
        1 => Ok(Obstacle::Queue(queue_name(reader)?, limit(reader)?)),
        2 => Ok(Obstacle::Retained(limit(reader)?)),
        3 => Ok(Obstacle::Delayed(limit(reader)?)),
        4 => Ok(Obstacle::Disk),
        5 => Ok(Obstacle::Keys),
        _ => Err(reader.malformed("no such obstacle")),
    }
}

/// A limit is its place in [`Limit::ALL`], which is also the order of the stored counters.
fn put_limit(out: &mut Writer<'_>, limit: Limit) {
    out.length(Limit::ALL.iter().take_while(|other| **other != limit).count());
}

fn limit(reader: &mut Reader) -> Result<Limit, Malformed> {
    let place = usize::from(reader.u16()?);
    Limit::ALL.get(place).copied().ok_or_else(|| reader.malformed("no such limit"))
}

/// Whether the header needs this part. It does not until somebody has waited, or a will has passed a limit.
pub(crate) fn has_header_part(header: &StateHeader) -> bool {
    header.waiter_sweep != WaiterSweep::default() || !header.flapping.0.is_empty()
}

pub(crate) fn put_header_part(out: &mut Writer<'_>, header: &StateHeader) {
    let WaiterSweep { next_slot, left, due } = header.waiter_sweep;
    out.u32(next_slot);
    out.u32(left);
    out.u64(due.0);
    out.length(header.flapping.0.len());
    for (device, RecentWills { count, last_at, last_in }) in &header.flapping.0 {
        out.raw(&device.to_be_bytes());
        out.u16(*count);
        out.u64(last_at.0);
        out.u64(last_in.0);
    }
}

pub(crate) fn read_header_part(reader: &mut Reader, header: &mut StateHeader) -> Result<(), Malformed> {
    header.waiter_sweep =
        WaiterSweep { next_slot: reader.u32()?, left: reader.u32()?, due: Timestamp(reader.u64()?) };
    let devices = reader.list(11, |reader| {
        let device = reader.fixed_u64()?;
        let count = reader.u16()?;
        Ok((
            device,
            RecentWills { count, last_at: Timestamp(reader.u64()?), last_in: LogIndex(reader.u64()?) },
        ))
    })?;
    header.flapping.0.extend(devices);
    Ok(())
}
