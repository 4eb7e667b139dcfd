//! Moves a link's messages between its queue, its side queues and its dead letters.
//!
//! A move is no new message: it keeps its expiry, and nothing is dropped or evicted for it (invariant 38). What has no room stays where it
//! is. Before cluster version 8, and for records of Kafka, there is no [`Source`], and the message is judged as a new one.

use alloc::string::ToString;
use alloc::vec::Vec;

use crate::broker::Broker;
use crate::gate::inbound::{Publisher, Refusal};
use crate::mutant;
use crate::receivers::link::notes::LinkNote;
use crate::values::delivery::Lifetime;
use crate::values::effect::effects::Effects;
use crate::values::message::Message;
use crate::values::receiver::{ReceiverKind, SessionSlot, dead_letter_queue_name};
use crate::values::timestamp::Timestamp;

/// What a link's queue knows of the message that is moved out of it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Source {
    pub(crate) time: Timestamp,
    pub(crate) lifetime: Lifetime,
}

impl Broker {
    /// Puts a message into a side queue. `time` is when it was published.
    pub(super) fn put_in_side_queue(
        &mut self,
        side: SessionSlot,
        message: Message,
        time: Timestamp,
        source: Option<Source>,
        effects: &mut Effects,
    ) {
        match source {
            Some(source) => self.move_message(message, side, time, source.lifetime, effects),
            None => _ = self.admit_to_side_queue(side, message, time).publish(self, effects),
        }
    }

    /// Keeps messages of the link or side queue `from` as dead letters. These wait for an operator, so only the age limit of their own
    /// queue applies. If that queue is full, its rule decides: a link that drops messages must not stop for good at the refused ones.
    pub(crate) fn store_dead_letters(
        &mut self,
        from: SessionSlot,
        messages: Vec<Message>,
        source: Option<Source>,
        effects: &mut Effects,
    ) -> Result<(), Refusal> {
        let link =
            self.receivers.sessions.get(self.receivers.link_of(from)).map(|link| link.name().to_string());
        let Some(to) = self.internal_queue(&dead_letter_queue_name(&link.unwrap_or_default()), effects)
        else {
            return Ok(());
        };
        let tally = messages
            .first()
            .and_then(|message| self.updated_tenant_dead_letter_counts(from, to, message, source));
        let ledger = self.ledger();
        let now = self.cluster.time;
        let size = messages.iter().map(Message::size).fold(0, u32::saturating_add);
        if source.is_some()
            && ledger.limit_of_move(to, size).is_none()
            && ledger.has_budget_for_dead_letter(to, size)
        {
            let lifetime = Lifetime::of_age(now, ledger.queue_limits(to).age);
            for message in messages {
                self.move_message(message, to, now, lifetime, effects);
            }
        } else {
            let may_exceed_budget = |broker: &Self| broker.ledger().is_within_reserve(to);
            self.publish_all_or_none(
                Publisher::Moved { to, time: now },
                messages,
                may_exceed_budget,
                effects,
            )?;
        }
        if let Some(notes) = tally {
            for note in notes {
                self.receivers.notes.set(to, note);
            }
        }
        Ok(())
    }

    /// The notes that count a dead letter for its tenant. Call this before it is queued in `letters`.
    fn updated_tenant_dead_letter_counts(
        &self,
        from: SessionSlot,
        letters: SessionSlot,
        message: &Message,
        source: Option<Source>,
    ) -> Option<[LinkNote; 2]> {
        let tenant = self.registry.tenants.of_topic(message.topic.as_str())?;
        let link = self.receivers.link_of(from);
        self.receivers.isolation(link)?;
        // The link may still have messages of an earlier tenant of that name.
        let is_own = match source {
            Some(source) if !mutant!(self.cluster.mutants, SuccessorCharged) => {
                !self.is_for_removed_tenant(link, &message.topic, self.cluster.calendar.date_of(source.time))
            }
            _ => from == link || self.receivers.tenant_of_side_queue(from) == Some(tenant.id),
        };
        if is_own { Some(self.ledger().count_dead_letter(letters, tenant.id, message.size())) } else { None }
    }

    /// Gives dead letters back to their link, whatever the budget holds. At the link's own limit they stay dead letters, under every rule.
    pub(crate) fn retry_dead_letters(
        &mut self,
        letters: SessionSlot,
        messages: Vec<Message>,
        time: Timestamp,
        source: Option<Source>,
        effects: &mut Effects,
    ) -> Result<(), Refusal> {
        let letters = self
            .receivers
            .sessions
            .get(letters)
            .filter(|letters| letters.kind() == ReceiverKind::DeadLetters);
        let Some(&to) = letters.and_then(|letters| self.receivers.links.get(letters.name())) else {
            return Ok(());
        };
        let Some(source) = source else {
            return self.publish_all_or_none(Publisher::Moved { to, time }, messages, |_| true, effects);
        };
        let size = messages.iter().map(Message::size).fold(0, u32::saturating_add);
        if let Some(limit) = self.ledger().limit_of_move(to, size)
            && !mutant!(self.cluster.mutants, RetryOverfills)
        {
            return Err(Refusal::QueueFull(limit));
        }
        for message in messages {
            self.move_message(message, to, time, source.lifetime, effects);
        }
        Ok(())
    }
}
