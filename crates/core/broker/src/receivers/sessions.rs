//! The slab of sessions.
//!
//! A session keeps its slot while it exists. A new one takes the lowest free slot, so that slots depend on the state and not on its
//! history. Each session is behind an `Arc`: a frozen copy of the state only copies pointers, and a session is copied at its first change
//! after that.
//!
//! Changes go through [`Sessions::change`], which compares the session before and after and updates indexes, totals and digest.
//! The two that every message makes have shorter ways: [`Sessions::change_inbound`] and [`Sessions::deliver`].
//! Everything but the slots is derived from the sessions, also the [`Consumers`] of shared subscriptions: filters change only by
//! [`Sessions::subscribe`] and [`Sessions::unsubscribe`].
//!
//! A session's hash is updated when the digest is needed, or when many sessions have changed. So a session that a thousand commands change
//! is hashed once, not a thousand times.

pub(crate) mod ended;
pub(crate) mod indexes;
pub(crate) mod marks;
mod tenants;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;

use quartet_packet::{QoS, TopicFilter, Utf8String};

use crate::receivers::groups::consumers::{ConsumerState, Consumers, RANKED_FILTERS};
use crate::receivers::queue::follow_expiries;
use crate::receivers::queue::on_disk::IN_BACKLOG;
use crate::receivers::session::Session;
use crate::receivers::session::inbound::Inbound;
use crate::receivers::sessions::indexes::{Facets, Indexes};
use crate::receivers::sessions::marks::{FreedSlots, SessionChange, SessionMark, SessionMarks};
use crate::values::collections::index::{first, reschedule};
use crate::values::collections::lazy_box::LazyBox;
use crate::values::connection_id::ConnectionId;
use crate::values::delivery::Delivery;
use crate::values::digest::{DigestHasher, DigestKind};
use crate::values::effect::effects::Effects;
use crate::values::faults::{FaultKind, Faults};
use crate::values::message::MessageHandle;
use crate::values::receiver::{SessionSlot, makes_worker};
use crate::values::subscription::Subscription;
use crate::values::timestamp::Timestamp;

/// Most sessions whose hash may be outdated. Hashing all of them takes a few milliseconds, and a fleet of this size never has to.
const UNSEALED: usize = 16_384;

/// One slot of the slab.
#[derive(Clone, Debug)]
struct Slot {
    session: Arc<Session>,
    /// The session's current hash in the digest.
    element: u64,
    /// Whether that hash is up to date.
    sealed: bool,
    /// Whether the session has had a filter that can make it a worker.
    may_work: bool,
    /// Whether it is in `Sessions::changed_workers`.
    is_listed: bool,
    /// Tracks changes to the session's rows.
    mark: SessionMark,
    /// When the messages of its queue expire, with their places. Not part of the session, which is copied when it changes after a freeze.
    expiries: LazyBox<BTreeSet<(Timestamp, u64)>>,
}

/// All sessions.
#[derive(Clone, Debug, Default)]
pub(crate) struct Sessions {
    slots: Vec<Option<Slot>>,
    free: BTreeSet<SessionSlot>,
    by_client: BTreeMap<Utf8String, SessionSlot>,
    /// When the first message of each queue expires.
    expiries: BTreeSet<(Timestamp, SessionSlot)>,
    consumers: Consumers,
    indexes: Indexes,
    digest: u64,
    /// Sessions whose hash in the digest is outdated. Some may be gone, up to date, or listed twice.
    unsealed: Vec<SessionSlot>,
    /// Each entry empties it.
    changed_workers: Vec<SessionSlot>,
    marks: SessionMarks,
    pub(crate) faults: Faults,
}

impl Sessions {
    pub(crate) fn get(&self, slot: SessionSlot) -> Option<&Session> {
        let slot = self.slots.get(slot.index())?.as_ref()?;
        Some(&slot.session)
    }

    /// The slot of the living session of a client.
    pub(crate) fn find(&self, client_id: &[u8]) -> Option<SessionSlot> {
        self.by_client.get(client_id).copied()
    }

    /// The session in whose queue a message expires first, and when.
    pub(crate) fn first_expiry(&self) -> Option<(Timestamp, SessionSlot)> {
        self.expiries.first().copied()
    }

    /// The number of living sessions.
    pub(crate) fn len(&self) -> usize {
        self.by_client.len()
    }

    pub(crate) fn indexes(&self) -> &Indexes {
        &self.indexes
    }

    /// The consumers of shared subscriptions.
    pub(crate) fn consumers(&self) -> &Consumers {
        &self.consumers
    }

    /// The messages that a session has in flight, if another one may be begun at once.
    pub(crate) fn load(&self, slot: SessionSlot) -> Option<u64> {
        self.get(slot)?.outbound.load()
    }

    /// The sessions that may be workers of a queue, and that have changed.
    pub(crate) fn changed_workers(&self) -> &[SessionSlot] {
        &self.changed_workers
    }

    /// Empties the list of [`changed_workers`](Self::changed_workers).
    pub(crate) fn forget_changed_workers(&mut self) {
        for slot in self.changed_workers.drain(..) {
            if let Some(Some(held)) = self.slots.get_mut(slot.index()) {
                held.is_listed = false;
            }
        }
    }

    /// See [`Consumers::deny`].
    pub(crate) fn deny_consumer(&mut self, filter: &TopicFilter, slot: SessionSlot, rights: u64) {
        if let Some(consumer_state) = self.get(slot).map(consumer_state) {
            self.consumers.deny(filter, slot, consumer_state, rights);
        }
    }

    pub(crate) fn digest(&self) -> u64 {
        let mut unsealed = self.unsealed.clone();
        unsealed.sort_unstable();
        unsealed.dedup();
        unsealed.into_iter().fold(self.digest, |digest, slot| match self.slots.get(slot.index()) {
            Some(Some(held)) => digest ^ held.element ^ element(slot, held.session.digest()),
            Some(None) | None => digest,
        })
    }

    /// Puts a session into the lowest free slot.
    pub(crate) fn insert(&mut self, session: Session) -> SessionSlot {
        let slot = self.free.pop_first().unwrap_or_else(|| {
            let slot = slot_at(self.slots.len());
            self.slots.push(None);
            slot
        });
        let mut mark = SessionMark::default();
        self.marks.created(slot, &mut mark);
        self.put(slot, Arc::new(session), mark);
        slot
    }

    /// Restores a session in its slot; false if the slot is taken, or its client has another session.
    pub(crate) fn restore(&mut self, slot: SessionSlot, session: Arc<Session>) -> bool {
        let twice = !session.ending && self.by_client.contains_key(&session.client_id);
        if twice || self.get(slot).is_some() {
            return false;
        }
        while self.slots.len() <= slot.index() {
            self.free.insert(slot_at(self.slots.len()));
            self.slots.push(None);
        }
        self.free.remove(&slot);
        let mark = SessionMark::written(&session);
        self.put(slot, session, mark);
        true
    }

    /// Changes the session in this slot, and everything derived from it. It must exist: if the slot comes from outside, check it with
    /// [`get`](Self::get) or the [fence](crate::broker::Broker::admits) first.
    #[track_caller]
    pub(crate) fn change<R>(
        &mut self,
        slot: SessionSlot,
        change: impl FnOnce(&mut Session) -> R,
    ) -> Option<R> {
        self.mark_changed(slot)?;
        let held = self.slots.get_mut(slot.index())?.as_mut()?;
        let session = Arc::make_mut(&mut held.session);
        let before = Facets::of(session);
        let result = change(session);
        let after = Facets::of(session);
        let expiries = session.outbound.take_expiries();
        if !expiries.is_empty() {
            let before = first(&held.expiries);
            let followed = follow_expiries(&mut held.expiries, expiries);
            held.expiries.shrink();
            let moved = reschedule(&mut self.expiries, slot, before, first(&held.expiries));
            self.faults.require(followed && moved, FaultKind::Index);
        }
        if session.connection.is_none() {
            session.shrink();
        }
        if !session.outbound.faults.is_empty() {
            self.faults.add(&session.outbound.faults.take());
        }
        if before != after {
            let ended = (after.ending && !before.ending).then(|| session.client_id.clone());
            if before.consumer_state != after.consumer_state {
                for (filter, subscription) in session.filters.shared() {
                    if let Some(consumer_state) = before.consumer_state {
                        let left = self.consumers.leave(filter, slot, subscription, consumer_state);
                        self.faults.require(left, FaultKind::Group);
                    }
                    if let Some(consumer_state) = after.consumer_state {
                        self.consumers.join(filter, slot, subscription, consumer_state);
                    }
                }
            }
            self.indexes.follow(slot, before, after, &mut self.faults);
            if let Some(client_id) = ended {
                self.faults.expect(self.by_client.remove(&client_id), FaultKind::Index);
            }
        }
        Some(result)
    }

    /// Like [`change`](Self::change), for the receiving side alone. No index depends on it.
    #[track_caller]
    pub(crate) fn change_inbound<R>(
        &mut self,
        slot: SessionSlot,
        change: impl FnOnce(&mut Inbound) -> R,
    ) -> Option<R> {
        let inbound = &mut Arc::make_mut(self.mark_changed(slot)?).inbound;
        let before = inbound.len();
        let result = change(inbound);
        let after = inbound.len();
        self.indexes.totals.unreleased =
            self.indexes.totals.unreleased + u64::from(after) - u64::from(before);
        Some(result)
    }

    /// Sends a message to a session's client, or queues it.
    pub(crate) fn deliver(
        &mut self,
        slot: SessionSlot,
        delivery: Delivery,
        to: Option<ConnectionId>,
        now: Timestamp,
        effects: &mut Effects,
    ) {
        // A message that is sent at once changes no index, except for the load of a group's consumer.
        let changes_no_index =
            |session: &Session| session.outbound.sends_at_once() && session.filters.shared_len() == 0;
        if let Some(to) = to
            && delivery.qos > QoS::AtMostOnce
            && self.get(slot).is_some_and(changes_no_index)
            && let Some(session) = self.mark_changed(slot)
        {
            // A fault stays in the session until its next change.
            Arc::make_mut(session).outbound.begin(delivery, None, to, now, effects);
            self.indexes.totals.inflight += 1;
            self.indexes.totals.waiting += 1;
        } else {
            self.change(slot, |session| session.outbound.deliver(delivery, to, now, effects));
        }
    }

    /// Notes for checkpoints and the digest that a session is about to change.
    #[track_caller]
    fn mark_changed(&mut self, slot: SessionSlot) -> Option<&mut Arc<Session>> {
        if self.unsealed.len() >= UNSEALED {
            self.seal();
        }
        let held = self.slots.get_mut(slot.index()).and_then(Option::as_mut);
        let held = self.faults.expect(held, FaultKind::Session)?;
        self.marks.changes(slot, &held.session, &mut held.mark);
        if core::mem::take(&mut held.sealed) {
            self.unsealed.push(slot);
        }
        if held.may_work && !core::mem::replace(&mut held.is_listed, true) {
            self.changed_workers.push(slot);
        }
        Some(&mut held.session)
    }

    /// Removes the message of a session's queue that expired first, if one has expired. The one behind it may be sent next.
    pub(crate) fn expire(&mut self, slot: SessionSlot, now: Timestamp) -> Option<MessageHandle> {
        let held = self.slots.get(slot.index()).and_then(Option::as_ref);
        let (at, place) = *self.faults.expect(held, FaultKind::Session)?.expiries.first()?;
        if at > now {
            return None;
        }
        self.remove_queued(slot, place)
    }

    /// Whether a run of the session's backlog is the first to have expired.
    pub(crate) fn backlog_has_expired(&self, slot: SessionSlot, now: Timestamp) -> bool {
        let first = self.slots.get(slot.index()).and_then(|held| held.as_ref()?.expiries.first());
        first.is_some_and(|(at, place)| *at <= now && *place == IN_BACKLOG)
    }

    /// Removes a message of a session's queue that is in memory.
    pub(crate) fn remove_queued(&mut self, slot: SessionSlot, place: u64) -> Option<MessageHandle> {
        let expired = self.change(slot, |session| {
            session.unpumped |= session.connection.is_some() && session.outbound.queue().passed() == place;
            session.outbound.expire(place)
        });
        if let Some(Some(held)) = self.slots.get_mut(slot.index()) {
            held.mark.expired(place, &held.session);
        }
        let expired = self.faults.expect(expired.flatten(), FaultKind::Index);
        expired.map(|item| item.handle())
    }

    /// Adds a filter to a session or replaces its options; returns the previous subscription.
    pub(crate) fn subscribe(
        &mut self,
        slot: SessionSlot,
        filter: &TopicFilter,
        subscription: Subscription,
    ) -> Option<Subscription> {
        let held = self.slots.get_mut(slot.index()).and_then(Option::as_mut);
        let held = self.faults.expect(held, FaultKind::Session)?;
        held.may_work |= makes_worker(filter);
        // The consumer joins in its present state. The new filter may change that state, and `change` moves it in all its groups.
        if filter.is_shared() && !held.session.ending {
            let consumer_state = consumer_state(&held.session);
            if let Some(old) = held.session.filters.get(filter) {
                let left = self.consumers.leave(filter, slot, old, consumer_state);
                self.faults.require(left, FaultKind::Group);
            }
            self.consumers.join(filter, slot, &subscription, consumer_state);
        }
        self.change(slot, |session| session.filters.insert(filter.clone(), subscription))?
    }

    /// Removes a filter from a session and returns it, if it was there.
    pub(crate) fn unsubscribe(&mut self, slot: SessionSlot, filter: &[u8]) -> Option<TopicFilter> {
        let ((filter, old), consumer_state) = self
            .change(slot, |session| {
                let before = (!session.ending).then(|| consumer_state(session));
                Some((session.filters.remove(filter)?, before))
            })
            .flatten()?;
        if let (true, Some(consumer_state)) = (filter.is_shared(), consumer_state) {
            let left = self.consumers.leave(&filter, slot, &old, consumer_state);
            self.faults.require(left, FaultKind::Group);
        }
        Some(filter)
    }

    /// Frees the slot of an ended session whose content is released.
    pub(crate) fn remove(&mut self, slot: SessionSlot) {
        let held = self.slots.get_mut(slot.index()).and_then(Option::take);
        let Some(mut held) = self.faults.expect(held, FaultKind::Session) else {
            return;
        };
        self.marks.freed(slot, &held.session, &mut held.mark);
        let left = reschedule(&mut self.expiries, slot, first(&held.expiries), None);
        self.faults.require(left, FaultKind::Index);
        self.digest ^= held.element;
        self.free.insert(slot);
        if !held.session.ending {
            self.faults.expect(self.by_client.remove(&held.session.client_id), FaultKind::Index);
        }
        self.indexes.follow(slot, Facets::of(&held.session), Facets::default(), &mut self.faults);
        // Free slots at the end are removed, so that the slab ends with its last session.
        while let Some(None) = self.slots.last() {
            self.slots.pop();
            self.free.remove(&slot_at(self.slots.len()));
        }
    }

    /// All sessions in ascending slots.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (SessionSlot, &Session)> {
        self.slots.iter().zip(0_u32..).filter_map(|(held, slot)| {
            let held = held.as_ref()?;
            Some((SessionSlot(slot), &*held.session))
        })
    }

    /// Clients with a living session, ordered by client id, after the client `after`.
    pub(crate) fn clients_after(&self, after: &[u8]) -> impl Iterator<Item = &Utf8String> {
        use core::ops::Bound::{Excluded, Unbounded};
        self.by_client.range::<[u8], _>((Excluded(after), Unbounded)).map(|(client_id, _)| client_id)
    }

    /// The first living session whose client id has this prefix.
    pub(crate) fn first_with_prefix(&self, prefix: &str) -> Option<(&Utf8String, SessionSlot)> {
        use core::ops::Bound::{Included, Unbounded};
        let (client_id, slot) =
            self.by_client.range::<[u8], _>((Included(prefix.as_bytes()), Unbounded)).next()?;
        client_id.starts_with(prefix).then_some((client_id, *slot))
    }

    pub(crate) fn clients(&self) -> &BTreeMap<Utf8String, SessionSlot> {
        &self.by_client
    }

    /// Whether the index of expiries is correct.
    pub(crate) fn has_true_expiries(&self) -> bool {
        let held = self.slots.iter().zip(0_u32..).filter_map(|(held, slot)| Some((held.as_ref()?, slot)));
        let mut firsts = BTreeSet::new();
        let is_true = |(held, slot): (&Slot, u32)| {
            firsts.extend(first(&held.expiries).map(|at| (at, SessionSlot(slot))));
            *held.expiries == held.session.outbound.queue().expiries().collect()
        };
        held.map(is_true).fold(true, |all, one| all & one) && firsts == self.expiries
    }

    /// All sessions, as if none had rows.
    pub(crate) fn all(&self) -> Vec<SessionChange> {
        let slots = self.slots.iter().zip(0_u32..);
        let held = slots.filter_map(|(held, slot)| Some((held.as_ref()?, SessionSlot(slot))));
        held.map(|(held, slot)| SessionMark::default().fetch(slot, &held.session)).collect()
    }

    /// A copy of the pointers to all sessions.
    pub(crate) fn shared(&self) -> Vec<Option<Arc<Session>>> {
        let slots = self.slots.iter();
        slots.map(|held| held.as_ref().map(|held| Arc::clone(&held.session))).collect()
    }

    /// Number of sessions that changed since the last checkpoint, including freed slots.
    pub(crate) fn changed(&self) -> usize {
        self.marks.len()
    }

    /// Marks all changed sessions to be collected by [`fetch_due`](Self::fetch_due); returns the freed slots.
    pub(crate) fn begin_rows(&mut self) -> FreedSlots {
        self.marks.begin()
    }

    /// Collects up to `most` marked sessions, as they were when they were marked; false when there are no more.
    pub(crate) fn fetch_due(&mut self, most: usize, into: &mut Vec<SessionChange>) -> bool {
        self.marks.fetch_kept(into);
        for _ in 0..most {
            let Some(slot) = self.marks.next_due() else { return false };
            let held = self.slots.get_mut(slot.index()).and_then(Option::as_mut);
            // Without this its rows would stay as they were.
            if let Some(held) = self.faults.expect(held, FaultKind::Index) {
                into.push(held.mark.fetch(slot, &held.session));
            }
        }
        self.marks.has_due()
    }

    /// Updates all outdated hashes in the digest.
    fn seal(&mut self) {
        for slot in self.unsealed.drain(..) {
            if let Some(Some(held)) = self.slots.get_mut(slot.index())
                && !held.sealed
            {
                let element = element(slot, held.session.digest());
                self.digest ^= held.element ^ element;
                (held.element, held.sealed) = (element, true);
            }
        }
    }

    fn put(&mut self, slot: SessionSlot, session: Arc<Session>, mark: SessionMark) {
        let element = element(slot, session.digest());
        self.digest ^= element;
        if !session.ending {
            self.by_client.insert(session.client_id.clone(), slot);
        }
        let facets = Facets::of(&session);
        if let Some(consumer_state) = facets.consumer_state {
            for (filter, subscription) in session.filters.shared() {
                self.consumers.join(filter, slot, subscription, consumer_state);
            }
        }
        let expiries: BTreeSet<_> = session.outbound.queue().expiries().collect();
        let came = reschedule(&mut self.expiries, slot, None, first(&expiries));
        self.faults.require(came, FaultKind::Index);
        let may_work = session.filters.iter().any(|(filter, _)| makes_worker(filter));
        self.slots[slot.index()] = Some(Slot {
            session,
            element,
            sealed: true,
            may_work,
            is_listed: false,
            mark,
            expiries: expiries.into(),
        });
        self.indexes.follow(slot, Facets::default(), facets, &mut self.faults);
    }
}

/// The state of a living session, as far as its groups need it.
pub(crate) fn consumer_state(session: &Session) -> ConsumerState {
    let is_unranked = session.filters.shared_len() > RANKED_FILTERS;
    match session.connection {
        Some(connection) => ConsumerState {
            boot: Some(connection.origin()),
            load: session.outbound.load().filter(|_| !is_unranked),
            is_unranked,
            user: session.user,
            grants: session.grants.as_ref().map_or(0, |grants| grants.digest),
        },
        None => ConsumerState::default(),
    }
}

/// A session's hash in the digest; includes its slot.
pub(crate) fn element(slot: SessionSlot, session: u64) -> u64 {
    DigestHasher::new(DigestKind::Session).word(u64::from(slot.0)).word(session).finish()
}

/// An index into the slab as a slot.
fn slot_at(place: usize) -> SessionSlot {
    SessionSlot(u32::try_from(place).expect("settings bound sessions below 2^32"))
}
