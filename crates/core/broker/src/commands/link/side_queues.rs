//! Moves a tenant's messages into a side queue of a link. There they wait without holding up the other tenants
//! (`receivers/link/isolation.rs`).
//!
//! For messages that go out, the link's runner decides that, since only it sees the target. For those that a link publishes here, the
//! core decides, so that no message overtakes another between a refusal and the move.

use alloc::collections::BTreeMap;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use quartet_packet::QoS;

use crate::broker::Broker;
use crate::commands::link::moves::Source;
use crate::gate::inbound::{Accepted, Content, Publisher, Refusal};
use crate::receivers::ledger::lines::Standing;
use crate::receivers::link::isolation::MAX_SIDE_QUEUES;
use crate::receivers::link::notes::kinds::{SLOW_NOTE, TENANT_NOTE, VERSION_NOTE};
use crate::values::capability::Capability;
use crate::values::effect::CloseReason;
use crate::values::effect::effects::Effects;
use crate::values::limit::Limit;
use crate::values::message::Message;
use crate::values::old_rule::OldRule;
use crate::values::receiver::{SessionSlot, side_queue_name};
use crate::values::tenant::namespace::Namespace;
use crate::values::timestamp::Timestamp;
use crate::values::waiting::MessageOutline;

impl Broker {
    /// Checks a PUBLISH like [`admit_message`](Self::admit_message). If the session is a link's, the message may be accepted for a side
    /// queue instead.
    #[inline(always)]
    pub(crate) fn admit_or_divert_to_side_queue(
        &mut self,
        slot: SessionSlot,
        message: Message,
        effects: &mut Effects,
    ) -> Result<Accepted, Refusal> {
        if !self.registry.tenants.is_empty()
            && let Some(side) =
                self.open_side_queue_if_needed(slot, &message, self.standing_of(slot), effects)
        {
            self.check_side_queue_room(side, &message)?;
            return Ok(self.admit_to_side_queue(side, message, self.cluster.time));
        }
        self.admit_message(Publisher::Client(slot), Content::New(message), effects)
    }

    fn standing_of(&self, slot: SessionSlot) -> Standing {
        self.receivers.wait_of(slot).map_or(Standing::NEWCOMER, |wait| Standing::of_waiter(slot, wait))
    }

    /// Publishes all of a link's messages, or none. Those that their tenant cannot take in go to its side queue.
    pub(crate) fn publish_from_link(
        &mut self,
        link: SessionSlot,
        messages: Vec<Message>,
        source: Option<Source>,
        standing: Standing,
        effects: &mut Effects,
    ) -> Result<(), Refusal> {
        let mut sides = BTreeMap::new();
        for message in &messages {
            if let Some(side) = self.open_side_queue_if_needed(link, message, standing, effects) {
                self.check_side_queue_room(side, message)?;
                sides.insert(tenant_name(message).to_string(), side);
            }
        }
        let (aside, direct) = if sides.is_empty() {
            (Vec::new(), messages)
        } else {
            messages.into_iter().partition(|message| sides.contains_key(tenant_name(message)))
        };
        let publisher = Publisher::Link(self.receivers.link_of(link), standing);
        self.publish_all_or_none(publisher, direct, |_| false, effects)?;
        for message in aside {
            if let Some(side) = sides.get(tenant_name(&message)) {
                self.put_in_side_queue(*side, message, self.cluster.time, source, effects);
            }
        }
        Ok(())
    }

    /// Moves a message from a link's own queue to the side queue of its tenant. That frees as much as it takes, so no limit applies.
    /// Only the past of a stream is copied, and stops at the budget.
    pub(crate) fn move_to_side_queue(
        &mut self,
        link: SessionSlot,
        message: Message,
        time: Timestamp,
        source: Option<Source>,
        is_only_slow: bool,
        effects: &mut Effects,
    ) -> Result<(), Limit> {
        let is_possible = !self.cluster.replays(OldRule::BeforeTenantIsolation)
            && self.receivers.sessions.get(link).is_some_and(|link| link.kind().has_runner())
            && Namespace(tenant_name(&message)).is_valid();
        if !is_possible {
            return Err(Limit::SessionQueue);
        }
        let side = self.open_side_queue(link, tenant_name(&message), effects).ok_or(Limit::SessionQueue)?;
        let is_copy =
            self.receivers.sessions.get(link).is_some_and(|link| !link.outbound.replays().is_empty());
        let usage = self.ledger().budget_usage();
        if is_copy && usage.budget.is_some_and(|budget| usage.used >= budget) {
            return Err(Limit::BacklogBudget);
        }
        if !self.cluster.replays(OldRule::BeforeMoves) && self.ledger().size_with_sent(side).messages == 0 {
            let since = if is_only_slow { Some(self.cluster.date()) } else { None };
            self.receivers.notes.update(side, &SLOW_NOTE, since.as_ref());
        }
        self.put_in_side_queue(side, message, time, source, effects);
        Ok(())
    }

    /// Opens and returns the side queue in which a message has to wait, if the session that publishes it is a link's.
    fn open_side_queue_if_needed(
        &mut self,
        link: SessionSlot,
        message: &Message,
        standing: Standing,
        effects: &mut Effects,
    ) -> Option<SessionSlot> {
        if !self.receivers.sessions.get(link)?.kind().has_runner()
            || self.registry.tenants.of_topic(message.topic.as_str()).is_none()
        {
            return None;
        }
        let isolation = self.receivers.isolation(link)?;
        let tenant = tenant_name(message);
        let has_to_wait = if self.receivers.used_side_queue(link, tenant).is_some() {
            true
        } else if !isolation.is_on || message.qos == QoS::AtMostOnce {
            false
        } else if self.cluster.has(Capability::WaitingLine) && message.message_expiry != Some(0) {
            self.evict_then_check_tenant_full(link, &MessageOutline::of(message, false), standing, effects)
        } else {
            self.evict_then_check_tenant_queue_full(link, message, effects)
        };
        if has_to_wait { self.open_side_queue(link, tenant, effects) } else { None }
    }

    fn check_side_queue_room(&mut self, side: SessionSlot, message: &Message) -> Result<(), Refusal> {
        if message.qos == QoS::AtMostOnce {
            return Ok(());
        }
        if self.cluster.proposal_cursors.short_of_disk() {
            return Err(Refusal::Limit(Limit::DiskReserve));
        }
        let Some(limit) = self.ledger().incoming_limit(side, message.size()) else { return Ok(()) };
        self.queues().count_refused(limit);
        Err(Refusal::QueueFull(limit))
    }

    /// Returns a tenant's side queue, and creates it on first use. `None` if the link has too many that are not empty.
    fn open_side_queue(
        &mut self,
        link: SessionSlot,
        tenant: &str,
        effects: &mut Effects,
    ) -> Option<SessionSlot> {
        let link_name = self.receivers.sessions.get(link)?.name().clone();
        let name = side_queue_name(&link_name, tenant);
        if !self.receivers.links.contains_key(name.as_bytes())
            && self.receivers.side_queues(&link_name).count() >= MAX_SIDE_QUEUES
        {
            let (empty, ..) =
                self.receivers.side_queues(&link_name).find(|(.., side)| side.waiting() == 0)?;
            self.remove_link(&side_queue_name(&link_name, empty), effects);
        }
        let side = self.internal_queue(&name, effects)?;
        let notes = &mut self.receivers.notes;
        notes.update(side, &TENANT_NOTE, self.registry.tenants.named(tenant).map(|tenant| &tenant.id));
        notes.update(side, &VERSION_NOTE, notes.value(link, &VERSION_NOTE).as_ref());
        Some(side)
    }

    /// Stops the runners of a link's side queues, as a change of the link stops its own.
    pub(super) fn stop_side_queue_runners(&mut self, link: &str, effects: &mut Effects) {
        let index = self.cluster.index;
        for slot in Vec::from_iter(self.receivers.side_queues(link).map(|(_, slot, _)| slot)) {
            self.take_from_owner(slot, CloseReason::AdministrativeAction, effects);
            self.receivers.sessions.change(slot, |side| {
                if let Some(link) = &mut side.link {
                    link.changed_at = index;
                }
            });
        }
    }

    /// Deletes what links have yet to publish for a removed tenant. A new tenant of that name must not get it.
    pub(crate) fn remove_incoming_side_queues(&mut self, tenant: &str, effects: &mut Effects) {
        for name in self.receivers.incoming_side_queues(tenant) {
            self.remove_link(&name, effects);
        }
    }

    /// The tenants for which a link has a side queue.
    pub(super) fn tenants_with_side_queue(&self, link: &str) -> Vec<String> {
        self.receivers.side_queues(link).map(|(tenant, ..)| tenant.to_string()).collect()
    }
}

fn tenant_name(message: &Message) -> &str {
    Namespace::of_topic(message.topic.as_str()).map_or("", |Namespace(name)| name)
}
