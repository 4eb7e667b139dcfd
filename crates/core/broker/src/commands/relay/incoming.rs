//! A message of another broker that its bridge cannot publish here becomes one of the link's dead letters. That happens in the entry that
//! acknowledges it, so it is kept exactly once. A retry publishes it here as the link's own, and so never sends it back.

use alloc::vec;
use alloc::vec::Vec;

use quartet_packet::ReasonCode;

use crate::broker::Broker;
use crate::gate::inbound::{Publisher, Refusal};
use crate::receivers::ledger::limits::QueueLoad;
use crate::receivers::ledger::lines::Standing;
use crate::values::capability::Capability;
use crate::values::effect::effects::Effects;
use crate::values::limit::Limit;
use crate::values::message::Message;
use crate::values::receiver::{ReceiverKind, SessionSlot};

impl Broker {
    /// Whether this is the session of a link that keeps what is refused here.
    pub(crate) fn keeps_refused_messages(&self, slot: SessionSlot) -> bool {
        self.receivers.sessions.get(slot).is_some_and(|session| session.link.is_some())
            && self.cluster.has(Capability::SafeDefaults)
    }

    /// Keeps a refused message of a bridge. The error is the answer with which the bridge leaves it unacknowledged: there is no room now,
    /// or there never will be.
    #[cold]
    pub(crate) fn keep_refused_message(
        &mut self,
        link: SessionSlot,
        message: Message,
        reason: ReasonCode,
        effects: &mut Effects,
    ) -> Result<(), ReasonCode> {
        let letter = message.into_incoming_letter(reason, self.cluster.date());
        if !self.ledger().could_store(None, QueueLoad::new(1, letter.size())) {
            return Err(ReasonCode::PacketTooLarge);
        }
        if self.cluster.proposal_cursors.short_of_disk() {
            self.count_limit_reached(Limit::DiskReserve, &letter.topic);
            return Err(ReasonCode::QuotaExceeded);
        }
        self.store_dead_letters(link, vec![letter], None, effects).map_err(|_| ReasonCode::QuotaExceeded)
    }

    /// The link whose incoming dead letters are retried, if `slot` is the session of its dead letters.
    pub(super) fn link_of_retried_letters(&self, slot: SessionSlot) -> Option<SessionSlot> {
        let letters = self.receivers.sessions.get(slot)?;
        if letters.kind() != ReceiverKind::DeadLetters || !self.cluster.has(Capability::SafeDefaults) {
            return None;
        }
        self.receivers.links.get(letters.name()).copied()
    }

    /// Publishes the message of a retried dead letter. If it is still denied, it becomes a dead letter again.
    pub(super) fn publish_retried_letters(
        &mut self,
        link: SessionSlot,
        messages: Vec<Message>,
        effects: &mut Effects,
    ) -> Result<(), Refusal> {
        if messages.iter().all(|message| self.may_publish(Publisher::Client(link), &message.topic, None)) {
            return self.publish_from_link(link, messages, None, Standing::NEWCOMER, effects);
        }
        let date = self.cluster.date();
        let letters =
            messages.into_iter().map(|message| message.into_incoming_letter(ReasonCode::NotAuthorized, date));
        self.store_dead_letters(link, letters.collect(), None, effects)
    }
}
