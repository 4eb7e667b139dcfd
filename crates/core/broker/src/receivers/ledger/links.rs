//! What a link may hold for one tenant: its stored-bytes quota in a side queue, and as much again in dead letters.
//!
//! Neither counts as the tenant's storage. Otherwise a failing target would evict the tenant's streams and queues.

use crate::mutant;
use crate::receivers::ledger::Ledger;
use crate::receivers::ledger::limits::{Excess, LEFT_FOR_OTHERS, QueueLoad};
use crate::receivers::link::isolation::Direction;
use crate::receivers::link::notes::LinkNote;
use crate::receivers::link::notes::kinds::{NoteKey, SLOW_NOTE, TALLY_NOTES, TOTAL_NOTE, Tally};
use crate::receivers::queue::rules::{QueueLimits, QueueRules};
use crate::values::amount::{Amount, weight};
use crate::values::limit::Limit;
use crate::values::old_rule::OldRule;
use crate::values::receiver::{QueueName, SessionSlot, dead_letter_queue_name};
use crate::values::settings::WhenQueueFull;
use crate::values::tenant::{Tenant, TenantId};
use crate::values::timestamp::NEVER;

/// The limit of a side queue that another system fills, if its tenant has no quota. That system may have more than the whole budget.
const INCOMING_BYTES: u64 = 64 << 20;

/// Dead letters may take the budget divided by this number, even if it is used up.
const DEAD_LETTER_BUDGET_DIVISOR: u64 = 16;

impl Ledger<'_> {
    /// The limits of its link, within the quota of its tenant.
    #[cold]
    pub(super) fn side_queue_limits(&self, rules: &QueueRules, slot: SessionSlot) -> Option<QueueLimits> {
        let link = Some(self.receivers.link_of(slot)).filter(|link| *link != slot)?;
        let limits = self.limits_by(rules, QueueName::Session(link));
        let is_incoming = self.receivers.isolation(link).is_some_and(|it| it.direction == Direction::In);
        let most = self.quota_of_side_queue(slot).or(is_incoming.then_some(INCOMING_BYTES));
        Some(QueueLimits { bytes: limits.bytes.min(most.unwrap_or(u64::MAX)), ..limits })
    }

    /// No quota applies while the target is only slow. The link would have had room for those messages without the move.
    fn quota_of_side_queue(&self, slot: SessionSlot) -> Option<u64> {
        if self.receivers.notes.value(slot, &SLOW_NOTE).is_some() {
            return None;
        }
        self.stored_quota(self.receivers.tenant_of_side_queue(slot)?)
    }

    /// Messages in flight count too. A failing target keeps them there, and they may be more than the whole quota.
    pub(crate) fn size_with_sent(&self, slot: SessionSlot) -> Amount {
        let held = self.receivers.sessions.get(slot).map(|side| side.outbound.inflight_totals());
        let held =
            held.map_or_else(Amount::default, |held| Amount { messages: held.messages, bytes: held.bytes });
        self.size_charged_to(QueueName::Session(slot)).plus(held)
    }

    /// The limit at which a side queue with the policy `keep` refuses `load`. An empty one takes any message.
    pub(crate) fn side_queue_limit(&self, slot: SessionSlot, load: QueueLoad) -> Option<Limit> {
        let name = QueueName::Session(slot);
        let (limits, size) = (self.limits(name), self.size_with_sent(slot));
        if limits.when_full != WhenQueueFull::Keep || size.messages == 0 {
            return None;
        }
        let own = load.over(Limit::SessionQueue, size, (limits.messages, limits.bytes));
        let limit = own.or_else(|| self.excess(name, load, 0))?.limit;
        let is_quota = limit == Limit::SessionQueue && self.quota_of_side_queue(slot) == Some(limits.bytes);
        Some(if is_quota { Limit::TenantStorage } else { limit })
    }

    /// The limit at which a side queue refuses a message that its link publishes here. Within the cluster that is only a move, so the
    /// tenant's quota must not hold up the link: it has refused the publishers already.
    pub(crate) fn incoming_limit(&self, slot: SessionSlot, size: u32) -> Option<Limit> {
        let (link, load) =
            (self.receivers.link_of(slot), QueueLoad { takes_reserve: true, ..QueueLoad::new(1, size) });
        let limit = self.side_queue_limit(slot, load)?;
        if self.receivers.isolation(link).is_none_or(|isolation| isolation.direction != Direction::Within) {
            return Some(limit);
        }
        let (limits, held) = (self.limits(QueueName::Session(link)), self.size_with_sent(slot));
        let own = load.over(Limit::SessionQueue, held, (limits.messages, limits.bytes));
        own.or_else(|| self.over_budget(load, 0)).map(|excess| excess.limit)
    }

    /// The limit at which a link takes no further message of this tenant, while it takes those of the others.
    pub(crate) fn link_limit(&self, link: SessionSlot, tenant: &Tenant) -> Option<Limit> {
        let isolation = self.receivers.isolation(link)?;
        let side = self
            .receivers
            .used_side_queue(link, &tenant.name)
            .filter(|_| isolation.direction != Direction::In);
        side.and_then(|side| self.side_queue_limit(side, QueueLoad::new(1, 1))).or_else(|| {
            let quota = self.stored_quota(tenant.id).filter(|_| isolation.is_on)?;
            let letters = self.dead_letters_of(link)?;
            let limits = self.limits(QueueName::Session(letters));
            // A queue that drops or expires its dead letters bounds itself.
            let keeps_all = limits.when_full == WhenQueueFull::Keep && limits.age == NEVER;
            (keeps_all && self.dead_letter_bytes(letters, tenant.id) >= quota).then_some(Limit::TenantStorage)
        })
    }

    /// Whether this is a side queue whose messages come from its link's queue. Those of another system are judged as they enter it.
    pub(crate) fn is_moved_to(&self, side: SessionSlot) -> bool {
        let link = self.receivers.link_of(side);
        link != side
            && !self.cluster.replays(OldRule::BeforeMoves)
            && self.receivers.isolation(link).is_some_and(|isolation| isolation.direction != Direction::In)
    }

    /// The side queue of a tenant, if it is full and its link's rule drops messages.
    pub(crate) fn dropping_side_queue(&self, link: SessionSlot, tenant: &Tenant) -> Option<SessionSlot> {
        if self.queue_limits(link).when_full == WhenQueueFull::Keep
            || mutant!(self.cluster.mutants, SideQueueUnbounded)
        {
            return None;
        }
        let side =
            self.receivers.used_side_queue(link, &tenant.name).filter(|side| self.is_moved_to(*side))?;
        self.excess_aside(&self.receivers.queue_rules, side, QueueLoad::new(1, 1)).map(|_| side)
    }

    /// By how much `load` would exceed a side queue whose rule drops messages.
    ///
    /// A side queue has the limits of its link. Beyond its tenant's quota it borrows the link's room, and is full only when the link would
    /// be without any side queue. So a quota costs no message that `--order link` would keep.
    pub(crate) fn excess_aside(
        &self,
        rules: &QueueRules,
        side: SessionSlot,
        load: QueueLoad,
    ) -> Option<Excess> {
        let link = self.receivers.link_of(side);
        let limits = self.limits_by(rules, QueueName::Session(link));
        let (own, most) = (self.size_charged_to(QueueName::Session(side)), (limits.messages, limits.bytes));
        if own.messages == 0 {
            return None;
        }
        load.over(Limit::SessionQueue, own, most).or_else(|| {
            let beyond_quota =
                load.over(Limit::TenantStorage, own, (u64::MAX, self.quota_of_side_queue(side)?))?;
            if mutant!(self.cluster.mutants, QuotaDropsBesideRoom) {
                return Some(beyond_quota);
            }
            let sides = self.receivers.side_queues(self.receivers.sessions.get(link)?.name());
            let all = sides
                .map(|(_, slot, _)| slot)
                .chain([link])
                .map(|slot| self.size_charged_to(QueueName::Session(slot)));
            load.over(Limit::TenantStorage, all.fold(Amount::default(), Amount::plus), most)
        })
    }

    /// The limit of its own that keeps a moved message out of a link's queue or its dead letters. An empty queue takes any message.
    pub(crate) fn limit_of_move(&self, to: SessionSlot, size: u32) -> Option<Limit> {
        let (waiting, limits) = (self.size_charged_to(QueueName::Session(to)), self.queue_limits(to));
        let excess =
            QueueLoad::new(1, size).over(Limit::SessionQueue, waiting, (limits.messages, limits.bytes))?;
        (waiting.messages > 0).then_some(excess.limit)
    }

    /// Whether the budget has room for one more dead letter. A link whose queue fills the budget must be able to set its first message
    /// aside, or it would never free any space.
    pub(crate) fn has_budget_for_dead_letter(&self, letters: SessionSlot, size: u32) -> bool {
        self.is_within_reserve(letters)
            || self
                .over_budget(
                    QueueLoad::new(1, size),
                    self.size_charged_to(QueueName::Session(letters)).weight() / LEFT_FOR_OTHERS,
                )
                .is_none()
    }

    pub(crate) fn is_within_reserve(&self, letters: SessionSlot) -> bool {
        self.size_charged_to(QueueName::Session(letters)).weight()
            <= self.budget_usage().budget.unwrap_or(0) / DEAD_LETTER_BUDGET_DIVISOR
    }

    /// Whether a link's queue surely has room for its oldest `count` dead letters.
    #[must_use]
    pub fn has_room_for_retry(&self, link: SessionSlot, count: u64) -> bool {
        let letters =
            self.dead_letters_of(link).map(|letters| self.size_with_sent(letters)).unwrap_or_default();
        let all = self
            .size_charged_to(QueueName::Session(link))
            .plus(Amount { messages: letters.messages.min(count), ..letters });
        let limits = self.queue_limits(link);
        all.messages <= limits.messages && all.bytes <= limits.bytes
    }

    pub(crate) fn dead_letters_of(&self, link: SessionSlot) -> Option<SessionSlot> {
        let name = dead_letter_queue_name(self.receivers.sessions.get(link)?.name());
        self.receivers.links.get(name.as_bytes()).copied()
    }

    /// The bytes of a tenant in the queue of dead letters `letters`. After a retry of only some, it is an upper bound.
    pub(crate) fn dead_letter_bytes(&self, letters: SessionSlot, tenant: TenantId) -> u64 {
        let own = self.tally(letters, &TALLY_NOTES.key(tenant.0));
        let kept = self.receivers.sessions.get(letters).map_or(0, |session| session.waiting());
        let gone = self.tally(letters, &TOTAL_NOTE).last.saturating_sub(kept);
        if own.last <= gone {
            0
        } else {
            own.weight.min(self.size_charged_to(QueueName::Session(letters)).weight())
        }
    }

    /// The tenants that have a tally in this queue of dead letters.
    pub(crate) fn tenants_with_dead_letters(&self, letters: SessionSlot) -> impl Iterator<Item = TenantId> {
        self.receivers.notes.family(letters, &TALLY_NOTES).filter_map(|(id, _)| id.parse().ok().map(TenantId))
    }

    /// The notes that count one more dead letter of `size` bytes. Call this before it is queued.
    pub(crate) fn count_dead_letter(
        &self,
        letters: SessionSlot,
        tenant: TenantId,
        size: u32,
    ) -> [LinkNote; 2] {
        let last = self.tally(letters, &TOTAL_NOTE).last + 1;
        let weight = self.dead_letter_bytes(letters, tenant) + weight(1, size.into());
        [TALLY_NOTES.key(tenant.0).note(&Tally { last, weight }), TOTAL_NOTE.note(&Tally { last, weight: 0 })]
    }

    fn tally(&self, letters: SessionSlot, key: &NoteKey<Tally>) -> Tally {
        self.receivers.notes.value(letters, key).unwrap_or_default()
    }
}
