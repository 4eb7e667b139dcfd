//! [`Sessions`]: all sessions, stored in a slab and addressed by slot.
//!
//! A session keeps its slot while it exists. A new one takes the lowest free slot, so that slots depend on the state and not on its
//! history. Each session is behind an `Arc`: a frozen copy of the state only copies pointers, and a session is copied at its first change
//! after that.
//!
//! Changes go through [`Sessions::change`], which compares the session before and after, and updates indexes, totals and digest. The two
//! changes that every message causes have fast paths: [`Sessions::change_inbound`] and [`Sessions::deliver`]. Everything except the slots
//! is derived from the sessions. That includes the [`Consumers`] of shared subscriptions, so filters must change only through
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
use crate::receivers::queue::apply_expiry_changes;
use crate::receivers::queue::on_disk::IN_BACKLOG;
use crate::receivers::session::Session;
use crate::receivers::session::inbound::Inbound;
use crate::receivers::sessions::indexes::{IndexedProperties, Indexes};
use crate::receivers::sessions::marks::{FreedSlots, SessionChange, SessionMark, SessionMarks};
use crate::values::collections::index::{first, reschedule};
use crate::values::collections::lazy_box::LazyBox;
use crate::values::connection_id::ConnectionId;
use crate::values::delivery::Delivery;
use crate::values::digest::{DigestHasher, DigestKind};
use crate::values::effect::effects::Effects;
use crate::values::faults::{FaultKind, Faults};
use crate::values::message::MessageHandle;
use crate::values::receiver::{SessionSlot, may_be_worker_filter};
use crate::values::subscription::Subscription;
use crate::values::timestamp::Timestamp;

/// Changed sessions are rehashed lazily for the state's digest. When this many are outdated, they are all rehashed, which takes a few
/// milliseconds. A cluster with fewer clients does not pay that cost.
const MAX_STALE_HASHES: usize = 16_384;

/// A session with the bookkeeping for its hash, its checkpoint rows and its expiring messages.
#[derive(Clone, Debug)]
struct Slot {
    session: Arc<Session>,
    /// The hash that the digest currently contains for this session.
    element: u64,
    /// False if the session has changed since its hash, `digest_part`, was computed.
    is_hashed: bool,
    /// Whether the session has ever had a filter that can make it a worker of a work queue.
    may_be_worker: bool,
    /// Whether the session is already in `Sessions::changed_workers`, the list of workers that work queues must rank again. Avoids listing
    /// it twice.
    is_listed: bool,
    /// Tracks what the next checkpoint has to write for this session.
    mark: SessionMark,
    /// The expiry time and position of each queued message that can expire. It is kept outside the session, so that it is not copied when a
    /// session that a snapshot shares changes.
    expiries: LazyBox<BTreeSet<(Timestamp, u64)>>,
}

/// All sessions of the cluster, with the indexes and totals that are derived from them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Sessions {
    slots: Vec<Option<Slot>>,
    free: BTreeSet<SessionSlot>,
    by_client: BTreeMap<Utf8String, SessionSlot>,
    /// The earliest expiry time among the queued messages of each session.
    expiries: BTreeSet<(Timestamp, SessionSlot)>,
    consumers: Consumers,
    indexes: Indexes,
    digest: u64,
    /// Sessions whose hash in the digest is outdated. Some may be gone, up to date, or listed twice.
    stale_hashes: Vec<SessionSlot>,
    /// The changed sessions that may be workers, so that work queues can update their ranking of who gets the next job. The list is emptied
    /// in each log entry.
    changed_workers: Vec<SessionSlot>,
    marks: SessionMarks,
    pub(crate) faults: Faults,
}

impl Sessions {
    pub(crate) fn get(&self, slot: SessionSlot) -> Option<&Session> {
        let slot = self.slots.get(slot.index())?.as_ref()?;
        Some(&slot.session)
    }

    /// The slot of a client's session. A session that has ended is not found.
    pub(crate) fn find(&self, client_id: &[u8]) -> Option<SessionSlot> {
        self.by_client.get(client_id).copied()
    }

    /// The session in whose queue a message expires first, and when.
    pub(crate) fn first_expiry(&self) -> Option<(Timestamp, SessionSlot)> {
        self.expiries.first().copied()
    }

    /// The number of sessions that have not ended.
    pub(crate) fn len(&self) -> usize {
        self.by_client.len()
    }

    pub(crate) fn indexes(&self) -> &Indexes {
        &self.indexes
    }

    /// The first slot behind all sessions.
    pub(crate) fn end(&self) -> SessionSlot {
        slot_at(self.slots.len())
    }

    /// The consumers of shared subscriptions.
    pub(crate) fn consumers(&self) -> &Consumers {
        &self.consumers
    }

    /// The number of a session's messages in flight. `None` if the session cannot be sent another message now.
    pub(crate) fn load(&self, slot: SessionSlot) -> Option<u64> {
        self.get(slot)?.outbound.inflight_count_if_can_send()
    }

    /// The possible workers whose sessions have changed, and which work queues must therefore rank again.
    pub(crate) fn changed_workers(&self) -> &[SessionSlot] {
        &self.changed_workers
    }

    /// Empties the list of [`changed_workers`](Self::changed_workers).
    pub(crate) fn forget_changed_workers(&mut self) {
        for slot in self.changed_workers.drain(..) {
            if let Some(Some(entry)) = self.slots.get_mut(slot.index()) {
                entry.is_listed = false;
            }
        }
    }

    /// Caches that a session may not read a shared subscription under version `rights` of the access rights. See [`Consumers::deny`].
    pub(crate) fn deny_consumer(&mut self, filter: &TopicFilter, slot: SessionSlot, rights: u64) {
        if let Some(consumer_state) = self.get(slot).map(consumer_state) {
            self.consumers.deny(filter, slot, consumer_state, rights);
        }
    }

    pub(crate) fn digest(&self) -> u64 {
        // The ignored fields are derived from the others, or are not replicated.
        let Self {
            slots,
            free: _,
            by_client: _,
            expiries: _,
            consumers: _,
            indexes: _,
            digest,
            stale_hashes,
            changed_workers: _,
            marks: _,
            faults: _,
        } = self;
        let mut stale_hashes = stale_hashes.clone();
        stale_hashes.sort_unstable();
        stale_hashes.dedup();
        stale_hashes.into_iter().fold(*digest, |digest, slot| match slots.get(slot.index()) {
            Some(Some(entry)) => digest ^ entry.element ^ digest_part(slot, entry.session.digest()),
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

    /// Restores a session in its slot. Returns false if the slot is taken, or the client already has a session.
    pub(crate) fn restore(&mut self, slot: SessionSlot, session: Arc<Session>) -> bool {
        let is_duplicate = !session.ending && self.by_client.contains_key(&session.client_id);
        if is_duplicate || self.get(slot).is_some() {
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

    /// Changes the session in this slot, and updates everything derived from it. The session must exist. Check a slot that comes from a
    /// command with [`get`](Self::get) or the [fence](crate::broker::Broker::check_owner) first.
    #[track_caller]
    pub(crate) fn change<R>(
        &mut self,
        slot: SessionSlot,
        change: impl FnOnce(&mut Session) -> R,
    ) -> Option<R> {
        self.mark_changed(slot)?;
        let entry = self.slots.get_mut(slot.index())?.as_mut()?;
        let session = Arc::make_mut(&mut entry.session);
        let before = IndexedProperties::of(session);
        let result = change(session);
        let after = IndexedProperties::of(session);
        self.indexes.follow_queue(slot, session, true);
        let expiries = session.outbound.take_expiries();
        if !expiries.is_empty() {
            let before = first(&entry.expiries);
            let is_applied = apply_expiry_changes(&mut entry.expiries, expiries);
            entry.expiries.shrink();
            let moved = reschedule(&mut self.expiries, slot, before, first(&entry.expiries));
            self.faults.require(is_applied && moved, FaultKind::Index);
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
            self.indexes.update(slot, before, after, &mut self.faults);
            if let Some(client_id) = ended {
                self.faults.expect(self.by_client.remove(&client_id), FaultKind::Index);
            }
        }
        Some(result)
    }

    /// Gives a link's session another client id, which must be unused.
    pub(crate) fn rename(&mut self, slot: SessionSlot, client_id: Utf8String) {
        if let Some(old) = self.change(slot, |session| session.rename(client_id.clone())) {
            self.faults.expect(self.by_client.remove(&old), FaultKind::Index);
            self.by_client.insert(client_id, slot);
        }
    }

    /// A faster [`change`](Self::change) for the state of incoming QoS 2 messages, on which no index depends.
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
        // Fast path: a message that is sent at once changes no index. The exception is a consumer of shared subscriptions, which is indexed
        // by its number of messages in flight.
        let changes_no_index =
            |session: &Session| session.outbound.can_send_at_once() && session.filters.shared_len() == 0;
        if let Some(to) = to
            && delivery.qos > QoS::AtMostOnce
            && self.get(slot).is_some_and(changes_no_index)
            && let Some(session) = self.mark_changed(slot)
        {
            // If `begin` detects an internal inconsistency, it stays recorded in the session until the next call of `change` collects it.
            Arc::make_mut(session).outbound.begin_handshake(delivery, None, to, now, effects);
            let is_connected = session.connection.is_some();
            self.indexes.totals.connected_inflight += u64::from(is_connected);
            self.indexes.totals.inflight += 1;
            self.indexes.totals.waiting += 1;
        } else {
            self.change(slot, |session| session.outbound.send_or_queue(delivery, to, now, effects));
        }
    }

    /// Marks a session for the next checkpoint and for rehashing. Call this before the session changes.
    #[track_caller]
    fn mark_changed(&mut self, slot: SessionSlot) -> Option<&mut Arc<Session>> {
        if self.stale_hashes.len() >= MAX_STALE_HASHES {
            self.rehash();
        }
        let entry = self.slots.get_mut(slot.index()).and_then(Option::as_mut);
        let entry = self.faults.expect(entry, FaultKind::Session)?;
        self.marks.changes(slot, &entry.session, &mut entry.mark);
        if core::mem::take(&mut entry.is_hashed) {
            self.stale_hashes.push(slot);
        }
        if entry.may_be_worker && !core::mem::replace(&mut entry.is_listed, true) {
            self.changed_workers.push(slot);
        }
        Some(&mut entry.session)
    }

    /// Removes the queued message of a session that expired first. `None` if no message has expired. The removal may
    /// unblock the next message.
    pub(crate) fn expire(&mut self, slot: SessionSlot, now: Timestamp) -> Option<MessageHandle> {
        let entry = self.slots.get(slot.index()).and_then(Option::as_ref);
        let (at, position) = *self.faults.expect(entry, FaultKind::Session)?.expiries.first()?;
        if at > now {
            return None;
        }
        self.remove_queued(slot, position)
    }

    /// Whether the earliest expiry in the session's queue is due and belongs to messages on disk.
    pub(crate) fn backlog_has_expired(&self, slot: SessionSlot, now: Timestamp) -> bool {
        let first = self.slots.get(slot.index()).and_then(|entry| entry.as_ref()?.expiries.first());
        first.is_some_and(|(at, position)| *at <= now && *position == IN_BACKLOG)
    }

    /// Removes a message of a session's queue that is in memory.
    pub(crate) fn remove_queued(&mut self, slot: SessionSlot, position: u64) -> Option<MessageHandle> {
        let expired = self.change(slot, |session| {
            session.unpumped |=
                session.connection.is_some() && session.outbound.queue().head_position() == position;
            session.outbound.remove_queued(position)
        });
        if let Some(Some(entry)) = self.slots.get_mut(slot.index()) {
            entry.mark.expired(position, &entry.session);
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
        let entry = self.slots.get_mut(slot.index()).and_then(Option::as_mut);
        let entry = self.faults.expect(entry, FaultKind::Session)?;
        entry.may_be_worker |= may_be_worker_filter(filter);
        // Add the session to the shared subscription with its current connection and load. If the new filter changes how it is ranked,
        // `change` below updates it in all its groups.
        if filter.is_shared() && !entry.session.ending {
            let consumer_state = consumer_state(&entry.session);
            if let Some(old) = entry.session.filters.get(filter) {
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

    /// Frees the slot of an ended session, after its filters and messages have been released.
    pub(crate) fn remove(&mut self, slot: SessionSlot) {
        let entry = self.slots.get_mut(slot.index()).and_then(Option::take);
        let Some(mut entry) = self.faults.expect(entry, FaultKind::Session) else {
            return;
        };
        self.marks.freed(slot, &entry.session, &mut entry.mark);
        let left = reschedule(&mut self.expiries, slot, first(&entry.expiries), None);
        self.faults.require(left, FaultKind::Index);
        self.indexes.follow_queue(slot, &entry.session, false);
        self.digest ^= entry.element;
        self.free.insert(slot);
        if !entry.session.ending {
            self.faults.expect(self.by_client.remove(&entry.session.client_id), FaultKind::Index);
        }
        self.indexes.update(
            slot,
            IndexedProperties::of(&entry.session),
            IndexedProperties::default(),
            &mut self.faults,
        );
        // Free slots at the end are removed, so that the slab ends with its last session.
        while let Some(None) = self.slots.last() {
            self.slots.pop();
            self.free.remove(&slot_at(self.slots.len()));
        }
    }

    /// All sessions, in the order of their slots.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (SessionSlot, &Session)> {
        self.slots.iter().zip(0_u32..).filter_map(|(entry, slot)| {
            let entry = entry.as_ref()?;
            Some((SessionSlot(slot), &*entry.session))
        })
    }

    /// The client ids that sort after `after`, in order. Sessions that have ended are not included.
    pub(crate) fn clients_after(&self, after: &[u8]) -> impl Iterator<Item = &Utf8String> {
        use core::ops::Bound::{Excluded, Unbounded};
        self.by_client.range::<[u8], _>((Excluded(after), Unbounded)).map(|(client_id, _)| client_id)
    }

    /// The client ids from `first` on, in order, with their slots. Sessions that have ended are not included.
    pub(crate) fn clients_from(
        &self,
        first: &str,
    ) -> impl Iterator<Item = (&Utf8String, SessionSlot)> + use<'_> {
        use core::ops::Bound::{Included, Unbounded};
        self.by_client.range::<[u8], _>((Included(first.as_bytes()), Unbounded)).map(|(id, slot)| (id, *slot))
    }

    /// The first session whose client id starts with `prefix`. Sessions that have ended are not included.
    pub(crate) fn first_with_prefix(&self, prefix: &str) -> Option<(&Utf8String, SessionSlot)> {
        self.clients_from(prefix).next().filter(|(client_id, _)| client_id.starts_with(prefix))
    }

    pub(crate) fn clients(&self) -> &BTreeMap<Utf8String, SessionSlot> {
        &self.by_client
    }

    /// Whether the index of expiries is correct.
    pub(crate) fn is_expiry_index_consistent(&self) -> bool {
        let entry = self.slots.iter().zip(0_u32..).filter_map(|(entry, slot)| Some((entry.as_ref()?, slot)));
        let mut firsts = BTreeSet::new();
        let is_consistent = |(entry, slot): (&Slot, u32)| {
            firsts.extend(first(&entry.expiries).map(|at| (at, SessionSlot(slot))));
            *entry.expiries == entry.session.outbound.queue().expiries().collect()
        };
        entry.map(is_consistent).fold(true, |all, one| all & one) && firsts == self.expiries
    }

    /// The changes that write every session in full, as for an empty store.
    pub(crate) fn all(&self) -> Vec<SessionChange> {
        let slots = self.slots.iter().zip(0_u32..);
        let entry = slots.filter_map(|(entry, slot)| Some((entry.as_ref()?, SessionSlot(slot))));
        entry.map(|(entry, slot)| SessionMark::default().fetch(slot, &entry.session)).collect()
    }

    /// A cheap snapshot of all sessions, which copies only pointers.
    pub(crate) fn shared(&self) -> Vec<Option<Arc<Session>>> {
        let slots = self.slots.iter();
        slots.map(|entry| entry.as_ref().map(|entry| Arc::clone(&entry.session))).collect()
    }

    /// Number of sessions that changed since the last checkpoint, including freed slots.
    pub(crate) fn changed(&self) -> usize {
        self.marks.len()
    }

    /// Starts a checkpoint: marks all changed sessions for [`fetch_due`](Self::fetch_due) to collect. Returns the slots
    /// whose rows must be deleted.
    pub(crate) fn begin_rows(&mut self) -> FreedSlots {
        self.marks.begin()
    }

    /// Collects up to `max` more sessions for the running checkpoint, as they were when it started. Returns false when none are left.
    pub(crate) fn fetch_due(&mut self, max: usize, into: &mut Vec<SessionChange>) -> bool {
        self.marks.fetch_kept(into);
        for _ in 0..max {
            let Some(slot) = self.marks.next_due() else { return false };
            let entry = self.slots.get_mut(slot.index()).and_then(Option::as_mut);
            // A missing session is counted as a fault, because its stored rows would silently stay out of date.
            if let Some(entry) = self.faults.expect(entry, FaultKind::Index) {
                into.push(entry.mark.fetch(slot, &entry.session));
            }
        }
        self.marks.has_due()
    }

    /// Updates all outdated hashes in the digest.
    fn rehash(&mut self) {
        for slot in self.stale_hashes.drain(..) {
            if let Some(Some(entry)) = self.slots.get_mut(slot.index())
                && !entry.is_hashed
            {
                let element = digest_part(slot, entry.session.digest());
                self.digest ^= entry.element ^ element;
                (entry.element, entry.is_hashed) = (element, true);
            }
        }
    }

    fn put(&mut self, slot: SessionSlot, session: Arc<Session>, mark: SessionMark) {
        let element = digest_part(slot, session.digest());
        self.digest ^= element;
        if !session.ending {
            self.by_client.insert(session.client_id.clone(), slot);
        }
        self.indexes.follow_queue(slot, &session, true);
        let properties = IndexedProperties::of(&session);
        if let Some(consumer_state) = properties.consumer_state {
            for (filter, subscription) in session.filters.shared() {
                self.consumers.join(filter, slot, subscription, consumer_state);
            }
        }
        let expiries: BTreeSet<_> = session.outbound.queue().expiries().collect();
        let is_scheduled = reschedule(&mut self.expiries, slot, None, first(&expiries));
        self.faults.require(is_scheduled, FaultKind::Index);
        let may_be_worker = session.filters.iter().any(|(filter, _)| may_be_worker_filter(filter));
        self.slots[slot.index()] = Some(Slot {
            session,
            element,
            is_hashed: true,
            may_be_worker,
            is_listed: false,
            mark,
            expiries: expiries.into(),
        });
        self.indexes.update(slot, IndexedProperties::default(), properties, &mut self.faults);
    }
}

/// The properties of a session that its shared groups need to choose a consumer.
pub(crate) fn consumer_state(session: &Session) -> ConsumerState {
    let is_unranked = session.filters.shared_len() > RANKED_FILTERS;
    match session.connection {
        Some(connection) => ConsumerState {
            boot: Some(connection.origin()),
            load: session.outbound.inflight_count_if_can_send().filter(|_| !is_unranked),
            is_unranked,
            user: session.user,
            grants: session.grants.as_ref().map_or(0, |grants| grants.digest),
        },
        None => ConsumerState::default(),
    }
}

/// A session's hash in the digest; includes its slot.
pub(crate) fn digest_part(slot: SessionSlot, session: u64) -> u64 {
    DigestHasher::new(DigestKind::Session).word(u64::from(slot.0)).word(session).finish()
}

/// Converts an index of the slab to a session slot.
fn slot_at(index: usize) -> SessionSlot {
    SessionSlot(u32::try_from(index).expect("settings bound sessions below 2^32"))
}
