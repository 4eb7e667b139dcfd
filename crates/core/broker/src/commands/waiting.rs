//! Gives publishers that wait for room their turns, the oldest first (`values/waiting.rs`).
//!
//! Room comes back in many ways: an acknowledgement, an expiry, a new limit, an UNSUBSCRIBE, a deleted session. So there are two checks.
//! The end of each log entry looks at the first in each line where room is likely. And after any change, background work checks every
//! waiter again, at a slow pace. While nothing changes, nothing is checked and no log entry is needed.

mod circles;

use alloc::vec::Vec;

use crate::broker::Broker;
use crate::commands::{ClusterCommand, Command, ConnectionCommand};
use crate::gate::inbound::{MAX_COPIES_PER_ENTRY, Publisher};
use crate::mutant;
use crate::receivers::ledger::lines::Standing;
use crate::receivers::waiters::Line;
use crate::values::capability::Capability;
use crate::values::connection_id::ConnectionId;
use crate::values::digest::length;
use crate::values::effect::effects::Effects;
use crate::values::effect::{ServerPacket, send};
use crate::values::message::Message;
use crate::values::publish::KeyRefusal;
use crate::values::receiver::{GroupId, QueueName, SessionSlot};
use crate::values::timestamp::Timestamp;
use crate::values::waiting::{Credit, Leeway, MessageOutline, Obstacle, Wait, WaitStep};

/// For so long, room is kept for a connection that was called. One whose client does not read may not learn of its turn.
const CALL_SECONDS: u32 = 2;

/// The pause between two steps of the check of all waiters. It bounds the log entries that a busy cluster makes for them.
const SWEEP_PAUSE_MILLISECONDS: u64 = 100;

/// Keys make room by growing old, which no log entry announces. So their waiters are checked after this time without one.
const KEY_CHECK_SECONDS: u32 = 5;

/// So many lines of shared subscriptions and of stores are looked at in every log entry. It is not known which entries free their room.
const MAX_LINES_PER_ENTRY: usize = 16;

/// The most messages for which room is kept in one turn.
const MAX_CREDIT: u32 = 1024;

/// A message that needs room in two busy queues might never find it in both at once. After so many tries it gets [`Leeway::OneMessage`].
const MAX_MOVES: u8 = 2;

/// A connection tells which of its messages waits next, without the payload. After a turn, this ends the turn.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct AwaitRoom {
    /// The publisher's connection.
    pub connection: ConnectionId,
    /// The publisher's session, from CONNACK.
    pub session: SessionSlot,
    /// The first waiting message. `None` if no more wait.
    pub next: Option<MessageOutline>,
    /// Whether the client has stopped acknowledging what it is sent.
    pub is_stalled: bool,
}

impl AwaitRoom {
    pub(crate) fn apply(self, broker: &mut Broker, effects: &mut Effects) {
        let slot = self.session;
        if !broker.cluster.has(Capability::WaitingLine) || !broker.check_owner(self.connection, slot) {
            return;
        }
        let before = broker.receivers.wait_of(slot).map(|wait| (wait.step, wait.obstacle));
        match before {
            // A message has come back meanwhile, and keeps its place.
            Some((WaitStep::InLine, _)) => {
                broker.receivers.change_wait(slot, |wait| wait.is_stalled = self.is_stalled);
                return broker.call_if_in_circle(slot, effects);
            }
            Some((WaitStep::Called { .. } | WaitStep::Late, _)) => return,
            Some((WaitStep::Passing, _)) => broker.receivers.set_wait(slot, None),
            Some((WaitStep::Away, _)) | None => {}
        }
        let Some(message) = self.next else { return };
        if let Some(obstacle) = broker.find_obstacle(slot, &message, Standing::NEWCOMER, effects) {
            broker.stand_in_line(slot, message, obstacle, false);
            broker.receivers.change_wait(slot, |wait| wait.is_stalled = self.is_stalled);
            broker.call_if_in_circle(slot, effects);
        } else if let Some((_, obstacle)) = before {
            // The obstacle of its last turn is likely to be the next one's, so the credit is measured there.
            broker.receivers.set_wait(slot, Some(broker.new_wait(message, obstacle)));
            broker.call_waiter(slot, effects);
        } else {
            effects.push(send(self.connection, ServerPacket::Room(Credit::ANY)));
        }
    }
}

impl Broker {
    fn new_wait(&self, mut message: MessageOutline, obstacle: Obstacle) -> Wait {
        message.topic = message.topic.detach();
        Wait {
            message,
            obstacle,
            place: self.cluster.index,
            since: self.cluster.time,
            moves: 0,
            is_stalled: false,
            leeway: Leeway::None,
            step: WaitStep::InLine,
        }
    }

    /// Puts a session into the line of an obstacle. A message that `has_waited` keeps its place, and so does one that waited when the
    /// client's last connection ended.
    pub(crate) fn stand_in_line(
        &mut self,
        slot: SessionSlot,
        message: MessageOutline,
        obstacle: Obstacle,
        has_waited: bool,
    ) {
        let mut wait = self.new_wait(message, obstacle);
        if has_waited && let Some(before) = self.receivers.wait_of(slot) {
            wait.place = before.place;
            wait.since = before.since;
        } else if let Some(place) = self.receivers.kept_place(slot, &wait.message) {
            wait.place = place;
        } else if let Some(limit) = obstacle.limit() {
            self.count_limit_reached(limit, &wait.message.topic);
        }
        self.receivers.set_wait(slot, Some(wait));
        // A check that is under way counts waiters, and would otherwise end before it has reached the last.
        let sweep = &mut self.receivers.waiters.sweep;
        if sweep.left > 0 {
            sweep.left = sweep.left.saturating_add(1);
        } else if self.store.budget.has_eviction_backoff(self.cluster.time) {
            // Nobody may have searched for what could be evicted for this message.
            self.recheck_all_waiters();
        }
    }

    /// What a message would have to wait for. `None` also if it will be refused, which its publisher should learn at once.
    fn find_obstacle(
        &mut self,
        slot: SessionSlot,
        message: &MessageOutline,
        standing: Standing,
        effects: &mut Effects,
    ) -> Option<Obstacle> {
        if !self.may_publish(Publisher::Client(slot), &message.topic, None) {
            return None;
        }
        if message.has_key && !self.try_make_room_for_key(slot) {
            return Some(Obstacle::Keys);
        }
        let obstacle = self.make_room_or_side_room(slot, message, standing, effects).err()?;
        self.could_ever_take(obstacle, slot, message).then_some(obstacle)
    }

    fn try_make_room_for_key(&mut self, slot: SessionSlot) -> bool {
        let Some(session) = self.receivers.sessions.get(slot) else { return true };
        // No client can use an empty key, so this one is new.
        let new_key = self.keyed_over_mqtt(
            session.principal.0.as_str(),
            session.client_id.as_bytes(),
            &[],
            &Message::lost(),
        );
        self.try_key(new_key) != Err(KeyRefusal::NoRoom)
    }

    /// Call this before each command while somebody waits.
    #[cold]
    pub(super) fn note_possible_room(&mut self, command: &Command) {
        if let Command::Cluster(
            ClusterCommand::AdvanceTime(_)
            | ClusterCommand::VoteDigest(_)
            | ClusterCommand::ReportNode(_)
            | ClusterCommand::PublishSystem(_)
            | ClusterCommand::SetDate(_)
            | ClusterCommand::NoteSite(_),
        ) = command
        {
            return;
        }
        self.recheck_all_waiters();
        if let Command::Connection(ConnectionCommand::Acknowledge(acknowledge)) = command {
            let receivers = &mut self.receivers;
            receivers.waiters.touch_line(Line::Queue(QueueName::Session(acknowledge.session)));
            for (work_queue, _) in receivers.collectors.queues_that_gave_jobs_to(acknowledge.session) {
                receivers.waiters.touch_line(Line::Queue(QueueName::Session(work_queue)));
            }
        }
    }

    /// Has background work check every waiter again.
    pub(super) fn recheck_all_waiters(&mut self) {
        if mutant!(self.cluster.mutants, WaitersNotRechecked) {
            return;
        }
        let waiters = &mut self.receivers.waiters;
        waiters.sweep.left = u32::try_from(waiters.in_line().len()).unwrap_or(u32::MAX);
    }

    /// The last step of a log entry: calls those for whom there is room now.
    pub(super) fn serve_waiters(&mut self, effects: &mut Effects) {
        if self.receivers.waiters.is_empty() {
            return self.receivers.waiters.touched.clear();
        }
        let mut budget = self.cluster.settings.work_per_entry.max(1);
        self.end_late_calls(budget);
        if self.next_check_of_keys().is_some_and(|at| at <= self.cluster.time)
            || mutant!(self.cluster.mutants, WaitersAlwaysRechecked)
        {
            self.recheck_all_waiters();
        }
        self.counts.checked_copies = 0;
        let waiters = &mut self.receivers.waiters;
        let touched = core::mem::take(&mut waiters.touched);
        let others =
            waiters.lines().range(Line::Queue(QueueName::Group(GroupId(0)))..).take(MAX_LINES_PER_ENTRY);
        for line in Vec::from_iter(touched.into_iter().chain(others.map(|(line, _)| *line))) {
            self.serve_line(line, &mut budget, effects);
        }
        self.continue_checking_waiters(effects);
        self.receivers.waiters.touched.clear();
    }

    fn end_late_calls(&mut self, budget: u32) {
        for _ in 0..budget {
            let Some((at, slot)) = self.receivers.waiters.oldest_call() else { return };
            if at.plus_seconds(CALL_SECONDS) > self.cluster.time {
                return;
            }
            self.receivers.change_wait(slot, |wait| wait.step = WaitStep::Late);
            self.recheck_all_waiters();
        }
    }

    /// Calls the first in a line, and the next, for as long as there is room.
    fn serve_line(&mut self, line: Line, budget: &mut u32, effects: &mut Effects) {
        while let Some((_, slot)) = self.receivers.waiters.first_in(line)
            && *budget > 0
            && self.counts.checked_copies < MAX_COPIES_PER_ENTRY
            && self.ledger().has_room_for_waiter(slot, 1)
        {
            *budget -= 1;
            self.call_or_move_waiter(slot, effects);
            if self.receivers.waiters.first_in(line).is_some_and(|(_, first)| first == slot) {
                return;
            }
        }
    }

    /// Checks the next waiters in full, if that is due.
    fn continue_checking_waiters(&mut self, effects: &mut Effects) {
        let sweep = self.receivers.waiters.sweep;
        if sweep.left == 0 || sweep.due > self.cluster.time {
            return;
        }
        self.receivers.waiters.sweep.due =
            Timestamp(self.cluster.time.0.saturating_add(SWEEP_PAUSE_MILLISECONDS));
        self.counts.checked_copies = 0;
        // This may be the last check, so it must not rest on a search from before the last change.
        self.store.budget.end_eviction_backoffs();
        let mut budget = self.cluster.settings.work_per_entry.max(1);
        while budget > 0
            && self.receivers.waiters.sweep.left > 0
            && self.counts.checked_copies < MAX_COPIES_PER_ENTRY
        {
            budget -= 1;
            let waiters = &mut self.receivers.waiters;
            let next = waiters.in_line().range(SessionSlot(waiters.sweep.next_slot)..).next();
            let Some(slot) = next.or(waiters.in_line().first()).copied() else {
                waiters.sweep.left = 0;
                return;
            };
            waiters.sweep.next_slot = slot.0.saturating_add(1);
            waiters.sweep.left -= 1;
            self.call_or_move_waiter(slot, effects);
            // The first in its line may be far behind in the order of slots.
            if let Some(session) = self.receivers.sessions.get(slot)
                && let Some(wait) = &session.wait
            {
                self.serve_line(Line::of(wait.obstacle, session), &mut budget, effects);
            }
        }
    }

    /// Checks a waiter's message against all its receivers. Calls the waiter if there is room, or else moves it to the line of its
    /// present obstacle.
    fn call_or_move_waiter(&mut self, slot: SessionSlot, effects: &mut Effects) {
        let Some(session) = self.receivers.sessions.get(slot) else { return };
        let Some(wait) = session.wait.as_deref().cloned() else { return };
        let line = Line::of(wait.obstacle, session);
        let is_first = self.receivers.waiters.first_in(line) == Some((wait.place, slot));
        let is_promised = self.receivers.waiters.promised_at(wait.obstacle, line).messages > 0;
        let had_room = self.ledger().has_room_for_waiter(slot, 1);
        let Some(obstacle) =
            self.find_obstacle(slot, &wait.message, Standing::of_waiter(slot, &wait), effects)
        else {
            // Otherwise the room is another's, and the end of that one's turn restarts the sweep.
            if had_room || !is_promised || self.ledger().is_obstacle_full(slot) {
                self.call_waiter(slot, effects);
            }
            return;
        };
        if obstacle == wait.obstacle {
            // The budget or another store may have kept it from leaving its circle until now.
            return self.call_if_in_circle(slot, effects);
        }
        self.receivers.change_wait(slot, |wait| {
            wait.obstacle = obstacle;
            wait.moves = wait.moves.saturating_add((is_first && had_room).into());
            if wait.moves >= MAX_MOVES {
                wait.leeway = Leeway::OneMessage;
            }
        });
        // It may be the first in its new line.
        self.recheck_all_waiters();
        self.call_if_in_circle(slot, effects);
    }

    /// Tells a waiter whose message has room that it may propose its share of that, and keeps it. If its obstacle is full all the same, that
    /// no longer concerns the message: the queue now drops, or does not get it.
    fn call_waiter(&mut self, slot: SessionSlot, effects: &mut Effects) {
        let Some(session) = self.receivers.sessions.get(slot) else { return };
        let Some(wait) = &session.wait else { return };
        // Its node has ended, and background work has not reached the session yet.
        let Some(connection) = self.cluster.live(session) else { return self.receivers.leave_line(slot) };
        let in_line = length(self.receivers.waiters.count_in(Line::of(wait.obstacle, session))).max(1);
        let mut messages = 1;
        while messages < MAX_CREDIT
            && wait.leeway == Leeway::None
            && self.ledger().has_room_for_waiter(slot, 2 * u64::from(messages) * in_line)
        {
            messages *= 2;
        }
        let is_unhindered = wait.leeway == Leeway::UpToBudget || self.ledger().is_obstacle_full(slot);
        let credit = if is_unhindered || messages == MAX_CREDIT {
            Credit::ANY
        } else {
            Credit { messages, bytes: u64::from(messages) * u64::from(wait.message.size) }
        };
        let at = self.cluster.time;
        self.receivers.change_wait(slot, |wait| wait.step = WaitStep::Called { at, messages });
        effects.push(send(connection, ServerPacket::Room(credit)));
    }

    /// When the waiters next need a log entry.
    pub(super) fn next_deadline_of_waiters(&self) -> Option<Timestamp> {
        let waiters = &self.receivers.waiters;
        if waiters.is_empty() {
            return None;
        }
        let call = waiters.oldest_call().map(|(at, _)| at.plus_seconds(CALL_SECONDS));
        let sweep = (waiters.sweep.left > 0).then_some(waiters.sweep.due);
        [call, sweep, self.next_check_of_keys()].into_iter().flatten().min()
    }

    fn next_check_of_keys(&self) -> Option<Timestamp> {
        let waiters = &self.receivers.waiters;
        waiters.lines().range(Line::Store(None, 0)..=Line::Store(None, u64::MAX)).next()?;
        Some(waiters.sweep.due.plus_seconds(KEY_CHECK_SECONDS))
    }
}
