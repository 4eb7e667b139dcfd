//! Samples the latency of QoS handshake steps for the metrics. Each connection times at most one step at once, and skips several steps
//! between samples.
//!
//! ```text
//!   from the client   PUBLISH ─► PUBACK, PUBREC     PUBREL ─► PUBCOMP      time to commit and apply here
//!   to the client     PUBLISH ─► PUBACK, PUBREC                            time of the client and the network
//! ```

use std::time::{Duration, Instant};

use quartet_broker::{AckKind, ConnectionCommand, ServerPacket};
use quartet_packet::{PacketId, QoS};

use quartet_metrics::handshakes::{HandshakeStep, HandshakeTimes};

/// One handshake step in seven is timed. The number is odd, so that both halves of a QoS 2 handshake get sampled.
const EVERY: u8 = 7;

/// After this time, an unfinished measurement (the client is gone, or never answers) may be replaced by a new one.
const LONGEST: Duration = Duration::from_secs(30);

#[derive(Debug, Default)]
pub(super) struct HandshakeClock {
    /// Number of handshake steps still to skip before the next sample.
    passed_over: u8,
    timed: Option<(HandshakeStep, PacketId, Instant)>,
}

impl HandshakeClock {
    /// Starts or stops a measurement for a PUBLISH or acknowledgement received from the client.
    pub(super) fn sent(&mut self, command: &ConnectionCommand, times: &HandshakeTimes) {
        match command {
            ConnectionCommand::Publish(publish) => {
                let Some(id) = publish.packet_id else { return };
                let exactly_once = publish.message.qos == QoS::ExactlyOnce;
                self.begin(
                    if exactly_once { HandshakeStep::PublishPubrec } else { HandshakeStep::PublishPuback },
                    id,
                );
            }
            ConnectionCommand::Acknowledge(acknowledge) => {
                for ack in &acknowledge.acks {
                    match ack.kind {
                        AckKind::PubAck => self.end(HandshakeStep::DeliveryPuback, ack.packet_id, times),
                        AckKind::PubRec => self.end(HandshakeStep::DeliveryPubrec, ack.packet_id, times),
                        AckKind::PubRel => self.begin(HandshakeStep::PubrelPubcomp, ack.packet_id),
                        AckKind::PubComp
                        | AckKind::Discard
                        | AckKind::Withheld
                        | AckKind::LeftOut
                        | AckKind::Overdue
                        | AckKind::Batch
                        | AckKind::AnswerWindow
                        | AckKind::Behind
                        | AckKind::Silent
                        | AckKind::CloseWindow
                        | AckKind::Replayed => {}
                    }
                }
            }
            _ => {}
        }
    }

    /// Starts or stops a measurement for a packet that is about to be sent to the client.
    pub(super) fn answered(&mut self, packet: &ServerPacket, times: &HandshakeTimes) {
        match packet {
            ServerPacket::PubAck(id, _) => self.end(HandshakeStep::PublishPuback, *id, times),
            ServerPacket::PubRec(id, _) => self.end(HandshakeStep::PublishPubrec, *id, times),
            // A wait for room says nothing of how fast the log is.
            ServerPacket::Held(_) | ServerPacket::Deferred { .. } => self.timed = None,
            ServerPacket::PubComp(id, _) => self.end(HandshakeStep::PubrelPubcomp, *id, times),
            ServerPacket::Publish { packet_id: Some(id), qos, .. } => {
                let exactly_once = *qos == QoS::ExactlyOnce;
                self.begin(
                    if exactly_once { HandshakeStep::DeliveryPubrec } else { HandshakeStep::DeliveryPuback },
                    *id,
                );
            }
            _ => {}
        }
    }

    fn begin(&mut self, step: HandshakeStep, id: PacketId) {
        self.passed_over = self.passed_over.checked_sub(1).unwrap_or(EVERY - 1);
        if self.passed_over < EVERY - 1 {
            return;
        }
        if self.timed.is_none_or(|(_, _, since)| since.elapsed() >= LONGEST) {
            self.timed = Some((step, id, Instant::now()));
        }
    }

    fn end(&mut self, step: HandshakeStep, id: PacketId, times: &HandshakeTimes) {
        if let Some((.., since)) = self.timed.take_if(|(timed, of, _)| (*timed, *of) == (step, id)) {
            times.add(step, since.elapsed());
        }
    }
}

#[cfg(test)]
mod tests {
    use quartet_packet::ReasonCode;

    use super::*;

    #[test]
    fn first_handshake_step_is_timed_and_then_every_seventh() {
        let times = HandshakeTimes::default();
        let mut clock = HandshakeClock::default();
        for id in 1..=14 {
            let id = PacketId::new(id).expect("not 0");
            clock.begin(HandshakeStep::PublishPubrec, id);
            clock.answered(&ServerPacket::PubAck(id, ReasonCode::Success), &times);
            clock.answered(&ServerPacket::PubRec(id, ReasonCode::Success), &times);
        }
        assert_eq!(times.count(HandshakeStep::PublishPubrec), 2);
        assert_eq!(times.count(HandshakeStep::PublishPuback), 0, "another step with the same identifier");
    }
}
