//! Each will is published exactly once when it is due, and never when its client came back in time or sent DISCONNECT 0x00. A small model
//! follows the log and says which wills are due ([MQTT-3.1.2-8], [MQTT-3.1.3-9], [MQTT-3.14.4-3]).
//!
//! A will that becomes due is added to the client history as a message published at that step. It is marked as acknowledged once the core
//! has published all wills that are due. The other checkers can then find a will that was never due, arrived twice or is missing. The core
//! may lag behind the model while it has background work, but must never be ahead.

use std::collections::{BTreeMap, BTreeSet};

use quartet_broker::{
    CloseReason, Command, Connect, ConnectionCommand, ConnectionId, Effect, RouteChange, ServerPacket,
    SessionSlot, Timestamp, Will,
};

use crate::finding::Finding;
use crate::history::ClientHistory;
use crate::link::is_runner;
use crate::log::Log;
use crate::socket::{MessageId, WILL_TOPIC, WorkloadMessage};
use crate::wire::from_payload;

const PROPERTY: &str = "each will once when it is due";

/// One client's session and its will in the model.
#[derive(Clone, Debug)]
struct WillRecord {
    slot: SessionSlot,
    owner: Option<ConnectionId>,
    expiry: u32,
    will: Option<Will>,
    due_at: Option<Timestamp>,
}

impl WillRecord {
    /// Records that the session has lost its connection, and computes when its will is due. A normal DISCONNECT discards the will.
    fn detach(&mut self, normally: bool, now: Timestamp) {
        self.owner = None;
        if normally {
            self.will = None;
        }
        let due = self.will.as_ref().map(|will| now.plus_seconds(will.delay_interval));
        let ends = (self.expiry != u32::MAX).then(|| now.plus_seconds(self.expiry));
        self.due_at = due.map(|due| ends.map_or(due, |ends| due.min(ends)));
    }
}

/// An independent model that predicts which wills the broker must publish.
#[derive(Clone, Debug, Default)]
pub(crate) struct WillModel {
    connects: BTreeMap<ConnectionId, Connect>,
    sessions: BTreeMap<Vec<u8>, WillRecord>,
    due: u64,
    /// The wills that are due, but that the broker may not have published yet.
    unpublished: Vec<MessageId>,
}

impl WillModel {
    /// Updates the model with the log's last entry, which was appended at `step`, and compares the model with the broker.
    #[deny(clippy::wildcard_enum_match_arm)]
    pub(crate) fn entry(
        &mut self,
        log: &Log,
        effects: &[Effect],
        step: u64,
        history: &mut ClientHistory,
    ) -> Result<(), Finding> {
        let now = log.tip().time();
        let normal = self.commands(log);
        let closed: BTreeSet<ConnectionId> = effects
            .iter()
            .filter_map(|effect| {
                let Effect::Close { connection, .. } = effect else { return None };
                Some(*connection)
            })
            .collect();
        let poisoned = effects.iter().find_map(|effect| {
            let Effect::Close { connection, reason: CloseReason::Poisoned } = effect else { return None };
            Some(*connection)
        });
        let owned = self.sessions.values().find(|known| poisoned.is_some() && known.owner == poisoned);
        if let Some(will) = owned.and_then(|known| known.will.as_ref()) {
            // A connection that is closed for a poisoned command publishes its will, even if the client has sent DISCONNECT since the entry
            // was appended.
            history.discarded_wills.remove(&from_payload(&will.message.payload).0);
        }
        self.time_passes(now, step, history);
        for effect in effects {
            match effect {
                Effect::Send {
                    to,
                    packet: ServerPacket::ConnAck { session, session_present, session_expiry, .. },
                } if !is_runner(to.serial) => {
                    self.conn_ack(*to, (*session, *session_present, *session_expiry), step, history);
                }
                Effect::Route(RouteChange::Detached { session }) => {
                    // A connection that the core closes did not end normally, even if its DISCONNECT follows.
                    for known in self.sessions.values_mut().filter(|known| known.slot == *session) {
                        if let Some(owner) = known.owner {
                            known.detach(normal.contains(&owner) && !closed.contains(&owner), now);
                        }
                    }
                }
                Effect::EndedByOperator { client_id, .. } => {
                    history.discarded_wills.clear();
                    // A will does not wait for its delay when the session ends.
                    if let Some(known) = self.sessions.get_mut(client_id.as_bytes()) {
                        known.due_at = known.will.is_some().then_some(now);
                    }
                }
                Effect::BootEnded(origin) => {
                    history.discarded_wills.retain(|_, node| *node != origin.node);
                    for known in self.sessions.values_mut() {
                        if known.owner.is_some_and(|owner| owner.origin() == *origin) {
                            known.detach(false, now);
                        }
                    }
                }
                Effect::Send { .. }
                | Effect::Close { .. }
                | Effect::Store { .. }
                | Effect::Release { .. }
                | Effect::Copy { .. }
                | Effect::Spill { .. }
                | Effect::Route(_)
                | Effect::DelayedDenied { .. }
                | Effect::Undelivered { .. } => {}
            }
            self.time_passes(now, step, history);
        }
        self.compare(log, step, history)
    }

    /// Remembers the entry's CONNECTs. Returns the connections with a normal DISCONNECT in it.
    fn commands(&mut self, log: &Log) -> BTreeSet<ConnectionId> {
        let mut normal = BTreeSet::new();
        for command in log.last_commands() {
            match command {
                Command::Connection(ConnectionCommand::Connect(connect)) => {
                    self.connects.insert(connect.connection, connect.clone());
                }
                Command::Connection(ConnectionCommand::Disconnect(disconnect)) if !disconnect.will_due => {
                    normal.insert(disconnect.connection);
                }
                _ => {}
            }
        }
        normal
    }

    fn time_passes(&mut self, now: Timestamp, step: u64, history: &mut ClientHistory) {
        for known in self.sessions.values_mut() {
            if known.due_at.is_some_and(|at| at <= now) {
                known.due_at = None;
                if let Some(will) = known.will.take() {
                    self.due += 1;
                    self.unpublished.push(make(&will, step, history));
                }
            }
        }
    }

    fn conn_ack(
        &mut self,
        to: ConnectionId,
        (slot, present, expiry): (SessionSlot, bool, u32),
        step: u64,
        history: &mut ClientHistory,
    ) {
        let Some(connect) = self.connects.get(&to) else { return };
        let client = connect.client_id.as_bytes().to_vec();
        let before = self.sessions.remove(&client).and_then(|known| known.will);
        if let Some(will) = before.filter(|_| !present) {
            // The client's previous session has ended, so its pending will is due now.
            self.due += 1;
            self.unpublished.push(make(&will, step, history));
        }
        let will = connect.will.clone();
        self.sessions.insert(client, WillRecord { slot, owner: Some(to), expiry, will, due_at: None });
    }

    /// Compares the model's numbers of published and of stored wills with the broker's counters.
    fn compare(&mut self, log: &Log, step: u64, history: &mut ClientHistory) -> Result<(), Finding> {
        if let Some(id) = self.unpublished.iter().find(|id| history.discarded_wills.contains_key(id)) {
            return Err(Finding::new("disconnect discards the will", format!("{id:?} is due")));
        }
        let statistics = log.tip().statistics();
        let published = statistics.counters.wills_published;
        let kept = self.sessions.values().filter(|known| known.will.is_some()).count() as u64;
        let behind = self.due.checked_sub(published);
        let agrees = match behind {
            Some(0) => statistics.wills == kept,
            Some(behind) => log.tip().has_work() && statistics.wills == kept + behind,
            None => false,
        };
        if behind == Some(0) {
            self.unpublished.drain(..).for_each(|id| history.answered(step, id, false));
        }
        if agrees {
            return Ok(());
        }
        Err(Finding::new(
            PROPERTY,
            format!(
                "{} were due, {published} are published; {kept} should be kept, {} are kept",
                self.due, statistics.wills
            ),
        ))
    }
}

/// Adds the will to the client history as a message published at `step`, and returns its id.
fn make(will: &Will, step: u64, history: &mut ClientHistory) -> MessageId {
    let (id, large) = from_payload(&will.message.payload);
    history.made(
        step,
        WorkloadMessage { id, topic: WILL_TOPIC, qos: will.message.qos, expiry: None, large, has_key: false },
    );
    id
}

/// Whether a message is a client's will.
pub(crate) fn is_will(id: MessageId) -> bool {
    id.publisher >= MessageId::FIRST_OF_WILLS
}
