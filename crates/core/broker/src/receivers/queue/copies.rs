//! [`TenantCopies`]: the bytes that a tenant's queues hold more than once. They are stored once, and so count once for its quota.
//!
//! Messages in memory are known by their number. Those on disk are known only in ranges: by the sample that ends a range
//! (`stores/samples.rs`), and after the last sample by their size. That is exact for queues with the same subscriptions. Others may be
//! charged for a copy. All of this is derived from the queues, and not stored.

use alloc::collections::{BTreeMap, VecDeque};
use alloc::vec::Vec;

use crate::receivers::queue::{Queue, QueueItem};
use crate::values::backlog::BacklogRun;
use crate::values::digest::length;
use crate::values::tenant::TenantId;

/// Bytes that several queues may hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Piece {
    /// The number of the message or the sample. For a tail, that of the sample before it, or else the time when it began.
    id: u64,
    bytes: u64,
    /// Whether these are the messages after a queue's last sample.
    is_tail: bool,
}

/// What one queue holds.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Held {
    /// Each message with its position.
    in_memory: VecDeque<(u64, Piece)>,
    /// Each piece with the bytes that the queue has of it.
    on_disk: Vec<(Piece, u64)>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Pieces {
    /// The bytes that all queues have of each piece.
    held: BTreeMap<Piece, u64>,
    surplus: u64,
}

/// `K` names a queue.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TenantCopies<K> {
    queues: BTreeMap<K, Held>,
    tenants: BTreeMap<TenantId, Pieces>,
}

impl<K> Default for TenantCopies<K> {
    fn default() -> Self {
        Self { queues: BTreeMap::new(), tenants: BTreeMap::new() }
    }
}

impl<K: Copy + Ord> TenantCopies<K> {
    /// The bytes of all copies but the first.
    pub(crate) fn surplus(&self, tenant: TenantId) -> u64 {
        self.tenants.get(&tenant).map_or(0, |pieces| pieces.surplus)
    }

    /// Follows a change of a queue. `None` is one that does not count any more.
    pub(crate) fn follow(&mut self, tenant: TenantId, name: K, queue: Option<&Queue>) {
        if queue.is_none_or(Queue::is_empty) && !self.queues.contains_key(&name) {
            return;
        }
        let (held, pieces, empty) =
            (self.queues.entry(name).or_default(), self.tenants.entry(tenant).or_default(), Queue::default());
        let queue = queue.unwrap_or(&empty);
        held.follow_memory(queue, pieces);
        held.follow_disk(queue.backlog().map_or(&[], |backlog| backlog.runs()), pieces);
        if pieces.held.is_empty() {
            self.tenants.remove(&tenant);
        }
        if queue.is_empty() {
            self.queues.remove(&name);
        }
    }
}

impl Held {
    /// Its cost is that of the change, unless a message has left the middle of the queue.
    fn follow_memory(&mut self, queue: &Queue, pieces: &mut Pieces) {
        let entry = |(position, item): (u64, &QueueItem)| {
            (position, Piece { id: item.handle().number(), bytes: item.size(), is_tail: false })
        };
        let is_gone = |known: &mut (u64, Piece)| queue.items_at(known.0).next().map(entry) != Some(*known);
        let known = &mut self.in_memory;
        while let Some((_, piece)) = known.pop_front_if(is_gone).or_else(|| known.pop_back_if(is_gone)) {
            pieces.change(piece, piece.bytes, 0);
        }
        let new = queue.items_at(known.back().map_or(0, |(position, _)| position + 1)).map(entry);
        known.extend(new.inspect(|(_, piece)| pieces.change(*piece, 0, piece.bytes)));
        if length(known.len()) != queue.len() - queue.on_disk().messages {
            let mut present = queue.items_at(0).map(entry).peekable();
            known.retain(|old| {
                present.next_if_eq(old).is_some() || {
                    pieces.change(old.1, old.1.bytes, 0);
                    false
                }
            });
            known.extend(present.inspect(|(_, piece)| pieces.change(*piece, 0, piece.bytes)));
        }
    }

    fn follow_disk(&mut self, runs: &[BacklogRun], pieces: &mut Pieces) {
        let (mut now, mut shared, mut before) = (Vec::new(), 0, None);
        for run in runs.iter().filter(|run| run.shared > 0) {
            (shared, before) = (shared + run.shared, before.or(Some(run.since.0)));
            if let Some(sample) = run.sample {
                now.push((
                    Piece { id: sample.number, bytes: sample.bytes.get(), is_tail: false },
                    shared.min(sample.bytes.get()),
                ));
                (shared, before) = (0, Some(sample.number));
            }
        }
        now.extend(
            before.filter(|_| shared > 0).map(|id| (Piece { id, bytes: shared, is_tail: true }, shared)),
        );
        let same_end =
            now.iter().rev().zip(self.on_disk.iter().rev()).take_while(|(new, old)| new == old).count();
        let same_start =
            now.iter().zip(&self.on_disk).take_while(|(new, old)| new == old && same_end == 0).count();
        self.on_disk
            .iter()
            .skip(same_start)
            .rev()
            .skip(same_end)
            .for_each(|(piece, bytes)| pieces.change(*piece, *bytes, 0));
        now.iter()
            .skip(same_start)
            .rev()
            .skip(same_end)
            .for_each(|(piece, bytes)| pieces.change(*piece, 0, *bytes));
        self.on_disk = now;
    }
}

impl Pieces {
    fn change(&mut self, piece: Piece, less: u64, more: u64) {
        let held = self.held.entry(piece).or_default();
        self.surplus -= held.saturating_sub(piece.bytes);
        *held = *held + more - less;
        self.surplus += held.saturating_sub(piece.bytes);
        if *held == 0 {
            self.held.remove(&piece);
        }
    }
}
