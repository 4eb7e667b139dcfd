//! Whether an owner has room: by its own limits, by those of its user and its tenant, and by the budget.

use quartet_packet::Utf8String;

use crate::receivers::ledger::Ledger;
use crate::receivers::queue::rules::{QueueLimits, QueueRules};
use crate::stores::delayed::{DelayedBy, MAXIMUM_DELAYED};
use crate::stores::user_usage::ANONYMOUS;
use crate::values::amount::{Amount, weight};
use crate::values::capability::Capability;
use crate::values::digest::length;
use crate::values::limit::Limit;
use crate::values::receiver::{QueueName, ReceiverKind, RuleHolder, SessionSlot};
use crate::values::settings::{WhenLinkQueueFull, WhenQueueFull};
use crate::values::tenant::TenantId;
use crate::values::timestamp::NEVER;

/// An owner may grow while the budget has this part (an eighth) of the owner's size left. So no owner takes the room of the others.
pub const LEFT_FOR_OTHERS: u64 = 8;

/// New messages for a queue, all of one size.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct QueueLoad {
    pub(crate) count: u64,
    pub(crate) size: u32,
    /// The publisher of these messages cannot be refused. They may use a reserve of a quarter, for what it sent before it was slowed down.
    pub(crate) takes_reserve: bool,
    /// Another queue has the message already, so the budget counts its bytes.
    pub(crate) is_stored: bool,
}

impl QueueLoad {
    pub(crate) fn new(count: u64, size: u32) -> Self {
        Self { count, size, takes_reserve: false, is_stored: false }
    }

    fn bytes(self) -> u64 {
        self.count.saturating_mul(self.size.into())
    }

    pub(crate) fn over(self, limit: Limit, waiting: Amount, (messages, bytes): (u64, u64)) -> Option<Excess> {
        let most = |most: u64| if self.takes_reserve { most.saturating_add(most / 4) } else { most };
        let by = Amount {
            messages: waiting.messages.saturating_add(self.count).saturating_sub(most(messages)),
            bytes: waiting.bytes.saturating_add(self.bytes()).saturating_sub(most(bytes)),
        };
        (by != Amount::default()).then_some(Excess { limit, by })
    }
}

/// A limit that would be passed, and how far.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Excess {
    pub(crate) limit: Limit,
    pub(crate) by: Amount,
}

impl Ledger<'_> {
    /// The limits in force for a receiver.
    pub(crate) fn limits(&self, name: QueueName) -> QueueLimits {
        self.limits_by(&self.receivers.queue_rules, name)
    }

    #[inline]
    pub(super) fn limits_by(&self, rules: &QueueRules, name: QueueName) -> QueueLimits {
        let settings = self.settings;
        let cluster = QueueLimits {
            messages: unlimited_at_most(settings.maximum_queued_messages),
            bytes: settings.maximum_queued_bytes,
            age: settings.maximum_queued_age,
            when_full: settings.when_queue_full,
        };
        let (QueueName::Session(slot), Some(session)) = (name, self.session(name)) else { return cluster };
        let of_links = match settings.when_link_queue_full {
            WhenLinkQueueFull::Same => None,
            WhenLinkQueueFull::Keep => Some(WhenQueueFull::Keep),
            WhenLinkQueueFull::DropNewest => Some(WhenQueueFull::Drop),
            WhenLinkQueueFull::DropOldest => Some(WhenQueueFull::DropOldest),
        };
        let of_kind = match session.kind() {
            ReceiverKind::Client | ReceiverKind::SharedGroup => None,
            ReceiverKind::Link | ReceiverKind::DeadLetters => of_links,
            // A cluster from before 0.4.0 has `Same` without anybody's choice, and only an operator may have jobs dropped.
            ReceiverKind::WorkQueue => {
                of_links.or(self.cluster.has(Capability::CommonGates).then_some(WhenQueueFull::Keep))
            }
            ReceiverKind::Stream => {
                let (bytes, age) = self
                    .receivers
                    .collectors
                    .stream(slot)
                    .map_or((u64::MAX, NEVER), |stream| (stream.rules.maximum, stream.rules.keep));
                return QueueLimits { messages: u64::MAX, bytes, age, when_full: WhenQueueFull::DropOldest };
            }
        };
        let own = rules.of(RuleHolder::Session, &session.client_id);
        let user = rules.of(RuleHolder::User, &session.principal.0);
        QueueLimits {
            messages: own.messages.unwrap_or(cluster.messages),
            bytes: own.bytes.unwrap_or(cluster.bytes),
            age: own.age.or(user.age).unwrap_or(cluster.age),
            when_full: own.when_full.or(user.when_full).or(of_kind).unwrap_or(cluster.when_full),
        }
    }

    /// Most messages and bytes for all sessions of a user.
    fn user_limits(&self, user: &Utf8String) -> (u64, u64) {
        self.user_limits_by(&self.receivers.queue_rules, user)
    }

    #[inline]
    pub(super) fn user_limits_by(&self, rules: &QueueRules, user: &Utf8String) -> (u64, u64) {
        let rule = rules.of(RuleHolder::User, user);
        (
            rule.messages.unwrap_or(unlimited_at_most(self.settings.maximum_user_queued_messages)),
            rule.bytes.unwrap_or(self.settings.maximum_user_queued_bytes),
        )
    }

    /// A user's limits hold for its delayed messages apart from its sessions, so that its timers make none of its queues drop.
    pub(super) fn delayed_limits(&self, user: &str) -> QueueLimits {
        let user = Utf8String::try_from(user).ok().filter(|user| !user.is_empty());
        let (messages, bytes) = user.map_or((u64::MAX, u64::MAX), |user| self.user_limits(&user));
        QueueLimits {
            messages: messages.min(length(MAXIMUM_DELAYED)),
            bytes,
            age: NEVER,
            when_full: WhenQueueFull::Keep,
        }
    }

    /// Whether an empty queue would have room for these. If not, neither waiting nor dropping others would help.
    pub(crate) fn could_take(&self, name: QueueName, load: QueueLoad) -> bool {
        let (own, settings) = (self.limits(name), self.settings);
        let user = match self.session(name) {
            Some(session) => self.user_limits(&session.principal.0),
            None => (settings.maximum_user_queued_messages.into(), settings.maximum_user_queued_bytes),
        };
        let budget = (u64::MAX, self.usage().budget.unwrap_or(u64::MAX));
        let fits = |most| load.over(Limit::SessionQueue, Amount::default(), most).is_none();
        let tenant =
            (u64::MAX, self.tenant_of(name).and_then(|tenant| self.stored_quota(tenant)).unwrap_or(u64::MAX));
        [(own.messages, own.bytes), user, tenant, budget].into_iter().all(fits)
    }

    /// The first limit that a receiver would pass. `others` counts messages that other sessions of its user are about to get.
    pub(crate) fn excess(&self, name: QueueName, load: QueueLoad, others: u64) -> Option<Excess> {
        let queue = self.receivers.queue(name)?;
        let (limits, size) = (self.limits(name), self.size(name));
        let most = (limits.messages, limits.bytes);
        let own = match self.session(name) {
            Some(session) => {
                // Each replay counts as an item too.
                let waiting =
                    Amount { messages: size.messages + length(session.outbound.replays().len()), ..size };
                load.over(Limit::SessionQueue, waiting, most).or_else(|| {
                    let usage = (session.user != ANONYMOUS)
                        .then(|| self.receivers.sessions.indexes().users().of(session.user))?;
                    // Sessions that were left behind do not fill the quota of one that is in use.
                    let is_in_use = session.connection.is_some() && self.cluster.has(Capability::Backlogs);
                    let waiting = if is_in_use { usage.queued_connected } else { usage.queued };
                    QueueLoad { count: load.count + others, ..load }.over(
                        Limit::UserQueue,
                        waiting,
                        self.user_limits(&session.principal.0),
                    )
                })
            }
            // A message that a consumer returns has had its place in the queue.
            None => load.over(Limit::SharedQueue, queue.size(), most),
        };
        own.or_else(|| self.over_shared_room(self.tenant_of(name), load, size.weight() / LEFT_FOR_OTHERS))
    }

    /// The first limit that a user's delayed message of this size would pass. It may replace one of the size `replaced`.
    pub(crate) fn delayed_excess(
        &self,
        user: &str,
        owner: &DelayedBy,
        size: u32,
        replaced: Option<u32>,
    ) -> Option<Excess> {
        let (limits, own) = (self.delayed_limits(user), self.store.delayed.of_user(&owner.user));
        let left = own.weight() / LEFT_FOR_OTHERS;
        if let Some(replaced) = replaced {
            // A watchdog whose reset is refused raises a false alarm. So only growth counts, and it has a reserve.
            let load = QueueLoad::new(1, size.checked_sub(replaced).filter(|more| *more > 0)?);
            let of_user = QueueLoad { takes_reserve: true, ..load }.over(
                Limit::UserQueue,
                own,
                (u64::MAX, limits.bytes),
            );
            return of_user.or_else(|| self.over_shared_room(owner.tenant, load, left / 2));
        }
        let load = QueueLoad::new(1, size);
        // The rows in memory are shared like the budget. All users of a tenant are one owner there.
        let held = owner.tenant.map_or(own, |tenant| self.store.delayed.tenants().of(tenant));
        let rows =
            Amount { messages: length(self.store.delayed.len()) + held.messages / LEFT_FOR_OTHERS, bytes: 0 };
        let most_rows = length(MAXIMUM_DELAYED) + length(MAXIMUM_DELAYED) / LEFT_FOR_OTHERS;
        load.over(Limit::UserQueue, own, (limits.messages, limits.bytes))
            .or_else(|| load.over(Limit::UserQueue, rows, (most_rows, u64::MAX)))
            .or_else(|| self.over_shared_room(owner.tenant, load, left))
    }

    /// By how much a load would pass its tenant's quota, or else the budget.
    fn over_shared_room(&self, tenant: Option<TenantId>, load: QueueLoad, left: u64) -> Option<Excess> {
        let Some(tenant) = tenant else { return self.over_budget(load, left) };
        self.over_quota(tenant, load, left)
            .or_else(|| self.over_budget(load, self.left_by_tenant(tenant).max(left)))
    }

    /// By how much a load would pass the budget, of which `left` bytes have to stay free.
    fn over_budget(&self, load: QueueLoad, left: u64) -> Option<Excess> {
        // Equal queues all get a message that one of them has got, though the first copy has used room.
        let (load, left) =
            if load.is_stored { (QueueLoad { size: 0, ..load }, left / 2) } else { (load, left) };
        let all = self.usage();
        let bytes = all.used + left + weight(load.count, 0);
        load.over(Limit::BacklogBudget, Amount { messages: 0, bytes }, (u64::MAX, all.budget?))
    }

    /// The limits of a session's own queue.
    #[must_use]
    pub fn queue_limits(&self, slot: SessionSlot) -> QueueLimits {
        self.limits(QueueName::Session(slot))
    }

    /// Whether any queue may have the rule `keep`.
    pub(crate) fn may_keep(&self) -> bool {
        let settings = &self.settings;
        settings.when_queue_full == WhenQueueFull::Keep
            || (settings.when_link_queue_full == WhenLinkQueueFull::Keep && !self.receivers.links.is_empty())
            || !self.receivers.queue_rules.is_empty()
            || (self.cluster.has(Capability::CommonGates)
                && self.receivers.collectors.queues().next().is_some())
    }
}

fn unlimited_at_most(messages: u32) -> u64 {
    if messages == NEVER { u64::MAX } else { messages.into() }
}
