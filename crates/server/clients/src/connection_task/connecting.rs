//! Handles a CONNECT between reading it and proposing it to the Raft log, including any waits in between.
//!
//! ```text
//!   read ─► admitted now? ─► session owned? ─────────────────► proposed ─► CONNACK
//!            │ no             │ by another connection: wait        │ superseded by another CONNECT, and a retry is harmless:
//!            ▼                ▼ until all its input is proposed    ▼ proposed again
//!          held for a while, then closed without an answer (`connection/disconnect_reason.rs`)
//! ```
//! Nearly every CONNECT is proposed immediately. While one waits, the socket is still read, to buffer further data and to notice a close.
//! `connection/presence.rs` defines when a delayed CONNECT may still take over a session.

use std::net::IpAddr;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::future::BoxFuture;
use quartet_broker::{Capability, CloseReason, Connect, ConnectionCommand, ConnectionId};
use quartet_connection::{CONNECT_PATIENCE, ConnectRefusal, Connection, DisconnectReason, Input};
use quartet_packet::Utf8String;
use quartet_replica::{ProposalPermit, Serving, Urgency};
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::Instant;

use super::Task;
use super::handshakes::Handshakes;
use crate::context::ClientContext;
use crate::finish::RecentConnection;
use crate::trace::packet_text;
use quartet_edge::limits::connects::AddressSlot;
use quartet_edge::transport::Transport;
use quartet_metrics::limits_reached;

/// Interval between attempts to admit a CONNECT that the node cannot accept yet.
const AGAIN: Duration = Duration::from_millis(100);

/// How long a CONNECT waits until the remaining packets of the client's previous connection are proposed. This is far longer than a healthy
/// node needs, and shorter than clients' timeouts.
const FINISH_TIMEOUT: Duration = Duration::from_secs(2);

/// Replaces `FINISH_TIMEOUT` once the previous connection's node has said that it is busy. The replica then decides when to give up, and on
/// a loaded node its decision may be seconds late.
const BUSY_PEER_TIMEOUT: Duration = Duration::from_secs(10);

/// A CONNECT that has been read, but not yet answered with CONNACK.
pub(super) struct PendingConnect {
    connect: Connect,
    /// The previous connection of the client on this node.
    before: Option<RecentConnection>,
    /// What the CONNECT waits for; `None` once it is proposed.
    waiting: Option<BoxFuture<'static, Result<ConnectPermit, ConnectRefusal>>>,
}

/// The resources that a waiting CONNECT has acquired, and with which it can now be proposed.
pub(super) struct ConnectPermit {
    permit: ProposalPermit,
    place: Option<AddressSlot>,
    /// The connection that owned the session, and whose remaining packets this CONNECT has waited for.
    finished: Option<ConnectionId>,
}

/// Waits until the CONNECT may be proposed.
pub(super) async fn wait(
    connecting: &mut Option<Box<PendingConnect>>,
) -> Result<ConnectPermit, ConnectRefusal> {
    match connecting.as_mut().and_then(|connecting| connecting.waiting.as_mut()) {
        Some(waiting) => {
            let way = waiting.await;
            if let Some(connecting) = connecting {
                connecting.waiting = None;
            }
            way
        }
        None => std::future::pending().await,
    }
}

impl ClientContext {
    /// Returns why this node cannot accept a CONNECT now, if so. A client that resumes a session is admitted even when memory is short,
    /// because it will drain its queue.
    fn refusal(&self, client_id: &Utf8String, clean_start: bool) -> Option<ConnectRefusal> {
        let resumes = || !clean_start && self.replica.has_lasting_session(client_id);
        match (
            self.serves() && !self.replica.read(quartet_broker::Broker::awaits_first_acl),
            self.memory.refuses_connects(),
        ) {
            (false, _) => Some(ConnectRefusal::NotServing),
            (true, true) if !resumes() => Some(ConnectRefusal::Memory),
            (true, _) => None,
        }
    }

    /// Like `refusal`, but before authentication. Clean Start is checked later. So is a memory shortage if the cluster has tenants, because
    /// the client's session is not known yet.
    pub(super) fn early_refusal(&self, client_id: &Utf8String) -> Option<ConnectRefusal> {
        let is_certain = |refusal: &ConnectRefusal| {
            *refusal != ConnectRefusal::Memory
                || self.replica.read(|broker| broker.registry().tenants().is_empty())
        };
        self.refusal(client_id, false).filter(is_certain)
    }

    /// Waits until this client could be accepted again, for at most [`CONNECT_PATIENCE`].
    pub(super) async fn wait_until_accepting(&self, client_id: &Utf8String) -> Result<(), ConnectRefusal> {
        let until = Instant::now() + CONNECT_PATIENCE;
        while let Some(refusal) = self.early_refusal(client_id) {
            if Instant::now() >= until {
                return Err(refusal);
            }
            tokio::time::sleep(AGAIN).await;
        }
        Ok(())
    }

    /// Reserves a slot for a CONNECT to wait until this node can accept it. `None` if too many are waiting, or if the client should try
    /// another node because this one is unhealthy or a standby.
    pub(super) fn hold(&self) -> Option<OwnedSemaphorePermit> {
        if matches!(*self.replica.serving().borrow(), Serving::Sick(_))
            || self.replica.stands_by() && !self.serves()
        {
            return None;
        }
        let place = Arc::clone(&self.held).try_acquire_owned().ok();
        if place.is_none() {
            self.metrics.limit_reached("held_connects");
        }
        place
    }

    fn admit(
        &self,
        client_id: &Utf8String,
        clean_start: bool,
        address: IpAddr,
    ) -> Result<Option<AddressSlot>, ConnectRefusal> {
        match self.refusal(client_id, clean_start) {
            Some(refusal) => Err(refusal),
            None => self.connect_limiter.admit(client_id.as_bytes(), address, std::time::Instant::now()),
        }
    }

    /// Waits until other connections with this client id have proposed all their input. The timeout is extended while their commands wait
    /// in the fair queue, which paces publishes with many receivers. Returns the last session owner that was waited for.
    async fn finish_others(
        &self,
        client_id: &Utf8String,
        before: Option<RecentConnection>,
    ) -> Option<ConnectionId> {
        let is_finishing_here = || {
            let owner =
                self.replica.owner_of(client_id).filter(|owner| Some(owner.origin()) == self.origin());
            owner.is_some_and(|owner| self.replica.is_finishing(owner.serial))
        };
        let mut timeout = FINISH_TIMEOUT;
        loop {
            match tokio::time::timeout(timeout, self.ask_others(client_id, before.as_ref())).await {
                Ok(ControlFlow::Break(finished)) => return finished,
                Err(_) if !is_finishing_here() => return self.replica.owner_of(client_id),
                Ok(ControlFlow::Continue(())) => timeout = BUSY_PEER_TIMEOUT,
                Err(_) => {}
            }
        }
    }

    /// Asks the client's other connections to propose their remaining input, as one round of `finish_others`. Returns `Continue` if another
    /// node must be asked again.
    async fn ask_others(
        &self,
        client_id: &Utf8String,
        before: Option<&RecentConnection>,
    ) -> ControlFlow<Option<ConnectionId>> {
        let here = before.map(|seen| seen.serial);
        if let Some(seen) = before {
            seen.finish.request().await;
            self.replica.wait_for_turns(seen.serial, 0).await;
        }
        // Loop, because another CONNECT with this client id may be applied during the wait and change the session's owner.
        let mut finished = None;
        while let Some(owner) = self.replica.owner_of(client_id).filter(|owner| finished != Some(*owner)) {
            if Some(owner.origin()) == self.origin() {
                if let Some(finish) =
                    self.mailboxes.finish(owner.serial).filter(|_| here != Some(owner.serial))
                {
                    finish.request().await;
                }
                self.replica.wait_for_turns(owner.serial, 0).await;
            } else if self.replica.finish_connection(owner).await {
                return ControlFlow::Continue(());
            }
            finished = Some(owner);
        }
        ControlFlow::Break(finished)
    }
}

impl Task {
    /// Proposes a CONNECT. If it is deferred or rejected instead, returns the input that tells the connection so.
    pub(super) fn connect(
        &mut self,
        mut connect: Connect,
        permit: Option<&mut ProposalPermit>,
    ) -> Option<Input<'static>> {
        // Omit the address for operators, so that an address ban cannot lock them out of the console.
        connect.login.address =
            self.arrival.operator.is_none().then(|| self.arrival.peer.address.ip().to_canonical());
        self.mailbox
            .lacks_login
            .store(!Capability::Registry.is_in(self.context.replica.cluster_version()), Ordering::Relaxed);
        if let Err(refusal) = self.ask_registry(&mut connect) {
            return Some(refusal);
        }
        self.mailbox.await_connack();
        self.rights.know(&connect);
        self.check_will(&connect);
        self.will_topic = connect.will.as_ref().map(|will| will.message.topic.detach());
        let window = connect.receive_maximum.min(self.context.replica.maximum_inflight());
        self.handshakes = Handshakes::new(window, connect.login.tenant.is_some());
        let seen = RecentConnection { serial: self.id.serial, finish: Arc::clone(&self.mailbox.finish) };
        let before = self.context.recent.see(connect.client_id.as_bytes(), seen);
        let admitted =
            self.context.admit(&connect.client_id, connect.clean_start, self.arrival.peer.address.ip());
        let place = match admitted {
            Ok(place) => Some(place),
            Err(refusal) => match self.context.hold() {
                Some(held) => {
                    if let Some(limit) = limits_reached::limit(DisconnectReason::Refused(refusal)) {
                        self.context.metrics.limit_reached(limit);
                    }
                    let waiting = self.way(&connect, before.clone(), Err(held));
                    return self.keep(connect, before, Some(waiting));
                }
                None => return Some(Input::ConnectRefused(refusal)),
            },
        };
        let alone = before.as_ref().is_none_or(|seen| seen.finish.is_over())
            && self.context.replica.owner_of(&connect.client_id).is_none();
        match (alone, permit) {
            (true, Some(permit)) => {
                self.place = place.flatten();
                self.keep(connect, before, None);
                self.propose_connect(permit);
                None
            }
            (_, _) => {
                let waiting = self.way(&connect, before.clone(), Ok(place.flatten()));
                self.keep(connect, before, Some(waiting))
            }
        }
    }

    fn keep(
        &mut self,
        connect: Connect,
        before: Option<RecentConnection>,
        waiting: Option<BoxFuture<'static, Result<ConnectPermit, ConnectRefusal>>>,
    ) -> Option<Input<'static>> {
        let verdict = waiting.is_some().then_some(Input::ConnectDeferred);
        self.connecting = Some(Box::new(PendingConnect { connect, before, waiting }));
        verdict
    }

    /// Returns the future that a deferred CONNECT waits on: for admission if not yet granted, then for the client's other connections to
    /// propose their input, then for a proposal permit.
    fn way(
        &self,
        connect: &Connect,
        before: Option<RecentConnection>,
        admitted: Result<Option<AddressSlot>, OwnedSemaphorePermit>,
    ) -> BoxFuture<'static, Result<ConnectPermit, ConnectRefusal>> {
        let (context, address) = (Arc::clone(&self.context), self.arrival.peer.address.ip());
        let (client_id, clean_start) = (connect.client_id.clone(), connect.clean_start);
        let will = connect.will.as_ref().map_or(0, |will| will.message.payload.len());
        Box::pin(async move {
            let place = match admitted {
                Ok(place) => place,
                Err(_held) => {
                    let until = Instant::now() + CONNECT_PATIENCE;
                    loop {
                        tokio::time::sleep(AGAIN).await;
                        match context.admit(&client_id, clean_start, address) {
                            Ok(place) => break place,
                            Err(refusal) if Instant::now() >= until => return Err(refusal),
                            Err(_) => {}
                        }
                    }
                }
            };
            let finished = context.finish_others(&client_id, before).await;
            let permit = context.replica.permit(Connection::permit_size(will)).await;
            Ok(ConnectPermit { permit, place, finished })
        })
    }

    /// Proposes a CONNECT that has waited, or refuses it if it waited too long.
    pub(super) fn admitted(
        &mut self,
        transport: &mut impl Transport,
        way: Result<ConnectPermit, ConnectRefusal>,
    ) {
        let ConnectPermit { mut permit, place, finished } = match way {
            Ok(way) => way,
            Err(refusal) => return self.input(Input::ConnectRefused(refusal)),
        };
        self.place = place.or(self.place.take());
        let applied = self.context.replica.applied();
        if self.has_left(transport) {
            return self.input(Input::PeerClosed);
        }
        if self.waits_for_later_owner(finished) {
            return;
        }
        let Some(connecting) = &mut self.connecting else { return };
        if !self.context.serves() {
            // The node has just stopped serving.
            return self.input(Input::ConnectRefused(ConnectRefusal::NotServing));
        }
        let (client_id, replica) = (connecting.connect.client_id.clone(), &self.context.replica);
        if !self
            .connection
            .renew_connect(&mut connecting.connect, applied, || replica.has_lasting_session(&client_id))
        {
            return self.input(Input::Closed(CloseReason::Superseded));
        }
        self.input(Input::ConnectProposed);
        self.propose_connect(&mut permit);
    }

    /// If another connection took the session just after the wait, waits again and returns `true`. The state machine would reject a CONNECT
    /// that predates the session's current owner.
    fn waits_for_later_owner(&mut self, finished: Option<ConnectionId>) -> bool {
        let has_later_owner = |pending: &mut Box<PendingConnect>| {
            self.context
                .replica
                .owner_of(&pending.connect.client_id)
                .is_some_and(|owner| Some(owner) != finished)
        };
        let Some(connecting) = self.connecting.take_if(has_later_owner) else { return false };
        self.wait_again(connecting);
        true
    }

    fn propose_connect(&mut self, permit: &mut ProposalPermit) {
        let Some(connecting) = &mut self.connecting else { return };
        if let Some(origin) = self.context.origin() {
            self.id = ConnectionId { node: origin.node, boot: origin.boot, serial: self.id.serial };
            self.connection.set_id(self.id);
        }
        let PendingConnect { connect, before, .. } = &mut **connecting;
        connect.connection = self.id;
        if let Some(seen) = before.as_ref().filter(|seen| seen.serial < self.id.serial) {
            connect.read_at = connect.read_at.max(seen.finish.connected_at());
        }
        let command = ConnectionCommand::Connect(connect.clone());
        // A takeover publishes the old connection's will. Estimate that cost from this CONNECT's will topic, which is most likely the same.
        let will =
            self.will_topic.as_ref().filter(|_| self.context.replica.owner_of(&connect.client_id).is_some());
        self.trace(|| packet_text::of_command(&command));
        self.context.replica.propose_as(Urgency::Urgent, permit, &command, will);
    }

    /// Schedules a retry of a CONNECT that another CONNECT superseded, if a retry is allowed. Returns whether it did.
    pub(super) fn tries_again(&mut self) -> bool {
        let Some(connecting) = self.connecting.take() else { return false };
        if !self.connection.tries_connect_again(!self.incoming.buffer.is_empty()) {
            return false;
        }
        self.wait_again(connecting);
        true
    }

    fn wait_again(&mut self, mut connecting: Box<PendingConnect>) {
        connecting.waiting = Some(self.way(&connecting.connect, connecting.before.clone(), Ok(None)));
        self.connecting = Some(connecting);
    }
}
