//! All groups and their indexes.
//!
//! All changes go through [`Groups::change`], which compares the group before and after and updates indexes, sums and digest. Each group
//! is behind an `Arc`, so that a frozen copy of the state only copies pointers.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::mem;
use core::ops::Range;

use quartet_packet::TopicFilter;

use crate::receivers::groups::group::{Group, GroupPosition};
use crate::receivers::queue::on_disk::IN_BACKLOG;
use crate::receivers::queue::rows::{QueueChange, QueueRows};
use crate::receivers::queue::{follow_expiries, size_class};
use crate::stores::references::Messages;
use crate::values::amount::{Amount, weight_class};
use crate::values::collections::index::{first, replace, reschedule};
use crate::values::delivery::Delivery;
use crate::values::digest::{DigestHasher, DigestKind, length};
use crate::values::effect::effects::Effects;
use crate::values::faults::{FaultKind, Faults};
use crate::values::message::MessageHandle;
use crate::values::receiver::GroupId;
use crate::values::tenant::TenantId;
use crate::values::tenant::sums::TenantSums;
use crate::values::timestamp::Timestamp;

#[derive(Clone, Debug)]
struct IndexedGroup {
    group: Arc<Group>,
    /// The group's current hash in the digest.
    element: u64,
    rows: QueueRows,
    /// Derived from the name in its filter. It says nothing once the group is abandoned.
    tenant: Option<TenantId>,
    /// When the group's messages expire.
    expiries: BTreeSet<(Timestamp, GroupPosition)>,
}

/// A group whose rows are written.
#[derive(Clone, Debug)]
pub(crate) struct GroupChange {
    pub(crate) id: GroupId,
    /// `None` if the group was removed.
    pub(crate) group: Option<Arc<Group>>,
    pub(crate) queue: QueueChange,
}

/// The properties that indexes and sums depend on. The default is that of no group.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
struct Facets {
    abandoned: bool,
    unpumped: bool,
    needs_refill: bool,
    /// The first message that waits in memory for a consumer.
    front: Option<MessageHandle>,
    /// Whether it has a backlog for which no consumer has asked yet.
    is_unpulled: bool,
    size_class: u32,
    /// The group's weight, if consumers have returned messages to it.
    with_returned: Option<u64>,
    waiting: (u64, u64),
    on_disk: Amount,
}

impl Facets {
    /// The size and the size class that count for the group's tenant.
    fn for_tenant(self) -> (Amount, u32) {
        let (messages, bytes) = if self.abandoned { (0, 0) } else { self.waiting };
        let size = Amount { messages, bytes };
        (size, weight_class(size.weight()))
    }

    fn of(group: &Group) -> Self {
        Self {
            abandoned: group.abandoned,
            unpumped: group.unpumped,
            needs_refill: group.needs_refill(),
            front: group.front().filter(|_| !group.abandoned).map(|front| front.handle),
            is_unpulled: !group.abandoned
                && group.queue().backlog().is_some_and(|backlog| !backlog.is_pulled),
            size_class: if group.abandoned { 0 } else { size_class(group.queue(), true) },
            with_returned: group
                .returned()
                .next()
                .filter(|_| !group.abandoned)
                .map(|_| group.size().weight()),
            waiting: group.waiting(),
            on_disk: group.queue().on_disk(),
        }
    }
}

/// All groups: one for each shared filter, bounded by the sessions' limits.
#[derive(Clone, Debug)]
pub(crate) struct Groups {
    next: GroupId,
    held: BTreeMap<GroupId, IndexedGroup>,
    /// Groups that are not abandoned.
    by_filter: BTreeMap<TopicFilter, GroupId>,
    abandoned: BTreeSet<GroupId>,
    unpumped: BTreeSet<GroupId>,
    needing_refill: BTreeSet<GroupId>,
    fronts: BTreeSet<(MessageHandle, GroupId)>,
    unpulled: BTreeSet<GroupId>,
    by_size: BTreeSet<(u32, GroupId)>,
    /// The groups with returned messages, by their weight. `by_size` knows only their queues.
    with_returned: BTreeSet<(u64, GroupId)>,
    /// What abandoned groups still have in memory.
    abandoned_bytes: u64,
    tenants: TenantSums<GroupId>,
    /// When the first message of each group expires.
    expiries: BTreeSet<(Timestamp, GroupId)>,
    /// Number and bytes of the messages that wait in all groups.
    waiting: (u64, u64),
    on_disk: Amount,
    digest: u64,
    /// Groups that changed since the last checkpoint.
    changed: BTreeSet<GroupId>,
    /// Groups removed since then that have rows, and the places of their queues' rows.
    freed: BTreeMap<GroupId, Range<u64>>,
    pub(crate) faults: Faults,
}

impl Groups {
    pub(crate) fn new(next: GroupId) -> Self {
        Self {
            next,
            held: BTreeMap::new(),
            by_filter: BTreeMap::new(),
            abandoned: BTreeSet::new(),
            unpumped: BTreeSet::new(),
            expiries: BTreeSet::new(),
            needing_refill: BTreeSet::new(),
            fronts: BTreeSet::new(),
            unpulled: BTreeSet::new(),
            by_size: BTreeSet::new(),
            with_returned: BTreeSet::new(),
            abandoned_bytes: 0,
            tenants: TenantSums::default(),
            waiting: (0, 0),
            on_disk: Amount::default(),
            digest: 0,
            changed: BTreeSet::new(),
            freed: BTreeMap::new(),
            faults: Faults::default(),
        }
    }

    /// The id that the next group gets.
    pub(crate) fn next(&self) -> GroupId {
        self.next
    }

    pub(crate) fn get(&self, id: GroupId) -> Option<&Group> {
        self.held.get(&id).map(|held| &*held.group)
    }

    /// The group with consumers for this filter.
    pub(crate) fn find(&self, filter: &TopicFilter) -> Option<GroupId> {
        self.by_filter.get(filter).copied()
    }

    /// The group of a filter that has a consumer now; created if necessary.
    pub(crate) fn begin(&mut self, filter: &TopicFilter, tenant: Option<TenantId>) -> GroupId {
        if let Some(id) = self.find(filter) {
            return id;
        }
        let id = self.next;
        self.next = GroupId(id.0 + 1);
        let is_new = self.put(id, Group::new(filter.clone()), QueueRows::default(), tenant);
        self.faults.require(is_new, FaultKind::Group);
        self.changed.insert(id);
        id
    }

    /// Restores a group from its row; false if its id is taken, or its filter has another group.
    pub(crate) fn restore(&mut self, id: GroupId, group: Group, tenant: Option<TenantId>) -> bool {
        let rows = QueueRows::written(group.queue());
        self.put(id, group, rows, tenant)
    }

    fn put(&mut self, id: GroupId, group: Group, rows: QueueRows, tenant: Option<TenantId>) -> bool {
        let twice = !group.abandoned && self.by_filter.contains_key(&group.filter);
        if twice || self.held.contains_key(&id) {
            return false;
        }
        if !group.abandoned {
            self.by_filter.insert(group.filter.clone(), id);
        }
        let element = element(id, group.digest());
        self.digest ^= element;
        let facets = Facets::of(&group);
        let expiries: BTreeSet<_> = group.expiries().collect();
        let came = reschedule(&mut self.expiries, id, None, first(&expiries));
        self.faults.require(came, FaultKind::Index);
        self.held.insert(id, IndexedGroup { group: Arc::new(group), element, rows, tenant, expiries });
        self.follow(id, tenant, Facets::default(), facets);
        true
    }

    /// Changes an existing group, and everything derived from it.
    #[track_caller]
    pub(crate) fn change<R>(&mut self, id: GroupId, change: impl FnOnce(&mut Group) -> R) -> Option<R> {
        let held = self.faults.expect(self.held.get_mut(&id), FaultKind::Group)?;
        let group = Arc::make_mut(&mut held.group);
        let before = Facets::of(group);
        let result = change(group);
        let after = Facets::of(group);
        let element = element(id, group.digest());
        self.digest ^= held.element ^ element;
        held.element = element;
        self.changed.insert(id);
        let expiries = group.take_expiries();
        if !expiries.is_empty() {
            let before = first(&held.expiries);
            let followed = follow_expiries(&mut held.expiries, expiries);
            let moved = reschedule(&mut self.expiries, id, before, first(&held.expiries));
            self.faults.require(followed && moved, FaultKind::Index);
        }
        if before != after {
            if after.abandoned && !before.abandoned {
                self.faults.expect(self.by_filter.remove(&group.filter), FaultKind::Index);
            }
            let tenant = held.tenant;
            self.follow(id, tenant, before, after);
        }
        Some(result)
    }

    /// The group whose next message expires first, and when.
    pub(crate) fn first_expiry(&self) -> Option<(Timestamp, GroupId)> {
        self.expiries.first().copied()
    }

    /// Removes the group's message that expired first, if one has expired.
    pub(crate) fn expire(&mut self, id: GroupId, now: Timestamp) -> Option<MessageHandle> {
        let held = self.faults.expect(self.held.get(&id), FaultKind::Group)?;
        let (at, position) = *held.expiries.first()?;
        if at > now {
            return None;
        }
        self.remove_at(id, position)
    }

    /// Whether a run of the group's backlog is the first to have expired.
    pub(crate) fn backlog_has_expired(&self, id: GroupId, now: Timestamp) -> bool {
        let first = self.held.get(&id).and_then(|held| held.expiries.first());
        first.is_some_and(|(at, position)| *at <= now && *position == GroupPosition::Queued(IN_BACKLOG))
    }

    /// Removes a message of the group's queue that is in memory.
    pub(crate) fn remove_queued(&mut self, id: GroupId, place: u64) -> Option<MessageHandle> {
        self.remove_at(id, GroupPosition::Queued(place))
    }

    /// Removes the oldest or the newest message of a group, if that is a returned one.
    pub(crate) fn remove_returned(&mut self, id: GroupId, is_oldest: bool) -> Option<MessageHandle> {
        let group = self.get(id).filter(|group| is_oldest || group.queue().is_empty())?;
        let handle = if is_oldest { group.returned().next() } else { group.returned().next_back() }?.handle;
        self.remove_at(id, GroupPosition::Returned(handle))
    }

    /// The groups with returned messages, the largest first.
    pub(crate) fn with_returned(&self) -> impl Iterator<Item = GroupId> {
        self.with_returned.iter().rev().map(|(_, id)| *id)
    }

    /// See [`Group::pull`].
    pub(crate) fn pull(&mut self, id: GroupId) {
        if self.get(id).and_then(|group| group.queue().backlog()).is_some_and(|backlog| !backlog.is_pulled) {
            self.change(id, Group::pull);
        }
    }

    /// The first message of each group that has consumers, the oldest first.
    pub(crate) fn fronts(&self) -> &BTreeSet<(MessageHandle, GroupId)> {
        &self.fronts
    }

    /// The groups for which [`pull`](Self::pull) would change something.
    pub(crate) fn unpulled(&self) -> &BTreeSet<GroupId> {
        &self.unpulled
    }

    /// The groups whose consumers need items from disk.
    pub(crate) fn needing_refill(&self) -> &BTreeSet<GroupId> {
        &self.needing_refill
    }

    /// The groups by the size class of their queues.
    pub(crate) fn by_size(&self) -> &BTreeSet<(u32, GroupId)> {
        &self.by_size
    }

    pub(crate) fn tenants(&self) -> &TenantSums<GroupId> {
        &self.tenants
    }

    pub(crate) fn tenant_of(&self, id: GroupId) -> Option<TenantId> {
        self.held.get(&id).filter(|held| !held.group.abandoned)?.tenant
    }

    pub(crate) fn on_disk(&self) -> Amount {
        self.on_disk
    }

    pub(crate) fn abandoned_bytes(&self) -> u64 {
        self.abandoned_bytes
    }

    fn remove_at(&mut self, id: GroupId, position: GroupPosition) -> Option<MessageHandle> {
        let expired = self.change(id, |group| group.expire(position)).flatten();
        if let (GroupPosition::Queued(place), Some(held)) = (position, self.held.get_mut(&id)) {
            held.rows.expired(place, held.group.queue());
        }
        self.faults.expect(expired, FaultKind::Index)
    }

    pub(crate) fn has_consumers(&self, id: GroupId) -> bool {
        self.get(id).is_some_and(|group| !group.abandoned)
    }

    /// A consumer will not take its message. That waits again; or it is released and the answer is false, if the group has ended.
    pub(crate) fn give_back(
        &mut self,
        id: GroupId,
        delivery: Delivery,
        messages: &mut Messages,
        effects: &mut Effects,
    ) -> bool {
        let waits = self.has_consumers(id);
        match waits {
            true => self.put_back(id, delivery),
            false => messages.release(delivery.handle, effects),
        }
        waits
    }

    /// A message waits again in a group that has consumers.
    pub(crate) fn put_back(&mut self, id: GroupId, delivery: Delivery) {
        let is_alone = self.change(id, |group| {
            group.unpumped = true;
            group.give_back(delivery)
        });
        self.faults.require(is_alone == Some(true), FaultKind::Message);
    }

    /// Removes a group without messages.
    pub(crate) fn remove(&mut self, id: GroupId) {
        if let Some(mut held) = self.faults.expect(self.held.remove(&id), FaultKind::Group) {
            self.digest ^= held.element;
            self.changed.remove(&id);
            self.freed.extend(held.rows.free().map(|places| (id, places)));
            let left = reschedule(&mut self.expiries, id, first(&held.expiries), None);
            self.faults.require(left, FaultKind::Index);
            if !held.group.abandoned {
                self.faults.expect(self.by_filter.remove(&held.group.filter), FaultKind::Index);
            }
            self.follow(id, held.tenant, Facets::of(&held.group), Facets::default());
        }
    }

    /// The number of groups with consumers.
    pub(crate) fn len(&self) -> usize {
        self.by_filter.len()
    }

    /// Number and bytes of the messages that wait in all groups.
    pub(crate) fn waiting(&self) -> (u64, u64) {
        self.waiting
    }

    /// The first group at or after this id, and whether messages wait in it for its consumers.
    pub(crate) fn first_from(&self, from: GroupId) -> Option<(GroupId, bool)> {
        let (id, held) = self.held.range(from..).next()?;
        Some((*id, !held.group.abandoned && held.group.waits()))
    }

    pub(crate) fn first_abandoned(&self) -> Option<GroupId> {
        self.abandoned.first().copied()
    }

    pub(crate) fn first_unpumped(&self) -> Option<GroupId> {
        self.unpumped.first().copied()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (GroupId, &Group)> {
        self.held.iter().map(|(id, held)| (*id, &*held.group))
    }

    pub(crate) fn filters(&self) -> &BTreeMap<TopicFilter, GroupId> {
        &self.by_filter
    }

    /// The abandoned groups, and the unpumped ones.
    pub(crate) fn marked(&self) -> (&BTreeSet<GroupId>, &BTreeSet<GroupId>) {
        (&self.abandoned, &self.unpumped)
    }

    /// Whether the index of expiries is correct.
    pub(crate) fn has_true_expiries(&self) -> bool {
        let firsts = self.held.iter().filter_map(|(id, held)| Some((first(&held.expiries)?, *id)));
        let is_true = |held: &IndexedGroup| held.expiries == held.group.expiries().collect();
        firsts.collect::<BTreeSet<_>>() == self.expiries && self.held.values().all(is_true)
    }

    /// Number of changes since the last checkpoint.
    pub(crate) fn changed(&self) -> usize {
        self.changed.len() + self.freed.len()
    }

    /// The changes since the last checkpoint.
    pub(crate) fn take_changed(&mut self) -> Vec<GroupChange> {
        let freed = mem::take(&mut self.freed).into_iter();
        let freed = freed.map(|(id, passed)| {
            let queue = QueueChange { passed, ..QueueChange::default() };
            GroupChange { id, group: None, queue }
        });
        let mut changes: Vec<_> = freed.collect();
        for id in mem::take(&mut self.changed) {
            // Without this its rows would stay as they were.
            if let Some(held) = self.faults.expect(self.held.get_mut(&id), FaultKind::Index) {
                let queue = held.rows.fetch(held.group.queue());
                changes.push(GroupChange { id, group: Some(Arc::clone(&held.group)), queue });
            }
        }
        changes
    }

    /// All groups, as if none had rows.
    pub(crate) fn all(&self) -> Vec<GroupChange> {
        let all = self.held.iter().map(|(id, held)| {
            let queue = QueueRows::default().fetch(held.group.queue());
            GroupChange { id: *id, group: Some(Arc::clone(&held.group)), queue }
        });
        all.collect()
    }

    /// A copy of the pointers to all groups.
    pub(crate) fn shared(&self) -> BTreeMap<GroupId, Arc<Group>> {
        self.held.iter().map(|(id, held)| (*id, Arc::clone(&held.group))).collect()
    }

    pub(crate) fn digest(&self) -> u64 {
        self.seal(self.digest)
    }

    pub(crate) fn recompute_digest(&self) -> u64 {
        let elements = self.iter().map(|(id, group)| element(id, group.recompute_digest()));
        self.seal(elements.fold(0, |digest, element| digest ^ element))
    }

    fn seal(&self, groups: u64) -> u64 {
        DigestHasher::new(DigestKind::Group)
            .word(self.next.0)
            .word(length(self.held.len()))
            .word(groups)
            .finish()
    }

    fn follow(&mut self, id: GroupId, tenant: Option<TenantId>, before: Facets, after: Facets) {
        if let Some(tenant) = tenant {
            self.tenants.follow(tenant, id, [before, after].map(Facets::for_tenant));
        }
        mark(&mut self.abandoned, id, after.abandoned);
        mark(&mut self.unpumped, id, after.unpumped);
        mark(&mut self.unpulled, id, after.is_unpulled);
        replace(&mut self.fronts, [before, after].map(|facets| Some((facets.front?, id))));
        mark(&mut self.needing_refill, id, after.needs_refill);
        replace(
            &mut self.by_size,
            [before, after].map(|facets| (facets.size_class > 0).then_some((facets.size_class, id))),
        );
        replace(&mut self.with_returned, [before, after].map(|facets| Some((facets.with_returned?, id))));
        let [had, has] = [before, after]
            .map(|facets| if facets.abandoned { facets.waiting.1 - facets.on_disk.bytes } else { 0 });
        self.abandoned_bytes = self.abandoned_bytes + has - had;
        self.on_disk.follow(before.on_disk, after.on_disk);
        let (messages, bytes) = self.waiting;
        self.waiting =
            (messages + after.waiting.0 - before.waiting.0, bytes + after.waiting.1 - before.waiting.1);
    }
}

fn mark(set: &mut BTreeSet<GroupId>, id: GroupId, marked: bool) {
    if marked {
        set.insert(id);
    } else if !set.is_empty() {
        set.remove(&id);
    }
}

/// A group's hash in the digest.
fn element(id: GroupId, group: u64) -> u64 {
    DigestHasher::new(DigestKind::Group).word(id.0).word(group).finish()
}
