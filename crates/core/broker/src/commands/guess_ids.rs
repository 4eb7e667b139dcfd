//! Chooses packet identifiers after a restore or a standby's promotion, for a client that does not answer PUBRELs for unknown identifiers.
//!
//! After a restore or promotion, a client may still hold QoS 2 packet identifiers of the old cluster, and would take a new message with one
//! of them for a duplicate. So the broker clears each identifier with a PUBREL before using it (`receivers/session/outbound/freeing.rs`).
//! Some clients ignore such a PUBREL, or disconnect. The broker then stops sending these PUBRELs, and guesses identifiers that the client
//! is unlikely to hold.

use quartet_packet::ReasonCode;

use crate::broker::Broker;
use crate::commands::acknowledge::Acknowledge;
use crate::mutant;
use crate::values::ack::{Ack, AckKind};
use crate::values::connection_id::ConnectionId;
use crate::values::effect::effects::Effects;
use crate::values::old_rule::OldRule;
use crate::values::receiver::SessionSlot;

impl Broker {
    /// After a restore or promotion, we send PUBRELs to clear packet ids that the client may still hold. If the client acknowledges a later
    /// PUBLISH (the probe) without answering the PUBREL, it ignores them. We then switch to ids that it is unlikely to hold.
    pub(super) fn guess_ids_if_pubrel_ignored(&mut self, answers: &Acknowledge, effects: &mut Effects) {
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

    /// Detects a client that disconnects on the PUBRELs with which we clear its old packet ids after a restore or promotion. Once too many
    /// connections in a row break with such a PUBREL unanswered, we stop sending them, and use ids that the client is unlikely to hold.
    pub(super) fn guess_ids_if_client_keeps_closing(
        &mut self,
        connection: ConnectionId,
        slot: SessionSlot,
        effects: &mut Effects,
    ) {
        let sessions = &mut self.receivers.sessions;
        let should_guess = !self.cluster.replays(OldRule::BeforeGuessedIds)
            && sessions.get(slot).is_some_and(|session| session.outbound.has_unexpected_pubrel())
            && sessions.change(slot, |session| session.outbound.count_close()) == Some(true);
        if !should_guess || mutant!(self.cluster.mutants, FreeingNeverEnds) {
            return;
        }
        self.guess_ids(slot, None, effects);
        // This client disconnects on a PUBREL that it does not expect, and would do so for QoS 2 handshakes from earlier connections too.
        // It has already received those messages, so apply their PUBCOMPs on its behalf.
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
