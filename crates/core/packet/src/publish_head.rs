//! [`PublishHead`]: the start of a PUBLISH that the decoder would refuse, for a receiver that must answer it all the same.

use bytes::Bytes;

use crate::{MAX_LEVELS, PacketId, Publish, QoS, Topic, read_remaining_length};

/// The fields of a PUBLISH before its properties and payload, unchecked.
#[derive(Debug)]
pub struct PublishHead<'a> {
    flags: u8,
    /// The place of the topic in the packet.
    pub topic_start: usize,
    /// The topic's bytes.
    pub topic: &'a [u8],
    packet_id: Option<PacketId>,
}

impl<'a> PublishHead<'a> {
    /// `None` until these fields have arrived, and for other packets.
    #[must_use]
    pub fn of(packet: &'a [u8]) -> Option<Self> {
        let (flags, rest) = packet.split_first().filter(|(first, _)| **first >> 4 == 3)?;
        let (_, digits) = read_remaining_length(packet).ok()??;
        let (length, rest) = rest.get(digits..)?.split_first_chunk()?;
        let (topic, rest) = rest.split_at_checked(u16::from_be_bytes(*length).into())?;
        let is_qos0 = (flags >> 1) & 3 == 0;
        let packet_id = if is_qos0 { None } else { PacketId::new(u16::from_be_bytes(*rest.first_chunk()?)) };
        Some(Self { flags: *flags, topic_start: 1 + digits + length.len(), topic, packet_id })
    }

    /// Whether the PUBLISH has RETAIN.
    #[must_use]
    pub fn is_retained(&self) -> bool {
        self.flags & 1 != 0
    }

    /// Whether the topic has more than [`MAX_LEVELS`] levels.
    #[must_use]
    pub fn has_too_many_levels(&self) -> bool {
        self.topic.len() >= MAX_LEVELS && self.topic.split(|byte| *byte == b'/').count() > MAX_LEVELS
    }

    /// A PUBLISH with these fields, and without properties or a payload. `None` if the fields are malformed.
    #[must_use]
    pub fn to_publish(&self) -> Option<Publish> {
        let topic = Topic::try_from(str::from_utf8(self.topic).ok()?).ok()?;
        let qos = QoS::from_u8((self.flags >> 1) & 3)?;
        if qos != QoS::AtMostOnce && self.packet_id.is_none() {
            return None;
        }
        Some(Publish {
            qos,
            packet_id: self.packet_id,
            dup: self.flags & 8 != 0,
            ..Publish::new(topic, Bytes::new())
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn head_is_read_once_its_packet_identifier_has_arrived() {
        let packet = b"\x3c\x7f\x00\x03a/b\x00\x07";
        for end in 0..packet.len() {
            assert!(PublishHead::of(&packet[..end]).is_none(), "{end}");
        }
        let head = PublishHead::of(packet).expect("a head");
        assert_eq!((head.topic_start, head.topic), (4, &b"a/b"[..]));
        let publish = head.to_publish().expect("a PUBLISH");
        assert_eq!((publish.qos, publish.packet_id, publish.dup), (QoS::ExactlyOnce, PacketId::new(7), true));
    }
}
