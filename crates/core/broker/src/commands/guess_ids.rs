//! Serves a client that does not answer the PUBRELs after a fork (`receivers/session/outbound/freeing.rs`).

use quartet_packet::ReasonCode;

use crate::broker::Broker;
use crate::commands::acknowledge::Acknowledge;
use crate::mutant;
use crate::values::ack::{Ack, AckKind};
use crate::values::capability::Capability;
use crate::values::connection_id::ConnectionId;
use crate::values::effect::effects::Effects;
use crate::values::receiver::SessionSlot;

impl Broker {
    /// Guesses if the client answers its probe before the PUBREL in front of that.
    pub(super) fn guess_if_passed_over(&mut self, answers: &Acknowledge, effects: &mut Effects) {
        let session = self.receivers.sessions.get(answers.session);
        let Some(probe) = session.and_then(|session| session.outbound.freeing_answers.probe) else { return };
        let first = answers.acks.iter().find(|ack| {
            ack.packet_id == probe && matches!(ack.kind, AckKind::PubAck | AckKind::PubRec | AckKind::PubComp)
        });
        if first.is_some_and(|ack| ack.kind != AckKind::PubComp)
            && !mutant!(self.cluster.mutants, FreeingNeverEnds)
        {
            self.guess_ids(answers.session, Some(answers.connection), effects);
        }
    }

    /// Guesses if this is one more connection that breaks at an unexpected PUBREL.
    pub(super) fn guess_if_it_keeps_closing(
        &mut self,
        connection: ConnectionId,
        slot: SessionSlot,
        effects: &mut Effects,
    ) {
        let sessions = &mut self.receivers.sessions;
        let is_time = self.cluster.has(Capability::GuessedIds)
            && sessions.get(slot).is_some_and(|session| session.outbound.has_unexpected_pubrel())
            && sessions.change(slot, |session| session.outbound.count_close()) == Some(true);
        if !is_time || mutant!(self.cluster.mutants, FreeingNeverEnds) {
            return;
        }
        self.guess_ids(slot, None, effects);
        // The client has got these messages, and would close at their PUBRELs too.
        let inflight = self
            .receivers
            .sessions
            .get(slot)
            .into_iter()
            .flat_map(|session| session.outbound.inflight().iter());
        let acks = inflight.filter(|(_, message)| message.is_resumed).map(|(packet_id, _)| Ack {
            kind: AckKind::PubComp,
            packet_id: *packet_id,
            reason: ReasonCode::Success,
        });
        Acknowledge { connection, session: slot, acks: acks.collect(), reader_window: None }
            .apply(self, effects);
    }

    fn guess_ids(&mut self, slot: SessionSlot, to: Option<ConnectionId>, effects: &mut Effects) {
        let (era, now) = (self.cluster.era, self.cluster.time);
        let moved =
            self.receivers.sessions.change(slot, |session| session.outbound.guess_ids(era, to, now, effects));
        for (old, new) in moved.unwrap_or_default() {
            self.work_queues().renumber(slot, old, new);
        }
    }
}
