//! The publishing side of a simulated client: the state that it keeps for each message until the handshake ends.
//!
//! ```text
//!             PUBLISH ──► AwaitingPubAck ── PUBACK ──► free          (QoS 1)
//!   free id ─┤
//!             PUBLISH ──► AwaitingPubRec ── PUBREC: PUBREL ──► AwaitingPubComp ── PUBCOMP ──► free
//! ```
//! After a reconnect all open handshakes are resumed in order, with PUBLISH as DUP [MQTT-4.4.0-1]. An identifier is used again as soon as
//! the standard allows.

use quartet_packet::QoS;

use crate::options::{ClientPlan, Picks};
use crate::seed::Random;
use crate::socket::{ClientPacket, IsRefused, MessageId, WorkloadMessage};

/// The highest packet identifier of a publisher with `Picks::CountsUp`. Higher identifiers are reserved for SUBSCRIBE and UNSUBSCRIBE.
const HIGHEST: u16 = 99;

/// A published message whose QoS 1 or QoS 2 handshake is not complete.
#[derive(Clone, Debug)]
struct OpenHandshake {
    packet_id: u16,
    message: WorkloadMessage,
    /// Whether the publisher has received PUBREC, and so has moved on to PUBREL.
    released: bool,
}

/// The publishing side of a simulated client, with its open handshakes.
#[derive(Clone, Debug, Default)]
pub(crate) struct SenderState {
    made: u32,
    open: Vec<OpenHandshake>,
    /// The identifier that the publisher chose last.
    last: u16,
}

impl SenderState {
    /// Whether no handshake is open.
    pub(crate) fn is_idle(&self) -> bool {
        self.open.is_empty()
    }

    /// The oldest message that awaits its PUBACK or PUBREC.
    pub(crate) fn first_unanswered(&self) -> Option<WorkloadMessage> {
        self.open.iter().find(|open| !open.released).map(|open| open.message)
    }

    /// Creates the next message and its PUBLISH. `None` if no packet identifier is free.
    pub(crate) fn publish(
        &mut self,
        random: &mut Random,
        plan: &ClientPlan,
        message: impl FnOnce(u32) -> WorkloadMessage,
    ) -> Option<(WorkloadMessage, ClientPacket)> {
        let packet_id = self.pick(random, plan)?;
        self.last = packet_id;
        self.made += 1;
        let message = message(self.made);
        self.open.push(OpenHandshake { packet_id, message, released: false });
        Some((message, ClientPacket::Publish { packet_id, dup: false, message }))
    }

    fn pick(&self, random: &mut Random, plan: &ClientPlan) -> Option<u16> {
        let few = plan.packet_ids;
        let is_free = |id: &u16| self.open.iter().all(|open| open.packet_id != *id);
        let next = |highest: u16| (self.last + 1..=highest).chain(1..=highest).find(is_free);
        match plan.picks {
            Picks::ByChance => random.pick(&(1..=few).filter(is_free).collect::<Vec<_>>()).copied(),
            Picks::Lowest => (1..=few).find(is_free),
            Picks::GoesRound => next(few),
            Picks::CountsUp if self.open.len() < usize::from(few) => next(HIGHEST),
            Picks::CountsUp => None,
        }
    }

    /// Returns the packets that resume all open handshakes, in order. With `wrongly`, it resends PUBLISH even where MQTT requires PUBREL.
    pub(crate) fn again(&mut self, wrongly: bool) -> Vec<ClientPacket> {
        self.open.iter_mut().for_each(|open| open.released &= !wrongly);
        let packet = |open: &OpenHandshake| match open.released {
            true => ClientPacket::PubRel(open.packet_id),
            false => ClientPacket::Publish { packet_id: open.packet_id, dup: true, message: open.message },
        };
        self.open.iter().map(packet).collect()
    }

    /// Simulates a restart of the client program. Returns its unfinished messages as new PUBLISH packets, with identifiers from 1.
    pub(crate) fn restart(&mut self) -> Vec<ClientPacket> {
        let packet = |(packet_id, open): (u16, &mut OpenHandshake)| {
            (open.packet_id, open.released) = (packet_id, false);
            ClientPacket::Publish { packet_id, dup: false, message: open.message }
        };
        (1..).zip(&mut self.open).map(packet).collect()
    }

    /// Discards all open handshakes, because the session has ended.
    pub(crate) fn forget(&mut self) {
        self.open.clear();
    }

    /// Handles PUBACK, and returns the message whose handshake it completes.
    pub(crate) fn pub_ack(&mut self, packet_id: u16) -> Option<MessageId> {
        self.end(packet_id, |open| open.message.qos == QoS::AtLeastOnce)
    }

    /// Handles PUBREC, and returns its message and the PUBREL to send. A refusal ends the handshake without PUBREL.
    pub(crate) fn pub_rec(
        &mut self,
        packet_id: u16,
        refused: IsRefused,
    ) -> Option<(MessageId, Option<ClientPacket>)> {
        if refused {
            let id = self.end(packet_id, |open| open.message.qos == QoS::ExactlyOnce && !open.released)?;
            return Some((id, None));
        }
        let open = self
            .open
            .iter_mut()
            .find(|open| open.packet_id == packet_id && open.message.qos == QoS::ExactlyOnce)?;
        open.released = true;
        Some((open.message.id, Some(ClientPacket::PubRel(packet_id))))
    }

    /// Handles PUBCOMP, and returns the message whose handshake it completes.
    pub(crate) fn pub_comp(&mut self, packet_id: u16) -> Option<MessageId> {
        self.end(packet_id, |open| open.released)
    }

    fn end(&mut self, packet_id: u16, right: impl Fn(&OpenHandshake) -> bool) -> Option<MessageId> {
        let at = self.open.iter().position(|open| open.packet_id == packet_id && right(open))?;
        Some(self.open.remove(at).message.id)
    }
}
