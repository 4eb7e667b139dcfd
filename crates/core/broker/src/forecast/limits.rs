//! What queues lose under lower limits. A limit deletes nothing by itself: later messages evict the stored ones, or expire.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use crate::broker::Broker;
use crate::forecast::intent::Intent;
use crate::forecast::loss::{Cause, MessageLoss};
use crate::forecast::ownership::DAY;
use crate::forecast::source::{ForecastSource, STEP};
use crate::forecast::touched::Touched;
use crate::receivers::ledger::Ledger;
use crate::receivers::ledger::limits::{LEFT_FOR_OTHERS, QueueLoad};
use crate::receivers::queue::rules::QueueRules;
use crate::stores::user_usage::ANONYMOUS;
use crate::values::amount::Amount;
use crate::values::receiver::{GroupId, QueueName, ReceiverKind, RuleHolder};
use crate::values::settings::{Settings, WhenQueueFull};
use crate::values::tenant::{Quota, TenantId};

/// The limits after the change.
struct NewLimits {
    settings: Settings,
    rules: QueueRules,
    quotas: BTreeMap<TenantId, Option<u64>>,
    /// The least budget that evicts nothing.
    needed_budget: u64,
}

/// By how much a queue is above each limit at which it loses stored messages.
#[derive(Default)]
struct Overflow {
    own: Amount,
    user: Amount,
    quota: u64,
    budget: u64,
}

pub(super) fn forecast(intent: &Intent, source: &impl ForecastSource, found: &mut dyn FnMut(MessageLoss)) {
    let Some(limits) = source.read(|broker| NewLimits::of(intent, broker)) else { return };
    let mut touched = Touched {
        is_everybody: source.read(|broker| bounds_otherwise(broker.settings(), &limits.settings)),
        tenants: limits.quotas.keys().copied().collect(),
        ..Touched::default()
    };
    for (holder, _) in &intent.queue_rules {
        match holder {
            RuleHolder::User(name) => _ = touched.users.insert(name),
            RuleHolder::Session(id) => touched.client_ids.push(id),
        }
    }
    let mut queues = BTreeSet::from_iter(touched.slots(source).into_iter().map(QueueName::Session));
    if touched.is_everybody {
        add_all_groups(source, &mut queues);
    }
    for id in &touched.client_ids {
        queues.extend(source.read(|broker| queues_beside_link(broker, id)).unwrap_or_default());
    }
    for tenant in touched.tenants {
        source.read(|broker| {
            let groups = broker.receivers.groups.tenants().largest_of(tenant);
            queues.extend(groups.map(|(_, id)| QueueName::Group(*id)));
            queues.extend(broker.ledger().collectors_of(tenant));
        });
    }
    for step in Vec::from_iter(queues).chunks(STEP.into()) {
        let losses = source.read(|broker| {
            Vec::from_iter(
                step.iter().flat_map(|name| [limits.loss(broker, *name), limits.aged(broker, *name)]),
            )
        });
        losses.into_iter().flatten().for_each(&mut *found);
    }
}

/// Whether the settings differ in one by which stored messages are evicted, or later ones expire soon.
fn bounds_otherwise(before: &Settings, after: &Settings) -> bool {
    before.maximum_queued_messages != after.maximum_queued_messages
        || before.maximum_queued_bytes != after.maximum_queued_bytes
        || before.maximum_user_queued_messages != after.maximum_user_queued_messages
        || before.maximum_user_queued_bytes != after.maximum_user_queued_bytes
        || before.when_queue_full != after.when_queue_full
        || before.backlog_budget != after.backlog_budget
        || before.backlog_disk_percent != after.backlog_disk_percent
        || after.maximum_queued_age < before.maximum_queued_age.min(DAY)
}

fn add_all_groups(source: &impl ForecastSource, queues: &mut BTreeSet<QueueName>) {
    let mut next = Some(GroupId(0));
    while let Some(first) = next {
        next = source.read(|broker| {
            let from = |id| broker.receivers.groups.first_from(id).map(|(id, _)| id);
            let mut ids = core::iter::successors(from(first), |id| from(GroupId(id.0 + 1)));
            queues.extend(ids.by_ref().take(STEP.into()).map(QueueName::Group));
            ids.next()
        });
    }
}

/// The side queues and the dead letters of the link with this client id. They take their limits from it.
fn queues_beside_link(broker: &Broker, client_id: &str) -> Option<Vec<QueueName>> {
    let slot = broker.receivers.sessions.find(client_id.as_bytes())?;
    let link = broker.receivers.sessions.get(slot).filter(|session| session.kind() == ReceiverKind::Link)?;
    let sides = broker.receivers.side_queues(link.name()).map(|(_, side, _)| side);
    Some(sides.chain(broker.ledger().dead_letters_of(slot)).map(QueueName::Session).collect())
}

impl NewLimits {
    fn of(intent: &Intent, broker: &Broker) -> Option<Self> {
        let quotas = BTreeMap::from_iter(intent.tenants.iter().filter_map(|edit| {
            let (_, bytes) = edit.quotas.iter().find(|(quota, _)| *quota == Quota::StoredBytes)?;
            Some((broker.registry.tenants.named(&edit.name)?.id, *bytes))
        }));
        (intent.settings.is_some() || !intent.queue_rules.is_empty() || !quotas.is_empty()).then(|| Self {
            settings: intent.settings.as_ref().unwrap_or(broker.settings()).clone(),
            rules: broker.receivers.queue_rules.with(broker.index(), intent.queue_rules.iter().cloned()),
            quotas,
            needed_budget: broker.ledger().budget_usage().used
                + broker.ledger().largest(1).first().map_or(0, |largest| largest.weight() / LEFT_FOR_OTHERS),
        })
    }

    fn loss(&self, broker: &Broker, name: QueueName) -> Option<MessageLoss> {
        let (old, new) = (broker.ledger(), broker.ledger().with_settings(&self.settings));
        if old.session(name).is_some_and(|session| session.ending) {
            return None;
        }
        let messages = Some(old.size_charged_to(name).messages).filter(|messages| *messages > 0)?;
        let old_quota = old.tenant_of(name).and_then(|id| old.stored_quota(id));
        let new_quota = old.tenant_of(name).and_then(|id| self.quotas.get(&id).copied()).unwrap_or(old_quota);
        let before = self.overflow(old, &broker.receivers.queue_rules, old_quota, name);
        let after = self.overflow(new, &self.rules, new_quota, name);
        let (over_budget, over_quota) = (after.budget > before.budget, after.quota > before.quota);
        let grows =
            |before: Amount, after: Amount| after.messages > before.messages || after.bytes > before.bytes;
        let loss = |cause, messages| Some(MessageLoss::new(old.holding(name)?.owner, cause, messages));
        if over_budget && new.budget_usage().budget != old.budget_usage().budget
            || over_quota && new_quota != old_quota
        {
            loss(Cause::OverBudget, messages).map(MessageLoss::at_most)
        } else if over_budget
            || over_quota
            || grows(before.user, after.user)
            || after.own.bytes > before.own.bytes
            // Side queues can share one excess.
            || old.kind(name) == ReceiverKind::SideQueue && grows(before.own, after.own)
        {
            loss(Cause::OverLimit, messages).map(MessageLoss::at_most)
        } else if grows(before.own, after.own) {
            loss(Cause::OverLimit, after.own.messages)
        } else {
            None
        }
    }

    /// Finds a queue that gets a short age limit, and in which messages wait or can wait for an absent receiver.
    fn aged(&self, broker: &Broker, name: QueueName) -> Option<MessageLoss> {
        let (old, new) = (broker.ledger(), broker.ledger().with_settings(&self.settings));
        if new.limits_by(&self.rules, name).age >= old.limits(name).age.min(DAY) {
            return None;
        }
        let holding = old.holding(name)?;
        if let Some(session) = old.session(name) {
            let is_transient = session.kind() == ReceiverKind::Client && session.session_expiry == 0;
            if session.ending || is_transient && holding.messages == 0 {
                return None;
            }
        }
        Some(MessageLoss::new(holding.owner, Cause::Aged, 0))
    }

    fn overflow(
        &self,
        ledger: Ledger<'_>,
        rules: &QueueRules,
        quota: Option<u64>,
        name: QueueName,
    ) -> Overflow {
        let limits = ledger.limits_by(rules, name);
        if limits.when_full == WhenQueueFull::Keep {
            return Overflow::default();
        }
        let above = |used: Amount, (messages, bytes)| Amount {
            messages: used.messages.saturating_sub(messages),
            bytes: used.bytes.saturating_sub(bytes),
        };
        let own = match name {
            _ if limits.when_full != WhenQueueFull::DropOldest => Amount::default(),
            QueueName::Session(side) if ledger.is_moved_to(side) => ledger
                .excess_aside(rules, side, QueueLoad::new(0, 0))
                .map(|excess| excess.by)
                .unwrap_or_default(),
            QueueName::Session(_) | QueueName::Group(_) => {
                above(ledger.size_charged_to(name), (limits.messages, limits.bytes))
            }
        };
        let user = ledger.session(name).filter(|session| session.user != ANONYMOUS).map(|session| {
            above(
                ledger.receivers.sessions.indexes().users().of(session.user).queued,
                ledger.user_limits_by(rules, &session.principal.0),
            )
        });
        Overflow {
            own,
            user: user.unwrap_or_default(),
            quota: ledger
                .tenant_of(name)
                .zip(quota)
                .map_or(0, |(id, quota)| ledger.tenant_size(id).weight().saturating_sub(quota)),
            budget: ledger
                .budget_usage()
                .budget
                .map_or(0, |budget| self.needed_budget.saturating_sub(budget)),
        }
    }
}
