//! One node: its process, and what survives the process (a boot counter and a checkpoint).
//!
//! ```text
//!            crash: only boot counter and checkpoint are left
//!   running ──────────────────────────────────────────────────► crashed
//!      ▲  │ pause: the node does nothing; what it sent stays on     │
//!      │  ▼ the way, and what was sent to it waits                  │
//!   paused                                                          │
//!      ▲ restart: boot + 1, checkpoint, then the end of the log     │
//!      └────────────────────────────────────────────────────────────┘
//! ```

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use quartet_broker::{Boot, Broker, ConnectionCommand, LogIndex, NodeId, Origin, Routes};
use quartet_connection::{HeldAccount, MonotonicTime};
use quartet_replica_core::apply::{ConnectionEffect, DeliveryContent, MessageStore};
use quartet_replica_core::{AppliedEntry, Config, Input, Member, Moment, Outbox, Output, Ticket, WindowCost};

use crate::checkpoint::CheckpointInProgress;
use crate::connections::{self, NodeConnection};
use crate::finding::{ACCOUNTS, Finding};
use crate::link::{SimulatedRunner, is_runner};
use crate::log::Committed;
use crate::proposing::{AwaitedEntry, ProposalStream};
use crate::snapshot::Snapshot;
use crate::socket::Sockets;
use crate::trace::hash_of;
use crate::upgrade::UpgradeAttempt;

/// The number of unapplied commands at which a node stops reading its sockets. Disconnects are still proposed beyond it. It is small, so
/// that the limit is often reached.
const WINDOW: u64 = 24;

/// The bytes of an account for waiting messages that no run fills.
pub(crate) const AMPLE_ACCOUNT: u64 = 1 << 20;

/// A simulated node: its process, and the data that survives a crash.
pub(crate) struct SimulatedNode {
    pub(crate) id: NodeId,
    /// The node's last boot number that is stored on disk. A boot is one run of the node's process.
    pub(crate) boot: Boot,
    /// The last checkpoint that the process has written or loaded.
    pub(crate) checkpoint: Snapshot,
    /// The node's process. `None` before the first start and after a crash.
    pub(crate) process: Option<NodeProcess>,
    pub(crate) paused: bool,
}

/// The in-memory state of a node, which is lost in a crash. The first six fields have the types that a real node uses.
pub(crate) struct NodeProcess {
    pub(crate) member: Member,
    pub(crate) outbox: Outbox,
    pub(crate) broker: Broker,
    pub(crate) messages: MessageStore,
    /// The copy of the subscriptions that a node uses to route QoS 0 messages. It is updated only by route effects.
    pub(crate) routes: Routes,
    pub(crate) connection_config: Arc<quartet_connection::Config>,
    pub(crate) held_account: Arc<HeldAccount>,
    /// The time of its connections.
    pub(crate) clock: MonotonicTime,
    started: u64,
    has_broadcasts: bool,
    /// Inputs for `member` that wait for the next round of the node's loop.
    pub(crate) inbox: Vec<Input<'static>>,
    /// Whether the node serves clients, as `member` last reported with `Output::Serving`.
    pub(crate) is_serving: bool,
    /// The Raft term and leader that were last passed to `member`.
    pub(crate) led_by: (u64, Option<NodeId>),
    /// The virtual time of the last message from each peer, in milliseconds.
    pub(crate) heard: BTreeMap<NodeId, u64>,
    pub(crate) stream: Option<ProposalStream>,
    /// The entries that this node has appended as leader and has not applied yet.
    pub(crate) appended: VecDeque<AwaitedEntry>,
    /// The node's next boot number, while it is being written to disk.
    pub(crate) next_boot: Option<Boot>,
    /// The checkpoint that is being taken.
    pub(crate) taking: Option<CheckpointInProgress>,
    /// The serial number of the most recently accepted connection.
    pub(crate) serials: u64,
    /// The node's client connections, by serial number.
    pub(crate) connections: BTreeMap<u64, NodeConnection>,
    /// The connections whose remaining packets must be read before their session is taken over: the ticket of each request, and the
    /// connection's serial number.
    pub(crate) finishing: Vec<(Ticket, u64)>,
    /// The takeover requests of other nodes, by local ticket: the index of the asking node, and its own ticket.
    pub(crate) callers: BTreeMap<Ticket, (usize, Ticket)>,
    /// Whether the node currently refuses every PUBLISH from MQTT 5.0 clients. Older clients are exempt, because their acknowledgements
    /// cannot carry a refusal.
    pub(crate) is_refusing: bool,
    pub(crate) runner: Option<SimulatedRunner>,
    pub(crate) upgrading: Option<UpgradeAttempt>,
}

impl SimulatedNode {
    /// A formatted node that was never started.
    pub(crate) fn new(id: NodeId, checkpoint: Snapshot) -> Self {
        Self { id, boot: Boot(0), checkpoint, process: None, paused: false }
    }

    /// Starts the node's process from its checkpoint. The later log entries are applied in later steps.
    pub(crate) fn start(
        &mut self,
        config: Config,
        now: u64,
        has_broadcasts: bool,
        held_account: Option<u64>,
    ) -> Result<(), Finding> {
        let (broker, messages) = self.checkpoint.thaw(config.mutants)?;
        self.process = Some(NodeProcess {
            connection_config: Arc::new(connections::config(config.mutants)),
            outbox: Outbox::with_mutants(config.mutants),
            has_broadcasts,
            member: Member::new(config, self.boot, &broker),

            routes: broker.routes(),
            broker,
            messages,
            held_account: Arc::new(HeldAccount::new(held_account.unwrap_or(AMPLE_ACCOUNT))),
            clock: MonotonicTime(0),
            started: now,
            inbox: Vec::new(),
            is_serving: false,
            led_by: (0, None),
            heard: BTreeMap::new(),
            stream: None,
            appended: VecDeque::new(),
            next_boot: None,
            taking: None,
            serials: 0,
            connections: BTreeMap::new(),
            finishing: Vec::new(),
            callers: BTreeMap::new(),
            is_refusing: false,
            runner: None,
            upgrading: None,
        });
        self.paused = false;
        Ok(())
    }

    /// Kills the node's process, which closes the node's end of all its sockets.
    pub(crate) fn crash(&mut self, sockets: &mut Sockets) {
        self.process = None;
        self.paused = false;
        for socket in sockets.all().iter_mut().filter(|socket| socket.node == self.id) {
            socket.node_open = false;
            socket.up.clear();
        }
    }

    /// The process, if it runs and is not paused.
    pub(crate) fn running(&mut self) -> Option<&mut NodeProcess> {
        self.process.as_mut().filter(|_| !self.paused)
    }

    /// Applies the next log entry, performs its effects, and reports it to the node's `Member`. Returns the outputs of the `Member`.
    pub(crate) fn apply(
        &mut self,
        now: u64,
        next: Committed<'_>,
        voters: &dyn Fn() -> Vec<NodeId>,
        sockets: &mut Sockets,
    ) -> Result<Vec<Output>, Finding> {
        let Some(process) = &mut self.process else { return Ok(Vec::new()) };
        let (origin, Committed { entry, applied }) = (process.origin(), next);
        // Only node 2 collects the effects for all nodes, because a real node does so only while an operator is tracing.
        let (outcome, effects) =
            entry.apply(&mut process.broker, &mut process.messages, Some(origin), self.id.0 == 2)?;
        if process.broker.digest() != applied.digest
            || effects.is_some_and(|effects| hash_of(&*effects) != applied.effects_hash)
        {
            let detail = format!("{origin:?} differs from the tip after {:?}", entry.index);
            return Err(Finding::new("every node has the same state after the same entry", detail));
        }
        if !outcome.faults.is_empty() {
            return Err(Finding::new(
                ACCOUNTS,
                format!("{origin:?} found after {:?}: {}", entry.index, outcome.faults),
            ));
        }
        outcome.routes.iter().for_each(|change| process.routes.apply(change));
        for effect in outcome.deliveries {
            process.perform(effect, &self.checkpoint, sockets)?;
        }
        let applied = AppliedEntry {
            took: Duration::ZERO,
            broker: &process.broker,
            voters,
            bytes: entry.batch().map_or(0, |batch| batch.len() as u64),
            publishers: outcome.publishers,
            is_stamped: entry.proposal.is_some(),
            has_local_gap: outcome.has_local_gap,
            backlog_bytes: process.messages.backlog.bytes(&process.broker),
            grown_backlogs: process.messages.backlog.grown(),
            released_messages: process.messages.to_delete(),
        };
        let mut outputs = Vec::new();
        process.member.handle(process.moment(now), Input::Applied(applied), &mut outputs);
        Ok(outputs)
    }

    /// Replaces the state by that of the checkpoint, which came from another node. Returns the member's outputs.
    pub(crate) fn install(&mut self, now: u64) -> Result<Vec<Output>, Finding> {
        let Some(process) = &mut self.process else { return Ok(Vec::new()) };
        (process.broker, process.messages) = self.checkpoint.thaw(process.broker.mutants())?;
        (process.routes, process.taking) = (process.broker.routes(), None);
        let mut outputs = Vec::new();
        process.member.handle(process.moment(now), Input::Installed(&process.broker), &mut outputs);
        Ok(outputs)
    }
}

impl NodeProcess {
    /// The node's id and its current boot number.
    pub(crate) fn origin(&self) -> Origin {
        self.member.origin()
    }

    /// The log index of the last applied entry.
    pub(crate) fn applied(&self) -> LogIndex {
        self.broker.index()
    }

    /// Converts the virtual time `now`, in milliseconds, to the time since this process started.
    pub(crate) fn moment(&self, now: u64) -> Moment {
        Moment(Duration::from_millis(now - self.started))
    }

    /// Sets the clock of all connections to the virtual time `now`.
    pub(crate) fn set_clock(&mut self, now: u64) {
        self.clock = MonotonicTime(now - self.started);
        for connection in self.connections.values_mut() {
            connection.now = self.clock;
        }
    }

    /// Whether the process accepts a CONNECT.
    pub(crate) fn serving(&self) -> bool {
        self.is_serving && self.member.last_number(self.origin()).is_some()
    }

    /// The number of commands that this node has proposed and not yet applied.
    pub(crate) fn unapplied(&self) -> u64 {
        self.outbox.command_and_byte_counts().0 + self.member.window_size().0
    }

    /// Whether the node may read from its sockets, because it has fewer than `WINDOW` unapplied commands.
    pub(crate) fn has_room(&self) -> bool {
        self.unapplied() < WINDOW
    }

    pub(crate) fn propose(&mut self, command: &ConnectionCommand) {
        let receivers = if self.has_broadcasts { crate::broadcasts::crowd_of(command) } else { 0 };
        self.outbox.push(
            quartet_replica_core::OutgoingCommand::new(command),
            receivers,
            quartet_replica_core::Urgency::Urgent,
            || Moment::START,
            |_| WindowCost::default(),
        );
    }

    #[deny(clippy::wildcard_enum_match_arm)]
    fn perform(
        &mut self,
        effect: ConnectionEffect,
        disk: &Snapshot,
        sockets: &mut Sockets,
    ) -> Result<(), Finding> {
        match effect {
            ConnectionEffect::Send { to, packet, content } => {
                let message = match content {
                    DeliveryContent::None => None,
                    DeliveryContent::InMemory(message) => Some(message),
                    DeliveryContent::OnDisk(handle) => disk.message(handle).map(Arc::new),
                };
                if packet.handle().is_some() && message.is_none() {
                    return Err(Finding::new(
                        "a message is stored until its last delivery",
                        format!("{:?}: {packet:?}", self.origin()),
                    ));
                }
                if !is_runner(to) {
                    return self.deliver(to, packet, message, sockets);
                }
                self.runner_input(to, quartet_fuzz_support::memory::without_acl(packet, message));
            }
            ConnectionEffect::Close { connection, reason } if is_runner(connection) => {
                self.runner_input(connection, quartet_connection::Input::Closed(reason));
            }
            ConnectionEffect::Close { connection, reason } => self.close(connection, reason, sockets)?,
        }
        Ok(())
    }
}
