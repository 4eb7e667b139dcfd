//! Indexes and totals over all sessions. They are updated by comparing a few properties of a session before and after each change.

use alloc::collections::{BTreeMap, BTreeSet};

use crate::receivers::groups::consumers::ConsumerState;
use crate::receivers::queue::size_class;
use crate::receivers::session::Session;
use crate::receivers::sessions::consumer_state;
use crate::receivers::sessions::tenants::{Contribution, SessionCounts, TenantSessions};
use crate::stores::user_usage::{ANONYMOUS, UserUsage, Users};
use crate::values::amount::{Amount, weight_class};
use crate::values::collections::index::{replace, reschedule, set_membership};
use crate::values::connection_id::{ConnectionId, Origin};
use crate::values::digest::length;
use crate::values::faults::{FaultKind, Faults};
use crate::values::receiver::{ReceiverKind, SessionSlot};
use crate::values::tenant::TenantId;
use crate::values::timestamp::{LogIndex, Timestamp};

/// Sums over all sessions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Totals {
    pub(crate) queued: u64,
    pub(crate) queued_bytes: u64,
    /// The part of `queued_bytes` in sessions that are deleted but not yet released.
    pub(crate) ended_bytes: u64,
    pub(crate) on_disk: Amount,
    pub(crate) waiting: u64,
    pub(crate) inflight: u64,
    /// The part of `inflight` in sessions that have a connection.
    pub(crate) connected_inflight: u64,
    pub(crate) unreleased: u64,
    pub(crate) subscriptions: u64,
    pub(crate) shared: u64,
    pub(crate) wills: u64,
    pub(crate) replays: u64,
    /// The number of stream messages that have been read from disk but not sent to their readers yet.
    pub(crate) read_ahead: u64,
}

/// The properties of a session that the indexes and totals depend on. The default value represents a session that does not exist.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct IndexedProperties {
    connection: Option<ConnectionId>,
    expires_at: Option<Timestamp>,
    pub(super) ending: bool,
    unpumped: bool,
    needs_refill: bool,
    is_reading: bool,
    is_stuck: bool,
    size_class: u32,
    will_due_at: Option<Timestamp>,
    consumer_away_since: Option<Timestamp>,
    /// The session's state as a consumer of shared subscriptions. `None` if the session has ended.
    pub(super) consumer_state: Option<ConsumerState>,
    user: u64,
    tenant: Option<TenantId>,
    is_link: bool,
    has_new_jobs: bool,
    totals: Totals,
}

impl IndexedProperties {
    #[inline]
    pub(super) fn of(session: &Session) -> Self {
        let outbound = &session.outbound;
        Self {
            connection: session.connection,
            expires_at: session.expires_at,
            ending: session.ending,
            unpumped: session.unpumped,
            needs_refill: session.needs_refill(),
            is_stuck: session.connection.is_some() && outbound.is_window_full_of_resumed_qos2(),
            is_reading: session.reading_to_refill().is_some(),
            size_class: if session.ending {
                0
            } else {
                size_class(outbound.queue(), session.reader_window() > 0)
            },
            will_due_at: session.will.as_ref().and_then(|will| will.due_at),
            consumer_away_since: session.consumer_away_since(),
            consumer_state: (!session.ending).then(|| consumer_state(session)),
            user: session.user,
            tenant: session.login.tenant,
            is_link: session.link.is_some(),
            has_new_jobs: session.link.is_some()
                && !outbound.queue().is_empty()
                && session.kind() == ReceiverKind::WorkQueue,
            totals: Totals {
                queued: outbound.queue().len(),
                queued_bytes: outbound.queue().bytes(),
                ended_bytes: if session.ending { outbound.queue().bytes() } else { 0 },
                on_disk: outbound.queue().on_disk(),
                waiting: session.waiting(),
                inflight: length(outbound.inflight().len()),
                connected_inflight: session.connection.map_or(0, |_| length(outbound.inflight().len())),
                unreleased: u64::from(session.inbound.len()),
                subscriptions: length(session.filters.len()),
                shared: u64::from(session.filters.shared_len()),
                wills: u64::from(session.will.is_some()),
                replays: length(outbound.replays().len()),
                read_ahead: outbound.read_ahead(),
            },
        }
    }

    /// The usage that is charged to the session's user. An ended session is not charged.
    fn usage(&self) -> UserUsage {
        if self.consumer_state.is_none() {
            return UserUsage::default();
        }
        let queued = Amount { messages: self.totals.queued, bytes: self.totals.queued_bytes };
        UserUsage::of_session(queued, self.connection.is_some())
    }

    /// The usage that is charged to the session's tenant. The sizes of streams and work queues are left out, because `Ledger` adds them.
    fn contribution(&self) -> Contribution {
        let usage = if self.is_link { UserUsage::default() } else { self.usage() };
        let UserUsage { sessions, connections, queued, .. } = usage;
        Contribution {
            counts: SessionCounts {
                slots: self.tenant.is_some().into(),
                sessions,
                connections,
                subscriptions: sessions * self.totals.subscriptions,
            },
            // Index even the short queues of connected clients, which the cluster-wide size index omits. Otherwise nothing would ever be
            // evicted from a tenant with many stalled readers.
            queue: (queued, weight_class(queued.weight())),
            is_collector: self.is_link && !self.ending,
        }
    }

    /// The session's key among the offline sessions of users.
    fn offline_key(&self, slot: SessionSlot) -> Option<(u64, SessionSlot)> {
        if self.connection.is_some() || self.ending || self.user == ANONYMOUS {
            return None;
        }
        Some((self.user, slot))
    }

    /// The session's key in the index that finds a user's largest queues for eviction. `None` if the session is anonymous, or its queue is
    /// too small to be indexed.
    fn user_size(&self, slot: SessionSlot) -> Option<(u64, bool, u32, SessionSlot)> {
        (self.size_class > 0 && self.user != ANONYMOUS).then_some((
            self.user,
            self.connection.is_some(),
            self.size_class,
            slot,
        ))
    }
}

/// Indexes of the sessions by connection, deadline, size and pending background work.
#[derive(Clone, Debug, Default)]
pub(crate) struct Indexes {
    attached: BTreeMap<ConnectionId, SessionSlot>,
    /// The connected sessions, by the hash of their user name.
    connected: BTreeSet<(u64, SessionSlot)>,
    /// The other sessions that have not ended, by the hash of their user name.
    offline: BTreeSet<(u64, SessionSlot)>,
    pub(crate) deadlines: BTreeSet<(Timestamp, SessionSlot)>,
    wills: BTreeSet<(Timestamp, SessionSlot)>,
    consumers_away: BTreeSet<(Timestamp, SessionSlot)>,
    ending: BTreeSet<SessionSlot>,
    unpumped: BTreeSet<SessionSlot>,
    pub(crate) needing_refill: BTreeSet<SessionSlot>,
    reading: BTreeSet<SessionSlot>,
    /// The work queues whose input queue is not empty.
    pub(crate) with_new_jobs: BTreeSet<SessionSlot>,
    stuck: BTreeSet<SessionSlot>,
    by_size: BTreeSet<(u32, SessionSlot)>,
    /// Sessions ordered by user, by whether they are connected, and by size.
    by_user_and_size: BTreeSet<(u64, bool, u32, SessionSlot)>,
    users: Users,
    tenants: TenantSessions,
    queued_for_links: Amount,
    pub(super) totals: Totals,
}

impl Indexes {
    /// Call this after each change of a session. `exists` is false after its removal.
    #[inline]
    pub(super) fn follow_queue(&mut self, slot: SessionSlot, session: &Session, exists: bool) {
        if let Some(tenant) = session.login.tenant {
            self.tenants.copies.follow(
                tenant,
                slot,
                (exists && !session.ending).then(|| session.outbound.queue()),
            );
        }
    }

    /// The slot of the session that this connection uses, if any.
    pub(crate) fn owned_by(&self, connection: ConnectionId) -> Option<SessionSlot> {
        self.attached.get(&connection).copied()
    }

    /// The first session whose connection belongs to the node process `origin`. Used to disconnect the sessions of a node that has died or
    /// restarted.
    pub(crate) fn first_of_boot(&self, origin: Origin) -> Option<SessionSlot> {
        let of = |serial| ConnectionId { node: origin.node, boot: origin.boot, serial };
        let mut owned = self.attached.range(of(0)..=of(u64::MAX));
        owned.next().map(|(_, slot)| *slot)
    }

    /// The first connected session of a user, at slot `from` or later.
    pub(crate) fn connected_of(&self, user: u64, from: SessionSlot) -> Option<SessionSlot> {
        self.connected.range((user, from)..=(user, SessionSlot(u32::MAX))).next().map(|(_, slot)| *slot)
    }

    /// The sessions of a user, connected or not, from slot `from` on. Anonymous clients are not indexed.
    pub(crate) fn of_user(&self, user: u64, from: SessionSlot) -> impl Iterator<Item = SessionSlot> {
        let first = move |from| {
            let own = (user, from)..=(user, SessionSlot(u32::MAX));
            let both = [&self.connected, &self.offline].map(|index| index.range(own.clone()).next());
            both.into_iter().flatten().map(|(_, slot)| *slot).min()
        };
        core::iter::successors(first(from), move |last| first(SessionSlot(last.0 + 1)))
    }

    /// The session that expires first.
    pub(crate) fn first_deadline(&self) -> Option<(Timestamp, SessionSlot)> {
        self.deadlines.first().copied()
    }

    /// The session whose delayed will is due first.
    pub(crate) fn first_will(&self) -> Option<(Timestamp, SessionSlot)> {
        self.wills.first().copied()
    }

    /// The consumer that has been offline longest with unacknowledged messages of a shared group, and when it disconnected.
    pub(crate) fn first_consumer_away(&self) -> Option<(Timestamp, SessionSlot)> {
        self.consumers_away.first().copied()
    }

    pub(crate) fn first_ending(&self) -> Option<SessionSlot> {
        self.ending.first().copied()
    }

    pub(crate) fn first_unpumped(&self) -> Option<SessionSlot> {
        self.unpumped.first().copied()
    }

    /// Chooses which of the sessions with pending sends is served in this log entry. Multiplying the log index by the golden ratio spreads
    /// the choices evenly over the slots, without storing whose turn is next.
    pub(crate) fn unpumped_at(&self, index: LogIndex) -> Option<SessionSlot> {
        let (first, last) = (self.unpumped.first()?.0, self.unpumped.last()?.0);
        let fraction = index.0.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32;
        // A point is picked in the range of slots, and the next waiting session wins. So a session's chance is proportional to the gap
        // before its slot. The first session has no such gap, so add one of average size for it.
        let span = u64::from(last - first);
        let circle = span + span / (length(self.unpumped.len()) - 1).max(1);
        let from =
            first.saturating_add(u32::try_from(fraction.saturating_mul(circle) >> 32).unwrap_or(u32::MAX));
        self.unpumped.range(SessionSlot(from)..).next().copied().or(Some(SessionSlot(first)))
    }

    /// The sessions whose queues need to be refilled from disk.
    pub(crate) fn needing_refill(&self) -> &BTreeSet<SessionSlot> {
        &self.needing_refill
    }

    /// The sessions that need stored messages of a stream to be read from disk.
    pub(crate) fn reading(&self) -> &BTreeSet<SessionSlot> {
        &self.reading
    }

    /// The connected sessions whose send windows are filled by QoS 2 handshakes from earlier connections.
    pub(crate) fn stuck(&self) -> &BTreeSet<SessionSlot> {
        &self.stuck
    }

    /// The sessions ordered by the rough size of their queues, to find the largest for eviction.
    pub(crate) fn by_size(&self) -> &BTreeSet<(u32, SessionSlot)> {
        &self.by_size
    }

    /// A user's connected or offline sessions, as `is_connected` selects, with the largest queue first.
    pub(crate) fn of_user_by_size(&self, user: u64, is_connected: bool) -> impl Iterator<Item = SessionSlot> {
        let all =
            (user, is_connected, 0, SessionSlot(0))..=(user, is_connected, u32::MAX, SessionSlot(u32::MAX));
        self.by_user_and_size.range(all).rev().map(|(.., slot)| *slot)
    }

    /// The number of connected sessions.
    pub(crate) fn attached(&self) -> usize {
        self.attached.len()
    }

    /// The number of ended sessions whose content is not released yet.
    pub(crate) fn ending(&self) -> usize {
        self.ending.len()
    }

    /// The usage of each user.
    pub(crate) fn users(&self) -> &Users {
        &self.users
    }

    /// The queued messages of links and work queues.
    pub(crate) fn queued_for_links(&self) -> Amount {
        self.queued_for_links
    }

    pub(crate) fn tenants(&self) -> &TenantSessions {
        &self.tenants
    }

    pub(crate) fn totals(&self) -> Totals {
        self.totals
    }

    pub(crate) fn owners(&self) -> &BTreeMap<ConnectionId, SessionSlot> {
        &self.attached
    }

    pub(crate) fn deadlines(&self) -> &BTreeSet<(Timestamp, SessionSlot)> {
        &self.deadlines
    }

    pub(crate) fn wills(&self) -> &BTreeSet<(Timestamp, SessionSlot)> {
        &self.wills
    }

    /// The sessions that need background work: first the ended sessions to release, then the sessions with pending sends.
    pub(crate) fn marked(&self) -> (&BTreeSet<SessionSlot>, &BTreeSet<SessionSlot>) {
        (&self.ending, &self.unpumped)
    }

    /// Updates all indexes and totals after one session has changed.
    pub(super) fn update(
        &mut self,
        slot: SessionSlot,
        before: IndexedProperties,
        after: IndexedProperties,
        faults: &mut Faults,
    ) {
        if before.connection != after.connection {
            if let Some(connection) = before.connection {
                faults.expect(self.attached.remove(&connection), FaultKind::Index);
            }
            if let Some(connection) = after.connection {
                let other = self.attached.insert(connection, slot);
                faults.require(other.is_none(), FaultKind::Index);
            }
        }
        let is_connected =
            |properties: &IndexedProperties| properties.connection.is_some() && properties.user != ANONYMOUS;
        replace(
            &mut self.connected,
            [before, after].map(|properties| is_connected(&properties).then_some((properties.user, slot))),
        );
        replace(&mut self.offline, [before.offline_key(slot), after.offline_key(slot)]);
        let ends = reschedule(&mut self.deadlines, slot, before.expires_at, after.expires_at);
        let wills = reschedule(&mut self.wills, slot, before.will_due_at, after.will_due_at);
        let away =
            reschedule(&mut self.consumers_away, slot, before.consumer_away_since, after.consumer_away_since);
        faults.require(ends && wills && away, FaultKind::Index);
        set_membership(&mut self.ending, slot, after.ending);
        set_membership(&mut self.unpumped, slot, after.unpumped);
        set_membership(&mut self.needing_refill, slot, after.needs_refill);
        set_membership(&mut self.stuck, slot, after.is_stuck);
        set_membership(&mut self.reading, slot, after.is_reading);
        replace(
            &mut self.with_new_jobs,
            [before.has_new_jobs, after.has_new_jobs].map(|has| has.then_some(slot)),
        );
        let sizes = [before, after]
            .map(|properties| (properties.size_class > 0).then_some((properties.size_class, slot)));
        replace(&mut self.by_size, sizes);
        replace(&mut self.by_user_and_size, [before.user_size(slot), after.user_size(slot)]);
        if before.user == after.user {
            self.users.update(after.user, before.usage(), after.usage());
        } else {
            // The session was added or removed, or a user has claimed an imported session.
            self.users.update(before.user, before.usage(), UserUsage::default());
            self.users.update(after.user, UserUsage::default(), after.usage());
        }
        if before.is_link || after.is_link {
            let of_link =
                |one: &IndexedProperties| if one.is_link { one.usage().queued } else { Amount::default() };
            self.queued_for_links.replace_part(of_link(&before), of_link(&after));
        }
        // A session never changes its tenant.
        if let Some(tenant) = before.tenant.or(after.tenant) {
            let both = [before.contribution(), after.contribution()];
            self.tenants.update(tenant, slot, both);
            if both[0].counts != both[1].counts || before.user != after.user {
                for user in [before.user, after.user] {
                    self.tenants.update_user(tenant, user, self.users.of(user).sessions > 0);
                }
            }
        }
        let totals = &mut self.totals;
        totals.queued = totals.queued + after.totals.queued - before.totals.queued;
        totals.queued_bytes = totals.queued_bytes + after.totals.queued_bytes - before.totals.queued_bytes;
        totals.ended_bytes = totals.ended_bytes + after.totals.ended_bytes - before.totals.ended_bytes;
        totals.on_disk.replace_part(before.totals.on_disk, after.totals.on_disk);
        totals.waiting = totals.waiting + after.totals.waiting - before.totals.waiting;
        totals.inflight = totals.inflight + after.totals.inflight - before.totals.inflight;
        totals.connected_inflight =
            totals.connected_inflight + after.totals.connected_inflight - before.totals.connected_inflight;
        totals.unreleased = totals.unreleased + after.totals.unreleased - before.totals.unreleased;
        totals.subscriptions =
            totals.subscriptions + after.totals.subscriptions - before.totals.subscriptions;
        totals.shared = totals.shared + after.totals.shared - before.totals.shared;
        totals.replays = totals.replays + after.totals.replays - before.totals.replays;
        totals.read_ahead = totals.read_ahead + after.totals.read_ahead - before.totals.read_ahead;
        totals.wills = totals.wills + after.totals.wills - before.totals.wills;
    }
}
