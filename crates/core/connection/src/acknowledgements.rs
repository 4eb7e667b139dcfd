//! Batches a client's acknowledgements for the Raft log. All acknowledgements from one socket read become one command, because they are
//! most of what a connection proposes.
//!
//! Pending acknowledgements are flushed before any other command is proposed, so the log keeps the order of the client's packets.

use alloc::vec::Vec;
use core::num::NonZeroU16;

use quartet_broker::{Ack, AckKind, Acknowledge, ConnectionCommand, ConnectionId, SessionSlot};
use quartet_packet::{PacketId, ReasonCode};

use crate::phase::Phase;
use crate::{Connection, MonotonicTime, Output, Reading};

/// The maximum number of acknowledgements in one command. The command's decoder rejects more.
const MAX_ACKS: usize = 65_535;

/// Acknowledgements that are not proposed yet.
#[derive(Debug, Default)]
pub(crate) struct Acknowledgements {
    acks: Vec<Ack>,
}

impl Acknowledgements {
    /// Adds one acknowledgement.
    pub(crate) fn push(&mut self, kind: AckKind, packet_id: PacketId, reason: ReasonCode) {
        self.acks.push(Ack { kind, packet_id, reason });
    }

    /// Adds a number that the node reports about the client.
    fn push_report(&mut self, kind: AckKind, number: NonZeroU16) {
        self.acks.push(Ack::report(kind, number));
    }

    /// Proposes all collected acknowledgements, in one command if they fit. A changed `reader_window` (the limit on messages in flight to
    /// this client) is sent with the first command.
    fn flush(
        &mut self,
        connection: ConnectionId,
        session: SessionSlot,
        mut reader_window: Option<NonZeroU16>,
        outputs: &mut Vec<Output>,
    ) {
        while !self.acks.is_empty() || reader_window.is_some() {
            let rest = self.acks.split_off(self.acks.len().min(MAX_ACKS));
            let acks = core::mem::replace(&mut self.acks, rest);
            outputs.push(Output::Propose(ConnectionCommand::Acknowledge(Acknowledge {
                connection,
                session,
                acks,
                reader_window: reader_window.take(),
            })));
        }
    }
}

impl Connection {
    pub(crate) fn wake_freed_ids(&mut self, now: MonotonicTime) {
        if self.freed_ids.take_overdue(now) {
            self.acknowledgements.push(AckKind::Overdue, PacketId::MIN, ReasonCode::Success);
        }
    }

    pub(crate) fn flush_acknowledgements(&mut self, session: SessionSlot, outputs: &mut Vec<Output>) {
        let reader_window = self.reader_window.as_mut().and_then(|window| window.take_new_limit());
        if let Some(batch) = self.reader_window.as_mut().and_then(|window| window.take_new_ack_batch_size()) {
            self.acknowledgements.push_report(AckKind::Batch, batch);
        }
        if let Some(limit) = self.answer_window.as_mut().and_then(|window| window.take_new_limit()) {
            self.acknowledgements.push_report(AckKind::AnswerWindow, limit);
        }
        self.acknowledgements.flush(self.id, session, reader_window, outputs);
    }

    /// Runs the timer of the reader window (the adaptive limit on messages in flight to this client), and proposes the limit if it changed.
    /// `drained` means that the socket has no unread bytes.
    pub(crate) fn wake_reader_window(
        &mut self,
        now: MonotonicTime,
        drained: bool,
        outputs: &mut Vec<Output>,
    ) {
        let is_heard = drained && self.reading() == Reading::Open && !self.backed_up.is_backed_up();
        if let (Phase::Connected { session }, Some(window)) = (&self.phase, &mut self.reader_window) {
            window.handle_timer(now, is_heard);
            self.flush_acknowledgements(*session, outputs);
        }
    }
}
