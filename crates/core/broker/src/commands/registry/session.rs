//! [`SessionChange`]: an operator withdraws a client's waiting messages, or changes its subscriptions.

use alloc::vec::Vec;

use quartet_packet::{QoS, ReasonCode, RetainHandling, SubscriptionOptions, TopicFilter};

use crate::broker::Broker;
use crate::commands::subscribe::subscribe;
use crate::stores::registry::RegistryHead;
use crate::stores::registry::answer::{RejectReason, Unchanged};
use crate::values::backlog::BacklogId;
use crate::values::capability::Capability;
use crate::values::digest::length;
use crate::values::effect::effects::Effects;
use crate::values::receiver::{QueueName, ReceiverKind, SessionSlot};
use crate::values::subscription::Subscription;
use crate::values::timestamp::Timestamp;
use crate::values::undelivered::Undelivered;
use crate::values::withdrawal::{MAX_WITHDRAWN, Withdrawal};

/// What an operator does to the session of a client.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum SessionChange {
    /// Deletes messages from its queue. Those in flight have left the queue, and stay.
    Withdraw(Withdrawal),
    /// Deletes the messages at these positions of a stream, ascending, from those that have been read ahead for it.
    SkipInStream(BacklogId, Vec<u64>),
    /// Adds a subscription as the client's SUBSCRIBE would, within its rights and limits. One that exists only gets this QoS.
    Subscribe(TopicFilter, QoS),
    /// Removes a subscription.
    Unsubscribe(TopicFilter),
}

impl SessionChange {
    /// Returns the number of withdrawn messages.
    pub(super) fn apply(
        self,
        client_id: &str,
        broker: &mut Broker,
        effects: &mut Effects,
    ) -> Result<u32, Unchanged> {
        let Some(slot) = broker.changeable_session(client_id, &self) else {
            return Err(Unchanged { why: RejectReason::Missing, edit: 0 });
        };
        // Unlike its own commands, this one can find the client offline. What its old filters have matched is settled first.
        broker.catch_up(slot, effects);
        broker.queues().update_presence(slot, effects);
        let (event, filter) = match self {
            Self::Withdraw(withdrawal) => return withdrawal.apply(slot, broker, effects),
            Self::SkipInStream(stream, positions) => {
                broker
                    .receivers
                    .sessions
                    .change(slot, |session| session.outbound.skip_read_ahead(stream, &positions));
                broker.pump(slot, effects);
                return Ok(0);
            }
            Self::Subscribe(filter, qos) => {
                broker.subscribe_for_client(slot, &filter, qos, effects)?;
                ("subscribed", filter)
            }
            Self::Unsubscribe(filter) => {
                let removed = broker.remove_subscription(slot, filter.as_bytes(), effects);
                RejectReason::Missing.unless(removed.is_some())?;
                ("unsubscribed", filter)
            }
        };
        broker.receivers.count_misses_from_now(slot);
        broker.pump(slot, effects);
        broker.filters_event(event, slot, &[filter.as_utf8().clone()], effects);
        Ok(0)
    }
}

impl Withdrawal {
    fn apply(self, slot: SessionSlot, broker: &mut Broker, effects: &mut Effects) -> Result<u32, Unchanged> {
        let Self { positions, only, first_later_message, backlog } = self;
        let name = QueueName::Session(slot);
        let Some(queue) = broker.receivers.queue(name) else { return Ok(0) };
        let mut on_disk = Vec::new();
        if let Some((id, end)) = backlog
            && let Some(present) = queue.backlog().filter(|present| present.id == id)
        {
            on_disk.extend(
                only.iter().map(|(position, size)| (*position..position.saturating_add(1), Some(*size))),
            );
            if only.is_empty() {
                on_disk.push((positions.start..positions.end.min(end), None));
            }
            on_disk.retain(|(positions, _)| positions.start < end);
            RejectReason::Full.unless(present.may_remove(&on_disk))?;
        }
        let is_chosen =
            |position| only.is_empty() || only.binary_search_by_key(&position, |(chosen, _)| *chosen).is_ok();
        let mut in_memory = Vec::new();
        for (position, item) in queue.items_at(positions.start) {
            if position >= positions.end || length(in_memory.len()) == u64::from(MAX_WITHDRAWN) {
                break;
            }
            if is_chosen(position) && item.handle().number() < first_later_message {
                in_memory.push(position);
            }
        }
        let count = broker.queues().shorten(name, effects, |queues, effects| {
            let mut count = 0;
            if !on_disk.is_empty() {
                count = queues.drop_from_backlog(name, |queue| {
                    queue.change_backlog(|backlog| backlog.remove_ranges(&on_disk))
                });
            }
            for position in in_memory {
                count += queues.drop_queued(name, position, effects);
            }
            count
        });
        broker.queues().count_undelivered(name, Undelivered::Withdrawn, count, effects);
        Ok(u32::try_from(count).unwrap_or(u32::MAX))
    }
}

impl Broker {
    /// Notes that sessions record their clients' visits from this date on, if there are sessions without such a record.
    pub(crate) fn begin_visits(&mut self, date: Timestamp) {
        if self.cluster.has(Capability::DeviceControl) && self.receivers.sessions.len() > 0 {
            self.registry.set_head(RegistryHead { visits_since: date, ..self.registry.head });
        }
    }

    fn changeable_session(&self, client_id: &str, change: &SessionChange) -> Option<SessionSlot> {
        let slot = self.receivers.sessions.find(client_id.as_bytes())?;
        let session = self.receivers.sessions.get(slot)?;
        // The purge of a stream reaches the links that read it.
        let only_deletes = matches!(change, SessionChange::Withdraw(_) | SessionChange::SkipInStream(..));
        let is_changeable = self.cluster.has(Capability::DeviceControl)
            && (session.kind() == ReceiverKind::Client
                || session.kind() == ReceiverKind::Link && only_deletes)
            && !session.expired(self.cluster.time);
        is_changeable.then_some(slot)
    }

    fn subscribe_for_client(
        &mut self,
        slot: SessionSlot,
        filter: &TopicFilter,
        qos: QoS,
        effects: &mut Effects,
    ) -> Result<(), Unchanged> {
        let Some(session) = self.receivers.sessions.get(slot) else { return Ok(()) };
        // A tenant's own filters get their prefix at the client's node.
        let tenant = session.login.tenant.and_then(|id| self.registry.tenants.get(id));
        RejectReason::OutOfScope
            .unless(tenant.is_none_or(|tenant| tenant.namespace().seen_filter(filter).is_some()))?;
        let before =
            session.filters.beginning_with(filter.as_str()).next().filter(|(other, _)| *other == filter);
        let mut subscription = Subscription { options: SubscriptionOptions::new(qos), identifier: None };
        if let Some((_, before)) = before {
            subscription = *before;
        }
        subscription.options.qos = qos;
        subscription.options.retain_handling = RetainHandling::SendIfNew;
        let code = subscribe(self, slot, filter, subscription, effects);
        RejectReason::Full.unless(code != ReasonCode::QuotaExceeded)?;
        RejectReason::OutOfScope.unless(code != ReasonCode::NotAuthorized)?;
        RejectReason::InUse.unless(!code.is_error())
    }
}
