//! Checks whether new messages fit within the limits of their receiver, its user and its tenant, and within the disk budget.

use quartet_packet::Utf8String;

use crate::receivers::ledger::Ledger;
use crate::receivers::ledger::shares::KeptFree;
use crate::receivers::queue::rules::{QueueLimits, QueueRule, QueueRules};
use crate::stores::delayed::{DelayedBy, MAX_DELAYED};
use crate::stores::user_usage::ANONYMOUS;
use crate::values::amount::{Amount, weight};
use crate::values::capability::Capability;
use crate::values::digest::length;
use crate::values::limit::Limit;
use crate::values::old_rule::OldRule;
use crate::values::receiver::{
    QueueName, ReceiverKind, RuleHolder, SessionSlot, dead_letter_queue_name, link_client_id,
};
use crate::values::settings::{WhenLinkQueueFull, WhenQueueFull};
use crate::values::timestamp::NEVER;
use crate::values::waiting::Leeway;

/// A receiver may grow only while the free disk budget is at least its size divided by this number. So no single receiver can use up the
/// whole budget.
pub const LEFT_FOR_OTHERS: u64 = 8;

/// New messages for a queue, all of one size.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct QueueLoad {
    pub(crate) count: u64,
    pub(crate) size: u32,
    /// Whether the messages may exceed a limit by a quarter. That is for a move into a side queue, for the replacement of a delayed
    /// message, and for the rules before cluster version 9.
    pub(crate) takes_reserve: bool,
    /// Whether another queue already holds the message, so that its bytes are already charged to the disk budget.
    pub(crate) is_stored: bool,
    /// Whether another queue of the tenant holds the message within the tenant's quota.
    pub(crate) is_charged: bool,
    /// Whether only the budget and the tenant's quota apply ([`Leeway::UpToBudget`]).
    pub(crate) skips_queue_limits: bool,
}

impl QueueLoad {
    pub(crate) fn new(count: u64, size: u32) -> Self {
        Self {
            count,
            size,
            takes_reserve: false,
            is_stored: false,
            is_charged: false,
            skips_queue_limits: false,
        }
    }

    pub(crate) fn with_leeway(self, leeway: Leeway) -> Self {
        match leeway {
            Leeway::None => self,
            Leeway::OneMessage => Self { count: self.count.saturating_sub(1), ..self },
            Leeway::UpToBudget => Self { skips_queue_limits: true, ..self },
        }
    }

    /// These messages and `more`, as if all had their average size.
    pub(crate) fn plus(self, more: Amount) -> Self {
        let count = self.count.saturating_add(more.messages);
        let size = self.bytes().saturating_add(more.bytes).div_ceil(count.max(1));
        Self { count, size: u32::try_from(size).unwrap_or(u32::MAX), ..self }
    }

    fn bytes(self) -> u64 {
        self.count.saturating_mul(self.size.into())
    }

    /// Returns by how much adding these messages to `waiting` would exceed the given maximum of messages and bytes. `None` if they fit.
    pub(crate) fn over(self, limit: Limit, waiting: Amount, (messages, bytes): (u64, u64)) -> Option<Excess> {
        let max = |max: u64| if self.takes_reserve { max.saturating_add(max / 4) } else { max };
        let by = Amount {
            messages: waiting.messages.saturating_add(self.count).saturating_sub(max(messages)),
            bytes: waiting.bytes.saturating_add(self.bytes()).saturating_sub(max(bytes)),
        };
        (by != Amount::default()).then_some(Excess { limit, by })
    }
}

/// A limit that new messages would exceed, and by how much.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Excess {
    pub(crate) limit: Limit,
    pub(crate) by: Amount,
}

/// Whether a receiver has to leave a part of the budget free ([`LEFT_FOR_OTHERS`]). A stream with a maximum need not: it must be able to
/// reach that, because only there does it delete its oldest messages. Nor does a stream that is evicted when others need the room.
pub(super) fn leaves_room_for_others(kind: ReceiverKind, limits: QueueLimits) -> bool {
    kind != ReceiverKind::Stream || (limits.bytes == u64::MAX && limits.when_full == WhenQueueFull::Keep)
}

impl Ledger<'_> {
    /// The limits in force for a receiver.
    pub(crate) fn limits(&self, name: QueueName) -> QueueLimits {
        self.limits_by(&self.receivers.queue_rules, name)
    }

    #[inline]
    pub(crate) fn limits_by(&self, rules: &QueueRules, name: QueueName) -> QueueLimits {
        let settings = self.settings;
        let cluster = self.limits_of_cluster();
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
            ReceiverKind::SideQueue => return self.side_queue_limits(rules, slot).unwrap_or(cluster),
            // In a cluster created before 0.4.0, `when_link_queue_full` is `Same` (use the clients' policy) although no operator chose
            // that. Jobs may be dropped only by an operator's choice, so treat it as `Keep`.
            ReceiverKind::WorkQueue => of_links.or(if self.cluster.replays(OldRule::BeforeCommonGates) {
                None
            } else {
                Some(WhenQueueFull::Keep)
            }),
            ReceiverKind::Stream => {
                let (bytes, age) = self
                    .receivers
                    .collectors
                    .stream(slot)
                    .map_or((u64::MAX, NEVER), |stream| (stream.rules.maximum, stream.rules.keep));
                let when_full =
                    if settings.wait_for_room { WhenQueueFull::Keep } else { WhenQueueFull::DropOldest };
                return QueueLimits { messages: u64::MAX, bytes, age, when_full };
            }
        };
        let mut own = rules.of(RuleHolder::Session, &session.client_id);
        if session.kind() == ReceiverKind::DeadLetters && !self.cluster.replays(OldRule::BeforeProgress) {
            own = with_rule_of_link(own, session.name(), rules, cluster);
        }
        let user = rules.of(RuleHolder::User, &session.principal.0);
        QueueLimits {
            messages: own.messages.unwrap_or(cluster.messages),
            bytes: own.bytes.unwrap_or(cluster.bytes),
            age: own.age.or(user.age).unwrap_or(cluster.age),
            when_full: own.when_full.or(user.when_full).or(of_kind).unwrap_or(cluster.when_full),
        }
    }

    /// The limits of a link's dead letters, whether it has any or not.
    pub(crate) fn limits_of_dead_letters(&self, link: SessionSlot) -> Option<QueueLimits> {
        let name = self.receivers.sessions.get(link)?.name();
        let rules = &self.receivers.queue_rules;
        let own = rules.of(RuleHolder::Session, &link_client_id(&dead_letter_queue_name(name))?);
        let cluster = self.limits_of_cluster();
        let own = with_rule_of_link(own, name, rules, cluster);
        Some(QueueLimits {
            messages: own.messages.unwrap_or(cluster.messages),
            bytes: own.bytes.unwrap_or(cluster.bytes),
            age: own.age.unwrap_or(cluster.age),
            when_full: own.when_full.unwrap_or(self.queue_limits(link).when_full),
        })
    }

    #[inline]
    fn limits_of_cluster(&self) -> QueueLimits {
        QueueLimits {
            messages: widen_limit(self.settings.maximum_queued_messages),
            bytes: self.settings.maximum_queued_bytes,
            age: self.settings.maximum_queued_age,
            when_full: self.settings.when_queue_full,
        }
    }

    /// The maximum number of messages and of bytes that all sessions of a user may queue together.
    fn user_limits(&self, user: &Utf8String) -> (u64, u64) {
        self.user_limits_by(&self.receivers.queue_rules, user)
    }

    #[inline]
    pub(crate) fn user_limits_by(&self, rules: &QueueRules, user: &Utf8String) -> (u64, u64) {
        let rule = rules.of(RuleHolder::User, user);
        (
            rule.messages.unwrap_or(widen_limit(self.settings.maximum_user_queued_messages)),
            rule.bytes.unwrap_or(self.settings.maximum_user_queued_bytes),
        )
    }

    /// How much is used of the limits of a receiver's user, or of its tenant's quota, whichever is more.
    pub(crate) fn percent_of_shared_limits(&self, name: QueueName) -> u64 {
        let percent = |used: u64, most: u64| used.saturating_mul(100) / most.max(1);
        let mut highest = 0;
        if let Some(session) = self.session(name).filter(|session| session.user != ANONYMOUS) {
            let used = self.receivers.sessions.indexes().users().of(session.user).queued;
            let (messages, bytes) = self.user_limits(&session.principal.0);
            highest = percent(used.messages, messages).max(percent(used.bytes, bytes));
        }
        if let Some(tenant) = self.tenant_of(name)
            && let Some(quota) = self.stored_quota(tenant)
        {
            highest = highest.max(percent(self.tenant_size(tenant).weight(), quota));
        }
        highest
    }

    /// The limits for a user's delayed messages. They are counted separately from the user's queues, so that delayed messages never push
    /// those queues over the user's limit.
    pub(super) fn delayed_limits(&self, user: &str) -> QueueLimits {
        let user = Utf8String::try_from(user).ok().filter(|user| !user.is_empty());
        let (messages, bytes) = user.map_or((u64::MAX, u64::MAX), |user| self.user_limits(&user));
        QueueLimits {
            messages: messages.min(length(MAX_DELAYED)),
            bytes,
            age: NEVER,
            when_full: WhenQueueFull::Keep,
        }
    }

    /// Whether `load` would fit if all queues were empty. If not, neither waiting nor eviction can help.
    pub(crate) fn could_take(&self, name: QueueName, load: QueueLoad) -> bool {
        let (own, settings) = (self.limits(name), self.settings);
        let user = match self.session(name) {
            Some(session) => self.user_limits(&session.principal.0),
            None => (settings.maximum_user_queued_messages.into(), settings.maximum_user_queued_bytes),
        };
        let budget = (u64::MAX, self.budget_usage().budget.unwrap_or(u64::MAX));
        let fits = |max| load.over(Limit::SessionQueue, Amount::default(), max).is_none();
        let tenant =
            (u64::MAX, self.tenant_of(name).and_then(|tenant| self.stored_quota(tenant)).unwrap_or(u64::MAX));
        [(own.messages, own.bytes), user, tenant, budget].into_iter().all(fits)
    }

    /// Whether a user's limit leaves room for a delayed message of this size.
    pub(crate) fn could_delay(&self, user: &str, size: u32) -> bool {
        u64::from(size) <= self.delayed_limits(user).bytes
    }

    /// Whether no queue has a limit, and the budget has room for any message of this size, whatever is kept free of it.
    #[inline]
    pub(crate) fn is_far_from_limits(&self, size: u32) -> bool {
        let settings = self.settings;
        if !self.receivers.queue_rules.is_empty()
            || settings.maximum_queued_messages.min(settings.maximum_user_queued_messages) < u32::MAX
            || settings.maximum_queued_bytes.min(settings.maximum_user_queued_bytes) < u64::MAX
        {
            return false;
        }
        let usage = self.budget_usage();
        usage.budget.is_none_or(|budget| usage.used + u64::from(size) < budget / 4)
    }

    /// The first limit that adding `load` to a receiver would exceed, or `None` if it fits. `others` is the number of messages that other
    /// sessions of the same user are about to get.
    pub(crate) fn excess(&self, name: QueueName, load: QueueLoad, others: u64) -> Option<Excess> {
        let queue = self.receivers.queue(name)?;
        let (limits, size) = (self.limits(name), self.size_charged_to(name));
        let max = (limits.messages, limits.bytes);
        let own = match self.session(name) {
            Some(session) if self.settings.wait_for_room && session.kind() == ReceiverKind::Stream => {
                return self.excess_of_stream(name, load, limits);
            }
            _ if load.skips_queue_limits => None,
            Some(session) => {
                // Older cluster versions count each pending replay of retained or stream messages as one queued message.
                let replays = if self.cluster.has(Capability::WaitingLine) {
                    0
                } else {
                    session.outbound.replays().len()
                };
                let waiting = Amount { messages: size.messages + length(replays), ..size };
                load.over(Limit::SessionQueue, waiting, max).or_else(|| {
                    let usage = (session.user != ANONYMOUS)
                        .then(|| self.receivers.sessions.indexes().users().of(session.user))?;
                    // A connected session is checked against the user's connected sessions only, so abandoned sessions cannot fill its
                    // quota.
                    let is_in_use =
                        session.connection.is_some() && !self.cluster.replays(OldRule::BeforeBacklogs);
                    let waiting = if is_in_use { usage.queued_connected } else { usage.queued };
                    QueueLoad { count: load.count + others, ..load }.over(
                        Limit::UserQueue,
                        waiting,
                        self.user_limits(&session.principal.0),
                    )
                })
            }
            // For a shared subscription, messages that its consumers have returned unacknowledged are not counted, because they were
            // already admitted once.
            None => load.over(Limit::SharedQueue, queue.size(), max),
        };
        own.or_else(|| self.over_share_of_queue(name, size, load))
    }

    /// Whether any limit keeps out another message of the receiver's average size.
    pub(crate) fn is_full(&self, name: QueueName) -> bool {
        let size = self.size_charged_to(name);
        let average = u32::try_from(size.bytes / size.messages.max(1)).unwrap_or(u32::MAX);
        self.excess(name, QueueLoad::new(1, average), 0).is_some()
    }

    /// Like [`excess`](Self::excess), for a stream that holds its publishers.
    fn excess_of_stream(&self, name: QueueName, load: QueueLoad, limits: QueueLimits) -> Option<Excess> {
        let stored = self.size_charged_to(name).weight();
        if stored.saturating_add(weight(load.count, load.bytes())) > limits.bytes {
            return None;
        }
        if leaves_room_for_others(ReceiverKind::Stream, limits) {
            return self.over_quota_or_budget(self.tenant_of(name), load, self.headroom_of(name, stored));
        }
        self.over_quota_or_budget_with(self.tenant_of(name), load, 0, KeptFree::default())
    }

    /// The first limit that a new delayed message of `size` bytes would exceed, or `None` if it fits. `replaced` is the size of the delayed
    /// message that it replaces, if any.
    pub(crate) fn delayed_excess(
        &self,
        user: &str,
        owner: &DelayedBy,
        size: u32,
        replaced: Option<u32>,
    ) -> Option<Excess> {
        let (limits, own) = (self.delayed_limits(user), self.store.delayed.size_of_owner(&owner.user));
        let headroom = own.weight() / LEFT_FOR_OTHERS;
        if let Some(replaced) = replaced {
            // Clients reset a watchdog timer by replacing a delayed message, and a rejected reset would raise a false alarm. So only the
            // growth in size is checked, and it may use the reserve above the limit.
            let load = QueueLoad::new(1, size.checked_sub(replaced).filter(|more| *more > 0)?);
            let of_user = QueueLoad { takes_reserve: true, ..load }.over(
                Limit::UserQueue,
                own,
                (u64::MAX, limits.bytes),
            );
            return of_user.or_else(|| self.over_quota_or_budget(owner.tenant, load, headroom / 2));
        }
        let load = QueueLoad::new(1, size);
        // Each delayed message also takes a row in a bounded table in memory. As with the disk budget, an owner must leave some rows free
        // for others. All users of a tenant count as one owner.
        let held = owner.tenant.map_or(own, |tenant| self.store.delayed.tenant_totals().of(tenant));
        let rows =
            Amount { messages: length(self.store.delayed.len()) + held.messages / LEFT_FOR_OTHERS, bytes: 0 };
        let max_rows = length(MAX_DELAYED) + length(MAX_DELAYED) / LEFT_FOR_OTHERS;
        load.over(Limit::UserQueue, own, (limits.messages, limits.bytes))
            .or_else(|| load.over(Limit::UserQueue, rows, (max_rows, u64::MAX)))
            .or_else(|| self.over_quota_or_budget(owner.tenant, load, headroom))
    }

    /// By how much `load` would exceed the disk budget, of which `headroom` bytes must stay free. `None` if it fits.
    pub(super) fn over_budget(&self, load: QueueLoad, headroom: u64) -> Option<Excess> {
        // Relax the check for a message that is already stored. Otherwise its first copy could use up the space, and queues of the same
        // size would not all get the message.
        let (load, headroom) =
            if load.is_stored { (QueueLoad { size: 0, ..load }, headroom / 2) } else { (load, headroom) };
        let all = self.budget_usage();
        let bytes = all.used + headroom + weight(load.count, 0);
        load.over(Limit::BacklogBudget, Amount { messages: 0, bytes }, (u64::MAX, all.budget?))
    }

    /// The limits that apply to the queue of a single session.
    #[must_use]
    pub(crate) fn queue_limits(&self, slot: SessionSlot) -> QueueLimits {
        self.limits(QueueName::Session(slot))
    }

    /// Whether any queue might have the policy `keep`. This check is cheap, and can return true although no queue has that policy.
    pub(crate) fn may_keep(&self) -> bool {
        let settings = &self.settings;
        settings.when_queue_full == WhenQueueFull::Keep
            || (settings.when_link_queue_full == WhenLinkQueueFull::Keep && !self.receivers.links.is_empty())
            || !self.receivers.queue_rules.is_empty()
            || (!self.cluster.replays(OldRule::BeforeCommonGates)
                && self.receivers.collectors.sums().queues > 0)
            || self.streams_keep()
    }

    /// Whether there may be a stream that refuses or holds publishers at the budget or a quota.
    pub(crate) fn streams_keep(&self) -> bool {
        self.settings.wait_for_room && !self.receivers.collectors.is_empty()
    }
}

/// Fills the gaps in the rule of a link's dead letters from the link's rule. A limit below the cluster's is not passed on: it bounds the
/// link's delay, while dead letters wait for an operator.
#[cold]
fn with_rule_of_link(own: QueueRule, link: &str, rules: &QueueRules, cluster: QueueLimits) -> QueueRule {
    let Some(link) = link_client_id(link).map(|id| rules.of(RuleHolder::Session, &id)) else { return own };
    QueueRule {
        messages: own.messages.or(link.messages.max(Some(cluster.messages))),
        bytes: own.bytes.or(link.bytes.max(Some(cluster.bytes))),
        age: own.age.or(link.age.max(Some(cluster.age))),
        when_full: own.when_full.or(link.when_full),
        rate: None,
    }
}

/// Widens a limit on the number of messages to 64 bits, and preserves the value that means "unlimited".
fn widen_limit(messages: u32) -> u64 {
    if messages == NEVER { u64::MAX } else { messages.into() }
}
