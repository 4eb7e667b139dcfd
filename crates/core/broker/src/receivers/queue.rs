//! The queue of messages that wait for a place in a session's window, in publishing order.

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

/// An item of a queue. Stored forms have a number for its kind, so that others can be added.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum QueueItem {
    /// A message.
    Message(Delivery),
}

impl QueueItem {
    /// The number of the item's kind in stored forms.
    #[must_use]
    pub fn kind(&self) -> u8 {
        match self {
            Self::Message(_) => 1,
        }
    }

    /// The delivery, if the item is one.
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

    /// Whether the item is a QoS 0 message, which needs no place in the window.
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

/// Most items in one chunk, about twenty kilobytes: the first change of a queue after a freeze copies one chunk.
const CHUNK: usize = 256;

/// An item, and its place among all items that the queue ever had.
type Placed = (u64, QueueItem);

/// A queue and its counters: its head in memory, and the summary of its backlog (`on_disk.rs`). `room.rs` bounds it.
///
/// Items leave at the front, or anywhere if they expire. So places ascend and may have gaps, and the next place follows from the items.
///
/// The items are in shared chunks, none of them empty: a frozen session with a hundred thousand items shares all chunks but the first and
/// the last.
#[derive(Clone, Debug, Default)]
pub(crate) struct Queue {
    /// The place of the first item, or of the next one if the queue is empty.
    passed: u64,
    content: LazyBox<QueueContent>,
}

#[derive(Clone, Debug, PartialEq)]
struct QueueContent {
    chunks: VecDeque<Arc<VecDeque<Placed>>>,
    len: u64,
    bytes: u64,
    /// Number of QoS 0 items.
    qos0: u64,
    digest: u64,
    /// The part of the queue that is on disk. The fields above describe the part in memory.
    backlog: Option<Box<Backlog>>,
    /// Expiry changes since [`Queue::take_expiries`].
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

/// An item that can expire came to a place (`waits`), or left it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ExpiryChange<P> {
    pub(crate) at: Timestamp,
    pub(crate) place: P,
    pub(crate) waits: bool,
}

impl Queue {
    pub(crate) fn restored(passed: u64, items: Vec<Placed>, backlog: Option<Box<Backlog>>) -> Self {
        let mut queue =
            Self { passed, content: QueueContent { backlog, ..QueueContent::EMPTY.clone() }.into() };
        for (place, item) in items {
            queue.restore(place, item);
        }
        queue
    }

    pub(crate) fn shrink(&mut self) {
        self.content.shrink();
    }

    /// Adds an item at the end, at the place `from` or a later one.
    pub(crate) fn push(&mut self, from: u64, item: QueueItem) {
        let place = from.max(self.places().end);
        self.expiry_changes(place, &item, true);
        self.restore(place, item);
    }

    /// Restores an item at its place, without an expiry change.
    pub(crate) fn restore(&mut self, place: u64, item: QueueItem) {
        if self.content.len == 0 {
            self.passed = place;
        }
        self.content.digest ^= element(place, &item);
        self.content.bytes += item.size();
        self.content.qos0 += u64::from(item.is_qos0());
        self.content.len += 1;
        match self.content.chunks.back_mut() {
            Some(chunk) if chunk.len() < CHUNK => Arc::make_mut(chunk).push_back((place, item)),
            Some(_) | None => self.content.chunks.push_back(Arc::new(VecDeque::from([(place, item)]))),
        }
    }

    pub(crate) fn pop(&mut self) -> Option<QueueItem> {
        let chunk = Arc::make_mut(self.content.chunks.front_mut()?);
        let (place, item) = chunk.pop_front()?;
        if chunk.is_empty() {
            self.content.chunks.pop_front();
        }
        self.left(place, &item);
        Some(item)
    }

    /// Removes the item at a place.
    pub(crate) fn remove(&mut self, place: u64) -> Option<QueueItem> {
        let first = |chunk: &Arc<VecDeque<Placed>>| chunk.front().map_or(0, |(place, _)| *place);
        let at = self.content.chunks.partition_point(|chunk| first(chunk) <= place).checked_sub(1)?;
        let found = self.content.chunks[at].binary_search_by_key(&place, |(place, _)| *place).ok()?;
        let chunk = Arc::make_mut(&mut self.content.chunks[at]);
        let (_, item) = chunk.remove(found)?;
        if chunk.is_empty() {
            self.content.chunks.remove(at);
        } else {
            self.join(at);
            at.checked_sub(1).into_iter().for_each(|before| self.join(before));
        }
        self.left(place, &item);
        Some(item)
    }

    /// Joins a small chunk with the next one, so that a few items that stay do not keep the memory of many that expired.
    fn join(&mut self, at: usize) {
        let next = self.content.chunks.get(at + 1).map_or(CHUNK, |next| next.len());
        if self.content.chunks[at].len() + next > CHUNK / 2 {
            return;
        }
        if let Some(next) = self.content.chunks.remove(at + 1) {
            let chunk = Arc::make_mut(&mut self.content.chunks[at]);
            chunk.extend(next.iter().cloned());
            chunk.shrink_to(CHUNK / 2);
        }
    }

    /// Updates the counters after an item was removed.
    fn left(&mut self, place: u64, item: &QueueItem) {
        self.content.digest ^= element(place, item);
        self.content.bytes -= item.size();
        self.content.qos0 -= u64::from(item.is_qos0());
        self.content.len -= 1;
        let first = self.content.chunks.front().and_then(|chunk| chunk.front());
        self.passed = first.map_or(place + 1, |(place, _)| *place);
        self.expiry_changes(place, item, false);
    }

    fn expiry_changes(&mut self, place: u64, item: &QueueItem, waits: bool) {
        let at = item.delivery().and_then(|delivery| delivery.expires_at);
        self.content.expiries.extend(at.map(|at| ExpiryChange { at, place, waits }));
    }

    /// Expiry changes since the last call, for the index of expiries.
    pub(crate) fn take_expiries(&mut self) -> Vec<ExpiryChange<u64>> {
        self.content.if_used().map(|content| core::mem::take(&mut content.expiries)).unwrap_or_default()
    }

    /// The expiry and place of each item that can expire.
    pub(crate) fn expiries(&self) -> impl Iterator<Item = (Timestamp, u64)> {
        let placed = self.content.chunks.iter().flat_map(|chunk| chunk.iter());
        let on_disk = self.backlog().and_then(Backlog::expires_at).map(|at| (at, IN_BACKLOG));
        placed.filter_map(|(place, item)| Some((item.delivery()?.expires_at?, *place))).chain(on_disk)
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

    /// The place of the first item, or of the next one if the queue is empty.
    pub(crate) fn passed(&self) -> u64 {
        self.passed
    }

    /// The items in memory with their places.
    pub(crate) fn placed(&self) -> impl DoubleEndedIterator<Item = &Placed> {
        self.content.chunks.iter().flat_map(|chunk| chunk.iter())
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &QueueItem> {
        self.content.chunks.iter().flat_map(|chunk| chunk.iter().map(|(_, item)| item))
    }

    /// The range from the first item's place to the next item's place.
    pub(crate) fn places(&self) -> Range<u64> {
        let last = self.content.chunks.back().and_then(|chunk| chunk.back());
        self.passed..last.map_or(self.passed, |(place, _)| place + 1)
    }

    /// The items from a place on, with their places. Skips earlier chunks quickly.
    pub(crate) fn items_at(&self, from: u64) -> impl Iterator<Item = (u64, &QueueItem)> {
        let ends_before =
            move |chunk: &&Arc<VecDeque<Placed>>| chunk.back().is_some_and(|(place, _)| *place < from);
        self.content.chunks.iter().skip_while(ends_before).flat_map(move |chunk| {
            let skipped = chunk.partition_point(|(place, _)| *place < from);
            chunk.iter().skip(skipped).map(|(place, item)| (*place, item))
        })
    }

    pub(crate) fn digest(&self) -> u64 {
        self.content.digest ^ self.backlog().map_or(0, Backlog::digest)
    }

    pub(crate) fn recompute_digest(&self) -> u64 {
        self.items_at(0).fold(self.backlog().map_or(0, Backlog::recompute_digest), |digest, (place, item)| {
            digest ^ element(place, item)
        })
    }
}

/// The boundaries of chunks do not matter.
impl PartialEq for Queue {
    fn eq(&self, other: &Self) -> bool {
        self.passed == other.passed
            && self.content.len == other.content.len
            && self.content.backlog == other.content.backlog
            && self.items_at(0).eq(other.items_at(0))
    }
}

impl Eq for Queue {}

fn element(place: u64, item: &QueueItem) -> u64 {
    let mixer = DigestHasher::new(DigestKind::Queued).word(place).word(u64::from(item.kind()));
    match item {
        QueueItem::Message(delivery) => delivery.mix(mixer).finish(),
    }
}

/// A queue that is read and lighter than this is in no index of sizes: its size changes with every message.
const LIGHT: u64 = 256 << 10;

/// The place of a queue in an index of sizes, in eight steps for each doubling; 0 if it has none.
pub(crate) fn size_class(queue: &Queue, is_read: bool) -> u32 {
    let weight = queue.size().weight();
    if is_read && weight < LIGHT && queue.backlog().is_none() { 0 } else { weight_class(weight) }
}

/// Updates the expiry index of one queue; false if it was wrong.
#[must_use]
pub(crate) fn follow_expiries<P: Ord>(
    index: &mut BTreeSet<(Timestamp, P)>,
    changes: Vec<ExpiryChange<P>>,
) -> bool {
    changes.into_iter().fold(true, |is_true, ExpiryChange { at, place, waits }| {
        let followed = if waits { index.insert((at, place)) } else { index.remove(&(at, place)) };
        is_true && followed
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
    fn an_item_gets_a_row_at_a_place_that_two_expired_items_have_freed() {
        let mut queue = Queue::default();
        (0..2).for_each(|handle| queue.push(0, item(handle)));
        let mut rows = QueueRows::written(&queue);
        queue.push(0, item(2));
        for place in [1, 2] {
            queue.remove(place);
            rows.expired(place, &queue);
        }
        queue.push(0, item(3));
        let written = Vec::from_iter(queue.items_at(rows.fetch(&queue).from));
        assert_eq!(written, [(1, &item(3))]);
    }

    fn restored(queue: &Queue) -> Queue {
        Queue::restored(
            queue.passed(),
            queue.items_at(0).map(|(place, item)| (place, item.clone())).collect(),
            None,
        )
    }

    #[test]
    fn items_expire_anywhere_in_a_queue() {
        let mut queue = Queue::default();
        for handle in 0..5_000 {
            queue.push(0, item(handle));
        }
        let frozen = queue.clone();
        // All but each thousandth, from the middle outwards.
        let middle = (0..2_500).rev().zip(2_500..5_000).flat_map(|(down, up)| [down, up]);
        for place in middle.filter(|place| place % 1_000 != 0) {
            assert_eq!(queue.remove(place), Some(item(place)));
            assert_eq!(queue.remove(place), None, "it is gone");
        }
        assert_eq!(queue.iter().cloned().collect::<Vec<_>>(), [0, 1_000, 2_000, 3_000, 4_000].map(item));
        assert_eq!(
            (queue.len(), queue.bytes(), queue.content.chunks.len()),
            (5, 15, 1),
            "small chunks are joined"
        );
        assert_eq!(queue.places(), 0..4_001, "the next place follows from what is there");
        assert_eq!((queue.digest(), &queue), (queue.recompute_digest(), &restored(&queue)));
        assert_eq!((queue.pop(), queue.passed()), (Some(item(0)), 1_000));
        assert_eq!((queue.remove(1_000), queue.passed()), (Some(item(1_000)), 2_000));
        queue.push(7_000, item(1));
        queue.push(0, item(2));
        assert_eq!(queue.items_at(4_000).map(|(place, _)| place).collect::<Vec<_>>(), [4_000, 7_000, 7_001]);
        while queue.pop().is_some() {}
        assert_eq!((queue.places(), queue.content.chunks.len()), (7_002..7_002, 0));
        assert_eq!(
            (frozen.len(), frozen.digest()),
            (5_000, frozen.recompute_digest()),
            "a copy stays as it was"
        );
    }

    #[test]
    fn many_chunks_are_one_queue() {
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
            let middle = queue.passed() + queue.len() / 2;
            let (places, later): (Vec<u64>, Vec<&QueueItem>) = queue.items_at(middle).unzip();
            assert!(places.iter().copied().eq(middle..queue.places().end), "round {round}: {places:?}");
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
    fn the_interval_is_rounded_up_and_ends_on_time() {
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
