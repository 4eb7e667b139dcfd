//! Checks that the Session Present flag is correct, and that a session has one owner. A small model of the sessions follows the log's
//! effects, and predicts the flag of each CONNACK ([MQTT-3.2.2-2], [MQTT-3.2.2-3]).

use std::collections::BTreeMap;

use quartet_broker::{
    Boot, ClusterCommand, Command, Connect, ConnectionCommand, ConnectionId, Effect, LogIndex, NodeDown,
    NodeId, NodeUp, RouteChange, ServerPacket, SessionSlot, Timestamp,
};

use crate::finding::Finding;
use crate::link::is_runner;
use crate::log::Log;

/// The Session Expiry Interval of a session that never expires.
const NEVER: u32 = u32::MAX;

/// One client's session in the model.
#[derive(Clone, Debug)]
struct SessionRecord {
    slot: SessionSlot,
    owner: Option<ConnectionId>,
    expiry: u32,
    detached: Option<Timestamp>,
    /// The log index of the session's last CONNECT.
    since: LogIndex,
}

impl SessionRecord {
    fn detach(&mut self, at: Timestamp) {
        self.owner = None;
        self.detached = self.detached.or(Some(at));
    }

    fn exists(&self, now: Timestamp) -> bool {
        match self.detached {
            None => true,
            Some(at) => self.expiry == NEVER || at.plus_seconds(self.expiry) > now,
        }
    }
}

/// An independent model of all sessions, which predicts Session Present.
#[derive(Clone, Debug, Default)]
pub(crate) struct SessionModel {
    connects: BTreeMap<ConnectionId, Connect>,
    sessions: BTreeMap<Vec<u8>, SessionRecord>,
    /// Each node's newest boot (run of its process), and whether that boot is still up. It is derived from commands only, not from effects.
    boots: BTreeMap<NodeId, (Boot, bool)>,
}

impl SessionModel {
    /// Updates the model with the commands and effects of the log's last entry, and checks each CONNACK in it.
    #[deny(clippy::wildcard_enum_match_arm)]
    pub(crate) fn entry(&mut self, log: &Log, effects: &[Effect]) -> Result<(), Finding> {
        let now = log.tip().time();
        log.last_commands().iter().for_each(|command| self.command(command));
        for effect in effects {
            match effect {
                Effect::Send {
                    to,
                    packet: ServerPacket::ConnAck { session, session_present, session_expiry, .. },
                } if !is_runner(to.serial) => {
                    self.conn_ack(*to, *session, *session_present, *session_expiry, log)?;
                }
                Effect::Route(RouteChange::Detached { session }) => {
                    let owned = |known: &&mut SessionRecord| known.slot == *session && known.owner.is_some();
                    self.sessions.values_mut().filter(owned).for_each(|known| known.detach(now));
                }
                Effect::BootEnded(origin) => {
                    let owned = |known: &&mut SessionRecord| {
                        known.owner.is_some_and(|owner| owner.origin() == *origin)
                    };
                    self.sessions.values_mut().filter(owned).for_each(|known| known.detach(now));
                }
                Effect::EndedByOperator { client_id, last_connect } => {
                    let ended = self.sessions.remove(client_id.as_bytes());
                    if ended.as_ref().is_none_or(|known| known.since != *last_connect) {
                        let detail = format!("{client_id}: {last_connect:?} was named, there was {ended:?}");
                        return Err(Finding::new("an operator ends the session that was seen", detail));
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
        }
        // When a node restarts or is declared down, its sessions lose their connections at once, even if no effect reports that.
        let boots = &self.boots;
        let dead = |known: &&mut SessionRecord| {
            known.owner.is_some_and(|owner| boots.get(&owner.node) != Some(&(owner.boot, true)))
        };
        self.sessions.values_mut().filter(dead).for_each(|known| known.detach(now));
        Ok(())
    }

    fn command(&mut self, command: &Command) {
        match command {
            Command::Connection(ConnectionCommand::Connect(connect)) => {
                self.connects.insert(connect.connection, connect.clone());
            }
            Command::Cluster(ClusterCommand::NodeUp(NodeUp { origin })) => {
                let known = self.boots.entry(origin.node).or_insert((origin.boot, true));
                if known.0 < origin.boot {
                    *known = (origin.boot, true);
                }
            }
            Command::Cluster(ClusterCommand::NodeDown(NodeDown { origin })) => {
                if let Some(known) = self.boots.get_mut(&origin.node).filter(|known| known.0 == origin.boot) {
                    known.1 = false;
                }
            }
            _ => {}
        }
    }

    fn conn_ack(
        &mut self,
        to: ConnectionId,
        slot: SessionSlot,
        present: bool,
        expiry: u32,
        log: &Log,
    ) -> Result<(), Finding> {
        let (now, since) = (log.tip().time(), log.last());
        let broken = |detail: String| Err(Finding::new("session present is true", detail));
        let Some(connect) = self.connects.get(&to) else {
            return broken(format!("{to:?} gets CONNACK without CONNECT"));
        };
        let client = connect.client_id.as_bytes().to_vec();
        let existed = self.sessions.get(&client).is_some_and(|known| known.exists(now));
        if present != (existed && !connect.clean_start) {
            return broken(format!("{to:?} gets {present}; a session existed: {existed}; {connect:?}"));
        }
        self.sessions.insert(client, SessionRecord { slot, owner: Some(to), expiry, detached: None, since });
        Ok(())
    }
}
