//! The row of a topic's retained message; the topic is its key.
//!
//! ```text
//!   handle qos(1) [expires-at] size number publisher(8) user(8)
//! ```

use bytes::{Bytes, BytesMut};
use quartet_broker::{MessageHandle, RetainedMessage, Timestamp};
use quartet_packet::QoS;

use crate::{Malformed, Reader, Writer};

pub(super) fn put_retained(retained: &RetainedMessage, out: &mut BytesMut) {
    let RetainedMessage { handle, qos, expires_at, size, number, publisher, user } = retained;
    let out = &mut Writer::new(out);
    out.u64(handle.0);
    out.u8(qos.value());
    out.option(*expires_at, |out, at| out.u64(at.0));
    out.u32(*size);
    out.u64(*number);
    out.raw(&publisher.to_be_bytes());
    out.raw(&user.to_be_bytes());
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
    };
    reader.end()?;
    Ok(retained)
}
