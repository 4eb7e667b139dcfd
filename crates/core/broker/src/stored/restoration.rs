//! Turns a backup into the state of a new cluster.
//!
//! Sessions behave as if every client had just lost its connection. Session expiry and will delays start again, so that no session
//! expires because the backup is old. Messages keep their age, and expired messages are not delivered.
//!
//! A restore does not go through the Raft log: it changes the backup's state before any node runs it.

use alloc::vec::Vec;

use crate::broker::Broker;
use crate::receivers::link::notes::kinds::RESTORED_NOTE;
use crate::receivers::link::restored::Restored;
use crate::stored::fork::ForkKind;
use crate::stores::registry::audit::AuditAction;
use crate::values::connection_id::NodeId;
use crate::values::effect::effects::Effects;
use crate::values::receiver::SessionSlot;
use crate::values::timestamp::{NEVER, Timestamp};

impl Broker {
    /// Pauses all links (bridges to other systems). The new cluster may be a test copy, which must not write to the original's targets.
    pub(super) fn pause_links(&mut self) {
        let with_runner = self.receivers.linked().filter(|(_, session)| session.kind().has_runner());
        for slot in Vec::from_iter(with_runner.map(|(slot, _)| slot)) {
            self.receivers
                .sessions
                .change(slot, |session| session.link.iter_mut().for_each(|link| link.paused = true));
        }
    }

    /// Notes how each link and side queue stands, before this state of the cluster `cluster_id` becomes that of a new one.
    pub fn note_links_of(&mut self, cluster_id: u128) {
        let names = Vec::from_iter(self.receivers.links.keys().cloned());
        for name in names {
            let Some(link) = self.inspect().link(name.as_str()) else { continue };
            let Some(session) = self.receivers.sessions.get(link.slot).filter(|it| it.kind().has_runner())
            else {
                continue;
            };
            let is_counted = session.outbound.replays().is_empty();
            let restored = Restored {
                cluster: u64::try_from(cluster_id >> 64).unwrap_or_default(),
                first_message: self.store.messages.next().number(),
                last_position: if is_counted { link.last_position + link.queued } else { u64::MAX },
                dropped_unsent: link.dropped_unsent,
                date: self.date(),
            };
            self.receivers.notes.set(link.slot, RESTORED_NOTE.note(&restored));
        }
    }

    /// Turns a backup's state into that of a new cluster, and removes the old cluster's `nodes`. Time continues at the date `now`, or at
    /// the backup's date if that is later.
    pub fn restore(&mut self, now: Timestamp, nodes: impl IntoIterator<Item = NodeId>) {
        self.fork(now, ForkKind::Restore);
        self.extend_sessions(now);
        nodes.into_iter().for_each(|node| self.remove_node(node, &mut Effects::all()));
    }

    /// Advances the clock of a restored state to `now`, and restarts session expiry and will delays. The downtime must not expire sessions,
    /// because their clients could not connect.
    pub fn extend_sessions(&mut self, now: Timestamp) {
        let now = self.cluster.calendar.due_time(now);
        let away = self.receivers.sessions.iter().filter(|(_, session)| {
            // Sessions that had expired before the backup stay expired.
            session.connection.is_none() && !session.ending && !session.expired(self.cluster.time)
        });
        let away: Vec<SessionSlot> = away.map(|(slot, _)| slot).collect();

        self.begin_entry(self.cluster.index, now);
        let now = self.cluster.time;
        for ended in self.cluster.ended_boots.values_mut() {
            *ended = now;
        }
        for slot in away {
            self.receivers.sessions.change(slot, |session| {
                let expiry = session.session_expiry;
                session.expires_at = (expiry != NEVER).then(|| now.plus_seconds(expiry));
                let ends = session.expires_at;
                if let Some(will) = &mut session.will {
                    let due_at = now.plus_seconds(will.delay_interval);
                    will.due_at = Some(ends.map_or(due_at, |ends| due_at.min(ends)));
                }
            });
        }
    }

    /// Records a restore or a failover to a standby site in the audit trail. Operators need to know, because it undoes all changes that
    /// were made after this copy of the state.
    pub fn record_restore(&mut self, action: &str, node: &str, now: Timestamp) {
        let subject = alloc::format!("the state after entry {}", self.cluster.index.0).into();
        let deed = AuditAction {
            who: "a command".into(),
            proof: "none".into(),
            from: "its machine".into(),
            node: node.into(),
            action: action.into(),
            subject,
        };
        // Do not publish the audit record under `$events/`: no node is running yet that could store the message.
        let events = core::mem::take(&mut self.cluster.settings.events);
        self.record(deed, now, &mut Effects::of(None));
        self.cluster.settings.events = events;
    }
}

#[cfg(test)]
mod tests {
    use quartet_packet::{PublishProperties, QoS, Topic, Utf8String, Version};

    use super::*;
    use crate::commands::cluster::NodeUp;
    use crate::commands::connect::{Connect, Will};
    use crate::commands::disconnect::Disconnect;
    use crate::commands::{ClusterCommand, ConnectionCommand};
    use crate::inspect::view::SessionView;
    use crate::invariants;
    use crate::values::connection_id::{Boot, CommandNumber, ConnectionId, Origin};
    use crate::values::message::Message;
    use crate::values::principal::Principal;
    use crate::values::settings::Settings;
    use crate::values::timestamp::LogIndex;

    const ORIGIN: Origin = Origin { node: NodeId(1), boot: Boot(1) };
    const WEEK: u64 = 7 * 24 * 3_600_000;

    fn connect(broker: &mut Broker, serial: u64, client_id: &str, session_expiry: u32) -> ConnectionId {
        let connection = ConnectionId { node: ORIGIN.node, boot: ORIGIN.boot, serial };
        let message = Message {
            topic: Topic::try_from("gone").expect("a topic"),
            qos: QoS::AtLeastOnce,
            retain: false,
            message_expiry: None,
            properties: PublishProperties::default(),
            payload: "x".into(),
            published_by: None,
            id: None,
        };
        let connect = Connect {
            connection,
            read_at: broker.index(),
            client_id: Utf8String::try_from(client_id).expect("a client id"),
            principal: Principal(Utf8String::default()),
            version: Version::V5,
            clean_start: false,
            session_expiry,
            receive_maximum: 10,
            will: Some(Will { message, delay_interval: 30 }),
            address: None,
            maximum_packet_size: None,
            login: Default::default(),
            grants: Default::default(),
            certificate: None,
        };
        broker.admit(ORIGIN, CommandNumber(serial));
        broker.apply(ConnectionCommand::Connect(connect), &mut Effects::all());
        connection
    }

    fn due(session: &SessionView) -> Option<u64> {
        session.will.as_ref()?.due_at.map(|at| at.0)
    }

    #[test]
    fn restoring_an_old_backup_restarts_session_expiry_and_will_delays() {
        let mut broker = Broker::new(9, Settings::default());
        broker.begin_entry(LogIndex(1), Timestamp(1_000));
        broker.apply(ClusterCommand::NodeUp(NodeUp { origin: ORIGIN }), &mut Effects::all());
        connect(&mut broker, 1, "here", 60);
        for (serial, client_id, expiry) in [(2, "away", 60), (3, "kept", u32::MAX), (4, "over", 1)] {
            let connection = connect(&mut broker, serial, client_id, expiry);
            let session = broker.inspect().session(client_id).expect("a session").slot;
            let end = Disconnect::lost(connection, session);
            broker.apply(ConnectionCommand::Disconnect(end), &mut Effects::all());
        }
        broker.begin_entry(LogIndex(2), Timestamp(2_500));
        broker.restore(Timestamp(WEEK), [ORIGIN.node]);
        assert!(broker.was_removed(ORIGIN.node));
        assert_eq!((broker.index(), broker.time()), (LogIndex(2), Timestamp(WEEK)));
        // Sessions that were connected at the time of the backup go offline during the first log entry after the restore.
        broker.begin_entry(LogIndex(3), Timestamp(WEEK + 10));
        broker.end_entry(&mut Effects::all());
        for client_id in ["here", "away"] {
            let session = broker.inspect().session(client_id).expect("it did not expire");
            assert_eq!(session.expires_at, Some(Timestamp(WEEK + 60_000)), "{client_id}");
            assert_eq!(due(&session), Some(WEEK + 30_000), "{client_id}");
        }
        assert_eq!(broker.inspect().session("kept").expect("it never ends").expires_at, None);
        assert!(broker.inspect().session("over").is_none(), "its time had come before the backup");
        assert_eq!(broker.digest(), broker.recompute_digest());
        assert_eq!(invariants::check_all(&broker), Ok(()));
    }
}
