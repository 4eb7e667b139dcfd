//! Where the threads of clients leave their commands, with the permits that bound them. They never wait for the member.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use quartet_broker::{ConnectionCommand, Origin};
use quartet_replica_core::{Outbox, Parcel, Pushed, WindowCost};
use tokio::sync::Notify;

use super::budget::Budget;
use super::permit::{PermitClass, ProposalPermit};
use crate::counters::Counters;
use crate::tick;

/// The cost of a command in the window besides its bytes. So the bytes of the window also bound the number of commands.
const COMMAND_COST: usize = 32;

/// A permit above this size is large. Large permits share a separate part of the window, so that many large payloads cannot delay the
/// acknowledgements of all clients.
const LARGE: usize = 64 << 10;

/// A command that nobody waits for does not wake a loop that has just taken some. It leaves with the next command, or after this time. So
/// most final acknowledgements need no message and no entry of their own. If its node dies meanwhile, its client gets a QoS 1 message or a
/// PUBREL again.
const UNAWAITED_DELAY: Duration = Duration::from_millis(10);

/// This many bytes of waiting commands wake the loop, even with a commit interval.
const GATHERED: usize = 16 << 10;

/// The outbox and the room in the window.
pub(crate) struct Inlet {
    waiting: Mutex<Waiting>,
    small: Budget,
    large: Budget,
    /// If the log's entries are spaced, any command may wait for half of that time: a message to the leader costs far more than a command.
    commit_interval: Duration,
    /// Wakes the loop.
    pub(crate) wake: Notify,
    /// Notified when waiting commands have had their turn.
    turned: Notify,
    counters: Arc<Counters>,
}

#[derive(Default)]
struct Waiting {
    outbox: Outbox,
    /// The loop has found commands at its last look. It looks again within [`Inlet::look_interval`].
    is_watched: bool,
    /// The loop was woken for them.
    is_urgent: bool,
    /// The size of the waiting commands, in bytes.
    bytes: usize,
}

impl Waiting {
    fn free(&mut self, cost: WindowCost) -> bool {
        let has_released = self.outbox.free(cost, tick::now());
        self.is_urgent |= has_released;
        has_released
    }
}

impl Inlet {
    /// For a window of `bytes`. A quarter is for large permits.
    pub(crate) fn new(bytes: usize, commit_interval: Duration, counters: Arc<Counters>) -> Self {
        let (small, large) = (Budget::new(bytes - bytes / 4), Budget::new(bytes / 4));
        Self {
            waiting: Mutex::default(),
            small,
            large,
            commit_interval,
            wake: Notify::new(),
            turned: Notify::new(),
            counters,
        }
    }

    /// How long commands may wait without waking the loop.
    pub(super) fn look_interval(&self) -> Duration {
        if self.commit_interval.is_zero() { UNAWAITED_DELAY } else { self.commit_interval / 2 }
    }

    /// Waits for a permit for `bytes` of commands. A request that is larger than its part of the window gets all of that part.
    pub(crate) async fn permit(self: &Arc<Self>, bytes: usize) -> ProposalPermit {
        let bytes = bytes.saturating_add(COMMAND_COST);
        let class = if bytes > LARGE { PermitClass::Large } else { PermitClass::Small };
        let budget = self.budget(class);
        let bytes = bytes.min(budget.total());
        if !budget.try_take(bytes) {
            self.counters.room_waits.one();
            budget.take(bytes).await;
        }
        ProposalPermit::new(Arc::clone(self), class, bytes)
    }

    /// The permit for the end of one connection. It never waits, and takes no bytes until it is used. Each connection holds one, so the
    /// bytes beyond the window are bounded by the number of connections.
    pub(crate) fn permit_for_end(self: &Arc<Self>) -> ProposalPermit {
        ProposalPermit::new(Arc::clone(self), PermitClass::Small, 0)
    }

    pub(super) fn budget(&self, class: PermitClass) -> &Budget {
        match class {
            PermitClass::Small => &self.small,
            PermitClass::Large => &self.large,
        }
    }

    pub(super) fn give_back(&self, cost: WindowCost) {
        self.small.give(cost.small);
        self.large.give(cost.large);
        if cost.receivers > 0 && self.waiting.lock().free(cost) {
            self.wake.notify_one();
            self.turned.notify_waiters();
        }
    }

    /// See [`Outbox::delayed_bytes`].
    pub(crate) fn awaiting_turn(&self, serial: u64) -> usize {
        self.waiting.lock().outbox.delayed_bytes(serial)
    }

    /// Waits until no more than so many bytes of a connection's commands wait for their turn.
    pub(crate) async fn wait_for_turns(&self, serial: u64, bytes: usize) {
        loop {
            let turned = self.turned.notified();
            if self.awaiting_turn(serial) <= bytes {
                return;
            }
            turned.await;
        }
    }

    /// See [`Outbox::flush_delayed`].
    pub(crate) fn end_turns(&self) {
        self.waiting.lock().outbox.flush_delayed(tick::now());
        self.turned.notify_waiters();
    }

    /// Adds a command. One of a boot that is over is dropped and counted.
    pub(crate) fn propose(
        &self,
        permit: &mut ProposalPermit,
        command: &ConnectionCommand,
        receivers: u64,
        is_awaited: bool,
    ) {
        let mut bytes = 0;
        let pay = |length| {
            bytes = length;
            let (cost, overdrawn) = permit.spend(length + COMMAND_COST);
            if overdrawn > 0 {
                self.counters.room_overdrawn.add(overdrawn as u64);
            }
            cost
        };
        let mut waiting = self.waiting.lock();
        match waiting.outbox.push(command, receivers, tick::now, pay) {
            Pushed::Packed => {}
            Pushed::Held => self.counters.turn_waits.one(),
            Pushed::Dropped => return self.counters.proposed_for_dead_boot.one(),
        }
        waiting.bytes += bytes;
        let is_due = is_awaited && (self.commit_interval.is_zero() || waiting.bytes >= GATHERED);
        let wakes = (is_due || !waiting.is_watched) && !waiting.is_urgent;
        waiting.is_urgent |= wakes;
        drop(waiting);
        self.counters.proposed.one();
        if wakes {
            self.wake.notify_one();
        }
    }

    /// Takes the commands if one is urgent, or if the loop `looks` anyway. With `looks` it must look again if there were any.
    pub(super) fn take(&self, looks: bool) -> Vec<Parcel> {
        let mut waiting = self.waiting.lock();
        if !std::mem::take(&mut waiting.is_urgent) && !looks {
            return Vec::new();
        }
        let parcels = waiting.outbox.take();
        (waiting.is_watched, waiting.bytes) = (!parcels.is_empty(), 0);
        parcels
    }

    /// Takes all commands, outside the loop's own looks.
    pub(super) fn take_all(&self) -> Vec<Parcel> {
        self.waiting.lock().outbox.take()
    }

    pub(super) fn set_live(&self, live: Option<Origin>) {
        self.waiting.lock().outbox.set_live(live, tick::now());
        self.turned.notify_waiters();
    }

    /// The number of commands in it, and their bytes.
    pub(crate) fn held(&self) -> (u64, u64) {
        self.waiting.lock().outbox.held()
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use quartet_broker::{Boot, ConnectionId, Disconnect, NodeId, SessionSlot};

    use super::*;

    const CONNECTION: ConnectionId = ConnectionId { node: NodeId(1), boot: Boot(4), serial: 1 };

    fn inlet(bytes: usize) -> Arc<Inlet> {
        let inlet = Arc::new(Inlet::new(bytes, Duration::ZERO, Arc::default()));
        inlet.set_live(Some(CONNECTION.origin()));
        inlet
    }

    fn propose(inlet: &Arc<Inlet>, is_awaited: bool) {
        let command = ConnectionCommand::Disconnect(Disconnect::lost(CONNECTION, SessionSlot(1)));
        inlet.propose(&mut inlet.permit_for_end(), &command, 0, is_awaited);
    }

    #[tokio::test]
    async fn a_full_window_delays_reads_but_not_the_end_of_a_connection() {
        let inlet = inlet(512 << 10);
        let large = inlet.permit(usize::MAX).await;
        assert_eq!(large.left(), 128 << 10, "what is too long gets all of its part");
        let mut small = Vec::new();
        for _ in 0..6 {
            small.push(inlet.permit(LARGE - COMMAND_COST).await);
        }
        let mut waiting = Box::pin(inlet.permit(1000));
        assert!((&mut waiting).now_or_never().is_none());
        assert_eq!(inlet.counters.room_waits.get(), 1);

        propose(&inlet, true);
        let cost = WindowCost { small: inlet.held().1 as usize + COMMAND_COST, ..WindowCost::default() };
        small.pop();
        drop((waiting.await, large, small));
        assert_eq!(inlet.small.available(), (384 << 10) - cost.small, "until the command is applied");
        inlet.give_back(cost);
        assert_eq!(
            (inlet.small.available(), inlet.large.available()),
            (384 << 10, 128 << 10),
            "debts are paid"
        );
    }

    #[test]
    fn with_a_commit_interval_only_the_first_command_and_many_wake_the_loop() {
        let inlet = Arc::new(Inlet::new(1 << 20, Duration::from_millis(8), Arc::default()));
        inlet.set_live(Some(CONNECTION.origin()));
        let wakes = |_: &usize| {
            propose(&inlet, true);
            inlet.wake.notified().now_or_never().is_some()
        };
        assert_eq!((0..GATHERED).find(wakes), Some(0));
        assert_eq!(inlet.take(false).len(), 1);
        assert!((0..GATHERED).find(wakes) > Some(500) && inlet.held().1 >= GATHERED as u64);
    }

    #[test]
    fn a_command_that_nobody_waits_for_leaves_with_the_next_one_or_a_little_later() {
        let inlet = inlet(1 << 20);
        let is_woken = || inlet.wake.notified().now_or_never().is_some();
        let taken = |looks| Some(inlet.held().0).filter(|_| !inlet.take(looks).is_empty());
        propose(&inlet, false);
        assert!(is_woken(), "a quiet loop has no timer");
        assert_eq!(taken(false), Some(1));

        propose(&inlet, false);
        assert!(!is_woken() && taken(false).is_none());
        propose(&inlet, true);
        assert!(is_woken() && taken(false) == Some(2));

        propose(&inlet, false);
        assert_eq!((taken(true), taken(true)), (Some(1), None));
        propose(&inlet, false);
        assert!(is_woken(), "the loop is quiet again");
    }
}
