//! Decides how urgent a subscriber's acknowledgements are, so that their Raft proposal can share an entry with other commands.
//!
//! A subscriber's PUBACK or PUBCOMP gets no response. It only frees a slot in that client's window of in-flight messages, and while more
//! than half of the window is free, no message waits for the slot. The count is an estimate: an error delays a message by 0.1 s at most,
//! and never loses one.

use quartet_broker::{
    AckKind, Acknowledge, Label, SMALLEST_READER_WINDOW, SMALLEST_WINDOW_BYTES, ServerPacket,
};
use quartet_connection::MonotonicTime;
use quartet_packet::QoS;
use quartet_replica::{UNAWAITED_AT_NODE, Urgency};

#[derive(Debug, Default)]
pub(super) struct SendWindow {
    limits: Limits,
    slots: UsedSlots,
    /// The number of handshakes that were open when the window was last half full. More messages may be queued for their slots, and a
    /// client that reads in batches sends nothing else until it has those.
    crowded: u32,

    /// Set once the client is sent a work queue's job, or a PUBREL that frees an old packet id, and once its node stops. From then on,
    /// something may wait for each acknowledgement.
    is_always_urgent: bool,
}

/// The limits of the client's window, as the replicated state has them.
#[derive(Debug, Default)]
struct Limits {
    size: u32,
    /// The adaptive limit on in-flight QoS 2 messages, if the window follows the reader. It applies once the client has been sent a QoS 2
    /// message.
    at_qos2: Option<u32>,
    has_qos2: bool,
    /// The limit on all in-flight messages that lets the client's own messages keep pace, if it needs one.
    answer_window: Option<u32>,
}

impl Limits {
    fn lowest(&self) -> u32 {
        let mut lowest = self.size;
        if self.has_qos2
            && let Some(at_qos2) = self.at_qos2
        {
            lowest = lowest.min(at_qos2);
        }
        if let Some(answer_window) = self.answer_window {
            lowest = lowest.min(answer_window);
        }
        lowest
    }
}

/// The slots of the window that the replicated state still counts as used.
#[derive(Debug, Default)]
struct UsedSlots {
    /// The messages whose handshake the client has not completed.
    open: u32,
    /// The completed handshakes whose final acknowledgement may not have been proposed yet.
    delayed: u32,
    /// When the last delayed acknowledgement has certainly left this node.
    forwarded_by: MonotonicTime,
    /// At least the bytes of all those messages. `None` unless the client has a tenant, whose quota may limit them.
    bytes: Option<u32>,
}

impl UsedSlots {
    fn add_message(&mut self, bytes: u32, now: MonotonicTime) {
        // The entry of this message has probably carried the delayed acknowledgements.
        if now >= self.forwarded_by {
            self.forget_delayed();
        }
        self.open += 1;
        self.bytes = self.bytes.map(|before| before.saturating_add(bytes));
    }

    fn forget_delayed(&mut self) {
        self.delayed = 0;
        if self.open == 0
            && let Some(bytes) = &mut self.bytes
        {
            *bytes = 0;
        }
    }

    fn fill_half_of(&self, limits: &Limits) -> bool {
        self.open + self.delayed >= limits.lowest() / 2
            || self.bytes.is_some_and(|bytes| u64::from(bytes) >= SMALLEST_WINDOW_BYTES / 2)
    }
}

impl SendWindow {
    pub(super) fn new(size: u16, has_tenant: bool) -> Self {
        Self {
            limits: Limits { size: size.into(), ..Limits::default() },
            slots: UsedSlots { bytes: if has_tenant { Some(0) } else { None }, ..UsedSlots::default() },
            ..Self::default()
        }
    }

    /// Updates the in-flight count for a packet that is sent to the client. `bytes` is the size of its message.
    pub(super) fn sent(&mut self, packet: &ServerPacket, bytes: u32, now: MonotonicTime) {
        match packet {
            ServerPacket::Publish { packet_id: Some(_), label, qos, .. } => {
                self.limits.has_qos2 |= *qos == QoS::ExactlyOnce;
                self.slots.add_message(bytes, now);
                if self.slots.fill_half_of(&self.limits) {
                    self.crowded = self.slots.open;
                }
                self.is_always_urgent |= matches!(label, Label::Attempt(_));
            }
            ServerPacket::FreeId(_) => self.is_always_urgent = true,
            ServerPacket::ConnAck { releases, follows_reader, .. } => {
                self.slots.open = *releases;
                self.limits.at_qos2 =
                    if *follows_reader { Some(SMALLEST_READER_WINDOW.get().into()) } else { None };
            }
            _ => {}
        }
    }

    /// Updates the in-flight count for acknowledgements from the client, and returns their urgency.
    pub(super) fn acknowledged(&mut self, acknowledge: &Acknowledge, now: MonotonicTime) -> Urgency {
        let mut urgency = Urgency::Unawaited;
        let mut finished = 0;
        let mut frees_window = false;
        for ack in &acknowledge.acks {
            match ack.kind {
                AckKind::PubRel => urgency = urgency.max(Urgency::Ordinary),
                AckKind::PubRec if !ack.reason.is_error() => {
                    urgency = urgency.max(Urgency::Ordinary);
                    frees_window = true;
                }
                AckKind::PubAck
                | AckKind::PubComp
                | AckKind::PubRec
                | AckKind::Discard
                | AckKind::Withheld => {
                    finished += 1;
                    frees_window = true;
                }
                AckKind::LeftOut | AckKind::Overdue | AckKind::Batch | AckKind::Replayed => {
                    urgency = Urgency::Urgent;
                }
                AckKind::AnswerWindow => {
                    urgency = Urgency::Urgent;
                    self.limits.answer_window = Some(ack.reported_number().into());
                }
                AckKind::Behind | AckKind::Silent => {}
                AckKind::CloseWindow => self.is_always_urgent = true,
            }
        }
        // An acknowledgement without a matching message must not be delayed: it could then complete a new message with the same packet id.
        let is_stray = finished > self.slots.open;
        self.slots.open = self.slots.open.saturating_sub(finished);
        self.slots.delayed += finished;
        // Use the previous QoS 2 limit, which the state machine keeps until this command is applied.
        let is_needed = (frees_window || acknowledge.reader_window.is_some())
            && (self.crowded > 0 || self.slots.fill_half_of(&self.limits));
        self.crowded = self.crowded.saturating_sub(finished);
        if let Some(limit) = acknowledge.reader_window {
            self.limits.at_qos2 = Some(limit.get().into());
        }
        if self.is_always_urgent || is_stray || is_needed {
            urgency = Urgency::Urgent;
        }
        match urgency {
            Urgency::Unawaited => self.slots.forwarded_by = now.plus(UNAWAITED_AT_NODE),
            Urgency::Ordinary | Urgency::Urgent => self.slots.forget_delayed(),
        }
        urgency
    }
}

#[cfg(test)]
mod tests {
    use quartet_broker::{Ack, Boot, ConnectionId, NodeId, SessionSlot};
    use quartet_packet::{PacketId, ReasonCode};

    use super::*;

    fn with_open(mut window: SendWindow, open: u32) -> SendWindow {
        window.slots.open = open;
        window
    }

    fn acknowledge(window: &mut SendWindow, kind: AckKind) -> Urgency {
        let command = Acknowledge {
            connection: ConnectionId { node: NodeId(1), boot: Boot(1), serial: 1 },
            session: SessionSlot(0),
            acks: vec![Ack { kind, packet_id: PacketId::MIN, reason: ReasonCode::Success }],
            reader_window: None,
        };
        window.acknowledged(&command, MonotonicTime(0))
    }

    fn urgency(size: u16, open: u32, kind: AckKind) -> Urgency {
        acknowledge(&mut with_open(SendWindow::new(size, false), open), kind)
    }

    #[test]
    fn acknowledgements_are_urgent_from_half_of_the_window_on() {
        for (kind, below) in [
            (AckKind::PubAck, Urgency::Unawaited),
            (AckKind::PubComp, Urgency::Unawaited),
            (AckKind::PubRec, Urgency::Ordinary),
        ] {
            assert_eq!(urgency(20, 9, kind), below);
            assert_eq!([urgency(20, 10, kind), urgency(1, 1, kind)], [Urgency::Urgent; 2]);
        }
        assert_eq!(urgency(1, 1, AckKind::PubRel), Urgency::Ordinary);
        assert_eq!(urgency(20, 1, AckKind::Replayed), Urgency::Urgent);
    }

    #[test]
    fn delayed_acknowledgements_never_fill_the_window() {
        let mut window = SendWindow::new(20, false);
        let urgent = (1..=30).filter(|_| {
            window.slots.open += 1;
            acknowledge(&mut window, AckKind::PubAck) == Urgency::Urgent
        });
        assert_eq!(urgent.collect::<Vec<_>>(), [10, 20, 30]);
    }

    #[test]
    fn large_message_of_a_tenant_may_have_filled_its_window() {
        let mut window = with_open(SendWindow::new(20, true), 1);
        window.slots.bytes = Some(40_000);
        assert_eq!(acknowledge(&mut window, AckKind::PubAck), Urgency::Urgent);
        assert_eq!(window.slots.bytes, Some(0));
    }

    #[test]
    fn acknowledgements_are_urgent_from_half_of_the_answer_window_on() {
        let mut window = with_open(SendWindow::new(1024, false), 9);
        window.limits.answer_window = Some(10);
        assert_eq!(acknowledge(&mut window, AckKind::PubAck), Urgency::Urgent);
    }

    #[test]
    fn stopping_node_delays_no_acknowledgement() {
        let mut window = with_open(SendWindow::new(20, false), 1);
        assert_eq!(acknowledge(&mut window, AckKind::CloseWindow), Urgency::Urgent);
        assert_eq!(acknowledge(&mut window, AckKind::PubAck), Urgency::Urgent);
    }

    #[test]
    fn acknowledgement_without_a_message_in_flight_is_not_delayed() {
        assert_eq!(urgency(20, 0, AckKind::PubAck), Urgency::Urgent);
    }
}
