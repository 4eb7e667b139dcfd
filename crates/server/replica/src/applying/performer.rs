//! Passes the effects of an applied entry to this node's connections, its shared `View` and its diagnostic log. The order of the steps
//! matters.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;

use parking_lot::Mutex;
use quartet_broker::{ConnectionId, LogIndex, RouteChange, Routes, ServerPacket, SessionSlot};
use quartet_raft_log::Poisoned;
use quartet_replica_core::apply::{ConnectionEffect, EntryOutcome, Tally};

use super::client_warnings::WarningLog;
use super::undelivered_log::{Missed, UndeliveredLog};
use crate::counters::Counters;
use crate::peers::qos0::receive::{QoS0Receiver, before_entry};
use crate::sink::Sink;
use crate::view::View;

/// Performs the effects of applied entries on this node.
pub(crate) struct Performer {
    pub(crate) view: Arc<View>,
    pub(crate) sink: Arc<dyn Sink>,
    pub(crate) counters: Arc<Counters>,
    pub(crate) qos0_receiver: Arc<QoS0Receiver>,
    pub(crate) undelivered: Arc<Mutex<UndeliveredLog>>,
    pub(crate) warnings: WarningLog,
    /// The last log index when this process started. Undelivered messages of entries up to it are not logged again during the replay.
    pub(crate) log_at_start: u64,
}

impl Performer {
    pub(super) fn perform(&mut self, index: u64, outcome: EntryOutcome) {
        let view = &*self.view;
        self.count(index, &outcome);
        self.warnings.log(&outcome.warnings);
        if !outcome.missed.is_empty() && index > self.log_at_start {
            let (mut log, now) = (self.undelivered.lock(), Instant::now());
            for (receiver, reason, count) in outcome.missed {
                log.add(Missed { receiver: Some(receiver), reason, count }, now);
            }
        }
        let mut dead = Vec::new();
        for (session, connection) in outcome.routes.iter().filter_map(|change| self.ended_at_peer(change)) {
            view.departures.write().note(session, LogIndex(index));
            if !outcome.left_in_order.contains(&connection) {
                dead.push(connection);
            }
        }
        if !outcome.routes.is_empty() {
            outcome
                .deliveries
                .iter()
                .filter_map(new_session)
                .for_each(|session| view.departures.write().note_new(session));
        }
        if !outcome.peers_qos0.is_empty() || !dead.is_empty() {
            before_entry(&self.qos0_receiver, LogIndex(index), &outcome.peers_qos0, &dead);
        }
        if let Some(access) = outcome.access {
            // Publish the new ACL before the effects, so that no connection gets a message that the new ACL forbids.
            view.access.send_replace(access);
        }
        for client_id in outcome.ended {
            // Sending fails only if nobody is listening, which is harmless.
            view.ended.send(client_id).ok();
        }
        let opens_route = outcome.deliveries.iter().any(opens_route);
        if opens_route {
            view.known_routes.ask(LogIndex(index));
        }
        let mut routes = (!outcome.routes.is_empty()).then(|| view.routes.write());
        let drained = routes.as_mut().map(|routes| follow(routes, &outcome.routes)).unwrap_or_default();
        // No QoS 0 message may take a new route before its connection has heard that retained messages come first.
        let routes = routes.filter(|_| opens_route);
        if outcome.has_local_qos0 || !drained.is_empty() {
            view.qos0_after.store(index, Ordering::Release);
        }
        view.set_applied(index);
        if !outcome.deliveries.is_empty() {
            self.sink.perform(LogIndex(index), outcome.deliveries);
        }
        drop(routes);
        view.set_performed(index);
        if outcome.routes.iter().any(changes_owner) {
            view.owner_changed.send_replace(LogIndex(index));
        }
        if !drained.is_empty() {
            // The queued messages were delivered: from now on QoS 0 messages for these sessions may be sent outside the log.
            let mut routes = view.routes.write();
            drained.into_iter().for_each(|session| routes.apply(&RouteChange::Drained { session }));
        }
    }

    /// The connection of another node that a change ends. Call it before the routes follow that change.
    fn ended_at_peer(&self, change: &RouteChange) -> Option<(SessionSlot, ConnectionId)> {
        let (RouteChange::Attached { session, .. } | RouteChange::Detached { session }) = change else {
            return None;
        };
        let owner = self.view.routes.read().owner(*session)?;
        (Some(owner.origin()) != *self.view.origin.borrow()).then_some((*session, owner))
    }

    /// Adds an entry's outcome to the counters. Called only once the entry is complete, so that a replay after a panic does not count
    /// commands twice.
    fn count(&self, index: u64, outcome: &EntryOutcome) {
        let Tally { applied, repeated, gaps, not_alive, poisoned, messages_missing, messages_on_disk } =
            outcome.tally;
        let counters = &self.counters;
        counters.entries_applied.one();
        counters.commands_applied.add(applied);
        counters.repeated.add(repeated);
        counters.gaps.add(gaps);
        counters.not_alive.add(not_alive);
        counters.poisoned.add(poisoned);
        counters.messages_missing.add(messages_missing);
        counters.messages_on_disk.add(messages_on_disk);
        counters.faults.add(&outcome.faults, || format!("after entry {index}"));
        for &(position, node, malformed) in &outcome.malformed {
            counters.malformed.one();
            tracing::error!(
                "{} from {} is skipped: {malformed}",
                Poisoned { index, position },
                self.view.name_of(node)
            );
        }
    }
}

/// Applies an entry's changes to the routing table, except for `Drained` (a session's queue became empty). Returns the drained sessions
/// for the caller to handle after delivery, omitting those attached or detached later in the same entry.
fn follow(routes: &mut Routes, changes: &[RouteChange]) -> Vec<SessionSlot> {
    let mut drained = Vec::new();
    for change in changes {
        match change {
            RouteChange::Drained { session } => {
                drained.push(*session);
                continue;
            }
            RouteChange::Attached { session, .. } | RouteChange::Detached { session } => {
                drained.retain(|drained| drained != session);
            }
            RouteChange::Subscribed { .. }
            | RouteChange::Unsubscribed { .. }
            | RouteChange::NotGranted { .. }
            | RouteChange::Link { .. }
            | RouteChange::QueuesQos0(_)
            | RouteChange::SparkplugAware(_)
            | RouteChange::CopyForEachIdentifier(_)
            | RouteChange::ControlCharactersInProperties(_) => {}
        }
        routes.apply(change);
    }
    drained
}

fn opens_route(effect: &ConnectionEffect) -> bool {
    matches!(effect, ConnectionEffect::Send { packet, .. } if packet.opens_route())
}

/// Whether a change gives a session to a connection or a link, or takes it away.
fn changes_owner(change: &RouteChange) -> bool {
    matches!(change, RouteChange::Attached { .. } | RouteChange::Detached { .. } | RouteChange::Link { .. })
}

fn new_session(effect: &ConnectionEffect) -> Option<SessionSlot> {
    match effect {
        ConnectionEffect::Send {
            packet: ServerPacket::ConnAck { session, session_present: false, .. },
            ..
        } => Some(*session),
        _ => None,
    }
}
