//! A *crowd* is the subscribers of a filter that has many. Its offline sessions are kept apart, so a QoS 0 message does not visit them.
//!
//! What they miss is counted once for the filter. A session notes the sum of its filters' counts when its client leaves, and has missed
//! what that sum has grown by.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use quartet_packet::QoS;

use crate::receivers::subscriptions::{NodeIndex, ROOT};
use crate::values::digest::{DigestHasher, DigestKind};
use crate::values::receiver::SessionSlot;
use crate::values::subscription::Subscription;

/// So many subscribers are a crowd. Fewer cost less than the message itself.
pub(super) const CROWD: usize = 64;

/// Most filters with counts, since each checkpoint writes them all. For further ones each session is visited and counted.
const MOST_COUNTED: usize = 16_384;

/// Where a filter ends in the trie, and whether a `#` follows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct CrowdId(pub(super) NodeIndex, pub(super) bool);

/// The messages that offline subscribers have missed, by the hash of their filter: those with QoS 0, and those with a higher one.
pub type MissedByCrowds = BTreeMap<u64, [u64; 2]>;

/// Sessions with their subscriptions of one filter.
type Members = BTreeMap<SessionSlot, Subscription>;

#[derive(Clone, Debug)]
struct Crowd {
    /// The hash of the filter.
    filter: u64,
    /// The offline subscribers with QoS 0, and those with a higher one.
    offline: [Members; 2],
}

/// All crowds. Only `missed` is part of the state: whether a small crowd exists depends on when the state was loaded.
#[derive(Clone, Debug, Default)]
pub(crate) struct Crowds {
    by_id: BTreeMap<CrowdId, Crowd>,
    by_session: BTreeSet<(SessionSlot, CrowdId)>,
    /// By slot.
    is_offline: Vec<bool>,
    pub(crate) missed: MissedByCrowds,
}

/// How many of the two kinds of offline subscribers get nothing of a message with this QoS.
fn kinds_that_miss(qos: QoS) -> usize {
    if qos == QoS::AtMostOnce { 2 } else { 1 }
}

impl Crowds {
    pub(crate) fn is_offline(&self, session: SessionSlot) -> bool {
        self.is_offline.get(session.index()) == Some(&true)
    }

    /// Returns whether that is news.
    pub(super) fn set_offline(&mut self, session: SessionSlot, is_offline: bool) -> bool {
        self.is_offline.resize(self.is_offline.len().max(session.index() + 1), false);
        core::mem::replace(&mut self.is_offline[session.index()], is_offline) != is_offline
    }

    pub(super) fn begin(&mut self, id: CrowdId, filter: u64) {
        self.by_id.insert(id, Crowd { filter, offline: Default::default() });
    }

    pub(super) fn end(&mut self, id: CrowdId) {
        self.by_id.remove(&id).and_then(|crowd| self.missed.remove(&crowd.filter));
    }

    /// Adds a member. Returns true if it is offline, so that its subscription is kept here.
    pub(super) fn join(&mut self, id: CrowdId, session: SessionSlot, subscription: Subscription) -> bool {
        self.by_session.insert((session, id));
        let (is_offline, kind) =
            (self.is_offline(session), usize::from(subscription.options.qos > QoS::AtMostOnce));
        let crowd = self.by_id.get_mut(&id).filter(|_| is_offline);
        crowd.map(|crowd| crowd.offline[kind].insert(session, subscription)).is_some()
    }

    /// Removes a member, and returns its subscription if that was kept here.
    pub(super) fn leave(&mut self, id: CrowdId, session: SessionSlot) -> Option<Subscription> {
        self.by_session.remove(&(session, id));
        self.by_id.get_mut(&id)?.offline.iter_mut().find_map(|members| members.remove(&session))
    }

    pub(super) fn of(&self, session: SessionSlot) -> impl Iterator<Item = CrowdId> {
        let all = self.by_session.range((session, CrowdId(ROOT, false))..);
        all.map_while(move |(other, id)| (*other == session).then_some(*id))
    }

    /// The offline members of a crowd.
    pub(crate) fn offline(&self, id: CrowdId) -> &[Members] {
        self.by_id.get(&id).map_or(&[], |crowd| &crowd.offline)
    }

    /// The offline members that a message with this QoS passes over, and those that it has to visit.
    pub(crate) fn split(&self, id: CrowdId, qos: QoS) -> (&[Members], &[Members]) {
        let Some(Crowd { filter, offline }) = self.by_id.get(&id) else { return (&[], &[]) };
        let (passed, visited) = offline.split_at(kinds_that_miss(qos));
        let can_count = self.missed.len() < MOST_COUNTED || self.missed.contains_key(filter);
        if can_count && count(passed) >= CROWD { (passed, visited) } else { (&[], offline) }
    }

    /// Counts a message with this QoS for the members that it has passed over.
    pub(crate) fn miss(&mut self, id: CrowdId, qos: QoS) {
        if let Some(crowd) = self.by_id.get(&id) {
            let counts = self.missed.entry(crowd.filter).or_default();
            counts[..kinds_that_miss(qos)].iter_mut().for_each(|count| *count += 1);
        }
    }

    /// The sum of the counts of an offline session's filters.
    pub(crate) fn missed_by(&self, session: SessionSlot) -> u64 {
        let of_crowd = |id| {
            let crowd = self.by_id.get(&id)?;
            let counts = self.missed.get(&crowd.filter)?;
            Some(counts[crowd.offline.iter().position(|members| members.contains_key(&session))?])
        };
        self.of(session).filter_map(of_crowd).sum()
    }

    /// 0 without counts, so that older releases get the same digest.
    pub(crate) fn digest(&self) -> u64 {
        self.missed.iter().fold(0, |digest, (filter, [at_qos0, above])| {
            digest
                ^ DigestHasher::new(DigestKind::Subscription)
                    .word(*filter)
                    .word(*at_qos0)
                    .word(*above)
                    .finish()
        })
    }
}

/// The number of these members.
pub(crate) fn count(members: &[Members]) -> usize {
    members.iter().map(Members::len).sum()
}
