//! Enters a connection's packets in the table of handshakes, and tells the policies what has changed.

use alloc::boxed::Box;

use quartet_broker::{LineTurn, Publish, ServerPacket};
use quartet_packet::{PacketId, QoS};

use super::{Change, Handshakes, History, Step, inbound_key, key};
use crate::answer_window::AnswerWindow;
use crate::reader_window::ReaderWindow;
use crate::{Connection, MonotonicTime};

impl Connection {
    /// The open handshakes.
    #[must_use]
    pub fn handshakes(&self) -> &Handshakes {
        &self.handshakes
    }

    /// Keeps a number of the driver with the handshake of `publish`, to be read when that is answered.
    pub fn mark_message(&mut self, publish: &Publish, mark: u64) {
        if let Some(id) = publish.packet_id
            && let Some(row) = self.handshakes.inbound.get_mut(&inbound_key(id, publish.message.qos))
        {
            row.mark = mark;
        }
    }

    /// Whether this message is proposed for the second time, after it has waited for room.
    #[must_use]
    pub fn was_proposed_before(&self, publish: &Publish) -> bool {
        publish.marks.turn != LineTurn::None
            && self.handshakes.history(publish.packet_id, publish.message.qos) == History::Returned
    }

    /// Takes back a PUBLISH that gets no answer of its own, because it repeats a waiting message.
    pub(crate) fn forget_resend(&mut self, id: PacketId, qos: QoS) {
        if qos == QoS::AtLeastOnce {
            self.handshakes.write_puback(id, &mut self.faults);
        } else if let Some(row) = self.handshakes.inbound.get_mut(&inbound_key(id, qos)) {
            row.unanswered = row.unanswered.saturating_sub(1);
        }
        if let Some(window) = &mut self.answer_window {
            window.note_final_ack_written();
        }
    }

    /// Shows a PUBLISH at QoS 1 or 2 to the answer window, which begins with the first one that may be the result of a delivery.
    pub(crate) fn note_publish_for_answer_window(&mut self, now: MonotonicTime) {
        if self.answer_window.is_none() && self.backed_up.awaits_acknowledgement() && self.follows_reader {
            self.answer_window = Some(Box::new(AnswerWindow::new(now)));
        }
        if let Some(window) = &mut self.answer_window {
            window.note_publish_read();
        }
    }

    /// Records `packet` if it is a PUBACK, PUBREC or PUBCOMP.
    pub(crate) fn note_answer_written(&mut self, now: MonotonicTime, packet: &ServerPacket) {
        if let ServerPacket::PubAck(id, _) = *packet {
            self.handshakes.write_puback(id, &mut self.faults);
        } else if let ServerPacket::PubComp(..) = packet {
            self.handshakes.write_pubcomp();
        } else if let ServerPacket::PubRec(id, reason) = *packet {
            if !reason.is_error() {
                self.handshakes.write_pubrec(now, id);
                self.wind_down.iter_mut().for_each(|wind_down| wind_down.wrote_pubrec(now, id));
                return;
            }
            // An error code ends the handshake [MQTT-4.3.3-9].
            self.handshakes.release(id);
        } else {
            return;
        }
        if let Some(window) = &mut self.answer_window {
            window.note_final_ack_written();
        }
    }

    pub(crate) fn note_pubrel_read(&mut self, now: MonotonicTime, id: PacketId) {
        self.handshakes.read_pubrel(id);
        if let Some(wind_down) = &mut self.wind_down {
            wind_down.read_pubrel(now, id);
        }
    }

    /// Tells of a PUBLISH or PUBREL that the client has to acknowledge.
    pub(crate) fn note_request_written(&mut self, now: MonotonicTime, id: PacketId, change: Change) {
        if let Some(window) = &mut self.answer_window
            && let Some(mark) = window.note_request_written(now, !self.backed_up.awaits_acknowledgement())
            && let Some(row) = self.handshakes.outbound.get_mut(&key(id))
        {
            row.mark = mark;
        }
        self.backed_up.wrote_request();
        self.lag.note_request_written(now);
        self.freed_ids.follow(now, change);
        if self.follows_reader
            && change
                .after
                .is_some_and(|after| matches!(after.step, Step::AwaitsPubRec | Step::AwaitsPubComp))
        {
            // A slow opening makes a batch reader wait. That is wrong if no later connection gains by it.
            let opens_slowly = !self.messages_end_with_it();
            let batch = self.habits.batch;
            let window = self.reader_window.get_or_insert_with(|| Box::new(ReaderWindow::new(now, batch)));
            window.opens_slowly = opens_slowly;
        }
        if let Some(window) = &mut self.reader_window {
            window.note_request_written(now, change);
        }
    }

    /// Records a PUBACK, PUBREC or PUBCOMP of the client. `is_end` is `false` only for a PUBREC that accepts the message.
    pub(crate) fn note_acknowledgement(&mut self, now: MonotonicTime, id: PacketId, is_end: bool) {
        let (change, mark) = self.handshakes.read_acknowledgement(now, id, is_end);
        self.backed_up.read_acknowledgement();
        self.note_client_heard(now, self.backed_up.awaits_acknowledgement());
        self.end_stall(now, is_end && change.before.is_some());
        self.freed_ids.follow(now, change);
        if let Some(window) = &mut self.reader_window {
            window.note_acknowledgement(now, change);
        }
        if let Some(window) = &mut self.answer_window {
            window.note_acknowledgement(now, mark, is_end, self.handshakes.count_unfinished());
        }
    }
}
