//! Which sessions changed since the last checkpoint, and which of their items have rows already.
//!
//! ```text
//!             changed                 begin                 fetched, or kept before it changes again
//!   clean ─────────────► changed ─────────────► due ──────────────────────────────────────────────► clean
//!     ▲                                          │ changed
//!     └── restored from rows                     └─► kept as it was, and changed (for the next time)
//! ```
//!
//! A checkpoint must not stop `apply` for long. [`begin`](SessionMarks::begin) costs almost nothing. Due sessions are fetched in steps
//! between entries, and one that changes before its turn is kept as it was. So all rows belong to the index at which the checkpoint began.
//! A session that is created and ended between two checkpoints never gets a row.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::mem;
use core::ops::Range;

use crate::receivers::queue::rows::{QueueChange, QueueRows};
use crate::receivers::session::Session;
use crate::values::receiver::SessionSlot;

/// Freed slots that had rows, and the places of their queues' rows.
pub(crate) type FreedSlots = BTreeMap<SessionSlot, Range<u64>>;

/// A session whose rows are written.
#[derive(Clone, Debug)]
pub(crate) struct SessionChange {
    pub(crate) slot: SessionSlot,
    pub(crate) session: Arc<Session>,
    pub(crate) queue: QueueChange,
}

/// The state of one slot.
#[derive(Clone, Debug, Default)]
pub(crate) struct SessionMark {
    /// The checkpoint that the session's last change belongs to; 0 if it has not changed.
    changed_for: u64,
    rows: QueueRows,
}

impl SessionMark {
    /// The mark of a session that was read from rows.
    pub(crate) fn written(session: &Session) -> Self {
        Self { changed_for: 0, rows: QueueRows::written(session.outbound.queue()) }
    }

    /// The session's current rows.
    pub(crate) fn fetch(&mut self, slot: SessionSlot, session: &Arc<Session>) -> SessionChange {
        let queue = self.rows.fetch(session.outbound.queue());
        self.changed_for = 0;
        SessionChange { slot, session: Arc::clone(session), queue }
    }

    /// An item of the queue has expired. Call it after the change.
    pub(crate) fn expired(&mut self, place: u64, session: &Session) {
        self.rows.expired(place, session.outbound.queue());
    }
}

/// The state of all slots.
#[derive(Clone, Debug)]
pub(crate) struct SessionMarks {
    /// Counts checkpoints from 1: current changes belong to this one.
    taking: u64,
    changed: BTreeSet<SessionSlot>,
    freed: FreedSlots,
    due: BTreeSet<SessionSlot>,
    kept: Vec<SessionChange>,
}

impl Default for SessionMarks {
    fn default() -> Self {
        let (changed, freed, due, kept) = Default::default();
        Self { taking: 1, changed, freed, due, kept }
    }
}

impl SessionMarks {
    pub(crate) fn created(&mut self, slot: SessionSlot, mark: &mut SessionMark) {
        mark.changed_for = self.taking;
        self.changed.insert(slot);
    }

    /// Marks the session as changed. Call this before the change.
    pub(crate) fn changes(&mut self, slot: SessionSlot, session: &Arc<Session>, mark: &mut SessionMark) {
        if mark.changed_for == self.taking {
            return;
        }
        self.keep(slot, session, mark);
        mark.changed_for = self.taking;
        self.changed.insert(slot);
    }

    pub(crate) fn freed(&mut self, slot: SessionSlot, session: &Arc<Session>, mark: &mut SessionMark) {
        self.keep(slot, session, mark);
        self.changed.remove(&slot);
        if let Some(places) = mark.rows.free() {
            self.freed.insert(slot, places);
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.changed.len() + self.freed.len()
    }

    pub(crate) fn begin(&mut self) -> FreedSlots {
        self.taking += 1;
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

    /// Fetches a due session before it changes.
    fn keep(&mut self, slot: SessionSlot, session: &Arc<Session>, mark: &mut SessionMark) {
        if mark.changed_for != 0 && mark.changed_for != self.taking {
            self.due.remove(&slot);
            self.kept.push(mark.fetch(slot, session));
        }
    }
}
