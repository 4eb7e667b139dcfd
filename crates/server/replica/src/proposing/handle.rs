//! Shares this node's `Member` state machine between tasks, behind a lock.
//!
//! Callers pass inputs to the member directly instead of through a channel, because Raft's state machine only lends the state, and
//! connections must be closed before the next entry. Outputs that need no waiting are performed at once, in order. All others are left for
//! the driver loop (`driving.rs`).

use std::collections::HashMap;
use std::pin::pin;
use std::sync::Arc;

use parking_lot::Mutex;
use quartet_broker::NodeId;
use quartet_replica_core::{Failure, Input, Member, Moment, Output, Serving, Spacing, StreamId, Ticket};
use tokio::sync::{Notify, oneshot, watch};

use super::inlet::Inlet;
use super::notices;
use crate::counters::Counters;
use crate::sink::Sink;
use crate::tick;
use crate::view::View;

/// A shared handle through which tasks pass inputs to this node's [`Member`] state machine.
pub(crate) struct MemberHandle {
    locked: Mutex<Locked>,
    pub(crate) inlet: Arc<Inlet>,
    view: Arc<View>,
    sink: Arc<dyn Sink>,
    counters: Arc<Counters>,
    /// Notified when an entry has made room in the leader's queues.
    pub(crate) drained: Notify,
    /// Signalled when this node must close the streams on which peers send it proposals.
    pub(crate) peer_streams_end: watch::Sender<()>,
}

struct Locked {
    member: Member,
    /// The member's outputs that the loop has not taken yet.
    outputs: Vec<Output>,
    /// When the driver loop's timer next wakes it.
    sleeps_until: Moment,
    /// The last id given to a `Ticket` or to a peer's stream.
    number: u64,
    /// The callers blocked in `wait`, by ticket. The member ends every wait within a time limit, so entries do not accumulate.
    waits: HashMap<Ticket, oneshot::Sender<()>>,
}

/// What the driver loop waits for after one iteration.
pub(crate) struct Rest {
    pub(crate) until: Moment,
    /// Whether commands are waiting for capacity in the stream to the leader.
    pub(crate) has_unsent: bool,
}

impl MemberHandle {
    pub(crate) fn new(
        member: Member,
        inlet: Arc<Inlet>,
        view: Arc<View>,
        sink: Arc<dyn Sink>,
        counters: Arc<Counters>,
    ) -> Self {
        let (outputs, sleeps_until, number, waits) = Default::default();
        let locked = Mutex::new(Locked { member, outputs, sleeps_until, number, waits });
        Self {
            locked,
            inlet,
            view,
            sink,
            counters,
            drained: Notify::new(),
            peer_streams_end: watch::Sender::new(()),
        }
    }

    pub(crate) fn read<T>(&self, look: impl FnOnce(&Member) -> T) -> T {
        look(&self.locked.lock().member)
    }

    /// Passes an input to the member. Returns the fatal failure that the member has detected, if any, such as divergence after an applied
    /// entry.
    pub(crate) fn tell(&self, input: Input<'_>) -> Option<Failure> {
        let mut locked = self.locked.lock();
        self.handle(&mut locked, input);
        let failure = locked.outputs.iter().find_map(|output| {
            let Output::Fail(failure) = output else { return None };
            Some(*failure)
        });
        self.wake_if_needed(&locked);
        failure
    }

    /// Gives the member an input from the driving loop, which is already awake.
    pub(crate) fn feed(&self, input: Input<'_>) {
        self.handle(&mut self.locked.lock(), input);
    }

    /// Hands all commands that connections have proposed so far to the member, which gives them sequence numbers.
    pub(crate) fn empty_inlet(&self) {
        let mut locked = self.locked.lock();
        self.inlet
            .take_all()
            .into_iter()
            .for_each(|parcel| self.handle(&mut locked, Input::Commands(parcel)));
        self.wake_if_needed(&locked);
    }

    /// Runs one iteration for the driver loop. `room` is how many messages the stream to the leader can take. Outputs that the loop must
    /// perform are moved into `outputs`.
    pub(crate) fn turn(&self, room: usize, outputs: &mut Vec<Output>) -> Rest {
        let (mut locked, now) = (self.locked.lock(), tick::now());
        let is_blocked = locked.member.has_unsent() && room == 0;
        let (parcels, next_pickup) =
            if is_blocked { (Vec::new(), None) } else { self.inlet.take(now, &locked.member) };
        for parcel in parcels {
            self.handle(&mut locked, Input::Commands(parcel));
        }
        self.handle(&mut locked, Input::Turn { free_slots: room });
        outputs.append(&mut locked.outputs);
        let has_unsent = locked.member.has_unsent();
        let looks_at = if is_blocked && !has_unsent { Some(now) } else { next_pickup };
        locked.sleeps_until = due(&locked.member).min(looks_at.unwrap_or(locked.member.check_due()));
        Rest { until: locked.sleeps_until, has_unsent }
    }

    /// Waits until an old connection's last commands are drained for a session takeover; `input` builds the request. Returns true if the
    /// peer is still busy and must be asked again.
    pub(crate) async fn wait(&self, input: impl FnOnce(Ticket) -> Input<'static>) -> bool {
        let (end, ended) = oneshot::channel();
        {
            let mut locked = self.locked.lock();
            locked.number += 1;
            let ticket = Ticket(locked.number);
            locked.waits.insert(ticket, end);
            self.handle(&mut locked, input(ticket));
            self.wake_if_needed(&locked);
        }
        ended.await.is_ok()
    }

    /// Whether a connection's last commands are still held back by fair queueing, and this node can still commit them.
    pub(crate) fn is_finishing(&self, serial: u64) -> bool {
        let serves = matches!(*self.view.serving.borrow(), Serving::Yes | Serving::Behind | Serving::Stalled);
        serves && self.inlet.awaiting_turn(serial) > 0 && !self.sink.keeps_sending(serial)
    }

    /// Registers a new stream of proposals from a peer to this leader.
    pub(crate) fn open_peer_stream(&self, node: NodeId) -> StreamId {
        let mut locked = self.locked.lock();
        locked.number += 1;
        let stream = StreamId { node, number: locked.number };
        self.handle(&mut locked, Input::PeerOpened(stream));
        stream
    }

    /// Waits until the leader has capacity for more proposals from this stream. Returns false if the stream has ended.
    pub(crate) async fn wait_for_room(&self, stream: StreamId) -> bool {
        let has_room = || self.read(|member| member.has_capacity(stream));
        if has_room() == Some(false) {
            self.counters.batcher_full.one();
        }
        loop {
            let mut drained = pin!(self.drained.notified());
            drained.as_mut().enable();
            match has_room() {
                Some(false) => drained.await,
                room => return room.is_some(),
            }
        }
    }

    fn wake_if_needed(&self, locked: &Locked) {
        // A new round of group commit may bring the next pickup forward.
        let now = tick::now();
        let gathers = match locked.member.spacing(now) {
            Spacing::GroupCommit { gathers_until } => {
                now < gathers_until && gathers_until < locked.sleeps_until
            }
            Spacing::Fixed(_) | Spacing::None => false,
        };
        if gathers || !locked.outputs.is_empty() || due(&locked.member) < locked.sleeps_until {
            self.inlet.wake.notify_one();
        }
    }

    #[deny(clippy::wildcard_enum_match_arm)]
    fn handle(&self, locked: &mut Locked, input: Input<'_>) {
        let Locked { member, outputs, waits, .. } = locked;
        member.handle(tick::now(), input, outputs);
        outputs.retain(|output| {
            match output {
                Output::Free(cost) => self.inlet.give_back(*cost),
                Output::Live(live) => {
                    self.counters.boots_ended.add(u64::from(live.is_none()));
                    self.inlet.set_live(*live);
                    self.view.origin.send_replace(*live);
                }
                Output::Serving(serving) if *self.view.serving.borrow() != Serving::Stopping => {
                    if *self.view.serving.borrow() != *serving {
                        notices::log_serving(*serving);
                    }
                    self.view.set_serving(*serving);
                    // Keep this output for the driver loop if an ACL is awaited, so that the loop can log what to do.
                    return *serving == Serving::AccessList;
                }
                Output::CloseAll(why) => self.sink.close_all(*why),
                Output::EndPeerStreams => self.peer_streams_end.send_replace(()),
                Output::WaitOver { ticket, .. } => drop(waits.remove(ticket)),
                Output::AskAgain(ticket) => _ = waits.remove(ticket).map(|wait| wait.send(())),
                Output::Notice(notice) => notices::record(notice, &self.counters, &self.view),
                // Leave these outputs to the driver loop: they wait for I/O, or need its stream to the leader.
                Output::OpenStream(_)
                | Output::CloseStream
                | Output::Send(_)
                | Output::Append { .. }
                | Output::NextBoot
                | Output::Serving(_)
                | Output::HandOver(..)
                | Output::CompareLines { .. }
                | Output::Checkpoint
                | Output::ReadBacklog(_)
                | Output::Purge(_)
                | Output::Upgrade
                | Output::AskPeer(..)
                | Output::ReadToEnd(..)
                | Output::Fail(_) => return true,
            }
            false
        });
    }
}

fn due(member: &Member) -> Moment {
    member.due().map_or(member.check_due(), |due| due.min(member.check_due()))
}
