//! Handles a CONNECT between reading it and proposing it to the Raft log, including any waits in between.
//!
//! ```text
//!   read ─► its turn ─► admitted ─► other connections of its id have proposed their input ─► proposed ─► CONNACK
//!           └──── `connect_wait.rs`: held for a while, then closed without an answer ────┘       │ superseded by another CONNECT:
//!                                                                                                ▼ proposed again if that is harmless,
//!                                                                                                  or only its QoS 0 is published
//! ```
//! Nearly every CONNECT passes all steps at once. While one waits, the socket is still read, to buffer further data and to notice a close.
//! `connection/presence.rs` defines when a delayed CONNECT may still take over a session.

use std::sync::Arc;

use futures::FutureExt;
use futures::future::BoxFuture;
use quartet_broker::{CloseReason, Connect, ConnectionCommand, ConnectionId};
use quartet_connection::{ConnectRefusal, Input};
use quartet_edge::transport::Transport;
use quartet_replica::{ProposalPermit, Urgency};
use tokio::time::Instant;

use super::Task;
use super::connect_wait::{ConnectPermit, ConnectWait};
use super::handshakes::HandshakeTiming;
use crate::connect_lines::PlaceInLine;
use crate::finish::RecentConnection;
use crate::trace::packet_text;

/// In a longer line of one client id, a connection that has only published at QoS 0 and left skips its session. The next one would end that
/// at once, and a commit for each is slower than a script can connect.
const LONG_LINE: usize = 16;

/// A CONNECT that has been read, but not yet answered with CONNACK.
pub(super) struct PendingConnect {
    connect: Connect,
    /// Its place among the connections of its client id, until it is first proposed.
    in_line: Option<Arc<PlaceInLine>>,
    /// What the CONNECT waits for; `None` once it is proposed.
    waiting: Option<BoxFuture<'static, Result<ConnectPermit, ConnectRefusal>>>,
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

impl Task {
    /// Lets a CONNECT begin its wait, or rejects it. Returns the input that tells the connection which.
    pub(super) fn connect(&mut self, mut connect: Connect) -> Input<'static> {
        // Omit the address for operators, so that an address ban cannot lock them out of the console.
        let is_operator = self.arrival.http_login.as_ref().is_some_and(|login| login.is_operator);
        connect.login.address = (!is_operator).then(|| self.arrival.peer.address.ip().to_canonical());
        if self.context.replica.has_events() {
            connect.address = self.arrival.peer.address.to_string().try_into().ok().map(Box::new);
        }
        if quartet_broker::Capability::DeviceControl.is_in(self.context.replica.cluster_version()) {
            connect.certificate = self.arrival.certificate.take();
        }
        if let Err(refusal) = self.assign_tenant_and_check_bans(&mut connect) {
            return refusal;
        }
        self.mailbox.await_connack();
        self.rights.know(&connect);
        self.check_will(&connect);
        self.will_topic = connect.will.as_ref().map(|will| will.message.topic.detach());
        let window = connect.receive_maximum.min(self.context.replica.maximum_inflight());
        self.timing = HandshakeTiming::new(window, connect.login.tenant.is_some());
        let in_line = Arc::new(self.context.connect_lines.join(connect.client_id.as_bytes(), self.id.serial));
        let login_line = self.arrival.login_line.take();
        let waiting = Some(
            self.connect_wait(&connect)
                .wait_for_turn_and_take_permit(login_line, Arc::clone(&in_line))
                .boxed(),
        );
        self.connecting = Some(Box::new(PendingConnect { connect, in_line: Some(in_line), waiting }));
        Input::ConnectDeferred
    }

    fn connect_wait(&self, connect: &Connect) -> ConnectWait {
        ConnectWait {
            context: Arc::clone(&self.context),
            serial: self.id.serial,
            address: self.arrival.peer.address.ip(),
            client_id: connect.client_id.clone(),
            clean_start: connect.clean_start,
            will_bytes: connect.will.as_ref().map_or(0, |will| will.message.payload.len()),
            first_owner: self.context.replica.owner_of(&connect.client_id),
        }
    }

    /// Proposes a CONNECT that has waited, or refuses it if it waited too long.
    pub(super) fn admitted(
        &mut self,
        transport: &mut impl Transport,
        way: Result<ConnectPermit, ConnectRefusal>,
    ) {
        let ConnectPermit { mut permit, place, before, finished } = match way {
            Ok(way) => way,
            Err(refusal) => return self.input(Input::ConnectRefused(refusal)),
        };
        self.place = place.or(self.place.take());
        let applied = self.context.replica.applied();
        if self.note_close_and_check_nothing_left(transport) {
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
            .may_propose_connect(&connecting.connect, || replica.has_lasting_session(&client_id))
        {
            return self.give_up_session();
        }
        self.connection.refresh_connect_read_at(&mut connecting.connect, applied);
        let is_crowded = connecting.in_line.as_ref().is_some_and(|in_line| in_line.length() > LONG_LINE);
        self.connection.set_facts(self.context.facts());
        let skips_session =
            is_crowded && self.connection.has_left_with_only_qos0(&connecting.connect, &self.incoming.buffer);
        self.follow(before);
        if skips_session {
            return self.give_up_session();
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

    /// Makes this the latest connection of its client id on this node. The one `before` must not make its CONNECT stale.
    fn follow(&mut self, before: Option<RecentConnection>) {
        let Some(connecting) = &mut self.connecting else { return };
        if let Some(origin) = self.context.origin() {
            self.id = ConnectionId { node: origin.node, boot: origin.boot, serial: self.id.serial };
            self.connection.set_id(self.id);
        }
        let connect = &mut connecting.connect;
        connect.connection = self.id;
        if let Some(seen) = before.filter(|seen| seen.serial < self.id.serial) {
            connect.read_at = connect.read_at.max(seen.finish.connected_at());
            self.mailbox.finish.connected(seen.finish.connected_at());
        }
        let seen = RecentConnection { serial: self.id.serial, finish: Arc::clone(&self.mailbox.finish) };
        self.context.recent.note(connect.client_id.as_bytes(), seen);
    }

    fn propose_connect(&mut self, permit: &mut ProposalPermit) {
        let Some(PendingConnect { connect, in_line, .. }) = self.connecting.as_deref_mut() else { return };
        let command = ConnectionCommand::Connect(connect.clone());
        // A takeover publishes the old connection's will. Estimate that cost from this CONNECT's will topic, which is most likely the same.
        let will =
            self.will_topic.as_ref().filter(|_| self.context.replica.owner_of(&connect.client_id).is_some());
        self.context.traces.tell(self.connection.client_id(), || packet_text::of_command(&command));
        self.context.replica.propose_as(Urgency::Urgent, permit, &command, will);
        *in_line = None;
    }

    /// Handles a CONNECT that another one has superseded: proposes it again, if that is allowed.
    pub(super) fn superseded(&mut self) {
        match self
            .connecting
            .take_if(|_| self.connection.try_begin_connect_retry(!self.incoming.buffer.is_empty()))
        {
            Some(connecting) => self.wait_again(connecting),
            None => self.give_up_session(),
        }
    }

    /// Ends a connection whose CONNECT is superseded for good. It may first publish what the client has sent.
    fn give_up_session(&mut self) {
        let now = self.context.instant(Instant::now());
        let connecting = self.connecting.take().filter(|_| !self.incoming.buffer.is_empty());
        self.connection.set_facts(self.context.facts());
        if connecting.is_some_and(|pending| {
            self.connection.try_continue_without_session(now, &pending.connect, &mut self.outputs)
        }) {
            self.carry_out(None);
        } else {
            self.input(Input::Closed(CloseReason::Superseded));
        }
    }

    fn wait_again(&mut self, mut connecting: Box<PendingConnect>) {
        connecting.waiting =
            Some(self.connect_wait(&connecting.connect).drain_others_and_take_permit().boxed());
        self.connecting = Some(connecting);
    }
}
