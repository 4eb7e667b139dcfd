//! Which connection owns a session, how that ownership and the session end, and how queued messages are sent to the owner.
//!
//! A connection owns a session while the session names it *and* its boot (the run of its node's process) is alive. Once it has lost the
//! session, its commands are *fenced*: they change nothing.

use crate::broker::Broker;
use crate::gate::events::SessionEnd;
use crate::mutant;
use crate::receivers::all::Receivers;
use crate::receivers::jobs::answers::WorkerLoss;
use crate::receivers::link::spans::DropNote;
use crate::receivers::queue::Queue;
use crate::receivers::session::outbound::filling::Progress;
use crate::receivers::session::pulls::Pulls;
use crate::receivers::session::pump_context::{PumpContext, Subscriber, WorkBudget};
use crate::stores::acl::ClientIdentity;
use crate::stores::cluster::ClusterState;
use crate::stores::retained::RetainedMessages;
use crate::values::capability::Capability;
use crate::values::connection_id::ConnectionId;
use crate::values::effect::effects::Effects;
use crate::values::effect::{CloseReason, Effect, RouteChange};
use crate::values::old_rule::OldRule;
use crate::values::receiver::{QueueName, SessionSlot};
use crate::values::timestamp::{NEVER, Timestamp};
use crate::values::undelivered::Undelivered;

impl Receivers {
    /// Whether this connection currently owns the session in `slot`. Only the owner's commands are applied.
    pub(crate) fn owns(&self, cluster: &ClusterState, connection: ConnectionId, slot: SessionSlot) -> bool {
        // A late command may name a slot that is free by now.
        let Some(session) = self.sessions.get(slot) else {
            return false;
        };
        if mutant!(cluster.mutants, NoFencing) {
            return !session.ending;
        }
        session.connection == Some(connection) && cluster.proposal_cursors.alive(connection.origin())
    }
}

impl Broker {
    /// Whether this connection still owns the session, so that its command may be applied. If not, as after a takeover, adds the command to
    /// the `fenced` counter of ignored commands.
    pub(crate) fn check_owner(&mut self, connection: ConnectionId, slot: SessionSlot) -> bool {
        let owns = self.receivers.owns(&self.cluster, connection, slot);
        if !owns {
            self.counts.counters.fenced += 1;
        }
        owns
    }

    /// Detaches a connection from its session, and has its node close the socket. Returns the cost in work units.
    pub(crate) fn close(
        &mut self,
        connection: ConnectionId,
        reason: CloseReason,
        effects: &mut Effects,
    ) -> u32 {
        effects.push(Effect::Close { connection, reason });
        let slot = self.receivers.sessions.indexes().owned_by(connection);
        slot.map_or(0, |slot| self.detach(slot, self.cluster.time, reason.name(), effects))
    }

    /// Closes the connection that owns a session, if there is one. The caller ends the session or gives it to another connection. The
    /// session's will is due after its delay.
    pub(crate) fn take_from_owner(&mut self, slot: SessionSlot, reason: CloseReason, effects: &mut Effects) {
        let owner = self.receivers.sessions.get(slot).and_then(|session| session.connection);
        let Some(connection) = owner else {
            return;
        };
        effects.push(Effect::Close { connection, reason });
        effects.push(Effect::Route(RouteChange::Detached { session: slot }));
        let loss = self.loss_of_connection(slot);
        self.receivers.leave_line(slot);
        self.receivers.sessions.change(slot, |session| {
            (session.connection, session.grants) = (None, None);
            session.unpumped = false;
            session.outbound.reset_after_disconnect();
        });
        self.work_queues().worker_lost(slot, loss, effects);
        self.session_event("disconnected", slot, effects, |json| json.text("reason", reason.name()));
        self.arm_will(slot, self.cluster.time, effects);
    }

    /// Call this before the session is detached, which forgets its closed window.
    fn loss_of_connection(&self, slot: SessionSlot) -> WorkerLoss {
        match self.receivers.sessions.get(slot).is_some_and(|session| session.outbound.is_winding_down()) {
            true => WorkerLoss::NodeStop,
            false => WorkerLoss::Connection,
        }
    }

    /// Marks a session as disconnected since the time `at`. Its expiry interval ([MQTT-3.1.2-23]) and its will delay start at that time.
    /// Returns the cost of publishing the will and events, in work units.
    pub(crate) fn detach(
        &mut self,
        slot: SessionSlot,
        at: Timestamp,
        reason: &str,
        effects: &mut Effects,
    ) -> u32 {
        let (is_awaited, may_give_back) =
            (self.cluster.awaits_full_queues(), !self.cluster.replays(OldRule::BeforePassingOn));
        let date = self.cluster.has(Capability::DeviceControl).then(|| self.cluster.calendar.date_of(at));
        let loss = self.loss_of_connection(slot);
        self.receivers.leave_line(slot);
        let expiry = self.receivers.sessions.change(slot, |session| {
            (session.connection, session.grants) = (None, None);
            if let Some(date) = date
                && session.link.is_none()
            {
                session.visit.record_departure(date, reason);
            }
            session.left_at = (is_awaited
                || may_give_back && session.outbound.inflight_totals().returnable > 0)
                .then_some(at);
            session.unpumped = false;
            session.outbound.reset_after_disconnect();
            let expiry = session.session_expiry;
            session.expires_at = (expiry != NEVER).then(|| at.plus_seconds(expiry));
            expiry
        });
        let Some(expiry) = expiry else {
            return 0;
        };
        effects.push(Effect::Route(RouteChange::Detached { session: slot }));
        self.queues().update_presence(slot, effects);
        let work = self.work_queues().worker_lost(slot, loss, effects)
            + self.session_event("disconnected", slot, effects, |json| json.text("reason", reason));
        if expiry > 0 {
            return work + self.arm_will(slot, at, effects);
        }
        let work = work + self.end_session(slot, SessionEnd::WithConnection, effects);
        self.queues().release_session(slot, effects);
        work
    }

    /// Ends a session, so that its client id no longer finds it. A remaining will is published, but not to the session itself. Returns the
    /// cost in work units. The session's messages and filters are freed separately, by `release_session`.
    pub(crate) fn end_session(&mut self, slot: SessionSlot, end: SessionEnd, effects: &mut Effects) -> u32 {
        self.catch_up(slot, effects);
        if self.registry.tokens().len() > 0
            && let Some(session) = self.receivers.sessions.get(slot)
        {
            self.registry.note_use(
                &self.cluster,
                session.principal.0.as_str(),
                session.login,
                Some(session.client_id.as_str()),
            );
        }
        self.receivers.set_wait(slot, None);
        let ended = self.receivers.sessions.change(slot, |session| {
            let waiting = session.waiting();
            session.ending = true;
            (session.connection, session.grants) = (None, None);
            session.expires_at = None;
            session.unpumped = false;
            (session.client_id.clone(), session.last_connect, waiting - session.waiting())
        });
        self.queues().update_presence(slot, effects);
        self.queues().drop_from_backlog(QueueName::Session(slot), Queue::drop_backlog);
        if let Some((client_id, last_connect, dropped)) = ended {
            self.queues().count_undelivered(QueueName::Session(slot), end.undelivered(), dropped, effects);
            self.receivers.ends.remember(client_id, last_connect);
        }
        self.shared_groups().leave_groups(slot);
        self.work_queues().worker_lost(slot, WorkerLoss::Session, effects)
            + self.publish_will(slot, effects)
            + self.session_event("session-ended", slot, effects, |json| json.text("reason", end.name()))
    }

    /// Sends queued messages to a connected session, including those of its shared subscriptions, until its send window is full. The cost
    /// is taken from this log entry's remaining work budget.
    pub(crate) fn pump(&mut self, slot: SessionSlot, effects: &mut Effects) {
        self.counts.work_left = self.fill(slot, self.counts.work_left, effects);
    }

    /// Fills the send window of a session if it is connected, and returns the unused part of `budget`. If the budget runs out first, the
    /// session is marked `unpumped`, and background work continues later.
    pub(crate) fn fill(&mut self, slot: SessionSlot, budget: u32, effects: &mut Effects) -> u32 {
        let mut work = WorkBudget { left: budget, ..WorkBudget::default() };
        let session = self.receivers.sessions.get(slot);
        let held_qos0 = session.is_some_and(|session| session.outbound.has_queued_qos0());
        let live = session.and_then(|session| self.cluster.live(session));
        let (groups, seed, access) =
            (&mut self.receivers.groups, self.cluster.seed, self.acl.rights(&self.registry, &self.cluster));
        let (now, retained, messages) = (self.cluster.time, &self.store.retained, &mut self.store.messages);
        let search = if !self.cluster.replays(OldRule::BeforeRetainedEndings) {
            RetainedMessages::seek
        } else if self.cluster.replays(OldRule::BeforeTurns) {
            RetainedMessages::step
        } else {
            RetainedMessages::stride
        };
        let holds_live = !self.cluster.replays(OldRule::BeforeRetainedFirst);
        let mut context =
            PumpContext { now, retained, search, holds_live, messages, work: &mut work, effects };
        let mut positions = [0; 2];
        let pumped = self.receivers.sessions.change(slot, |session| {
            positions[0] = session.outbound.next_sequence() + 1;
            session.unpumped = live.is_some_and(|to| {
                let client = ClientIdentity {
                    principal: &session.principal,
                    client_id: &session.client_id,
                    kind: session.kind(),
                    grants: session.grants.as_deref(),
                    tenant: session.login.tenant,
                    link: session.link.as_deref().and_then(|link| link.tenants_as(session.kind())),
                };
                let subscriber = Subscriber { filters: &session.filters, client, access, seed };
                let mut pulls = Pulls::new(slot, &subscriber, groups);
                session.outbound.fill_window(to, &subscriber, &mut pulls, &mut context) == Progress::OutOfWork
            });
            positions[1] = session.outbound.next_sequence() + 1;
            session.reread_dropped_stream_messages(&self.receivers.collectors);
            (session.outbound.has_queued_qos0(), session.outbound.replays_retained())
        });
        let (holds_qos0, replays_retained) = pumped.unwrap_or_default();
        if held_qos0 && !holds_qos0 {
            effects.push(Effect::Route(RouteChange::Drained { session: slot }));
        }
        if replays_retained {
            self.set_qos0_hold(slot, true, effects);
        }
        self.queues().count_matched(work.replayed);
        self.queues().count_delivered(work.sent_at_qos0);
        self.queues().count_undelivered(
            QueueName::Session(slot),
            Undelivered::QueueFull,
            work.skipped,
            effects,
        );
        let expired = (work.expired > 0).then_some(positions);
        for span in work.gaps.iter().map(|position| [*position; 2]).chain(expired) {
            self.queues().note_drop_within(QueueName::Session(slot), DropNote::Oldest, Some(span));
        }
        self.queues().count_expired(QueueName::Session(slot), work.expired, effects);
        for id in work.expired_in_groups {
            self.queues().count_expired(QueueName::Group(id), 1, effects);
        }
        work.left
    }
}
