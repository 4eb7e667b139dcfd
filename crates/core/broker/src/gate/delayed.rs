//! Delayed messages: a PUBLISH to `$delayed/SECONDS/TOPIC` is published once when it is due.
//!
//! The message is stored on disk, and the replicated state keeps only a small row for it. When the message is due, the leader reads it and
//! proposes it in a [`PublishDue`](crate::commands::publish_due::PublishDue).
//!
//! A *timer* is a delayed message with a key. A later message with the same key and topic replaces or cancels it. A *saved* message is one
//! that was recovered from a lost site (`commands/publish_saved.rs`).

use alloc::sync::Arc;
use core::net::IpAddr;

use quartet_packet::{QoS, Topic};

use crate::broker::Broker;
use crate::gate::fan_out::FanOut;
use crate::gate::inbound::{Content, Publisher};
use crate::mutant;
use crate::receivers::queues::capacity::MAX_EVICTIONS;
use crate::stores::cluster::ClusterState;
use crate::stores::cluster::value_dates::ValueName;
use crate::stores::dead_letters::letter::DeadReason;
use crate::stores::delayed::{DelayedBy, DelayedMessage, DelayedMessages, MAX_DELAYED};
use crate::values::amount::ITEM_BYTES;
use crate::values::capability::Capability;
use crate::values::delay::Delay;
use crate::values::effect::Effect;
use crate::values::effect::effects::Effects;
use crate::values::limit::Limit;
use crate::values::message::{Message, MessageHandle};
use crate::values::old_rule::OldRule;

impl Broker {
    /// The delayed messages that have not been published yet.
    #[must_use]
    pub fn delayed(&self) -> &DelayedMessages {
        &self.store.delayed
    }

    /// The user and tenant whose limits a delayed message to `topic` counts towards.
    fn delayed_owner(&self, user: &str, topic: &Topic) -> DelayedBy {
        let tenant = self.registry.tenants.of_topic(topic.as_str());
        let user = tenant.map_or_else(|| user.into(), |tenant| [&tenant.name, user].join("/").into());
        DelayedBy { user, tenant: tenant.map(|tenant| tenant.id), ..DelayedBy::default() }
    }

    /// Checks that a delayed message of `size` bytes fits the limits, and returns the exceeded limit if it does not. If shared disk space
    /// is used up, this first evicts messages of owners that store more than `user`.
    pub(crate) fn admit_delayed(
        &mut self,
        delay: &Delay,
        user: &str,
        size: u32,
        effects: &mut Effects,
    ) -> Result<(), Limit> {
        if delay.due(self.cluster.time).is_none() {
            return Ok(());
        }
        let replaced = delay
            .key_hash(self.cluster.seed)
            .and_then(|key| self.store.delayed.get(self.store.delayed.number_by_key(key)?));
        if self.cluster.replays(OldRule::BeforeDelayedCharged)
            || mutant!(self.cluster.mutants, DelayedUnowned)
        {
            let has_row = replaced.is_some() || self.store.delayed.len() < MAX_DELAYED;
            return (has_row && self.queues().trim_streams_to_fit(u64::from(size) + ITEM_BYTES))
                .then_some(())
                .ok_or(Limit::BacklogBudget);
        }
        let owner = self.delayed_owner(user, &delay.topic);
        // When a delayed message replaces one with the same key, the old one's size is deducted in the limit check. That applies only if it
        // belongs to the same user, or was stored by a release that recorded no owner.
        let replaced = replaced
            .filter(|old| old.by.is_none() || *old.qualified_user_name() == *owner.user)
            .map(|old| old.size);
        if replaced.is_none()
            && let Some((_, limit)) = FanOut::exceeded_keep_limit(&delay.topic, self)
        {
            return Err(limit);
        }
        let owner_weight = self.store.delayed.size_of_owner(&owner.user).weight();
        let mut limit = Limit::BacklogBudget;
        for _ in 0..MAX_EVICTIONS {
            let Some(excess) = self.ledger().delayed_excess(user, &owner, size, replaced) else {
                return Ok(());
            };
            limit = excess.limit;
            let growth = size.saturating_sub(replaced.unwrap_or(0));
            if !limit.is_shared_budget()
                || self.ledger().is_beyond_quota(owner.tenant, growth)
                || !self.queues().evict_from_larger(owner.tenant, owner_weight, excess, effects)
            {
                break;
            }
        }
        Err(limit)
    }

    /// Stores a message until it is due. It replaces any delayed message with the same key.
    pub(crate) fn delay(
        &mut self,
        delay: &Delay,
        mut message: Message,
        address: Option<IpAddr>,
        effects: &mut Effects,
    ) -> Result<(), Limit> {
        let (key, size) = (delay.key_hash(self.cluster.seed), message.size());
        // An operator's request has no client id. The operator's name must not be mistaken for a user name.
        let by = message.published_by.as_ref().filter(|by| !by.client_id.is_empty());
        let name = by.map_or("", |by| by.user.as_str());
        self.admit_delayed(delay, name, size, effects)?;
        let by = (!self.cluster.replays(OldRule::BeforeCommonGates)).then(|| {
            Arc::new(DelayedBy {
                added: self.registry.users.get(name).map(|user| user.added),
                address,
                ..self.delayed_owner(name, &delay.topic)
            })
        });
        key.and_then(|key| self.store.delayed.number_by_key(key))
            .into_iter()
            .for_each(|number| _ = self.forget_delayed(number));
        let saved_at = message.saved_at();
        if let Some(key) = key {
            self.cluster.record_value_date(
                ValueName::Timer(key),
                saved_at.or(delay.cancels().then(|| self.cluster.date())),
            );
        }
        let since = saved_at.map_or(self.cluster.time, |date| self.cluster.calendar.due_time(date));
        let Some(due) = delay.due(since) else { return Ok(()) };
        if let Some((by, sent)) = message.published_by.as_mut().zip(saved_at) {
            // This delayed message was recovered from a lost site. If it is overdue, date it to when it should have been published.
            // Otherwise clear its old date, because it will be published on time.
            Arc::make_mut(by).saved_at =
                delay.due(sent).max(saved_at).filter(|due| *due < self.cluster.date());
        }
        let handle = self.store.messages.allocate_handle().in_backlog();
        self.store.budget.add_queued_bytes(u64::from(size) + ITEM_BYTES);
        self.store.delayed.insert(DelayedMessage {
            number: handle.number(),
            due,
            is_date: delay.is_date() && !self.cluster.replays(OldRule::BeforeCalendar),
            size,
            // A message recovered from a lost site after its due time counts as already published there. So it loses its key, by which a
            // later message could still replace or cancel it.
            key: key.filter(|_| message.saved_at().is_none()),
            by,
        });
        effects.push(Effect::Store {
            handle,
            message: Message { id: message.id.or(self.cluster.message_id(handle)), ..message },
        });
        Ok(())
    }

    /// Publishes a delayed message that is due. Does nothing if the message was already published or cancelled.
    pub(crate) fn publish_delayed(&mut self, handle: MessageHandle, message: Message, effects: &mut Effects) {
        if let Some(key) = self.store.delayed.get(handle.number()).and_then(|delayed| delayed.key) {
            self.cluster.fire_timer(key, handle.number());
        }
        let by = self.store.delayed.get(handle.number()).and_then(|delayed| delayed.by.as_deref());
        let (added, address) = by.map_or((None, None), |by| (by.added, by.address));
        if (self.forget_delayed(handle.number()) || mutant!(self.cluster.mutants, DelayedRepeated))
            && let Some(delay) = Delay::of(&message.topic)
        {
            let message = Message { topic: delay.topic, ..message };
            if self
                .publish(Publisher::Delayed { added, address }, Content::New(message.clone()), effects)
                .is_err()
            {
                self.keep_denied_delayed(message, added, address, effects);
            }
        }
    }

    fn keep_denied_delayed(
        &mut self,
        message: Message,
        added: Option<u32>,
        address: Option<IpAddr>,
        effects: &mut Effects,
    ) {
        let by = message.published_by.clone().unwrap_or_default();
        self.counts.counters.newer.publishes_denied += 1;
        effects
            .push(Effect::DelayedDenied { client_id: by.client_id.detach(), topic: message.topic.detach() });
        if self.cluster.has(Capability::SafeDefaults) && message.qos != QoS::AtMostOnce {
            let client = self.letter_client_of_delayed(&by, added, address, &message.topic);
            self.keep_unpublished(DeadReason::DelayedDenied, client, message, None, effects);
        } else {
            self.queues().count_publisher_denied();
        }
    }

    /// Removes a delayed message and frees its disk space. Returns whether the message existed.
    pub(crate) fn forget_delayed(&mut self, number: u64) -> bool {
        self.store
            .delayed
            .delete(number)
            .inspect(|delayed| self.store.budget.subtract_dropped(delayed.amount()))
            .is_some()
    }
}

impl ClusterState {
    /// Parses a `$delayed/…` topic. Returns `None` for any other topic, or if the cluster version has no delayed messages.
    pub(crate) fn delay_of(&self, topic: &Topic) -> Option<Delay> {
        Delay::of(topic).filter(|_| !OldRule::BeforeCollectors.holds_at(self.cluster_version))
    }
}
