//! The topic and start time of each open handshake of one connection, for operators.
//!
//! The replicated state stores no start times, and no topic after PUBREC, because that would cost every node memory and disk writes.
//! Recording them per connection needs no lock and no extra clock read, and a connection without open handshakes holds only a null pointer.

use quartet_admin::session_messages::{Direction, ReportedHandshake};
use quartet_broker::{AckKind, ConnectionCommand, Message, PagedMap, ServerPacket};
use quartet_connection::MonotonicTime;
use quartet_packet::{PacketId, QoS, Topic};

/// Maximum number of handshakes recorded per direction. It equals the default in-flight window.
pub(super) const MAX_HANDSHAKES: usize = 1024;

/// Longer topics are not recorded, which limits each direction to about 300 KiB. They are not truncated, because the ACL cannot check a
/// partial topic.
pub(super) const MAX_TOPIC_BYTES: usize = 256;

#[derive(Debug, Default)]
pub(super) struct OpenHandshakes(Option<Box<[PagedMap<PacketId, Started>; 2]>>);

#[derive(Debug)]
struct Started {
    at: MonotonicTime,
    /// The message's topic. It is copied, because a slice would keep the whole packet in memory.
    topic: Option<Box<[u8]>>,
    /// Whether the handshake may have started before `at`.
    is_repeated: bool,
}

impl OpenHandshakes {
    /// Records the start or end of handshakes for a command received from the client at `now`.
    pub(super) fn received(&mut self, command: &ConnectionCommand, now: MonotonicTime) {
        if let ConnectionCommand::Publish(publish) = command
            && let Some(id) = publish.packet_id.filter(|_| publish.message.qos == QoS::ExactlyOnce)
        {
            self.start(Direction::FromClient, id, Some(&publish.message.topic), publish.dup, now);
        } else if let ConnectionCommand::Acknowledge(acknowledge) = command {
            for ack in &acknowledge.acks {
                match ack.kind {
                    AckKind::PubRel => self.end(Direction::FromClient, ack.packet_id),
                    AckKind::PubRec if !ack.reason.is_error() => {}
                    AckKind::PubRec
                    | AckKind::PubAck
                    | AckKind::PubComp
                    | AckKind::Discard
                    | AckKind::Withheld => {
                        self.end(Direction::ToClient, ack.packet_id);
                    }
                    AckKind::LeftOut
                    | AckKind::Overdue
                    | AckKind::Batch
                    | AckKind::AnswerWindow
                    | AckKind::CloseWindow
                    | AckKind::Replayed => {}
                }
            }
        }
    }

    /// Records the start or end of handshakes for a packet sent to the client at `now`.
    pub(super) fn sent(&mut self, packet: &ServerPacket, message: Option<&Message>, now: MonotonicTime) {
        if let ServerPacket::Publish { packet_id: Some(id), qos, dup, .. } = packet {
            // Record the topic only for QoS 2. The replicated state keeps a QoS 1 message, with its topic, until the handshake ends.
            let topic = message.filter(|_| *qos == QoS::ExactlyOnce).map(|message| &message.topic);
            self.start(Direction::ToClient, *id, topic, *dup, now);
        } else if let ServerPacket::PubRec(id, reason) = packet
            && reason.is_error()
        {
            self.end(Direction::FromClient, *id);
        } else if let ServerPacket::ConnAck { unreleased, .. } = packet {
            unreleased.iter().for_each(|id| self.start(Direction::FromClient, *id, None, true, now));
        }
    }

    fn start(
        &mut self,
        direction: Direction,
        id: PacketId,
        topic: Option<&Topic>,
        dup: bool,
        at: MonotonicTime,
    ) {
        let open = &mut self.0.get_or_insert_default()[direction as usize];
        let was_open = open.contains_key(&id);
        if was_open || open.len() < MAX_HANDSHAKES {
            let topic = topic.map(|topic| topic.as_bytes()).filter(|bytes| bytes.len() <= MAX_TOPIC_BYTES);
            // A retransmission keeps the time of the first PUBLISH.
            let first = open.get(&id).filter(|_| dup);
            let (at, is_repeated) =
                first.map_or((at, dup || was_open), |first| (first.at, first.is_repeated));
            open.insert(id, Started { at, topic: topic.map(Box::from), is_repeated });
        }
    }

    fn end(&mut self, direction: Direction, id: PacketId) {
        let Some(both) = &mut self.0 else { return };
        both[direction as usize].remove(&id);
        if both.iter().all(PagedMap::is_empty) {
            self.0 = None;
        }
    }

    pub(super) fn report(&self, now: MonotonicTime) -> Vec<ReportedHandshake> {
        let Some(both) = &self.0 else { return Vec::new() };
        let of_direction = |direction: Direction| {
            both[direction as usize].iter().map(move |(id, started)| ReportedHandshake {
                direction,
                packet_id: id.get(),
                topic: started.topic.as_deref().map(|topic| String::from_utf8_lossy(topic).into_owned()),
                age_milliseconds: now.0.saturating_sub(started.at.0),
                age_is_minimum: started.is_repeated,
            })
        };
        [Direction::FromClient, Direction::ToClient].into_iter().flat_map(of_direction).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn handshake_records_are_bounded_and_freed_when_the_last_handshake_ends() {
        let mut open = OpenHandshakes::default();
        let long = Topic::try_from("x".repeat(MAX_TOPIC_BYTES + 1).as_str()).expect("a topic");
        let ids = || (1..2000).filter_map(PacketId::new);
        ids().for_each(|id| open.start(Direction::ToClient, id, Some(&long), false, MonotonicTime(5)));
        let report = open.report(MonotonicTime(12));
        assert_eq!(report.len(), MAX_HANDSHAKES);
        assert!(
            report.iter().all(|one| one.topic.is_none() && one.age_milliseconds == 7 && !one.age_is_minimum)
        );
        ids().for_each(|id| open.end(Direction::ToClient, id));
        assert!(open.0.is_none());
    }

    #[test]
    fn retransmission_does_not_reset_the_age() {
        let (mut open, id) = (OpenHandshakes::default(), PacketId::new(1).expect("an id"));
        open.start(Direction::FromClient, id, None, false, MonotonicTime(5));
        open.start(Direction::FromClient, id, None, true, MonotonicTime(10));
        let report = open.report(MonotonicTime(12));
        assert_eq!((report[0].age_milliseconds, report[0].age_is_minimum), (7, false));
    }
}
