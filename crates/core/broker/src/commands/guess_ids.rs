//! The fallback for a client that does not answer unexpected PUBRELs after a fork (a promotion or a restore).
//!
//! After a fork, a client may still hold packet identifiers of the old cluster, so the broker frees each with a PUBREL before using it
//! (`receivers/session/outbound/freeing.rs`). Some clients ignore such a PUBREL, or disconnect. The broker then stops sending these
//! PUBRELs, and guesses identifiers that the client is unlikely to hold.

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
    /// Switches to guessed packet identifiers if the client ignores unexpected PUBRELs. That is the case if it acknowledges the probe (a
    /// PUBLISH sent after such a PUBREL) without first answering the PUBREL.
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

    /// Counts a connection that broke while an unexpected PUBREL was unanswered. After too many in a row, switches to guessed packet
    /// identifiers, which need no PUBREL before their use.
    pub(super) fn guess_ids_if_client_keeps_closing(
        &mut self,
        connection: ConnectionId,
        slot: SessionSlot,
        effects: &mut Effects,
    ) {
        let sessions = &mut self.receivers.sessions;
        let should_guess = self.cluster.has(Capability::GuessedIds)
            && sessions.get(slot).is_some_and(|session| session.outbound.has_unexpected_pubrel())
            && sessions.change(slot, |session| session.outbound.count_close()) == Some(true);
        if !should_guess || mutant!(self.cluster.mutants, FreeingNeverEnds) {
            return;
        }
        self.guess_ids(slot, None, effects);
        // Complete the resumed QoS 2 handshakes for the client. It has received these messages, and would disconnect at their PUBRELs too.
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
