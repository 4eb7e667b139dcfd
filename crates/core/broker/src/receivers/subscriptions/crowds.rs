//! A *crowd* is the set of subscribers of a filter that has many subscribers. The offline sessions of a crowd are stored separately, so
//! that a QoS 0 message can skip them all at once.
//!
//! The messages that these sessions miss are counted once per filter, not per session. When a client disconnects, its session records the
//! sum of its filters' counters. The later growth of that sum is the number of messages that the session has missed.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use quartet_packet::QoS;

use crate::receivers::subscriptions::{NodeIndex, ROOT};
use crate::values::digest::{DigestHasher, DigestKind};
use crate::values::receiver::SessionSlot;
use crate::values::subscription::Subscription;

/// Once a filter has this many subscribers, its offline sessions are stored separately, so that a QoS 0 message can skip them all at once.
/// Visiting fewer sessions costs less than handling the message itself.
pub(super) const CROWD: usize = 64;

/// The maximum number of filters that count missed messages once for all their offline subscribers. It is bounded because each checkpoint
/// writes all counters. For further filters, each offline session is visited and counts its missed messages itself.
const MAX_COUNTED_FILTERS: usize = 16_384;

/// Identifies a filter with many subscribers: the trie node at which the filter ends, and whether a `#` follows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct CrowdId(pub(super) NodeIndex, pub(super) bool);

/// The number of messages that offline subscribers have missed, by the hash of their filter. The first counter is for subscribers with QoS
/// 0, the second for subscribers with QoS 1 or 2.
pub(crate) type MissedByCrowds = BTreeMap<u64, [u64; 2]>;

/// The sessions that subscribe to one filter, each with its subscription options.
type Members = BTreeMap<SessionSlot, Subscription>;

#[derive(Clone, Debug)]
struct Crowd {
    /// The hash of the filter.
    filter: u64,
    /// The offline subscribers: index 0 has those with QoS 0, index 1 those with QoS 1 or 2.
    offline: [Members; 2],
}

/// The offline sessions of all filters with many subscribers, kept apart so that QoS 0 messages can skip them at once. Only `missed` is
/// replicated state. The rest can differ between nodes: a filter that has lost subscribers stays here on a running node, but may be left
/// out when the state is loaded.
#[derive(Clone, Debug, Default)]
pub(crate) struct Crowds {
    by_id: BTreeMap<CrowdId, Crowd>,
    by_session: BTreeSet<(SessionSlot, CrowdId)>,
    /// Whether each session is offline, indexed by its slot.
    is_offline: Vec<bool>,
    pub(crate) missed: MissedByCrowds,
}

/// Offline subscribers are kept in two sets: first those with QoS 0, then those with QoS 1 or 2. Returns how many sets miss a message with
/// this QoS: both miss a QoS 0 message, and only the first misses others.
fn kinds_that_miss(qos: QoS) -> usize {
    if qos == QoS::AtMostOnce { 2 } else { 1 }
}

impl Crowds {
    pub(crate) fn is_offline(&self, session: SessionSlot) -> bool {
        self.is_offline.get(session.index()) == Some(&true)
    }

    /// Records whether a session is offline. Returns true if the value has changed.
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

    /// Adds a session to a filter with many subscribers. Returns true if the session is offline: then the subscription is stored here, and
    /// the caller must not store it.
    pub(super) fn join(&mut self, id: CrowdId, session: SessionSlot, subscription: Subscription) -> bool {
        self.by_session.insert((session, id));
        let (is_offline, kind) =
            (self.is_offline(session), usize::from(subscription.options.qos > QoS::AtMostOnce));
        let crowd = self.by_id.get_mut(&id).filter(|_| is_offline);
        crowd.map(|crowd| crowd.offline[kind].insert(session, subscription)).is_some()
    }

    /// Removes a session from a filter with many subscribers. Returns its subscription if that was stored here because the session is
    /// offline.
    pub(super) fn leave(&mut self, id: CrowdId, session: SessionSlot) -> Option<Subscription> {
        self.by_session.remove(&(session, id));
        self.by_id.get_mut(&id)?.offline.iter_mut().find_map(|members| members.remove(&session))
    }

    pub(super) fn of(&self, session: SessionSlot) -> impl Iterator<Item = CrowdId> {
        let all = self.by_session.range((session, CrowdId(ROOT, false))..);
        all.map_while(move |(other, id)| (*other == session).then_some(*id))
    }

    /// The offline sessions of a filter with many subscribers, in two sets: subscribed at QoS 0, and at QoS 1 or 2.
    pub(crate) fn offline(&self, id: CrowdId) -> &[Members] {
        self.by_id.get(&id).map_or(&[], |crowd| &crowd.offline)
    }

    /// Splits a popular filter's offline subscribers for a message with this QoS. The first part would get it at QoS 0, and is skipped as a
    /// whole. The second part must be visited one by one.
    pub(crate) fn split(&self, id: CrowdId, qos: QoS) -> (&[Members], &[Members]) {
        let Some(Crowd { filter, offline }) = self.by_id.get(&id) else { return (&[], &[]) };
        let (skipped, visited) = offline.split_at(kinds_that_miss(qos));
        let can_count = self.missed.len() < MAX_COUNTED_FILTERS || self.missed.contains_key(filter);
        if can_count && count(skipped) >= CROWD { (skipped, visited) } else { (&[], offline) }
    }

    /// Counts a message with this QoS as missed, once for all the offline subscribers of a filter that it has skipped.
    pub(crate) fn miss(&mut self, id: CrowdId, qos: QoS) {
        if let Some(crowd) = self.by_id.get(&id) {
            let counts = self.missed.entry(crowd.filter).or_default();
            counts[..kinds_that_miss(qos)].iter_mut().for_each(|count| *count += 1);
        }
    }

    /// The sum of the missed-message counters of an offline session's filters. Its growth since the disconnect is the number of messages
    /// that the session has missed through them.
    pub(crate) fn missed_by(&self, session: SessionSlot) -> u64 {
        let of_crowd = |id| {
            let crowd = self.by_id.get(&id)?;
            let counts = self.missed.get(&crowd.filter)?;
            Some(counts[crowd.offline.iter().position(|members| members.contains_key(&session))?])
        };
        self.of(session).filter_map(of_crowd).sum()
    }

    /// The hash of the missed-message counters. It is 0 if there are none, so that older releases get the same digest.
    pub(crate) fn digest(&self) -> u64 {
        let Self { by_id: _, by_session: _, is_offline: _, missed } = self;
        missed.iter().fold(0, |digest, (filter, [at_qos0, above])| {
            digest
                ^ DigestHasher::new(DigestKind::Subscription)
                    .word(*filter)
                    .word(*at_qos0)
                    .word(*above)
                    .finish()
        })
    }
}

/// The total number of sessions in these sets.
pub(crate) fn count(members: &[Members]) -> usize {
    members.iter().map(Members::len).sum()
}
