//! [`Queue`]: the messages that wait to be sent to a session or a shared group, in publishing order.
//!
//! The oldest items are in memory, and are called the *head*. The rest is on disk, and is called the *backlog*. Each item has a *position*,
//! a number that ascends along the queue.

pub(crate) mod copies;
pub(crate) mod full;
pub(crate) mod on_disk;
pub(crate) mod rows;
pub(crate) mod rules;

use alloc::boxed::Box;
use alloc::collections::{BTreeSet, VecDeque};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::Range;

use quartet_packet::QoS;

use crate::receivers::queue::on_disk::IN_BACKLOG;
use crate::values::amount::weight_class;
use crate::values::backlog::Backlog;
use crate::values::collections::lazy_box::{Empty, LazyBox};
use crate::values::delivery::Delivery;
use crate::values::digest::{DigestHasher, DigestKind};
use crate::values::message::MessageHandle;
use crate::values::timestamp::Timestamp;

/// The maximum number of items in one chunk, about 20 kB. Chunks are small because a chunk that a snapshot shares is copied on write.
const CHUNK_ITEMS: usize = 256;

/// Queues are indexed by size to find the largest for eviction. A queue with a connected consumer is left out while it has fewer bytes than
/// this, because updating the index for every message would be expensive.
const MIN_INDEXED_BYTES: u64 = 256 << 10;

/// An item of a queue. Each item is stored with a number for its kind, so that other kinds can be added later.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum QueueItem {
    /// A message.
    Message(Delivery),
}

impl QueueItem {
    /// The number that identifies the item's kind in the stored state.
    #[must_use]
    pub fn kind(&self) -> u8 {
        match self {
            Self::Message(_) => 1,
        }
    }

    /// The item's delivery, if the item is a message.
    pub(crate) fn delivery(&self) -> Option<&Delivery> {
        match self {
            Self::Message(delivery) => Some(delivery),
        }
    }

    /// The message that the item refers to.
    pub(crate) fn handle(&self) -> MessageHandle {
        match self {
            Self::Message(delivery) => delivery.handle,
        }
    }

    /// Whether the item is a QoS 0 message, which needs no slot in the send window.
    pub(crate) fn is_qos0(&self) -> bool {
        match self {
            Self::Message(delivery) => delivery.qos == QoS::AtMostOnce,
        }
    }

    /// Bytes that the item counts towards the session's limit.
    pub(crate) fn size(&self) -> u64 {
        match self {
            Self::Message(delivery) => u64::from(delivery.size),
        }
    }
}

/// An item with its position in the queue. The position does not change when earlier items leave.
type PositionedItem = (u64, QueueItem);

/// A message queue: the items in memory, and a summary of the backlog (the on-disk part). `ledger/limits.rs` bounds its size.
///
/// Items leave at the front, or anywhere if they expire. So positions ascend but may have gaps. A new item goes after the last item.
///
/// The items are stored in copy-on-write chunks, which are never empty. So a long queue shares all chunks with its
/// snapshot, except the first and the last.
#[derive(Clone, Debug, Default)]
pub(crate) struct Queue {
    /// The position of the first item in memory, or of the next item if there is none.
    head_position: u64,
    content: LazyBox<QueueContent>,
}

#[derive(Clone, Debug, PartialEq)]
struct QueueContent {
    chunks: VecDeque<Arc<VecDeque<PositionedItem>>>,
    len: u64,
    bytes: u64,
    /// Number of QoS 0 items.
    qos0: u64,
    digest: u64,
    /// The part of the queue that is on disk. The fields above describe the part in memory.
    backlog: Option<Box<Backlog>>,
    /// The items with an expiry time that were added or removed since the last [`Queue::take_expiries`], which passes them on to the index
    /// of expiry times.
    expiries: Vec<ExpiryChange<u64>>,
}

impl Empty for QueueContent {
    const EMPTY: &'static Self = &Self {
        chunks: VecDeque::new(),
        len: 0,
        bytes: 0,
        qos0: 0,
        digest: 0,
        backlog: None,
        expiries: Vec::new(),
    };
}

/// An update for an expiry index: an item that expires at `at` was added at `position` (`is_added`), or removed from there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ExpiryChange<P> {
    pub(crate) at: Timestamp,
    pub(crate) position: P,
    pub(crate) is_added: bool,
}

impl Queue {
    pub(crate) fn restored(
        head_position: u64,
        items: Vec<PositionedItem>,
        backlog: Option<Box<Backlog>>,
    ) -> Self {
        let mut queue =
            Self { head_position, content: QueueContent { backlog, ..QueueContent::EMPTY.clone() }.into() };
        for (position, item) in items {
            queue.restore(position, item);
        }
        queue
    }

    pub(crate) fn shrink(&mut self) {
        self.content.shrink();
    }

    /// Appends an item. Its position is `from`, or the end of the queue if that is higher.
    pub(crate) fn push(&mut self, from: u64, item: QueueItem) {
        let position = from.max(self.positions().end);
        self.record_expiry_change(position, &item, true);
        self.restore(position, item);
    }

    /// Appends an item at the given position, without recording an update for the expiry index.
    pub(crate) fn restore(&mut self, position: u64, item: QueueItem) {
        if self.content.len == 0 {
            self.head_position = position;
        }
        self.content.digest ^= digest_part(position, &item);
        self.content.bytes += item.size();
        self.content.qos0 += u64::from(item.is_qos0());
        self.content.len += 1;
        match self.content.chunks.back_mut() {
            Some(chunk) if chunk.len() < CHUNK_ITEMS => Arc::make_mut(chunk).push_back((position, item)),
            Some(_) | None => self.content.chunks.push_back(Arc::new(VecDeque::from([(position, item)]))),
        }
    }

    pub(crate) fn pop(&mut self) -> Option<QueueItem> {
        let chunk = Arc::make_mut(self.content.chunks.front_mut()?);
        let (position, item) = chunk.pop_front()?;
        if chunk.is_empty() {
            self.content.chunks.pop_front();
        }
        self.record_removal(position, &item);
        Some(item)
    }

    /// Removes the in-memory item at a position. `None` if there is no such item.
    pub(crate) fn remove(&mut self, position: u64) -> Option<QueueItem> {
        let first =
            |chunk: &Arc<VecDeque<PositionedItem>>| chunk.front().map_or(0, |(position, _)| *position);
        let at = self.content.chunks.partition_point(|chunk| first(chunk) <= position).checked_sub(1)?;
        let found =
            self.content.chunks[at].binary_search_by_key(&position, |(position, _)| *position).ok()?;
        let chunk = Arc::make_mut(&mut self.content.chunks[at]);
        let (_, item) = chunk.remove(found)?;
        if chunk.is_empty() {
            self.content.chunks.remove(at);
        } else {
            self.join(at);
            at.checked_sub(1).into_iter().for_each(|before| self.join(before));
        }
        self.record_removal(position, &item);
        Some(item)
    }

    /// Merges the chunk at index `at` with the next chunk if both are small. This frees memory after most of their items have expired.
    fn join(&mut self, at: usize) {
        let next = self.content.chunks.get(at + 1).map_or(CHUNK_ITEMS, |next| next.len());
        if self.content.chunks[at].len() + next > CHUNK_ITEMS / 2 {
            return;
        }
        if let Some(next) = self.content.chunks.remove(at + 1) {
            let chunk = Arc::make_mut(&mut self.content.chunks[at]);
            chunk.extend(next.iter().cloned());
            chunk.shrink_to(CHUNK_ITEMS / 2);
        }
    }

    /// Updates the counters after an item was removed.
    fn record_removal(&mut self, position: u64, item: &QueueItem) {
        self.content.digest ^= digest_part(position, item);
        self.content.bytes -= item.size();
        self.content.qos0 -= u64::from(item.is_qos0());
        self.content.len -= 1;
        let first = self.content.chunks.front().and_then(|chunk| chunk.front());
        self.head_position = first.map_or(position + 1, |(position, _)| *position);
        self.record_expiry_change(position, item, false);
    }

    fn record_expiry_change(&mut self, position: u64, item: &QueueItem, is_added: bool) {
        let at = item.delivery().and_then(|delivery| delivery.expires_at);
        self.content.expiries.extend(at.map(|at| ExpiryChange { at, position, is_added }));
    }

    /// Returns the items with an expiry time that were added or removed since the last call, so that the caller can update its index of
    /// expiry times.
    pub(crate) fn take_expiries(&mut self) -> Vec<ExpiryChange<u64>> {
        self.content.if_used().map(|content| core::mem::take(&mut content.expiries)).unwrap_or_default()
    }

    /// The expiry time and position of each item that can expire. The on-disk part appears as one item at `IN_BACKLOG`.
    pub(crate) fn expiries(&self) -> impl Iterator<Item = (Timestamp, u64)> {
        let placed = self.content.chunks.iter().flat_map(|chunk| chunk.iter());
        let on_disk = self.backlog().and_then(Backlog::earliest_run_expiry).map(|at| (at, IN_BACKLOG));
        placed.filter_map(|(position, item)| Some((item.delivery()?.expires_at?, *position))).chain(on_disk)
    }

    pub(crate) fn front(&self) -> Option<&QueueItem> {
        self.content.chunks.front()?.front().map(|(_, item)| item)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.content.len == 0 && self.content.backlog.is_none()
    }

    pub(crate) fn len(&self) -> u64 {
        self.content.len + self.on_disk().messages
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.content.bytes + self.on_disk().bytes
    }

    /// Number of QoS 0 items in memory.
    pub(crate) fn qos0(&self) -> u64 {
        self.content.qos0
    }

    /// The position of the first item in memory, or of the next item if there is none.
    pub(crate) fn head_position(&self) -> u64 {
        self.head_position
    }

    /// The items in memory, with their positions.
    pub(crate) fn positioned_items(&self) -> impl DoubleEndedIterator<Item = &PositionedItem> {
        self.content.chunks.iter().flat_map(|chunk| chunk.iter())
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &QueueItem> {
        self.content.chunks.iter().flat_map(|chunk| chunk.iter().map(|(_, item)| item))
    }

    /// The range of positions that the items in memory span.
    pub(crate) fn positions(&self) -> Range<u64> {
        let last = self.content.chunks.back().and_then(|chunk| chunk.back());
        self.head_position..last.map_or(self.head_position, |(position, _)| position + 1)
    }

    /// The in-memory items at position `from` and later, with their positions. Earlier chunks are skipped as a whole.
    pub(crate) fn items_at(&self, from: u64) -> impl Iterator<Item = (u64, &QueueItem)> {
        let ends_before = move |chunk: &&Arc<VecDeque<PositionedItem>>| {
            chunk.back().is_some_and(|(position, _)| *position < from)
        };
        self.content.chunks.iter().skip_while(ends_before).flat_map(move |chunk| {
            let skipped = chunk.partition_point(|(position, _)| *position < from);
            chunk.iter().skip(skipped).map(|(position, item)| (*position, item))
        })
    }

    pub(crate) fn digest(&self) -> u64 {
        let QueueContent { chunks: _, len: _, bytes: _, qos0: _, digest, backlog, expiries: _ } =
            &*self.content;
        *digest ^ backlog.as_deref().map_or(0, Backlog::digest)
    }

    pub(crate) fn recompute_digest(&self) -> u64 {
        self.items_at(0)
            .fold(self.backlog().map_or(0, Backlog::recompute_digest), |digest, (position, item)| {
                digest ^ digest_part(position, item)
            })
    }
}

/// Queues with the same items are equal, however the items are divided into chunks.
impl PartialEq for Queue {
    fn eq(&self, other: &Self) -> bool {
        // The items are compared one by one, because equal queues may be cut into different chunks.
        let Self { head_position, content } = self;
        let QueueContent { chunks: _, len, bytes: _, qos0: _, digest: _, backlog, expiries: _ } = &**content;
        *head_position == other.head_position
            && *len == other.content.len
            && *backlog == other.content.backlog
            && self.items_at(0).eq(other.items_at(0))
    }
}

impl Eq for Queue {}

fn digest_part(position: u64, item: &QueueItem) -> u64 {
    let mixer = DigestHasher::new(DigestKind::Queued).word(position).word(u64::from(item.kind()));
    match item {
        QueueItem::Message(delivery) => delivery.add_to_digest(mixer).finish(),
    }
}

/// A queue's rough size, by which the largest queues are found for eviction. It is logarithmic, with eight classes per doubling. 0 means
/// that the queue is not indexed.
pub(crate) fn size_class(queue: &Queue, is_read: bool) -> u32 {
    let weight = queue.size().weight();
    if is_read && weight < MIN_INDEXED_BYTES && queue.backlog().is_none() { 0 } else { weight_class(weight) }
}

/// Applies changes to the expiry index of one queue. Returns false if an added item was already there, or a removed item was missing.
#[must_use]
pub(crate) fn apply_expiry_changes<P: Ord>(
    index: &mut BTreeSet<(Timestamp, P)>,
    changes: Vec<ExpiryChange<P>>,
) -> bool {
    changes.into_iter().fold(true, |is_consistent, ExpiryChange { at, position, is_added }| {
        let is_applied = if is_added { index.insert((at, position)) } else { index.remove(&(at, position)) };
        is_consistent && is_applied
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::receivers::queue::rows::QueueRows;
    use crate::values::digest::length;

    fn item(handle: u64) -> QueueItem {
        QueueItem::Message(Delivery::new(MessageHandle(handle), QoS::AtLeastOnce, 3))
    }

    #[test]
    fn checkpoint_writes_item_that_reuses_the_position_of_an_expired_item() {
        let mut queue = Queue::default();
        (0..2).for_each(|handle| queue.push(0, item(handle)));
        let mut rows = QueueRows::written(&queue);
        queue.push(0, item(2));
        for position in [1, 2] {
            queue.remove(position);
            rows.expired(position, &queue);
        }
        queue.push(0, item(3));
        let written = Vec::from_iter(queue.items_at(rows.fetch(&queue).from));
        assert_eq!(written, [(1, &item(3))]);
    }

    fn restored(queue: &Queue) -> Queue {
        Queue::restored(
            queue.head_position(),
            queue.items_at(0).map(|(position, item)| (position, item.clone())).collect(),
            None,
        )
    }

    #[test]
    fn items_can_be_removed_from_the_middle_of_a_queue() {
        let mut queue = Queue::default();
        for handle in 0..5_000 {
            queue.push(0, item(handle));
        }
        let frozen = queue.clone();
        // Remove all items except every thousandth, from the middle outwards.
        let middle = (0..2_500).rev().zip(2_500..5_000).flat_map(|(down, up)| [down, up]);
        for position in middle.filter(|position| position % 1_000 != 0) {
            assert_eq!(queue.remove(position), Some(item(position)));
            assert_eq!(queue.remove(position), None, "it is gone");
        }
        assert_eq!(queue.iter().cloned().collect::<Vec<_>>(), [0, 1_000, 2_000, 3_000, 4_000].map(item));
        assert_eq!(
            (queue.len(), queue.bytes(), queue.content.chunks.len()),
            (5, 15, 1),
            "small chunks are joined"
        );
        assert_eq!(queue.positions(), 0..4_001, "the next place follows from what is there");
        assert_eq!((queue.digest(), &queue), (queue.recompute_digest(), &restored(&queue)));
        assert_eq!((queue.pop(), queue.head_position()), (Some(item(0)), 1_000));
        assert_eq!((queue.remove(1_000), queue.head_position()), (Some(item(1_000)), 2_000));
        queue.push(7_000, item(1));
        queue.push(0, item(2));
        assert_eq!(
            queue.items_at(4_000).map(|(position, _)| position).collect::<Vec<_>>(),
            [4_000, 7_000, 7_001]
        );
        while queue.pop().is_some() {}
        assert_eq!((queue.positions(), queue.content.chunks.len()), (7_002..7_002, 0));
        assert_eq!(
            (frozen.len(), frozen.digest()),
            (5_000, frozen.recompute_digest()),
            "a copy stays as it was"
        );
    }

    #[test]
    fn queue_keeps_order_and_counters_across_chunks() {
        let mut queue = Queue::default();
        let mut handles = 0_u64..;
        let mut expected = 0_u64..;
        for round in 0..6 {
            for handle in handles.by_ref().take(300) {
                queue.push(0, item(handle));
            }
            let frozen = queue.clone();
            let popped = if round == 5 { 1550 } else { 50 };
            for handle in expected.by_ref().take(popped) {
                assert_eq!(queue.front(), Some(&item(handle)));
                assert_eq!(queue.pop(), Some(item(handle)));
            }
            assert_eq!(frozen.len(), queue.len() + length(popped), "a copy stays as it was");
            assert_eq!(queue.digest(), queue.recompute_digest());
            assert_eq!(queue.bytes(), queue.len() * 3);
            let middle = queue.head_position() + queue.len() / 2;
            let (positions, later): (Vec<u64>, Vec<&QueueItem>) = queue.items_at(middle).unzip();
            assert!(
                positions.iter().copied().eq(middle..queue.positions().end),
                "round {round}: {positions:?}"
            );
            assert!(
                later.into_iter().eq(queue.iter().skip(usize::try_from(queue.len() / 2).expect("small")))
            );
            assert_eq!(length(queue.items_at(0).count()), queue.len());
            let rebuilt = restored(&queue);
            assert_eq!(rebuilt, queue, "cut elsewhere, and the same");
        }
        assert!(queue.is_empty() && queue.pop().is_none() && queue.content.chunks.is_empty());
    }

    #[test]
    fn remaining_expiry_rounds_up_and_message_expires_at_its_deadline() {
        let QueueItem::Message(delivery) = item(1);
        let delivery = Delivery { expires_at: Some(Timestamp(10_000)), ..delivery };
        assert_eq!(delivery.remaining(Timestamp(0)), Some(10));
        assert_eq!(delivery.remaining(Timestamp(1)), Some(10));
        assert_eq!(delivery.remaining(Timestamp(9_999)), Some(1));
        assert_eq!(delivery.remaining(Timestamp(20_000)), Some(0));
        assert!(!delivery.expired(Timestamp(9_999)));
        assert!(delivery.expired(Timestamp(10_000)));
    }
}
