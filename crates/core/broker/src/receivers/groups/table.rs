//! The groups of all shared subscriptions, and their indexes.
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
use crate::receivers::queue::copies::TenantCopies;
use crate::receivers::queue::on_disk::IN_BACKLOG;
use crate::receivers::queue::rows::{QueueChange, QueueRows};
use crate::receivers::queue::{apply_expiry_changes, size_class};
use crate::stores::references::Messages;
use crate::values::amount::{Amount, weight_class};
use crate::values::collections::index::{first, replace, reschedule, set_membership};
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
    /// This shared subscription's current contribution to the state digest, kept so that it can be XORed out after a change.
    element: u64,
    rows: QueueRows,
    /// The tenant that the share name belongs to. The value is meaningless after the group's last consumer has left.
    tenant: Option<TenantId>,
    /// When the group's messages expire.
    expiries: BTreeSet<(Timestamp, GroupPosition)>,
}

/// A shared subscription that has changed, and that the next checkpoint has to write or delete.
#[derive(Clone, Debug)]
pub(crate) struct GroupChange {
    pub(crate) id: GroupId,
    /// `None` if the group was removed.
    pub(crate) group: Option<Arc<Group>>,
    pub(crate) queue: QueueChange,
}

/// The properties of a group that the indexes and totals depend on. The default value represents a group that does not exist.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
struct IndexedProperties {
    abandoned: bool,
    unpumped: bool,
    needs_refill: bool,
    /// The first message that waits in memory for a consumer.
    front: Option<MessageHandle>,
    /// Whether the group has messages on disk that no consumer has asked for yet.
    is_unpulled: bool,
    size_class: u32,
    /// The bytes that wait in the shared subscription, including per-message overhead. Set only if it holds messages that came back
    /// unacknowledged from consumers, because the usual index by size leaves those out.
    with_returned: Option<u64>,
    waiting: (u64, u64),
    on_disk: Amount,
}

impl IndexedProperties {
    /// What this shared subscription adds to its tenant's usage, and its logarithmic size bucket, by which the tenant's largest queues are
    /// found. Both are zero once its last consumer has left.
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

/// All shared subscriptions: one group for each `$share/…` filter. The sessions' subscription limits bound their number.
#[derive(Clone, Debug)]
pub(crate) struct Groups {
    next: GroupId,
    by_id: BTreeMap<GroupId, IndexedGroup>,
    /// The groups that have consumers, by their filter.
    by_filter: BTreeMap<TopicFilter, GroupId>,
    abandoned: BTreeSet<GroupId>,
    unpumped: BTreeSet<GroupId>,
    needing_refill: BTreeSet<GroupId>,
    fronts: BTreeSet<(MessageHandle, GroupId)>,
    unpulled: BTreeSet<GroupId>,
    by_size: BTreeSet<(u32, GroupId)>,
    /// The shared subscriptions that hold messages which came back unacknowledged from consumers, ordered by total size. They need this
    /// index because `by_size` does not count such messages.
    with_returned: BTreeSet<(u64, GroupId)>,
    /// The bytes that groups without consumers still hold in memory.
    abandoned_bytes: u64,
    tenants: TenantSums<GroupId>,
    pub(crate) copies: TenantCopies<GroupId>,
    /// The earliest expiry time among the messages of each group.
    expiries: BTreeSet<(Timestamp, GroupId)>,
    /// Number and bytes of the messages that wait in all groups.
    waiting: (u64, u64),
    on_disk: Amount,
    digest: u64,
    /// Groups that changed since the last checkpoint.
    changed: BTreeSet<GroupId>,
    /// The shared subscriptions that were removed since the last checkpoint, each with the positions of its queued items, which the next
    /// checkpoint must delete from storage.
    freed: BTreeMap<GroupId, Range<u64>>,
    pub(crate) faults: Faults,
}

impl Groups {
    pub(crate) fn new(next: GroupId) -> Self {
        Self {
            next,
            by_id: BTreeMap::new(),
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
            copies: TenantCopies::default(),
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
        self.by_id.get(&id).map(|indexed| &*indexed.group)
    }

    /// The group of this filter. `None` if the filter has no consumers.
    pub(crate) fn find(&self, filter: &TopicFilter) -> Option<GroupId> {
        self.by_filter.get(filter).copied()
    }

    /// Returns the group of a filter that has just gained a consumer, and creates the group if necessary.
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

    /// Adds a shared subscription that was loaded from storage. Returns false if its id or its filter is already in use.
    pub(crate) fn restore(&mut self, id: GroupId, group: Group, tenant: Option<TenantId>) -> bool {
        let rows = QueueRows::written(group.queue());
        self.put(id, group, rows, tenant)
    }

    fn put(&mut self, id: GroupId, group: Group, rows: QueueRows, tenant: Option<TenantId>) -> bool {
        let is_duplicate = !group.abandoned && self.by_filter.contains_key(&group.filter);
        if is_duplicate || self.by_id.contains_key(&id) {
            return false;
        }
        if !group.abandoned {
            self.by_filter.insert(group.filter.clone(), id);
        }
        let element = digest_part(id, group.digest());
        self.digest ^= element;
        let properties = IndexedProperties::of(&group);
        let expiries: BTreeSet<_> = group.expiries().collect();
        let is_scheduled = reschedule(&mut self.expiries, id, None, first(&expiries));
        self.faults.require(is_scheduled, FaultKind::Index);
        self.by_id.insert(id, IndexedGroup { group: Arc::new(group), element, rows, tenant, expiries });
        self.update_indexes(id, tenant, IndexedProperties::default(), properties);
        self.follow_queue(id, tenant);
        true
    }

    /// Changes an existing group, and everything derived from it.
    #[track_caller]
    pub(crate) fn change<R>(&mut self, id: GroupId, change: impl FnOnce(&mut Group) -> R) -> Option<R> {
        let indexed = self.faults.expect(self.by_id.get_mut(&id), FaultKind::Group)?;
        let tenant = indexed.tenant;
        let group = Arc::make_mut(&mut indexed.group);
        let before = IndexedProperties::of(group);
        let result = change(group);
        let after = IndexedProperties::of(group);
        let element = digest_part(id, group.digest());
        self.digest ^= indexed.element ^ element;
        indexed.element = element;
        self.changed.insert(id);
        let expiries = group.take_expiries();
        if !expiries.is_empty() {
            let before = first(&indexed.expiries);
            let is_applied = apply_expiry_changes(&mut indexed.expiries, expiries);
            let moved = reschedule(&mut self.expiries, id, before, first(&indexed.expiries));
            self.faults.require(is_applied && moved, FaultKind::Index);
        }
        if before != after {
            if after.abandoned && !before.abandoned {
                self.faults.expect(self.by_filter.remove(&group.filter), FaultKind::Index);
            }

            self.update_indexes(id, tenant, before, after);
        }
        self.follow_queue(id, tenant);
        Some(result)
    }

    /// The group whose next message expires first, and when.
    pub(crate) fn first_expiry(&self) -> Option<(Timestamp, GroupId)> {
        self.expiries.first().copied()
    }

    /// Removes the group's message that expired first, if one has expired.
    pub(crate) fn expire(&mut self, id: GroupId, now: Timestamp) -> Option<MessageHandle> {
        let indexed = self.faults.expect(self.by_id.get(&id), FaultKind::Group)?;
        let (at, position) = *indexed.expiries.first()?;
        if at > now {
            return None;
        }
        self.remove_at(id, position)
    }

    /// Whether the shared subscription has expired messages, and the earliest of them are in the on-disk part of its queue.
    pub(crate) fn backlog_has_expired(&self, id: GroupId, now: Timestamp) -> bool {
        let first = self.by_id.get(&id).and_then(|indexed| indexed.expiries.first());
        first.is_some_and(|(at, position)| *at <= now && *position == GroupPosition::Queued(IN_BACKLOG))
    }

    /// Removes a message of the group's queue that is in memory.
    pub(crate) fn remove_queued(&mut self, id: GroupId, queue_position: u64) -> Option<MessageHandle> {
        self.remove_at(id, GroupPosition::Queued(queue_position))
    }

    /// Removes a shared subscription's oldest message, or its newest if `is_oldest` is false, but only if that message came back
    /// unacknowledged from a consumer. Such messages wait outside the queue, ahead of it.
    pub(crate) fn remove_returned(&mut self, id: GroupId, is_oldest: bool) -> Option<MessageHandle> {
        let group = self.get(id).filter(|group| is_oldest || group.queue().is_empty())?;
        let handle = if is_oldest { group.returned().next() } else { group.returned().next_back() }?.handle;
        self.remove_at(id, GroupPosition::Returned(handle))
    }

    /// The shared subscriptions that hold messages which came back unacknowledged from consumers, largest first.
    pub(crate) fn with_returned(&self) -> impl Iterator<Item = GroupId> {
        self.with_returned.iter().rev().map(|(_, id)| *id)
    }

    /// Records that a consumer wants the group's messages from disk. See [`Group::pull`].
    pub(crate) fn pull(&mut self, id: GroupId) {
        if self.get(id).and_then(|group| group.queue().backlog()).is_some_and(|backlog| !backlog.is_pulled) {
            self.change(id, Group::pull);
        }
    }

    /// The first message of each group that has consumers, the oldest first.
    pub(crate) fn fronts(&self) -> &BTreeSet<(MessageHandle, GroupId)> {
        &self.fronts
    }

    /// The shared subscriptions whose messages stay on disk for now, because no consumer has asked for them yet ([`pull`](Self::pull)).
    pub(crate) fn unpulled(&self) -> &BTreeSet<GroupId> {
        &self.unpulled
    }

    /// The groups whose consumers need items from disk.
    pub(crate) fn needing_refill(&self) -> &BTreeSet<GroupId> {
        &self.needing_refill
    }

    /// The shared subscriptions, ordered by the approximate size of their queues, so that the largest can be found quickly.
    pub(crate) fn by_size(&self) -> &BTreeSet<(u32, GroupId)> {
        &self.by_size
    }

    pub(crate) fn tenants(&self) -> &TenantSums<GroupId> {
        &self.tenants
    }

    pub(crate) fn tenant_of(&self, id: GroupId) -> Option<TenantId> {
        self.by_id.get(&id).filter(|indexed| !indexed.group.abandoned)?.tenant
    }

    pub(crate) fn on_disk(&self) -> Amount {
        self.on_disk
    }

    pub(crate) fn abandoned_bytes(&self) -> u64 {
        self.abandoned_bytes
    }

    fn remove_at(&mut self, id: GroupId, position: GroupPosition) -> Option<MessageHandle> {
        let expired = self.change(id, |group| group.expire(position)).flatten();
        if let (GroupPosition::Queued(queue_position), Some(indexed)) = (position, self.by_id.get_mut(&id)) {
            indexed.rows.expired(queue_position, indexed.group.queue());
        }
        self.faults.expect(expired, FaultKind::Index)
    }

    pub(crate) fn has_consumers(&self, id: GroupId) -> bool {
        self.get(id).is_some_and(|group| !group.abandoned)
    }

    /// Returns an unacknowledged message to its group. If the group has no consumers left, releases the message and returns false.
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

    /// Returns an unacknowledged message to its group, which must have consumers, and schedules the group for sending.
    pub(crate) fn put_back(&mut self, id: GroupId, delivery: Delivery) {
        let is_new = self.change(id, |group| {
            group.unpumped = true;
            group.give_back(delivery)
        });
        self.faults.require(is_new == Some(true), FaultKind::Message);
    }

    /// Removes a group without messages.
    pub(crate) fn remove(&mut self, id: GroupId) {
        if let Some(mut indexed) = self.faults.expect(self.by_id.remove(&id), FaultKind::Group) {
            self.digest ^= indexed.element;
            self.changed.remove(&id);
            self.freed.extend(indexed.rows.free().map(|positions| (id, positions)));
            let left = reschedule(&mut self.expiries, id, first(&indexed.expiries), None);
            self.faults.require(left, FaultKind::Index);
            self.follow_queue(id, indexed.tenant);
            if !indexed.group.abandoned {
                self.faults.expect(self.by_filter.remove(&indexed.group.filter), FaultKind::Index);
            }
            self.update_indexes(
                id,
                indexed.tenant,
                IndexedProperties::of(&indexed.group),
                IndexedProperties::default(),
            );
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
        let (id, indexed) = self.by_id.range(from..).next()?;
        Some((*id, !indexed.group.abandoned && indexed.group.has_messages()))
    }

    pub(crate) fn first_abandoned(&self) -> Option<GroupId> {
        self.abandoned.first().copied()
    }

    pub(crate) fn first_unpumped(&self) -> Option<GroupId> {
        self.unpumped.first().copied()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (GroupId, &Group)> {
        self.by_id.iter().map(|(id, indexed)| (*id, &*indexed.group))
    }

    pub(crate) fn filters(&self) -> &BTreeMap<TopicFilter, GroupId> {
        &self.by_filter
    }

    /// The groups that need background work: first those whose messages must be dropped, then those whose messages may be ready to send.
    pub(crate) fn marked(&self) -> (&BTreeSet<GroupId>, &BTreeSet<GroupId>) {
        (&self.abandoned, &self.unpumped)
    }

    /// Whether the index of expiries is correct.
    pub(crate) fn is_expiry_index_consistent(&self) -> bool {
        let firsts = self.by_id.iter().filter_map(|(id, indexed)| Some((first(&indexed.expiries)?, *id)));
        let is_consistent = |indexed: &IndexedGroup| indexed.expiries == indexed.group.expiries().collect();
        firsts.collect::<BTreeSet<_>>() == self.expiries && self.by_id.values().all(is_consistent)
    }

    /// The number of groups that were changed or removed since the last checkpoint.
    pub(crate) fn changed(&self) -> usize {
        self.changed.len() + self.freed.len()
    }

    /// Returns the changes since the last checkpoint, and treats them as written from now on.
    pub(crate) fn take_changed(&mut self) -> Vec<GroupChange> {
        let freed = mem::take(&mut self.freed).into_iter();
        let freed = freed.map(|(id, passed)| {
            let queue = QueueChange { dequeued: passed, ..QueueChange::default() };
            GroupChange { id, group: None, queue }
        });
        let mut changes: Vec<_> = freed.collect();
        for id in mem::take(&mut self.changed) {
            // A shared subscription that is marked as changed must exist. If not, report an internal fault, because its stored copy would
            // silently stay out of date.
            if let Some(indexed) = self.faults.expect(self.by_id.get_mut(&id), FaultKind::Index) {
                let queue = indexed.rows.fetch(indexed.group.queue());
                changes.push(GroupChange { id, group: Some(Arc::clone(&indexed.group)), queue });
            }
        }
        changes
    }

    /// The changes that write every group in full, as for an empty store.
    pub(crate) fn all(&self) -> Vec<GroupChange> {
        let all = self.by_id.iter().map(|(id, indexed)| {
            let queue = QueueRows::default().fetch(indexed.group.queue());
            GroupChange { id: *id, group: Some(Arc::clone(&indexed.group)), queue }
        });
        all.collect()
    }

    /// A cheap snapshot of all groups, which copies only pointers.
    pub(crate) fn shared(&self) -> BTreeMap<GroupId, Arc<Group>> {
        self.by_id.iter().map(|(id, indexed)| (*id, Arc::clone(&indexed.group))).collect()
    }

    pub(crate) fn digest(&self) -> u64 {
        self.combine_digests(self.digest)
    }

    pub(crate) fn recompute_digest(&self) -> u64 {
        let elements = self.iter().map(|(id, group)| digest_part(id, group.recompute_digest()));
        self.combine_digests(elements.fold(0, |digest, element| digest ^ element))
    }

    fn combine_digests(&self, groups: u64) -> u64 {
        // The ignored fields are derived from the others, or are not replicated.
        let Self {
            next,
            by_id,
            by_filter: _,
            abandoned: _,
            unpumped: _,
            needing_refill: _,
            fronts: _,
            unpulled: _,
            by_size: _,
            with_returned: _,
            abandoned_bytes: _,
            tenants: _,
            copies: _,
            expiries: _,
            waiting: _,
            on_disk: _,
            digest: _,
            changed: _,
            freed: _,
            faults: _,
        } = self;
        DigestHasher::new(DigestKind::Group).word(next.0).word(length(by_id.len())).word(groups).finish()
    }

    fn follow_queue(&mut self, id: GroupId, tenant: Option<TenantId>) {
        if let Some(tenant) = tenant {
            let group = self.by_id.get(&id).map(|indexed| &indexed.group).filter(|group| !group.abandoned);
            self.copies.follow(tenant, id, group.map(|group| group.queue()));
        }
    }

    fn update_indexes(
        &mut self,
        id: GroupId,
        tenant: Option<TenantId>,
        before: IndexedProperties,
        after: IndexedProperties,
    ) {
        if let Some(tenant) = tenant {
            self.tenants.update(tenant, id, [before, after].map(IndexedProperties::for_tenant));
        }
        set_membership(&mut self.abandoned, id, after.abandoned);
        set_membership(&mut self.unpumped, id, after.unpumped);
        set_membership(&mut self.unpulled, id, after.is_unpulled);
        replace(&mut self.fronts, [before, after].map(|properties| Some((properties.front?, id))));
        set_membership(&mut self.needing_refill, id, after.needs_refill);
        replace(
            &mut self.by_size,
            [before, after]
                .map(|properties| (properties.size_class > 0).then_some((properties.size_class, id))),
        );
        replace(
            &mut self.with_returned,
            [before, after].map(|properties| Some((properties.with_returned?, id))),
        );
        let [had, has] = [before, after].map(|properties| {
            if properties.abandoned { properties.waiting.1 - properties.on_disk.bytes } else { 0 }
        });
        self.abandoned_bytes = self.abandoned_bytes + has - had;
        self.on_disk.replace_part(before.on_disk, after.on_disk);
        let (messages, bytes) = self.waiting;
        self.waiting =
            (messages + after.waiting.0 - before.waiting.0, bytes + after.waiting.1 - before.waiting.1);
    }
}

/// One shared subscription's contribution to the state digest, by which nodes compare their replicas.
fn digest_part(id: GroupId, group: u64) -> u64 {
    DigestHasher::new(DigestKind::Group).word(id.0).word(group).finish()
}
