//! Acknowledgements of the client on their way into the log. Those of one read become one command, because they are most of what a
//! connection proposes.
//!
//! The order of acknowledgements and other commands is kept: [`flush`](Acknowledgements::flush) is called before anything else is proposed.

use alloc::vec::Vec;

use quartet_broker::{Ack, AckKind, Acknowledge, ConnectionCommand, ConnectionId, SessionSlot};
use quartet_packet::{PacketId, ReasonCode};

use crate::Output;

/// Most acknowledgements of one command: its encoding can count no more.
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

    /// Proposes all collected acknowledgements, as one command if they fit.
    pub(crate) fn flush(
        &mut self,
        connection: ConnectionId,
        session: SessionSlot,
        outputs: &mut Vec<Output>,
    ) {
        while !self.acks.is_empty() {
            let rest = self.acks.split_off(self.acks.len().min(MAX_ACKS));
            let acks = core::mem::replace(&mut self.acks, rest);
            outputs.push(Output::Propose(ConnectionCommand::Acknowledge(Acknowledge {
                connection,
                session,
                acks,
            })));
        }
    }
}
