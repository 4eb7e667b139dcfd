//! Encodes the stored row of a retained message. The row's key is the topic, and its value has this layout:
//!
//! ```text
//!   handle qos(1) [expires-at] size number publisher(8) user(8) [set-at]
//! ```
//! The last field, `set-at`, has no presence flag. A row written before cluster version 6 simply ends without it.

use core::num::NonZeroU64;

use bytes::{Bytes, BytesMut};
use quartet_broker::{MessageHandle, RetainedMessage, Timestamp};
use quartet_packet::QoS;

use crate::reader::{Malformed, Reader};
use crate::writer::Writer;

pub(super) fn put_retained(retained: &RetainedMessage, out: &mut BytesMut) {
    let RetainedMessage { handle, qos, expires_at, size, number, publisher, user, set_at } = retained;
    let out = &mut Writer::new(out);
    out.u64(handle.0);
    out.u8(qos.value());
    out.option(*expires_at, |out, at| out.u64(at.0));
    out.u32(*size);
    out.u64(*number);
    out.raw(&publisher.to_be_bytes());
    out.raw(&user.to_be_bytes());
    if let Some(date) = set_at {
        out.u64(date.get());
    }
}

pub(super) fn retained(bytes: Bytes) -> Result<RetainedMessage, Malformed> {
    let mut reader = Reader::new("row of a retained message", bytes);
    let retained = RetainedMessage {
        handle: MessageHandle(reader.u64()?),
        qos: {
            let qos = reader.u8()?;
            QoS::from_u8(qos).ok_or_else(|| reader.malformed("qos above 2"))?
        },
        expires_at: reader.option(|reader| reader.u64().map(Timestamp))?,
        size: reader.u32()?,
        number: reader.u64()?,
        publisher: reader.fixed_u64()?,
        user: reader.fixed_u64()?,
        set_at: reader.trailing(|reader| {
            NonZeroU64::new(reader.u64()?).ok_or_else(|| reader.malformed("no date is 0"))
        })?,
    };
    reader.end()?;
    Ok(retained)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retained_message_row_round_trips_with_and_without_its_trailing_date() {
        let old = [&[1, 1, 0, 5, 2][..], &[0; 16]].concat();
        for (row, date) in [([&old[..], &[7]].concat(), Some(Timestamp(7))), (old, None)] {
            let (read, mut written) = (retained(row.clone().into()).unwrap(), BytesMut::new());
            put_retained(&read, &mut written);
            assert_eq!((read.date(), written.to_vec()), (date, row));
        }
    }
}
