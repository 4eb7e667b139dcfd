//! Finds the acknowledgements that nobody waits for.
//!
//! A subscriber's PUBACK or PUBCOMP has no answer. It only frees a place in the window of messages towards that client. While more than
//! half of the window is free, no message waits for that place. The count is an estimate: an error costs milliseconds, never a message.

use quartet_broker::{AckKind, ConnectionCommand, Label, SMALLEST_READER_WINDOW, ServerPacket};
use quartet_packet::QoS;

#[derive(Debug, Default)]
pub(super) struct SendWindow {
    size: usize,
    /// The limit for QoS 2, if that follows the reader. It counts once the client has got such a message.
    at_qos2: Option<usize>,
    has_qos2: bool,
    /// Messages that the client has not finished.
    open: usize,
    /// Finished messages whose acknowledgements may still be on this node.
    delayed: usize,
    /// The client has got a job, or frees identifiers. A message then waits for each of its acknowledgements.
    is_always_awaited: bool,
}

impl SendWindow {
    pub(super) fn new(size: u16) -> Self {
        Self { size: size.into(), ..Self::default() }
    }

    /// A packet of the replicated state has come for the client.
    pub(super) fn sent(&mut self, packet: &ServerPacket) {
        match packet {
            ServerPacket::Publish { packet_id: Some(_), label, qos, .. } => {
                self.has_qos2 |= *qos == QoS::ExactlyOnce;
                self.open += 1;
                self.is_always_awaited |= matches!(label, Label::Attempt(_));
            }
            ServerPacket::FreeId(_) => self.is_always_awaited = true,
            ServerPacket::ConnAck { releases, follows_reader, .. } => {
                self.open = *releases as usize;
                self.at_qos2 = follows_reader.then_some(SMALLEST_READER_WINDOW.get().into());
            }
            _ => {}
        }
    }

    /// Notes a command of this connection, and returns whether somebody may wait for it.
    pub(super) fn is_awaited(&mut self, command: &ConnectionCommand) -> bool {
        let ConnectionCommand::Acknowledge(acknowledge) = command else { return true };
        let finishing = acknowledge.acks.iter().filter(|ack| match ack.kind {
            AckKind::PubAck | AckKind::PubComp | AckKind::Discard | AckKind::Withheld => true,
            AckKind::PubRec => ack.reason.is_error(),
            AckKind::PubRel | AckKind::LeftOut | AckKind::Overdue | AckKind::Replayed => false,
        });
        let finished = finishing.count();
        // A client may acknowledge what it has not got. If that waited, it could finish a new message with the same identifier.
        let is_stray = finished > self.open;
        self.open = self.open.saturating_sub(finished);
        self.delayed += finished;
        // The core has the earlier limit until this command is applied.
        let size = self.at_qos2.filter(|_| self.has_qos2).map_or(self.size, |most| most.min(self.size));
        self.at_qos2 = acknowledge.reader_window.map(|most| most.get().into()).or(self.at_qos2);
        let is_awaited = self.is_always_awaited
            || acknowledge.acks.is_empty()
            || is_stray
            || finished < acknowledge.acks.len()
            || self.open + self.delayed >= size / 2;
        if is_awaited {
            self.delayed = 0;
        }
        is_awaited
    }
}

#[cfg(test)]
mod tests {
    use quartet_broker::{Ack, Acknowledge, Boot, ConnectionId, NodeId, SessionSlot};
    use quartet_packet::{PacketId, ReasonCode};

    use super::*;

    fn command(kind: AckKind) -> ConnectionCommand {
        ConnectionCommand::Acknowledge(Acknowledge {
            connection: ConnectionId { node: NodeId(1), boot: Boot(1), serial: 1 },
            session: SessionSlot(0),
            acks: vec![Ack { kind, packet_id: PacketId::MIN, reason: ReasonCode::Success }],
            reader_window: None,
        })
    }

    #[test]
    fn only_final_acknowledgements_in_a_window_with_room_may_wait() {
        let is_awaited = |size, open, kind| {
            SendWindow {
                at_qos2: None,
                has_qos2: false,
                is_always_awaited: Default::default(),
                size,
                open,
                delayed: 0,
            }
            .is_awaited(&command(kind))
        };
        for kind in [AckKind::PubAck, AckKind::PubComp] {
            assert!(!is_awaited(20, 9, kind));
            assert!(is_awaited(20, 10, kind) && is_awaited(1, 1, kind));
        }
        for kind in [AckKind::PubRec, AckKind::PubRel, AckKind::Replayed] {
            assert!(is_awaited(20, 1, kind));
        }
    }

    #[test]
    fn delayed_acknowledgements_never_fill_the_window() {
        let mut window = SendWindow::new(20);
        let awaited = (1..=30).filter(|_| {
            window.open += 1;
            window.is_awaited(&command(AckKind::PubAck))
        });
        assert_eq!(awaited.collect::<Vec<_>>(), [10, 20, 30]);
    }

    #[test]
    fn an_acknowledgement_without_a_message_does_not_wait() {
        assert!(SendWindow::new(20).is_awaited(&command(AckKind::PubAck)));
    }
}
