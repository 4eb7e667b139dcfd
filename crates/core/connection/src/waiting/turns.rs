//! Proposes a connection's waiting messages when it is their turn, and tells the state what waits next.

use alloc::vec::Vec;

use quartet_broker::{AwaitRoom, ConnectionCommand, Credit, LineTurn, MessageOutline, SessionSlot};

use super::{Line, LineStep, TRY_INTERVAL, TurnSize};
use crate::read_budget::COMMAND_COST;
use crate::{Connection, MonotonicTime, Output};

impl Line {
    fn has_something_to_propose(&self) -> bool {
        self.messages.find_passing().is_some()
            || !self.messages.is_empty() && matches!(self.step, LineStep::MustAsk | LineStep::Called(_))
            || self.stalled_messages > 0 && self.step == LineStep::MustAsk
    }

    /// The messages that are known to wait. One that is left unread counts too.
    fn count_waiting(&self) -> usize {
        self.messages.len() + usize::from(self.bound.is_reached())
    }
}

impl Connection {
    /// Whether waiting messages can be proposed now. That needs a permit, so it happens with the next [`Input::Bytes`](crate::Input::Bytes).
    #[inline]
    pub(crate) fn has_turn(&self) -> bool {
        self.waiting.line.as_ref().is_some_and(|line| {
            self.waiting.on_their_way.is_empty()
                && line.has_something_to_propose()
                && !self.in_flight.is_full()
        })
    }

    /// The bytes that the next [`Input::Bytes`](crate::Input::Bytes) may propose of messages that wait. Add them to its permit.
    #[must_use]
    pub fn bytes_of_turn(&self) -> usize {
        let Some(line) = self.waiting.line.as_ref().filter(|_| self.has_turn()) else { return 0 };
        let count = match line.step {
            LineStep::Called(credit) => {
                line.messages.count_turn(MonotonicTime(0), credit, self.waiting.turn_size)
            }
            LineStep::Open | LineStep::MustAsk | LineStep::AwaitsCall | LineStep::TriesAt(_) => 0,
        };
        let bytes: u64 = line.messages.iter().take(count).map(|held| held.size()).sum();
        usize::try_from(bytes).unwrap_or(usize::MAX).saturating_add(count * COMMAND_COST)
    }

    /// Proposes what the line may propose now.
    #[cold]
    pub(crate) fn advance_line(
        &mut self,
        now: MonotonicTime,
        session: SessionSlot,
        outputs: &mut Vec<Output>,
    ) {
        let calls_waiters = self.calls_waiters();
        let Some(line) = &mut self.waiting.line else { return };
        // The state knows the unread message already, and only has to hear of the stall.
        if line.step == LineStep::MustAsk && line.messages.is_empty() {
            line.step = LineStep::AwaitsCall;
            return self.ask_for_room(session, None, outputs);
        }
        if line.step == LineStep::MustAsk
            && let Some(first) = line.messages.first()
        {
            if first.needs_room(now) {
                line.step = LineStep::AwaitsCall;
                let next = Some(first.outline());
                return self.ask_for_room(session, next, outputs);
            }
            line.step = LineStep::Called(Credit::NONE);
        }
        match line.step {
            LineStep::Called(_) if !calls_waiters && self.facts.is_short_of_disk => {
                line.step = LineStep::TriesAt(now.plus(TRY_INTERVAL));
            }
            LineStep::Called(credit) => self.propose_turn(now, session, credit, outputs),
            LineStep::Open | LineStep::MustAsk | LineStep::AwaitsCall | LineStep::TriesAt(_) => {
                let Some(place) = line.messages.find_passing() else { return };
                let Some(held) = line.messages.remove(place) else { return };
                line.return_place = place;
                self.propose_message(session, held.into_command(now, Some(LineTurn::Aside)), outputs);
            }
        }
    }

    fn propose_turn(
        &mut self,
        now: MonotonicTime,
        session: SessionSlot,
        credit: Credit,
        outputs: &mut Vec<Output>,
    ) {
        let calls_waiters = self.calls_waiters();
        let Some(line) = &self.waiting.line else { return };
        let mut count =
            line.messages.count_turn(now, credit, self.waiting.turn_size).min(self.in_flight.answers_left());
        if line.stalled_messages > 0 {
            count = count.min(line.stalled_messages);
        }
        self.waiting.turn_size.note_turn(count);
        for place in 0..count {
            let Some(held) = self.waiting.line.as_mut().and_then(|line| line.messages.remove(0)) else {
                break;
            };
            let turn = if place == 0 { LineTurn::First } else { LineTurn::Next };
            self.propose_message(session, held.into_command(now, calls_waiters.then_some(turn)), outputs);
        }

        let Some(line) = &mut self.waiting.line else { return };
        line.is_first_on_its_way = true;
        if credit == Credit::ANY {
            line.stalled_messages = line.stalled_messages.saturating_sub(count);
        }
        // The state forgets the stall with the wait.
        if line.messages.is_empty() {
            line.stalled_messages = 0;
        }
        let next = line.messages.first();
        line.step = match next {
            None => LineStep::Open,
            Some(_) if !calls_waiters => LineStep::Called(Credit::ANY),
            Some(_) => LineStep::AwaitsCall,
        };
        if calls_waiters {
            let next = next.map(|held| held.outline());
            self.ask_for_room(session, next, outputs);
        }
    }

    pub(super) fn ask_for_room(
        &mut self,
        session: SessionSlot,
        next: Option<MessageOutline>,
        outputs: &mut Vec<Output>,
    ) {
        let is_stalled = self.waiting.line.as_ref().is_some_and(|line| line.stalled_messages > 0);
        let command = AwaitRoom { connection: self.id, session, next, is_stalled };
        self.propose(session, ConnectionCommand::AwaitRoom(command), outputs);
    }

    /// Records that the client has acknowledged a delivery, and so does not wait for its own answers.
    pub(crate) fn end_stall(&mut self, now: MonotonicTime, ends_delivery: bool) {
        self.waiting.stalls.note_acknowledgement(now, ends_delivery);
        let Some(line) = &mut self.waiting.line else { return };
        if core::mem::take(&mut line.stalled_messages) > 0
            && line.step == LineStep::AwaitsCall
            && !line.messages.is_empty()
        {
            line.step = LineStep::MustAsk;
        }
    }

    /// When the client counts as stalled. Only the messages that wait then may pass.
    fn stalls_at(&self, line: &Line) -> Option<MonotonicTime> {
        let silent_since = self.lag.silent_since()?;
        (line.stalled_messages == 0 && line.count_waiting() > 0)
            .then(|| self.waiting.stalls.due_at(silent_since.max(line.moved_at)))
    }

    /// When the line next has something to do by itself.
    #[inline]
    pub(crate) fn deadline_of_line(&self) -> Option<MonotonicTime> {
        let line = self.waiting.line.as_ref()?;
        let of_step = match line.step {
            LineStep::TriesAt(at) => Some(at),
            LineStep::AwaitsCall => {
                let expiry = line.messages.first().and_then(|first| first.expires_at());
                expiry.into_iter().chain(self.stalls_at(line)).min()
            }
            LineStep::Open | LineStep::MustAsk | LineStep::Called(_) => None,
        };
        let forgets_at = line.messages.forgets_departed_at().filter(|_| self.waiting.on_their_way.is_empty());
        [of_step, line.bound.deadline(), forgets_at].into_iter().flatten().min()
    }

    pub(crate) fn wake_line(&mut self, now: MonotonicTime, outputs: &mut Vec<Output>) {
        let Some(line) = &self.waiting.line else { return };
        let has_stalled = self.stalls_at(line).is_some_and(|at| at <= now);
        let Some(line) = &mut self.waiting.line else { return };
        match line.step {
            LineStep::TriesAt(at) if at <= now => {
                line.step = LineStep::Called(Credit::ANY);
                self.waiting.turn_size = TurnSize(1);
                line.bound.look_again();
            }
            LineStep::AwaitsCall if line.messages.first().is_some_and(|first| !first.needs_room(now)) => {
                line.step = LineStep::Called(Credit::NONE);
            }
            LineStep::AwaitsCall if has_stalled => {
                line.stalled_messages = self.waiting.stalls.count_stall(now, line.count_waiting());
                line.step = LineStep::MustAsk;
            }
            LineStep::Open
            | LineStep::MustAsk
            | LineStep::AwaitsCall
            | LineStep::TriesAt(_)
            | LineStep::Called(_) => {}
        }
        if self.waiting.on_their_way.is_empty() {
            self.waiting.tidy_line(now);
        }
        self.wake_bound(now, outputs);
    }
}
