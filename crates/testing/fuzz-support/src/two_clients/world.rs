//! The in-memory cluster of the `two_clients` fuzz target: two nodes, each with its connections and uncommitted commands, that share one
//! log and one replica.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use quartet_broker::{Admission, CommandNumber};
use quartet_broker::{
    AdvanceTime, Boot, Broker, ClusterCommand, ConnectionCommand, ConnectionId, Effects, LogIndex, Message,
    MessageHandle, NodeDown, NodeId, NodeUp, Origin, ServerPacket, SessionSlot, Settings, Timestamp,
    WhenQueueFull, invariants,
};
use quartet_connection::{Config, Input, MAX_PIPELINED, MonotonicTime, Output, Reading, StopReason};
use quartet_packet::{QoS, Utf8String, Version};

use crate::memory::{DrivenConnection, MemoryReplica, without_acl};

/// The replicated time at the start of a run, in milliseconds since 1970.
const BEGINNING: u64 = 1_700_000_000_000;

/// The maximum Session Expiry Interval, in seconds.
pub(super) const LONGEST_SESSION: u32 = 60;

/// The maximum number of rounds in which `commit_all` appends log entries before it panics. A correct run needs far fewer.
const MOST_ENTRIES: usize = 100_000;

/// A simulated node: its uncommitted commands, and the serial number of its newest connection.
#[derive(Debug)]
struct NodeStream {
    origin: Origin,
    /// The sequence number of this node's last committed command.
    last: u64,
    waiting: Vec<ConnectionCommand>,
    serials: u64,
}

/// The server side of a fuzz run: two nodes, their connections, the shared replica and the clock.
#[derive(Debug)]
pub(super) struct TwoNodes {
    replica: MemoryReplica,
    nodes: [NodeStream; 2],
    connections: BTreeMap<ConnectionId, DrivenConnection>,
    /// Connections that their clients have closed.
    left: BTreeSet<ConnectionId>,
    now: MonotonicTime,
    config: Arc<Config>,
}

/// Broker settings with limits so low that a fuzz run reaches them, but high enough for the two well-behaved clients.
fn settings(queues_qos0: bool, when_queue_full: WhenQueueFull) -> Settings {
    Settings {
        when_queue_full,
        queue_qos0_messages: queues_qos0,
        maximum_inflight: 4,
        maximum_queued_messages: 48,
        maximum_session_expiry: LONGEST_SESSION,
        maximum_sessions: 6,
        maximum_subscriptions: 8,
        maximum_shared_subscriptions: 3,
        maximum_retained_messages: 3,
        maximum_retained_bytes: 1000,
        work_per_entry: 3,
        remembered_ends: 4,
        ..Settings::of_new_clusters()
    }
}

impl TwoNodes {
    pub(super) fn new(queues_qos0: bool, when_queue_full: WhenQueueFull) -> Self {
        let before = |node| Origin { node: NodeId(node), boot: Boot(0) };
        let node = |node| NodeStream { origin: before(node), last: 0, waiting: Vec::new(), serials: 0 };
        let mut world = Self {
            replica: MemoryReplica::new(
                Broker::of_new_cluster(1, settings(queues_qos0, when_queue_full)),
                BTreeMap::new(),
            ),
            nodes: [node(1), node(2)],
            connections: BTreeMap::new(),
            left: BTreeSet::new(),
            now: MonotonicTime(1_000),
            config: Arc::new(Config::default()),
        };
        world.begin_boot(0);
        world.begin_boot(1);
        world
    }

    /// Accepts a new connection on `node`, and returns its id. `assigned` is the prefix of the server-assigned client id.
    pub(super) fn accept(&mut self, node: usize, assigned: &str) -> ConnectionId {
        let node = &mut self.nodes[node];
        node.serials += 1;
        let Origin { node: number, boot } = node.origin;
        let id = ConnectionId { node: number, boot, serial: node.serials };
        let assigned = Utf8String::try_from(format!("{assigned}-{}-{}", id.node.0, id.serial).as_str());
        let (assigned, config) = (assigned.expect("a string"), Arc::clone(&self.config));
        self.connections.insert(id, DrivenConnection::new(id, assigned, config, self.now));
        id
    }

    /// Whether the client may still send.
    pub(super) fn is_open(&self, id: ConnectionId) -> bool {
        self.connections.get(&id).is_some_and(|connection| connection.disconnect_reason.is_none())
            && !self.left.contains(&id)
    }

    /// The MQTT version of a connection. `None` until its CONNECT is proposed.
    pub(super) fn version(&self, id: ConnectionId) -> Option<Version> {
        self.connections.get(&id).and_then(|connection| connection.version)
    }

    /// The bytes that were written to this client since the last call.
    pub(super) fn written(&mut self, id: ConnectionId) -> BytesMut {
        let connection = self.connections.get_mut(&id);
        connection.map(|connection| std::mem::take(&mut connection.written)).unwrap_or_default()
    }

    /// Passes bytes from the client to its connection.
    pub(super) fn read(&mut self, id: ConnectionId, bytes: &[u8]) {
        let Some(connection) = self.connections.get_mut(&id) else { return };
        match connection.connection.reading() {
            Reading::Closed => return,
            // Drop bytes beyond the read-ahead limit. A real node would leave them unread in the socket.
            Reading::Ahead if connection.buffer.len() + bytes.len() > MAX_PIPELINED => return,
            Reading::Ahead | Reading::Paused | Reading::Buffered | Reading::Open => {
                connection.buffer.extend_from_slice(bytes);
            }
        }
        self.pump(id);
    }

    /// Lets the connection process its buffered bytes, for as long as it is willing to read.
    fn pump(&mut self, id: ConnectionId) {
        let applied = self.replica.broker.index();
        let mut is_first = true;
        while let Some(connection) = self.connections.get_mut(&id) {
            match connection.connection.reading() {
                Reading::Buffered => {}
                Reading::Open if is_first && !connection.buffer.is_empty() => {}
                Reading::Open | Reading::Ahead | Reading::Paused | Reading::Closed => return,
            }
            is_first = false;
            let outputs = connection.read(self.now, applied);
            self.carry_out(id, outputs);
        }
    }

    /// Notifies the connection that the client has closed its socket.
    pub(super) fn peer_closed(&mut self, id: ConnectionId) {
        self.left.insert(id);
        self.input(id, Input::PeerClosed);
    }

    fn input(&mut self, id: ConnectionId, input: Input<'_>) {
        let Some(connection) = self.connections.get_mut(&id) else { return };
        let outputs = connection.handle(self.now, input);
        self.carry_out(id, outputs);
        self.pump(id);
    }

    #[deny(clippy::wildcard_enum_match_arm)]
    fn carry_out(&mut self, id: ConnectionId, outputs: Vec<Output>) {
        let mut routed = Vec::new();
        for output in outputs {
            if !self.connections.contains_key(&id) {
                return;
            }
            match output {
                Output::Propose(command) => self.propose(id, command),
                Output::Route { session, messages } => {
                    for message in messages {
                        let Some(connection) = self.connections.get_mut(&id) else { return };
                        let is_behind = connection.connection.has_qos0_in_log();
                        if is_behind || self.replica.routes.needs_log(&message.topic, Some(session)) {
                            let command = connection.connection.through_log(session, message);
                            self.propose(id, command);
                        } else {
                            routed.extend(self.route(session, message));
                        }
                    }
                }
                Output::Authenticate(_) | Output::Identify(_) => unreachable!("all clients are anonymous"),
                Output::Write(_)
                | Output::WakeAt(_)
                | Output::Dropped(_)
                | Output::SystemDenied
                | Output::FiltersUnread
                | Output::Slowed
                | Output::Close(_) => {}
            }
        }
        if let Some(connection) = self.connections.get(&id) {
            let faults = connection.connection.faults();
            assert!(faults.is_empty(), "{id:?} counted errors of the server: {faults}");
            if connection.connection.is_over() && self.left.contains(&id) {
                self.connections.remove(&id);
            }
        }
        for (to, packet, message) in routed {
            self.input(to, without_acl(packet, Some(message)));
        }
    }

    fn propose(&mut self, id: ConnectionId, command: ConnectionCommand) {
        if let Some(node) = self.nodes.iter_mut().find(|node| node.origin == id.origin()) {
            node.waiting.push(command);
        }
    }

    /// Routes a QoS 0 message without the log, using the node's copy of the subscriptions. Returns a PUBLISH for each receiving connection.
    fn route(
        &self,
        session: SessionSlot,
        message: Message,
    ) -> Vec<(ConnectionId, ServerPacket, Arc<Message>)> {
        let mut to = Vec::new();
        self.replica.routes.route(&message.topic, Some(session), |_, merged, connection| {
            to.push((connection, merged.subscription_identifiers));
        });
        self.replica.routes.share(
            &message,
            |_| true,
            |connection, identifier| {
                to.push((connection, identifier.iter().map(|identifier| identifier.get()).collect()));
            },
        );
        let message = Arc::new(message);
        let packet = |subscription_identifiers| ServerPacket::Publish {
            size: 0,
            label: quartet_broker::Label::None,
            handle: MessageHandle(0),
            packet_id: None,
            qos: QoS::AtMostOnce,
            dup: false,
            retain: false,
            message_expiry: message.message_expiry,
            subscription_identifiers,
            is_replayed: false,
        };
        to.into_iter()
            .map(|(connection, identifiers)| (connection, packet(identifiers), Arc::clone(&message)))
            .collect()
    }

    /// Appends one entry with up to `most` commands of one node.
    pub(super) fn commit(&mut self, node: usize, most: usize) {
        let NodeStream { origin, last, waiting, .. } = &mut self.nodes[node];
        let (origin, first) = (*origin, *last + 1);
        let commands: Vec<_> = waiting.drain(..most.min(waiting.len())).collect();
        *last += commands.len() as u64;
        self.append(|broker, effects| {
            for (number, command) in (first..).zip(commands) {
                assert_eq!(broker.admit(origin, CommandNumber(number)), Admission::Next, "{origin:?}");
                broker.apply(command, effects);
            }
        });
    }

    /// Appends entries until no command waits and the broker has no background work left.
    pub(super) fn commit_all(&mut self) {
        for _ in 0..MOST_ENTRIES {
            if let Some(refill) = self.replica.refill() {
                self.append_plain(ClusterCommand::Refill(refill));
            } else if self.nodes.iter().all(|node| node.waiting.is_empty()) && !self.replica.broker.has_work()
            {
                return;
            }
            self.commit(0, 16);
            self.commit(1, 16);
        }
        panic!("the log never comes to rest");
    }

    fn append_plain(&mut self, command: ClusterCommand) {
        self.append(|broker, effects| broker.apply(command, effects));
    }

    fn append(&mut self, apply: impl FnOnce(&mut Broker, &mut Effects)) {
        let mut effects = Effects::all();
        let index = LogIndex(self.replica.broker.index().0 + 1);
        let time = Timestamp(BEGINNING + self.now.0);
        self.replica.broker.begin_entry(index, time);
        apply(&mut self.replica.broker, &mut effects);
        self.replica.broker.end_entry(&mut effects);
        for effect in effects {
            let input = self.replica.perform(effect).unwrap_or_else(|error| panic!("{error}"));
            if let Some((connection, input)) = input {
                self.input(connection, input);
            }
        }
    }

    fn begin_boot(&mut self, node: usize) {
        let Origin { node: number, boot } = self.nodes[node].origin;
        let origin = Origin { node: number, boot: Boot(boot.0 + 1) };
        self.nodes[node] = NodeStream { origin, last: 0, waiting: Vec::new(), serials: 0 };
        self.append_plain(ClusterCommand::NodeUp(NodeUp { origin }));
    }

    /// Declares a node down. The node closes its connections, and comes back with the next boot number, as after a restart.
    pub(super) fn end_boot(&mut self, node: usize) {
        let origin = self.nodes[node].origin;
        self.append_plain(ClusterCommand::NodeDown(NodeDown { origin }));
        let ids: Vec<_> = self.connections.keys().copied().filter(|id| id.origin() == origin).collect();
        for id in ids {
            self.input(id, Input::Stop(StopReason::BootEnded));
        }
        self.begin_boot(node);
    }

    /// Advances the clock, fires the connection timers that are due, and appends an entry with the new time.
    pub(super) fn pass(&mut self, time: Duration) {
        self.now = self.now.plus(time);
        let now = self.now;
        let is_due = |connection: &DrivenConnection| connection.alarm.is_some_and(|alarm| alarm <= now);
        let due = self.connections.iter_mut().filter(|(_, connection)| is_due(connection));
        let due: Vec<_> = due.map(|(id, connection)| (*id, connection.alarm.take())).collect();
        for (id, _) in due {
            self.input(id, Input::Timer { drained: true });
        }
        self.append_plain(ClusterCommand::AdvanceTime(AdvanceTime));
    }

    /// Checks the core's invariants, and that the state refers to the stored messages and no others.
    pub(super) fn check(&self) {
        let MemoryReplica { broker, messages, .. } = &self.replica;
        if let Err(violation) = invariants::check_all(broker) {
            panic!("{violation}");
        }
        let in_memory = messages.keys().copied().filter(|handle| !handle.is_in_backlog());
        assert!(broker.messages().eq(in_memory), "stored messages and state differ");
    }

    /// Advances the clock until all sessions and wills have expired.
    pub(super) fn expire_all(&mut self) {
        self.commit_all();
        for _ in 0..4 {
            self.pass(Duration::from_secs(u64::from(LONGEST_SESSION) + 1));
            self.commit_all();
        }
    }

    /// Checks that only retained messages are left.
    pub(super) fn nothing_is_left(&self) {
        let left = self.replica.broker.statistics();
        let counts = [
            left.sessions,
            left.connected,
            left.ending,
            left.queued_messages,
            left.queued_bytes,
            left.inflight,
            left.unreleased,
            left.subscriptions,
            left.wills,
            left.groups,
            left.group_messages,
            left.replays,
        ];
        assert_eq!(counts, [0; 12], "{left:?}");
        assert_eq!(
            left.messages, left.retained_messages,
            "messages that no session needs are kept: {left:?}"
        );
        assert_eq!(self.replica.routes.subscriptions(), 0, "a route is left");
        let is_over = |connection: &DrivenConnection| connection.connection.is_over();
        assert!(self.connections.values().all(is_over), "a connection outlives its socket");
    }
}
