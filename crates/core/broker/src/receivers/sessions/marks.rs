//! Tracks which sessions changed since the last checkpoint, and which of their queued items are already stored as rows.
//!
//! ```text
//!             changed                 begin                 fetched, or kept before it changes again
//!   clean ─────────────► changed ─────────────► due ──────────────────────────────────────────────► clean
//!     ▲                                          │ changed
//!     └── restored from rows                     └─► kept as it was, and changed (for the next time)
//! ```
//!
//! A checkpoint must not block `apply` for long. [`begin`](SessionMarks::begin) only marks the changed sessions as *due*. They are then
//! fetched in steps between log entries. If a due session is about to change, its old state is kept for the checkpoint. So all rows belong
//! to the log index at which the checkpoint began. A session that is created and ended between two checkpoints never gets a row.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::mem;
use core::ops::Range;

use crate::receivers::queue::rows::{QueueChange, QueueRows};
use crate::receivers::session::Session;
use crate::values::receiver::SessionSlot;

/// The slots of removed sessions whose rows must be deleted, each with the positions of its queue's rows.
pub(crate) type FreedSlots = BTreeMap<SessionSlot, Range<u64>>;

/// A session that a checkpoint has to write.
#[derive(Clone, Debug)]
pub(crate) struct SessionChange {
    pub(crate) slot: SessionSlot,
    pub(crate) session: Arc<Session>,
    pub(crate) queue: QueueChange,
}

/// Tracks what a checkpoint has to write for one session.
#[derive(Clone, Debug, Default)]
pub(crate) struct SessionMark {
    /// The number of the checkpoint that will write the session's last change. 0 if there is no unwritten change.
    changed_for: u64,
    rows: QueueRows,
}

impl SessionMark {
    /// Starts tracking a session that was just loaded from a checkpoint, and so has no unwritten changes.
    pub(crate) fn written(session: &Session) -> Self {
        Self { changed_for: 0, rows: QueueRows::written(session.outbound.queue()) }
    }

    /// Returns what a checkpoint has to write for the session, and treats it as written from now on.
    pub(crate) fn fetch(&mut self, slot: SessionSlot, session: &Arc<Session>) -> SessionChange {
        let queue = self.rows.fetch(session.outbound.queue());
        self.changed_for = 0;
        SessionChange { slot, session: Arc::clone(session), queue }
    }

    /// Records that the queued item at this position has expired. Call this after the item was removed.
    pub(crate) fn expired(&mut self, position: u64, session: &Session) {
        self.rows.expired(position, session.outbound.queue());
    }
}

/// Tracks which sessions the running checkpoint and the next checkpoint have to write.
#[derive(Clone, Debug)]
pub(crate) struct SessionMarks {
    /// The number of the next checkpoint, which will write the changes that happen now. It starts at 1.
    next_checkpoint: u64,
    changed: BTreeSet<SessionSlot>,
    freed: FreedSlots,
    due: BTreeSet<SessionSlot>,
    kept: Vec<SessionChange>,
}

impl Default for SessionMarks {
    fn default() -> Self {
        let (changed, freed, due, kept) = Default::default();
        Self { next_checkpoint: 1, changed, freed, due, kept }
    }
}

impl SessionMarks {
    pub(crate) fn created(&mut self, slot: SessionSlot, mark: &mut SessionMark) {
        mark.changed_for = self.next_checkpoint;
        self.changed.insert(slot);
    }

    /// Marks the session as changed. Call this before the change.
    pub(crate) fn changes(&mut self, slot: SessionSlot, session: &Arc<Session>, mark: &mut SessionMark) {
        if mark.changed_for == self.next_checkpoint {
            return;
        }
        self.keep(slot, session, mark);
        mark.changed_for = self.next_checkpoint;
        self.changed.insert(slot);
    }

    pub(crate) fn freed(&mut self, slot: SessionSlot, session: &Arc<Session>, mark: &mut SessionMark) {
        self.keep(slot, session, mark);
        self.changed.remove(&slot);
        if let Some(positions) = mark.rows.free() {
            self.freed.insert(slot, positions);
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.changed.len() + self.freed.len()
    }

    /// Starts a checkpoint, which has to write all sessions that have changed so far. Returns the slots of removed sessions, whose rows
    /// must be deleted.
    pub(crate) fn begin(&mut self) -> FreedSlots {
        self.next_checkpoint += 1;
        self.due.append(&mut self.changed);
        mem::take(&mut self.freed)
    }

    pub(crate) fn fetch_kept(&mut self, into: &mut Vec<SessionChange>) {
        into.append(&mut self.kept);
    }

    pub(crate) fn next_due(&mut self) -> Option<SessionSlot> {
        self.due.pop_first()
    }

    pub(crate) fn has_due(&self) -> bool {
        !self.due.is_empty()
    }

    /// Saves a session's state before it changes, if the running checkpoint still has to write that session.
    fn keep(&mut self, slot: SessionSlot, session: &Arc<Session>, mark: &mut SessionMark) {
        if mark.changed_for != 0 && mark.changed_for != self.next_checkpoint {
            self.due.remove(&slot);
            self.kept.push(mark.fetch(slot, session));
        }
    }
}
