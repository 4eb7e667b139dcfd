//! Encodes the row of one of the cluster's dead letters, and their counts in the header.
//!
//! ```text
//!   letter   reason date delivery client-id user [added] [address] [tenant] [group] [key] [retained(8)] [timer(8)]
//!   counts   made evicted
//! ```

use bytes::{Bytes, BytesMut};
use quartet_broker::{DeadLetter, DeadLetterCounts, DeadReason, LetterClient, Timestamp};

use super::delivery::{delivery, put_delivery};
use crate::reader::{Malformed, Reader};
use crate::registry::{address, put_address};
use crate::subscription::filter;
use crate::writer::Writer;

pub(super) fn put_dead_letter(letter: &DeadLetter, out: &mut BytesMut) {
    let DeadLetter { number: _, reason, date, delivery, client, group, key, retained, timer } = letter;
    let LetterClient { client_id, user, added, address, tenant } = client;
    let out = &mut Writer::new(out);
    out.u8(reason.number());
    out.u64(date.0);
    put_delivery(out, delivery);
    out.bytes(client_id.as_bytes());
    out.bytes(user.as_bytes());
    out.option(*added, Writer::u32);
    out.option(*address, put_address);
    out.option(*tenant, Writer::tenant_id);
    out.option(group.as_ref(), |out, filter| out.bytes(filter.as_bytes()));
    out.option(key.as_ref(), |out, key| out.bytes(key.as_bytes()));
    for hash in [retained, timer] {
        out.option(*hash, |out, hash| out.raw(&hash.to_be_bytes()));
    }
}

pub(super) fn dead_letter(number: u64, bytes: Bytes) -> Result<DeadLetter, Malformed> {
    let mut reader = Reader::new("row of a dead letter", bytes);
    let reason = DeadReason::ALL.get(usize::from(reader.u8()?));
    let letter = DeadLetter {
        number,
        reason: *reason.ok_or_else(|| reader.malformed("no such reason"))?,
        date: Timestamp(reader.u64()?),
        delivery: delivery(&mut reader)?,
        client: LetterClient {
            client_id: reader.string()?.detach(),
            user: reader.string()?.detach(),
            added: reader.option(Reader::u32)?,
            address: reader.option(address)?,
            tenant: reader.option(Reader::tenant_id)?,
        },
        group: reader.option(filter)?.map(|filter| filter.detach()),
        key: reader.option(Reader::string)?.map(|key| key.detach()),
        retained: reader.option(Reader::fixed_u64)?,
        timer: reader.option(Reader::fixed_u64)?,
    };
    reader.end().map(|()| letter)
}

pub(super) fn put_counts(out: &mut Writer<'_>, DeadLetterCounts { made, evicted }: DeadLetterCounts) {
    out.u64(made);
    out.u64(evicted);
}

pub(super) fn counts(reader: &mut Reader) -> Result<DeadLetterCounts, Malformed> {
    Ok(DeadLetterCounts { made: reader.u64()?, evicted: reader.u64()? })
}

#[cfg(test)]
mod tests {
    use core::net::Ipv4Addr;
    use core::num::NonZeroU32;

    use quartet_broker::{Delivery, MessageHandle, TenantId};
    use quartet_packet::QoS;

    use super::*;

    #[test]
    fn row_with_every_field_keeps_its_bytes() {
        let letter = DeadLetter {
            number: 9,
            reason: DeadReason::MaybeReceived,
            date: Timestamp(2),
            delivery: Delivery::new(MessageHandle(3), QoS::ExactlyOnce, 4),
            client: LetterClient {
                client_id: "c".try_into().expect("a client id"),
                user: "u".try_into().expect("a name"),
                added: Some(5),
                address: Some(Ipv4Addr::LOCALHOST.into()),
                tenant: Some(TenantId(NonZeroU32::MIN)),
            },
            group: Some("$share/g/t".try_into().expect("a filter")),
            key: Some("k".try_into().expect("a key")),
            retained: Some(6),
            timer: Some(7),
        };
        let mut bytes = BytesMut::new();
        put_dead_letter(&letter, &mut bytes);
        let parts: [&[u8]; 3] = [
            b"\x05\x02\x03\x02\0\0\x04\0\x01c\x01u\x01\x05\x01\x04\x7f\0\0\x01\x01\x01",
            b"\x01\x0a$share/g/t\x01\x01k",
            b"\x01\0\0\0\0\0\0\0\x06\x01\0\0\0\0\0\0\0\x07",
        ];
        assert_eq!(bytes, parts.concat());
        assert_eq!(dead_letter(9, bytes.freeze()), Ok(letter));
    }
}
