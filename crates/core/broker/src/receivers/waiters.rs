//! [`Waiters`]: the sessions whose messages wait for room, in one line for each obstacle.
//!
//! Each session has its own [`Wait`](crate::Wait). This file has the indexes over them, and `commands/waiting.rs` the rules by which they get their turns.

use alloc::collections::{BTreeMap, BTreeSet};
use core::cmp::Reverse;

use crate::receivers::session::Session;
use crate::values::amount::Amount;
use crate::values::digest::{DigestHasher, DigestKind};
use crate::values::limit::Limit;
use crate::values::receiver::{QueueName, SessionSlot};
use crate::values::timestamp::{LogIndex, Timestamp};
use crate::values::waiting::{Obstacle, WaitStep};

/// A waiter's place. The lower one is served first.
pub(crate) type Place = (LogIndex, SessionSlot);

/// The place of a message that has not waited: behind all that have.
pub(crate) const LAST_PLACE: Place = (LogIndex(u64::MAX), SessionSlot(u32::MAX));

/// Those who wait for the same room.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Line {
    Queue(QueueName),
    /// A store at its limit. The number stands for the user and the tenant, unless that limit is the whole cluster's.
    Store(Option<Limit>, u64),
}

impl Line {
    pub(crate) fn of(obstacle: Obstacle, waiter: &Session) -> Self {
        match obstacle {
            Obstacle::Queue(name, _) => Self::Queue(name),
            Obstacle::Disk | Obstacle::Retained(Limit::Retained) => Self::Store(obstacle.limit(), 0),
            Obstacle::Retained(_) | Obstacle::Delayed(_) | Obstacle::Keys => {
                let tenant = waiter.login.tenant.map_or(0, |tenant| u64::from(tenant.0.get()));
                Self::Store(obstacle.limit(), waiter.user.wrapping_add(tenant))
            }
        }
    }
}

/// The progress of the background work that checks each waiter again after a change.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WaiterSweep {
    /// The first slot of the next step.
    pub next_slot: u32,
    /// How many waiters have not been checked since the last change.
    pub left: u32,
    /// The earliest time of the next step.
    pub due: Timestamp,
}

/// Indexes over the waits of all sessions. Only `sweep` is stored.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Waiters {
    pub(crate) sweep: WaiterSweep,
    /// The lines in which this log entry has probably made room.
    pub(crate) touched: BTreeSet<Line>,
    in_line: BTreeSet<SessionSlot>,
    lines: BTreeMap<Line, BTreeSet<Place>>,
    /// Those at a limit that several queues share, the largest message first.
    at_shared_limits: BTreeSet<(Reverse<u32>, Place)>,
    stalled: BTreeSet<SessionSlot>,
    calls: BTreeSet<(Timestamp, SessionSlot)>,
    /// The room that is kept for those who were called.
    promised: BTreeMap<Line, Amount>,
    promised_at_shared_limits: BTreeMap<Limit, Amount>,
}

impl Waiters {
    /// Whether nobody stands in line, and no room is kept for anybody.
    pub(crate) fn is_empty(&self) -> bool {
        self.in_line.is_empty() && self.calls.is_empty()
    }

    pub(crate) fn in_line(&self) -> &BTreeSet<SessionSlot> {
        &self.in_line
    }

    pub(crate) fn lines(&self) -> &BTreeMap<Line, BTreeSet<Place>> {
        &self.lines
    }

    pub(crate) fn first_in(&self, line: Line) -> Option<Place> {
        self.lines.get(&line)?.first().copied()
    }

    pub(crate) fn count_in(&self, line: Line) -> usize {
        self.lines.get(&line).map_or(0, BTreeSet::len)
    }

    pub(crate) fn largest_at_shared_limits(&self) -> impl Iterator<Item = Place> {
        self.at_shared_limits.iter().map(|(_, place)| *place)
    }

    pub(crate) fn stalled(&self) -> &BTreeSet<SessionSlot> {
        &self.stalled
    }

    pub(crate) fn oldest_call(&self) -> Option<(Timestamp, SessionSlot)> {
        self.calls.first().copied()
    }

    pub(crate) fn promised_in(&self, line: Line) -> Amount {
        self.promised.get(&line).copied().unwrap_or_default()
    }

    /// The room that is kept at an obstacle. Where queues share a limit, all their waiters compete for it.
    pub(crate) fn promised_at(&self, obstacle: Obstacle, line: Line) -> Amount {
        let shared = shared_limit(obstacle).and_then(|limit| self.promised_at_shared_limits.get(&limit));
        shared.copied().unwrap_or_else(|| self.promised_in(line))
    }

    /// Has the end of this log entry look at a line, if anybody stands in it.
    pub(crate) fn touch_line(&mut self, line: Line) {
        if self.lines.contains_key(&line) {
            self.touched.insert(line);
        }
    }

    /// Indexes the wait of a session, if it has one.
    pub(crate) fn add_session(&mut self, slot: SessionSlot, session: &Session) {
        self.index_session(slot, session, true);
    }

    pub(crate) fn remove_session(&mut self, slot: SessionSlot, session: &Session) {
        self.index_session(slot, session, false);
    }

    fn index_session(&mut self, slot: SessionSlot, session: &Session, is_added: bool) {
        let Some(wait) = &session.wait else { return };
        let line = Line::of(wait.obstacle, session);
        let place = (wait.place, slot);
        match wait.step {
            WaitStep::InLine => {
                set_member(&mut self.in_line, slot, is_added);
                let places = self.lines.entry(line).or_default();
                set_member(places, place, is_added);
                if places.is_empty() {
                    self.lines.remove(&line);
                }
                if shared_limit(wait.obstacle).is_some() {
                    set_member(&mut self.at_shared_limits, (Reverse(wait.message.size), place), is_added);
                }
                set_member(&mut self.stalled, slot, is_added && wait.is_stalled);
            }
            WaitStep::Called { at, messages } => {
                set_member(&mut self.calls, (at, slot), is_added);
                let room = Amount::of_equal_messages(messages.into(), wait.message.size);
                change_total(&mut self.promised, line, room, is_added);
                if let Some(limit) = shared_limit(wait.obstacle) {
                    change_total(&mut self.promised_at_shared_limits, limit, room, is_added);
                }
            }
            WaitStep::Late | WaitStep::Passing | WaitStep::Away => {}
        }
    }

    /// 0 until somebody has waited, so that older releases get the same digest.
    pub(crate) fn digest(&self) -> u64 {
        if self.sweep == WaiterSweep::default() {
            return 0;
        }
        let WaiterSweep { next_slot, left, due } = self.sweep;
        DigestHasher::new(DigestKind::Wait).word(next_slot.into()).word(left.into()).word(due.0).finish()
    }
}

/// The limit of a queue, if other queues count towards it too.
fn shared_limit(obstacle: Obstacle) -> Option<Limit> {
    match obstacle {
        Obstacle::Queue(_, limit) if limit.is_shared_budget() || limit == Limit::UserQueue => Some(limit),
        Obstacle::Queue(..)
        | Obstacle::Retained(_)
        | Obstacle::Delayed(_)
        | Obstacle::Disk
        | Obstacle::Keys => None,
    }
}

fn set_member<T: Ord>(set: &mut BTreeSet<T>, item: T, is_member: bool) {
    if is_member {
        set.insert(item);
    } else {
        set.remove(&item);
    }
}

fn change_total<K: Ord + Copy>(totals: &mut BTreeMap<K, Amount>, key: K, part: Amount, is_added: bool) {
    let total = totals.entry(key).or_default();
    if is_added {
        *total = total.plus(part);
    } else {
        total.replace_part(part, Amount::default());
    }
    if *total == Amount::default() {
        totals.remove(&key);
    }
}
