//! Encodes a `Delivery`, a queue's reference to a message for one receiver. The stored rows of all kinds of queues use it.

use quartet_broker::{Delivery, ExtraLifetime, Mark, MessageHandle, Timestamp};
use quartet_packet::QoS;

use crate::mark::{mark, put_mark};
use crate::reader::{Malformed, Reader};
use crate::writer::Writer;

/// Flag in a delivery's QoS byte: the optional `link_time` field is present.
const LINK_TIME: u8 = 0x80;
/// Flag in a delivery's QoS byte: the message was handed over from another member of a shared subscription.
const PASSED_ON: u8 = 0x40;
/// Flag in a delivery's QoS byte: the queue's age limit has set the expiry, so the `extra_lifetime` field is present.
const EXTRA_LIFETIME: u8 = 0x20;
/// Flag in a delivery's QoS byte: the encoding ends with a `Mark` (data of a stream or work queue).
const MARKED: u8 = 0x10;

pub(super) fn put_delivery(out: &mut Writer<'_>, delivery: &Delivery) {
    let Delivery {
        handle,
        qos,
        retain,
        expires_at,
        size,
        subscription_identifiers,
        link_time,
        passed_on,
        extra_lifetime,
        mark,
    } = delivery;
    let has_time = *link_time != Timestamp(0);
    out.u64(handle.0);
    out.u8(qos.value()
        | if has_time { LINK_TIME } else { 0 }
        | if *passed_on { PASSED_ON } else { 0 }
        | if *extra_lifetime != ExtraLifetime::NONE { EXTRA_LIFETIME } else { 0 }
        | if *mark == Mark::None { 0 } else { MARKED });
    out.bool(*retain);
    out.option(*expires_at, |out, at| out.u64(at.0));
    out.u32(*size);
    out.length(subscription_identifiers.len());
    for identifier in subscription_identifiers {
        out.u32(*identifier);
    }
    if has_time {
        out.u64(link_time.0);
    }
    if *extra_lifetime != ExtraLifetime::NONE {
        out.u32(extra_lifetime.0);
    }
    put_mark(out, *mark);
}

pub(super) fn delivery(reader: &mut Reader) -> Result<Delivery, Malformed> {
    let (handle, flags) = (MessageHandle(reader.u64()?), reader.u8()?);
    Ok(Delivery {
        handle,
        qos: QoS::from_u8(flags & !(LINK_TIME | PASSED_ON | EXTRA_LIFETIME | MARKED))
            .ok_or_else(|| reader.malformed("qos above 2"))?,
        retain: reader.bool()?,
        expires_at: reader.option(|reader| reader.u64().map(Timestamp))?,
        size: reader.u32()?,
        subscription_identifiers: reader.list(1, Reader::u32)?,
        link_time: Timestamp(if flags & LINK_TIME == 0 { 0 } else { reader.u64()? }),
        passed_on: flags & PASSED_ON != 0,
        extra_lifetime: ExtraLifetime(if flags & EXTRA_LIFETIME == 0 { 0 } else { reader.u32()? }),
        mark: if flags & MARKED == 0 { Mark::None } else { mark(reader)? },
    })
}

pub(super) fn qos(reader: &mut Reader) -> Result<QoS, Malformed> {
    let qos = reader.u8()?;
    QoS::from_u8(qos).ok_or_else(|| reader.malformed("qos above 2"))
}
