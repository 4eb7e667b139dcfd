//! Follows the log to supply what a single command does not show: which client a connection belongs to, and which command numbers were
//! already applied.
//!
//! A proposal with an unknown result is sent again under its old number, so a command may be in the log more than once, but it counts
//! once. The rules are those of the state (`broker/stores/cluster/command_stream.rs`), as far as the log shows them. Whether a connection still owned its
//! session is only in the state: use a replay for that.

use std::collections::BTreeMap;

use quartet_broker::{
    Boot, Broker, ClusterCommand, Command, ConnectionCommand, ConnectionId, NodeId, Origin, Principal,
};
use quartet_packet::Utf8String;

use super::LoggedCommand;

/// The maximum number of connections remembered; beyond it the oldest are forgotten. A node has fewer connections than this, and ended ones
/// are removed.
const MAXIMUM_CONNECTIONS: usize = 1 << 20;

const PAGE: usize = 1000;

/// Whether a command was applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CommandOutcome {
    /// The command was applied, or skipped because it makes `apply` panic.
    Counted,
    /// The command was applied before, and its node has sent it again.
    Repeated,
    /// The command was skipped because an earlier one is missing. Its node sends both again.
    Gap,
    /// The command was skipped because its node had since restarted or been declared down.
    BootOver,
}

/// Tracks, while the log is read, the client of each connection and the last applied command number of each node.
#[derive(Debug, Default)]
pub struct ClientTracker {
    /// The client id and the user of each connection.
    clients: BTreeMap<ConnectionId, (Utf8String, Utf8String)>,
    /// For each node: its latest boot (incarnation), and the number of that boot's last applied command, or `None` if the boot has ended.
    streams: BTreeMap<NodeId, (Boot, Option<u64>)>,
}

impl ClientTracker {
    /// A tracker that continues from a state.
    #[must_use]
    pub fn of(broker: &Broker) -> Self {
        let mut tracker = Self::default();
        for (origin, alive) in broker.boots() {
            let cursor = broker.cursor(origin).filter(|_| alive).map(|cursor| cursor.0);
            tracker.streams.insert(origin.node, (origin.boot, cursor));
        }
        let mut from = Some(String::new());
        while let Some(after) = from {
            let page = broker.inspect().session_page(&after, PAGE, true);
            for session in page.items {
                if let Some(connection) = session.connection {
                    tracker.knows(connection, &session.client_id, &session.principal);
                }
            }
            from = page.next;
        }
        tracker
    }

    /// Records the client of a connection.
    pub(super) fn knows(&mut self, connection: ConnectionId, client_id: &Utf8String, user: &Principal) {
        // Copy the strings, which would otherwise keep their whole log entry in memory.
        self.clients.insert(connection, (client_id.detach(), user.0.detach()));
        if self.clients.len() > MAXIMUM_CONNECTIONS {
            self.clients.pop_first();
        }
    }

    /// The client of a connection, if its CONNECT was in the log.
    #[must_use]
    pub fn client(&self, connection: ConnectionId) -> Option<&Utf8String> {
        self.clients.get(&connection).map(|(client_id, _)| client_id)
    }

    /// The user of a connection, if the connection is known.
    pub(crate) fn user(&self, connection: ConnectionId) -> Option<&Utf8String> {
        self.clients.get(&connection).map(|(_, user)| user)
    }

    /// Whether the client has a known connection on `node`.
    #[must_use]
    pub fn is_connected(&self, client_id: &str, node: NodeId) -> bool {
        let from = |node| ConnectionId { node, boot: Boot(0), serial: 0 };
        let mut of_node = self.clients.range(from(node)..from(NodeId(node.0.saturating_add(1))));
        of_node.any(|(_, (client, _))| client.as_str() == client_id)
    }

    /// Processes the next command. Returns its client, and whether it was applied.
    pub fn follow(&mut self, logged: &LoggedCommand) -> (Option<Utf8String>, CommandOutcome) {
        let standing =
            logged.from.map_or(CommandOutcome::Counted, |(origin, number)| self.admit(origin, number.0));
        let Ok(command) = &logged.command else { return (None, standing) };
        if let Command::Connection(ConnectionCommand::Connect(connect)) = command {
            self.knows(connect.connection, &connect.client_id, &connect.principal);
        }
        let client = command.connection().and_then(|connection| self.client(connection).cloned());
        if standing == CommandOutcome::Counted {
            self.end(command);
        }
        (client, standing)
    }

    /// Call after skipping unreadable entries. Whatever command number comes next from each node is then accepted.
    pub fn missed(&mut self) {
        self.streams.clear();
    }

    /// Decides from a command's number whether it was applied. The first number seen from a node is assumed to be in sequence.
    fn admit(&mut self, origin: Origin, number: u64) -> CommandOutcome {
        let fresh = (origin.boot, Some(number.saturating_sub(1)));
        let stream = self.streams.entry(origin.node).or_insert(fresh);
        if stream.0 < origin.boot {
            // A newer boot of the node, whose NodeUp is not in the available log: start counting afresh.
            *stream = fresh;
        }
        match &mut stream.1 {
            Some(cursor) if stream.0 == origin.boot => {
                if number <= *cursor {
                    return CommandOutcome::Repeated;
                }
                if number - *cursor > 1 {
                    return CommandOutcome::Gap;
                }
                *cursor = number;
                CommandOutcome::Counted
            }
            Some(_) | None => CommandOutcome::BootOver,
        }
    }

    /// Forgets connections that a command ends.
    fn end(&mut self, command: &Command) {
        match command {
            Command::Connection(ConnectionCommand::Disconnect(disconnect)) => {
                self.clients.remove(&disconnect.connection);
            }
            Command::Cluster(ClusterCommand::NodeUp(up)) => {
                let known = self.streams.get(&up.origin.node).map(|(boot, _)| *boot);
                if known.is_none_or(|known| known < up.origin.boot) {
                    self.streams.insert(up.origin.node, (up.origin.boot, Some(0)));
                    self.forget_below(up.origin);
                }
            }
            Command::Cluster(ClusterCommand::NodeDown(down)) => {
                let stream = self.streams.entry(down.origin.node).or_insert((down.origin.boot, None));
                if stream.0 == down.origin.boot {
                    stream.1 = None;
                    self.forget_below(Origin {
                        boot: Boot(down.origin.boot.0.saturating_add(1)),
                        ..down.origin
                    });
                }
            }
            _ => {}
        }
    }

    fn forget_below(&mut self, origin: Origin) {
        let from = |boot| ConnectionId { node: origin.node, boot, serial: 0 };
        let over: Vec<ConnectionId> =
            self.clients.range(from(Boot(0))..from(origin.boot)).map(|(connection, _)| *connection).collect();
        for connection in over {
            self.clients.remove(&connection);
        }
    }
}

#[cfg(test)]
mod tests {
    use quartet_broker::{
        CommandNumber, Connect, Disconnect, LogIndex, NodeDown, NodeUp, Principal, SessionSlot,
    };
    use quartet_packet::Version;

    use super::*;

    fn origin(boot: u64) -> Origin {
        Origin { node: NodeId(2), boot: Boot(boot) }
    }

    fn connection(boot: u64) -> ConnectionId {
        ConnectionId { node: NodeId(2), boot: Boot(boot), serial: 7 }
    }

    fn cluster(command: impl Into<Command>) -> LoggedCommand {
        LoggedCommand { position: 0, from: None, command: Ok(command.into()), poisoned: false }
    }

    fn numbered(boot: u64, number: u64, command: ConnectionCommand) -> LoggedCommand {
        LoggedCommand { from: Some((origin(boot), CommandNumber(number))), ..cluster(command) }
    }

    fn connect(boot: u64) -> ConnectionCommand {
        ConnectionCommand::Connect(Connect {
            connection: connection(boot),
            read_at: LogIndex(0),
            client_id: Utf8String::try_from("alice").unwrap(),
            principal: Principal(Utf8String::default()),
            version: Version::V5,
            clean_start: false,
            session_expiry: 0,
            receive_maximum: 1,
            will: None,
            address: None,
            maximum_packet_size: None,
            login: Default::default(),
            grants: Default::default(),
            certificate: None,
        })
    }

    fn disconnect(boot: u64) -> ConnectionCommand {
        let (session, session_expiry, will_due) = (SessionSlot(0), None, false);
        ConnectionCommand::Disconnect(Disconnect {
            connection: connection(boot),
            session,
            session_expiry,
            will_due,
            reason: None,
            by_client: false,
        })
    }

    #[test]
    fn tracker_names_each_commands_client_and_detects_repeats_gaps_and_restarts() {
        let mut tracker = ClientTracker::default();
        let alice = Some(Utf8String::try_from("alice").unwrap());
        let mut met = |command| tracker.follow(&command);
        assert_eq!(
            met(numbered(1, 5, disconnect(1))),
            (None, CommandOutcome::Counted),
            "from before the log"
        );
        assert_eq!(met(numbered(1, 6, connect(1))), (alice.clone(), CommandOutcome::Counted));
        assert_eq!(met(numbered(1, 6, connect(1))), (alice.clone(), CommandOutcome::Repeated));
        assert_eq!(
            met(numbered(1, 8, disconnect(1))),
            (alice.clone(), CommandOutcome::Gap),
            "it does not count"
        );
        assert_eq!(met(numbered(1, 7, disconnect(1))), (alice.clone(), CommandOutcome::Counted));
        assert_eq!(met(numbered(1, 8, disconnect(1))), (None, CommandOutcome::Counted), "forgotten");
        met(numbered(1, 9, connect(1)));
        assert!(tracker.is_connected("alice", NodeId(2)) && !tracker.is_connected("alice", NodeId(1)));
        tracker.follow(&cluster(ClusterCommand::NodeUp(NodeUp { origin: origin(2) })));
        assert_eq!(tracker.client(connection(1)), None, "its boot is over");
        let mut met = |command| tracker.follow(&command).1;
        assert_eq!(met(numbered(1, 10, disconnect(1))), CommandOutcome::BootOver);
        assert_eq!(met(numbered(2, 1, connect(2))), CommandOutcome::Counted);
        met(cluster(ClusterCommand::NodeDown(NodeDown { origin: origin(1) })));
        assert_eq!(met(numbered(2, 2, connect(2))), CommandOutcome::Counted, "that was another boot's end");
        met(cluster(ClusterCommand::NodeDown(NodeDown { origin: origin(2) })));
        assert_eq!(met(numbered(2, 3, connect(2))), CommandOutcome::BootOver);
        tracker.missed();
        assert_eq!(tracker.follow(&numbered(3, 9, connect(3))).1, CommandOutcome::Counted);
    }
}
