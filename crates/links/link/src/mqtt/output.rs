//! What a [`Bridge`](super::Bridge) asks its caller to do.

use quartet_broker::{Ack, AckKind, MessageOutline};
use quartet_packet::{Packet, PacketId, ReasonCode};

use super::line::Incoming;
use crate::{Record, Refusal};

/// No further PUBLISH is prepared while this many payload bytes wait for the socket.
const OUTPUT_BYTES: usize = 256 << 10;

/// A command for the link's session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BridgeCommand {
    /// Acknowledgements of the other broker.
    Acknowledge(Vec<Ack>),
    /// A message of the other broker.
    Publish(Incoming),
    /// The link waits in line for room in this cluster. The session answers with [`ServerPacket::Room`](quartet_broker::ServerPacket::Room).
    AwaitRoom {
        /// The first waiting message. `None` if no more wait.
        next: Option<MessageOutline>,
        /// Whether the link acknowledges nothing until this message is published.
        is_stalled: bool,
    },
}

/// The I/O that the bridge asks its caller, the link's runner, to perform.
#[derive(Debug, Default)]
pub struct BridgeOutput {
    /// Packets to send to the other broker, in order.
    pub packets: Vec<Packet>,
    /// Commands to propose for the link's session, in order.
    pub commands: Vec<BridgeCommand>,
    /// The number of messages delivered, in either direction.
    pub carried: u64,
    /// The number of messages that `--where` has left out.
    pub filtered: u64,
    /// One error text for each incoming message that is not published here.
    pub refused: Vec<String>,
    /// Whether an incoming message was acknowledged. The note of an [`Unkept`](super::Unkept) message is then outdated.
    pub has_acknowledged: bool,
    /// Records for the link's dead letters. Report each to [`Bridge::dead_letter`](super::Bridge::dead_letter) once the log has it.
    pub dead_letters: Vec<(Record, Refusal)>,
    bytes: usize,
}

impl BridgeOutput {
    pub(super) fn send(&mut self, packet: Packet) {
        if let Packet::Publish(publish) = &packet {
            self.bytes += publish.payload.len();
        }
        self.packets.push(packet);
    }

    pub(super) fn is_full(&self) -> bool {
        self.bytes >= OUTPUT_BYTES
    }

    pub(super) fn acknowledge(&mut self, kind: AckKind, packet_id: PacketId) {
        self.propose(Ack { kind, packet_id, reason: ReasonCode::Success });
    }

    pub(super) fn propose(&mut self, ack: Ack) {
        match self.commands.last_mut() {
            Some(BridgeCommand::Acknowledge(acks)) if acks.len() < usize::from(u16::MAX) => acks.push(ack),
            Some(
                BridgeCommand::Acknowledge(_) | BridgeCommand::Publish(_) | BridgeCommand::AwaitRoom { .. },
            )
            | None => self.commands.push(BridgeCommand::Acknowledge(vec![ack])),
        }
    }
}
