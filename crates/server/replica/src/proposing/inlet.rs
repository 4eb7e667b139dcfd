//! The *inlet*: the buffer in which client threads leave their commands for the driver loop, bounded by permits. Client threads never wait
//! for the member's lock.

use std::sync::Arc;

use parking_lot::Mutex;
use quartet_broker::{ConnectionCommand, Origin};
use quartet_replica_core::{
    Member, Moment, Outbox, OutgoingCommand, Parcel, Pickup, Pushed, Urgency, WindowCost,
};
use tokio::sync::Notify;

use super::budget::Budget;
use super::permit::{PermitClass, ProposalPermit};
use crate::counters::Counters;
use crate::tick;

/// The overhead in bytes that each command counts against the proposal window. This makes the window's size bound the number of commands
/// too.
const COMMAND_COST: usize = 32;

/// A permit above this size is large. Large permits share a separate part of the window, so that many large payloads cannot delay the
/// acknowledgements of all clients.
const LARGE: usize = 64 << 10;

/// Buffers client commands for the driver loop, and issues permits from the proposal window (the byte limit on unapplied commands).
pub(crate) struct Inlet {
    waiting: Mutex<Waiting>,
    small: Budget,
    large: Budget,
    /// Wakes the driver loop, which collects the buffered commands.
    pub(crate) wake: Notify,
    /// Notified when commands that fair queueing held back are released.
    turned: Notify,
    counters: Arc<Counters>,
}

struct Waiting {
    outbox: Outbox,
    pickup: Pickup,
}

impl Waiting {
    fn free(&mut self, cost: WindowCost) -> bool {
        let has_released = self.outbox.free_fan_out_and_pack_waiting(cost, tick::now());
        if has_released {
            self.pickup.hurry();
        }
        has_released
    }
}

impl Inlet {
    /// Creates an inlet with a proposal window of `bytes`. A quarter of the window is set aside for large permits.
    pub(crate) fn new(bytes: usize, counters: Arc<Counters>) -> Self {
        let (small, large) = (Budget::new(bytes - bytes / 4), Budget::new(bytes / 4));
        Self {
            waiting: Mutex::new(Waiting { outbox: Outbox::default(), pickup: Pickup::default() }),
            small,
            large,
            wake: Notify::new(),
            turned: Notify::new(),
            counters,
        }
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

    /// How many bytes of a connection's commands fair queueing is holding back; see [`Outbox::waiting_bytes_of_connection`].
    pub(crate) fn awaiting_turn(&self, serial: u64) -> usize {
        self.waiting.lock().outbox.waiting_bytes_of_connection(serial)
    }

    /// Waits until fair queueing holds back at most `bytes` of this connection's commands.
    pub(crate) async fn wait_for_turns(&self, serial: u64, bytes: usize) {
        loop {
            let turned = self.turned.notified();
            if self.awaiting_turn(serial) <= bytes {
                return;
            }
            turned.await;
        }
    }

    /// Holds back the further commands of a connection until `wait` has ended, which it must do soon.
    pub(crate) fn pause_during(
        self: &Arc<Self>,
        serial: u64,
        wait: impl Future<Output = ()> + Send + 'static,
    ) {
        self.waiting.lock().outbox.pause_connection(serial);
        self.resume_after(serial, wait);
    }

    /// Ends one pause of a connection after `wait`, if it still has one.
    pub(crate) fn resume_after(
        self: &Arc<Self>,
        serial: u64,
        wait: impl Future<Output = ()> + Send + 'static,
    ) {
        let inlet = Arc::clone(self);
        tokio::spawn(async move {
            wait.await;
            let mut waiting = inlet.waiting.lock();
            if waiting.outbox.resume_connection(serial, tick::now()) {
                waiting.pickup.hurry();
            }
            drop(waiting);
            inlet.wake.notify_one();
            inlet.turned.notify_waiters();
        });
    }

    /// Releases all commands that fair queueing is holding back; see [`Outbox::resume_and_pack_all_waiting`].
    pub(crate) fn end_turns(&self) {
        self.waiting.lock().outbox.resume_and_pack_all_waiting(tick::now());
        self.turned.notify_waiters();
    }

    /// Buffers a command, charging it to `permit`. If its connection belongs to a boot of this node that has ended, the command is dropped
    /// and counted.
    pub(crate) fn propose(
        &self,
        permit: &mut ProposalPermit,
        command: &ConnectionCommand,
        receivers: u64,
        urgency: Urgency,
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
        let outgoing = OutgoingCommand::new(command);
        let mut waiting = self.waiting.lock();
        match waiting.outbox.push(outgoing, receivers, urgency, tick::now, pay) {
            Pushed::Packed | Pushed::Paused => {}
            Pushed::Held => self.counters.turn_waits.one(),
            Pushed::Dropped => return self.counters.proposed_for_dead_boot.one(),
        }
        let wakes = waiting.pickup.add(urgency, bytes);
        drop(waiting);
        self.counters.proposed.one();
        if wakes {
            self.wake.notify_one();
        }
    }

    /// Takes the buffered commands if they are due. Also returns when the driver loop must call again, even if it is not woken.
    pub(super) fn take(&self, now: Moment, member: &Member) -> (Vec<Parcel>, Option<Moment>) {
        let Waiting { outbox, pickup } = &mut *self.waiting.lock();
        let spacing = member.spacing(now);
        let mut parcels = Vec::new();
        // The leader has no message to save, and holds its commands in its queues. So its next entry has them all.
        if pickup.is_due(now) || member.leads() {
            parcels = outbox.take_parcels();
            pickup.done(now, !parcels.is_empty(), spacing);
        }
        pickup.follow_round(now, spacing);
        (parcels, pickup.next())
    }

    /// Takes all commands that are ready, without affecting the driver loop's polling.
    pub(super) fn take_all(&self) -> Vec<Parcel> {
        self.waiting.lock().outbox.take_parcels()
    }

    pub(super) fn set_live(&self, live: Option<Origin>) {
        self.waiting.lock().outbox.set_live_boot(live, tick::now());
        self.turned.notify_waiters();
    }

    /// The number of buffered commands, and their size in bytes.
    pub(crate) fn held(&self) -> (u64, u64) {
        self.waiting.lock().outbox.command_and_byte_counts()
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use quartet_broker::{Boot, ConnectionId, Disconnect, NodeId, SessionSlot};

    use super::*;

    const CONNECTION: ConnectionId = ConnectionId { node: NodeId(1), boot: Boot(4), serial: 1 };

    fn inlet(bytes: usize) -> Arc<Inlet> {
        let inlet = Arc::new(Inlet::new(bytes, Arc::default()));
        inlet.set_live(Some(CONNECTION.origin()));
        inlet
    }

    fn propose(inlet: &Arc<Inlet>) {
        let command = ConnectionCommand::Disconnect(Disconnect::lost(CONNECTION, SessionSlot(1)));
        inlet.propose(&mut inlet.permit_for_end(), &command, 0, Urgency::Urgent);
    }

    #[tokio::test]
    async fn full_proposal_window_delays_new_permits_but_not_a_disconnect() {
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

        propose(&inlet);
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
}
