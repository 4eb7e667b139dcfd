//! The options of a run: the size of the cluster, the clients, and how often each fault comes.
//!
//! Each fault is switched off in some runs (swarm testing), since a run with all faults hides what one of them would show. A failure prints
//! the options.

use std::time::Duration;

use quartet_broker::{LogIndex, Mutants, NodeId, Settings, WhenQueueFull};
use quartet_packet::{QoS, Version};

use crate::collectors::Role;
use crate::raft::RaftOptions;
use crate::seed::Random;
use crate::socket::{FIRST_RETAINED, Filter};

/// The percentage of runs that use openraft rather than the ideal log, which commits at once.
const OVER_RAFT: usize = 40;

/// Percent of runs with a shared subscription.
const WITH_CONSUMERS: usize = 30;
/// Percent of runs with retained messages.
const KEEPS: usize = 25;
/// Percent of runs in which the ACL changes.
const WITH_RIGHTS: u8 = 25;
/// Percent of runs with an operator, among those in which sessions end or messages are retained.
const WITH_OPERATOR: u8 = 60;
/// Percent of runs with a copy of a message for each subscription identifier.
const COPIES: u8 = 50;
/// Percent of runs whose queues keep only a few messages in memory. In the others they keep none.
const BACKLOGS: u8 = 60;
/// The percentage of runs in which some publishers wrongly resend PUBLISH after PUBREL. With the feature `mutants`, the broker's duplicate
/// detection also treats all payloads as equal in these runs.
const ALIKE: u8 = 25;
/// Percent of runs in which clients disconnect and reconnect at once, or send everything in one write and close.
const WITH_RETURNS: u8 = 50;
/// Percent of runs in which messages at QoS 0 are queued for absent clients.
const QUEUES_QOS0: u8 = 30;
/// Percent of runs under `strict`, among those whose queues never fill.
const STRICT: u8 = 10;

/// Percent of runs whose cluster has kept the settings of the first release. The others begin with those of a new cluster.
const UPGRADED: u8 = 17;

/// How one simulated client behaves during a run.
#[derive(Clone, Debug)]
pub(crate) struct ClientPlan {
    /// The QoS of the client's messages; empty if it does not publish.
    pub(crate) publishes: Vec<QoS>,
    /// The client uses the packet identifiers `1..=packet_ids`. The range is small, so that identifiers are soon reused.
    pub(crate) packet_ids: u16,
    pub(crate) picks: Picks,
    /// Whether the client violates MQTT after a reconnect, by resending PUBLISH instead of PUBREL for messages that already got PUBREC.
    pub(crate) publishes_again: bool,
    /// The client's subscriptions from the first connection on.
    pub(crate) filters: Vec<(Filter, QoS)>,
    pub(crate) version: Version,
    pub(crate) receive_maximum: u16,
    /// Percent of the client's connections on which it sends more than CONNECT before it reads CONNACK.
    pub(crate) eager: usize,
    /// Whether the client accepts large messages. The node discards them otherwise.
    pub(crate) takes_large: bool,
    /// Percent of the client's connections with Clean Start.
    pub(crate) clean_start: usize,
    /// The Session Expiry Interval in seconds. If it is finite, a client that missed a CONNACK cannot know that its session is new, and may
    /// resend messages that the old session had accepted. No broker can prevent that, so this client's messages may be duplicated.
    pub(crate) session_expiry: u32,
    /// Will Delay Intervals in seconds, one of which is drawn for each connection; empty if it has no wills.
    pub(crate) will_delays: &'static [u32],
    /// Whether the client logs in with a user name and an address, whose access the operator revokes from time to time.
    pub(crate) has_user: bool,
    /// Whether the client models a program that restarts at each connection and forgets its handshakes. It publishes with idempotency keys,
    /// and asks for message ids.
    pub(crate) is_program: bool,
    /// The step before which the client does not connect.
    pub(crate) begins: u64,
    /// The topic on which the client answers each delivery before it acknowledges that (`withholding.rs`).
    pub(crate) answers_on: Option<u8>,
}

impl ClientPlan {
    /// Switches the client to MQTT 3.1 or 3.1.1, which have no Receive Maximum, Maximum Packet Size or Will Delay Interval.
    pub(crate) fn speak(&mut self, version: Version) {
        (self.version, self.receive_maximum, self.takes_large) = (version, u16::MAX, true);
        self.will_delays = self.will_delays.first().map_or(&[], |_| &[0]);
    }

    /// Whether the client needs the properties of MQTT 5.0.
    pub(crate) fn needs_v5(&self) -> bool {
        self.is_consumer() || self.role().is_some() || self.is_program
    }

    /// Whether the client's QoS 2 messages must come only once: it keeps its session and follows the standard.
    pub(crate) fn publishes_once(&self) -> bool {
        self.session_expiry == u32::MAX && !self.publishes_again
    }

    /// Whether the client's session lasts for the whole run.
    pub(crate) fn lasting(&self) -> bool {
        self.clean_start == 0 && self.session_expiry == u32::MAX
    }

    /// The client's subscription to a stream or work queue, if it has one. Such a client has no other subscriptions.
    pub(crate) fn role(&self) -> Option<(Role, QoS)> {
        self.filters.first().and_then(|(filter, qos)| {
            if let Filter::Collector(role) = filter { Some((*role, *qos)) } else { None }
        })
    }

    /// Whether the client is a consumer of the shared subscription. It then subscribes to nothing else.
    pub(crate) fn is_consumer(&self) -> bool {
        self.filters.iter().any(|(filter, _)| *filter == Filter::Shared)
    }
}

/// How a publisher chooses a packet identifier.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Picks {
    /// A random free identifier from the client's small range.
    ByChance,
    /// The lowest free identifier.
    Lowest,
    /// The next free identifier, wrapping around within the client's small range.
    GoesRound,
    /// The next free identifier, counting up to 99 before it wraps around.
    CountsUp,
}

/// The relative probability of each kind of simulation step. 0 disables a kind.
#[derive(Clone, Debug)]
pub(crate) struct Weights {
    pub(crate) client_acts: usize,
    pub(crate) node_reads: usize,
    pub(crate) client_reads: usize,
    pub(crate) node_applies: usize,
    pub(crate) node_sends: usize,
    pub(crate) stream_fails: usize,
    pub(crate) log_appends: usize,
    pub(crate) flight_lost: usize,
    pub(crate) client_cuts: usize,
    pub(crate) keep_alive_ends: usize,
    pub(crate) crash: usize,
    pub(crate) restart: usize,
    pub(crate) pause: usize,
    pub(crate) resume: usize,
    pub(crate) node_down: usize,
    pub(crate) checkpoint: usize,
    pub(crate) snapshot: usize,
    pub(crate) subscription_changes: usize,
    pub(crate) refusal_changes: usize,
    pub(crate) time_passes: usize,
    pub(crate) access_changes: usize,
    pub(crate) operator_removes: usize,
    pub(crate) operator_limits: usize,
    pub(crate) operator_takes_jobs: usize,
    pub(crate) operator_withdraws: usize,
    pub(crate) client_returns: usize,
    pub(crate) disk_changes: usize,
}

impl Weights {
    /// Each kind of step and its weight.
    pub(crate) fn table(&self) -> [(StepKind, usize); 27] {
        [
            (StepKind::ClientActs, self.client_acts),
            (StepKind::NodeReads, self.node_reads),
            (StepKind::ClientReads, self.client_reads),
            (StepKind::NodeApplies, self.node_applies),
            (StepKind::NodeSends, self.node_sends),
            (StepKind::StreamFails, self.stream_fails),
            (StepKind::LogAppends, self.log_appends),
            (StepKind::FlightLost, self.flight_lost),
            (StepKind::ClientCuts, self.client_cuts),
            (StepKind::KeepAliveEnds, self.keep_alive_ends),
            (StepKind::Crash, self.crash),
            (StepKind::Restart, self.restart),
            (StepKind::Pause, self.pause),
            (StepKind::Resume, self.resume),
            (StepKind::NodeDown, self.node_down),
            (StepKind::Checkpoint, self.checkpoint),
            (StepKind::Snapshot, self.snapshot),
            (StepKind::SubscriptionChanges, self.subscription_changes),
            (StepKind::RefusalChanges, self.refusal_changes),
            (StepKind::TimePasses, self.time_passes),
            (StepKind::AccessChanges, self.access_changes),
            (StepKind::OperatorRemoves, self.operator_removes),
            (StepKind::OperatorLimits, self.operator_limits),
            (StepKind::ClientReturns, self.client_returns),
            (StepKind::OperatorWithdraws, self.operator_withdraws),
            (StepKind::OperatorTakesJobs, self.operator_takes_jobs),
            (StepKind::DiskChanges, self.disk_changes),
        ]
    }
}

/// The kinds of action and fault that a simulation step can perform.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum StepKind {
    ClientActs,
    NodeReads,
    ClientReads,
    NodeApplies,
    NodeSends,
    StreamFails,
    LogAppends,
    FlightLost,
    ClientCuts,
    KeepAliveEnds,
    Crash,
    Restart,
    Pause,
    Resume,
    NodeDown,
    Checkpoint,
    Snapshot,
    SubscriptionChanges,
    RefusalChanges,
    TimePasses,
    AccessChanges,
    OperatorRemoves,
    OperatorLimits,
    OperatorTakesJobs,
    ClientReturns,
    OperatorWithdraws,
    DiskChanges,
}

/// Everything that the seed decides before the first step.
#[derive(Clone, Debug)]
pub(crate) struct RunOptions {
    pub(crate) nodes: usize,
    pub(crate) topics: u8,
    pub(crate) clients: Vec<ClientPlan>,
    pub(crate) settings: Settings,
    /// The replication settings shared by all nodes. The node id and the initial log index are filled in for each node.
    pub(crate) member: quartet_replica_core::Config,
    /// The probability, in percent, that the disk write of a node's next boot number completes in one round of its loop.
    pub(crate) stores_boot: usize,
    pub(crate) weights: Weights,
    /// Whether sessions end in this run, by Clean Start or expiry. Which messages a client must get then depends on timing. So the run
    /// checks only for duplicates, order, and a correct Session Present flag.
    pub(crate) sessions_end: bool,
    /// Whether the run has limits that are reached. Publishers then wait, unless a rule drops ([`drops`](Self::drops)).
    pub(crate) has_limits: bool,
    /// The bytes of each node's account for waiting messages, if it is so small that it fills.
    pub(crate) held_account: Option<u64>,
    /// Whether some messages delete a retained value, and so may pass those that wait.
    pub(crate) deletes_retained: bool,
    /// Percent of messages with an expiry.
    pub(crate) expiring: usize,
    /// Percent of messages that are too large for some clients.
    pub(crate) large: usize,
    /// The percentage of appended batches of which a copy stays in flight, to be appended again.
    pub(crate) repeated: usize,
    /// Percent of entries with a command that makes `apply` panic on every node.
    pub(crate) poisoned: usize,
    /// The percentage of dropped client connections whose close never reaches the node.
    pub(crate) silent: usize,
    /// The index of a node that reads its sockets but rarely proposes, if the run has one. A client's old packets then race with its later
    /// actions on other nodes.
    pub(crate) slow: Option<usize>,
    /// The maximum time, in milliseconds, by which one `TimePasses` step advances the clock.
    pub(crate) time_step: usize,
    /// Whether the broker's duplicate detection treats all payloads as equal. It takes effect only with the feature `mutants`.
    pub(crate) alike: bool,
    /// Whether some messages of this run are published with RETAIN.
    pub(crate) keeps: bool,
    /// The run has streams, a work queue and delayed messages.
    pub(crate) has_collectors: bool,
    /// Whether the work queue has a time-out.
    pub(crate) jobs_time_out: bool,
    /// The options of the simulated Raft. `None` if the run uses the ideal log, which commits each entry at once.
    pub(crate) raft: Option<RaftOptions>,
    /// The step from which the run works towards its upgrade. `None` if it begins at the newest cluster version.
    pub(crate) upgrades_from: Option<u64>,
}

impl RunOptions {
    /// Whether this client gets a copy of a message for each matching filter, with that filter's identifier.
    pub(crate) fn copies(&self, plan: &ClientPlan) -> bool {
        plan.version.is_v5() && self.settings.copy_for_each_identifier
    }

    /// Puts some runs under `strict`, and more of those with full queues. It has its own random generator, like an upgrade.
    pub(crate) fn draw_strict(&mut self, seed: u64) {
        let mut own = Random::new(seed ^ u64::from(STRICT).rotate_right(16));
        if self.upgrades_from.is_some()
            || !own.chance(usize::from(STRICT) * if self.has_limits { 5 } else { 1 })
        {
            return;
        }
        self.settings = self.settings.clone().strict();
        for plan in &mut self.clients {
            // The broker then takes no message for a repetition, so this client's would come twice.
            plan.publishes_again = false;
            if self.has_limits && plan.lasting() && !plan.needs_v5() && own.chance(30) {
                plan.speak(Version::V3_1_1);
            }
        }
    }

    /// Gives every client a user, and lets the operator revoke their access during the run.
    pub(crate) fn add_withdrawals(&mut self, random: &mut Random) {
        self.weights.operator_withdraws = random.between(2, 20);
        for plan in &mut self.clients {
            // Disable wills, because the will checker does not know that the wills of revoked users are dropped.
            (plan.has_user, plan.will_delays) = (true, &[]);
        }
    }

    /// Draws the options of a run.
    pub(crate) fn draw(random: &mut Random) -> Self {
        let sessions_end = random.chance(20);
        let has_limits = !sessions_end && random.chance(15);
        let topics = random.between(1, 3) as u8;
        let clients = random.between(2, 5);
        let mut clients: Vec<ClientPlan> =
            (0..clients).map(|index| draw_plan(random, index, topics, sessions_end)).collect();
        let is_upgraded =
            Random::new(random.clone().next() ^ u64::from(UPGRADED)).chance(usize::from(UPGRADED));
        let mut settings = Settings {
            maximum_inflight: random.between(1, 8) as u16,
            work_per_entry: random.between(1, 6) as u32,
            ..if is_upgraded { Settings::default() } else { Settings::of_new_clusters() }
        };
        if has_limits {
            settings.maximum_queued_messages = random.between(2, 6) as u32;
        }
        if sessions_end {
            settings.return_shared_messages_after = 2;
        }
        let nodes = random.between(3, 5);
        let raft = random.chance(OVER_RAFT).then(|| RaftOptions::draw(random, nodes));
        let mut weights = draw_weights(random);
        // Each group of options below has its own random generator, so that editing one group does not change what a seed draws for the
        // others.
        let mut own = Random::new(random.clone().next());
        if own.chance(WITH_CONSUMERS) {
            let consumers = own.between(2, 3);
            clients.extend((0..consumers).map(|_| draw_consumer(&mut own, sessions_end)));
        }
        let mut own = Random::new(random.clone().next() ^ u64::from(FIRST_RETAINED));
        let keeps = own.chance(KEEPS);
        if keeps {
            weights.subscription_changes = weights.subscription_changes.max(4);
            for plan in
                clients.iter_mut().filter(|plan| plan.filters.contains(&(Filter::All, QoS::ExactlyOnce)))
            {
                plan.filters.push((
                    Filter::Retained,
                    if own.chance(70) { QoS::ExactlyOnce } else { QoS::AtLeastOnce },
                ));
            }
        }
        let mut own = Random::new(random.clone().next() ^ u64::from(QUEUES_QOS0));
        settings.queue_qos0_messages = own.chance(usize::from(QUEUES_QOS0));
        let mut own = Random::new(random.clone().next() ^ u64::from(COPIES));
        settings.copy_for_each_identifier = own.chance(usize::from(COPIES));
        let mut own = Random::new(random.clone().next() ^ u64::from(BACKLOGS));
        draw_backlogs(&mut own, &mut settings, (has_limits, sessions_end));
        if has_limits {
            weights.operator_limits = own.between(1, 6);
        }
        if has_limits && settings.when_queue_full == WhenQueueFull::Keep {
            for plan in
                clients.iter_mut().filter(|plan| plan.lasting() && !plan.is_consumer() && own.chance(50))
            {
                plan.speak(Version::V3_1_1);
            }
        }
        let mut own = Random::new(random.clone().next() ^ u64::from(WITH_RIGHTS));
        // Change the ACL only in runs without a shared subscription: clients ignore SUBACK reason codes, so a refused member would go
        // unnoticed.
        if own.chance(usize::from(WITH_RIGHTS)) && !clients.iter().any(ClientPlan::is_consumer) {
            weights.access_changes = own.between(2, 10);
        }
        let mut own = Random::new(random.clone().next() ^ u64::from(WITH_OPERATOR));
        if (sessions_end || keeps) && own.chance(usize::from(WITH_OPERATOR)) {
            weights.operator_removes = own.between(1, 8);
        }
        let mut own = Random::new(random.clone().next() ^ u64::from(ALIKE));
        let alike = own.chance(usize::from(ALIKE));
        if alike {
            let picks = [Picks::CountsUp, Picks::CountsUp, Picks::GoesRound, Picks::Lowest];
            for plan in &mut clients {
                plan.picks = *own.pick(&picks).unwrap_or(&Picks::CountsUp);
                plan.publishes_again = plan.lasting() && own.chance(40);
            }
        }
        let mut own = Random::new(random.clone().next() ^ u64::from(WITH_RETURNS));
        if own.chance(usize::from(WITH_RETURNS)) {
            weights.client_returns = own.between(1, 12);
        }
        if raft.is_some() {
            // Take more checkpoints with Raft: they let the log be purged, which forces snapshot transfers.
            weights.checkpoint *= 4;
        }
        let has_budget = settings.backlog_budget < u64::MAX;
        Self {
            nodes,
            topics,
            clients,
            settings,
            member: draw_member(random),
            stores_boot: *random.pick(&[2, 50, 100]).unwrap_or(&50),
            weights,
            sessions_end,
            has_limits,
            held_account: None,
            deletes_retained: false,
            expiring: if random.chance(15) { 20 } else { 0 },
            // No large messages if the backlog has a byte budget, because a message larger than the whole budget would wait for ever.
            large: if random.chance(15) && !has_budget { 20 } else { 0 },
            repeated: *random.pick(&[0, 20, 50]).unwrap_or(&20),
            poisoned: if random.chance(15) { 2 } else { 0 },
            silent: *random.pick(&[0, 30, 90]).unwrap_or(&30),
            slow: random.chance(40).then_some(0),
            time_step: *random.pick(&[10, 200, 3000]).unwrap_or(&200),
            alike,
            keeps,
            has_collectors: false,
            jobs_time_out: false,
            raft,
            upgrades_from: None,
        }
    }
}

/// Draws the queue settings. The in-memory part of each queue is tiny, so that every run spills messages to disk.
fn draw_backlogs(random: &mut Random, settings: &mut Settings, (has_limits, sessions_end): (bool, bool)) {
    settings.queued_in_memory =
        if random.chance(usize::from(BACKLOGS)) { random.between(8, 40) as u32 } else { 0 };
    if sessions_end && random.chance(30) {
        settings.maximum_queued_age = 2;
    }
    if has_limits {
        let rules =
            [WhenQueueFull::Drop, WhenQueueFull::Refuse, WhenQueueFull::DropOldest, WhenQueueFull::Keep];
        settings.when_queue_full = rules[random.below(rules.len() + 1).min(rules.len() - 1)];
        if random.chance(40) {
            (settings.maximum_queued_messages, settings.backlog_budget) =
                (u32::MAX, random.between(60, 300) as u64);
        }
    }
}

/// Draws the replication settings. Log entries are small, so that their boundaries fall between any two commands, and checkpoints are
/// frequent.
fn draw_member(random: &mut Random) -> quartet_replica_core::Config {
    quartet_replica_core::Config {
        node: NodeId(0),
        log_at_start: LogIndex(0),
        batch_bytes: *random.pick(&[200, 1 << 20]).unwrap_or(&200),
        batch_commands: random.between(2, 16) as u32,
        entries_in_flight: random.between(1, 4),
        commit_interval: None,
        leaderless: Duration::from_secs(random.between(2, 20) as u64),
        last_commands: Duration::from_secs(2),
        silence: Duration::from_secs(random.between(2, 20) as u64),
        system: Duration::ZERO,
        upgrade_after: Duration::ZERO,
        checkpoint_bytes: random.between(200, 5000) as u64,
        backlog_bytes: random.between(500, 5000) as u64,
        log_kept: 0,
        mutants: Mutants::default(),
    }
}

fn draw_plan(random: &mut Random, index: usize, topics: u8, sessions_end: bool) -> ClientPlan {
    // Every run has a publisher and a subscriber: the first two clients.
    let publishes = index == 0 || (index > 1 && random.chance(50));
    let subscribes = index == 1 || (index > 1 && (!publishes || random.chance(30)));
    let qos = [
        vec![QoS::ExactlyOnce],
        vec![QoS::ExactlyOnce],
        vec![QoS::AtLeastOnce, QoS::ExactlyOnce],
        vec![QoS::AtLeastOnce],
    ];
    let publishes = match publishes {
        true => qos[random.below(qos.len())].clone(),
        false => Vec::new(),
    };
    let mut filters = Vec::new();
    if subscribes {
        let granted =
            [QoS::ExactlyOnce, QoS::ExactlyOnce, QoS::ExactlyOnce, QoS::AtLeastOnce, QoS::AtMostOnce];
        let qos = granted[random.below(granted.len())];
        filters.push((Filter::All, if index == 1 { QoS::ExactlyOnce } else { qos }));
        if random.chance(30) {
            let filter = Filter::One(random.below(usize::from(topics)) as u8);
            filters.push((filter, granted[random.below(granted.len())]));
        }
    }
    let wills: [&[u32]; 6] = [&[], &[], &[0], &[0, 1], &[1, 3, 60], &[2]];
    let mut plan = ClientPlan {
        version: Version::V5,
        publishes,
        packet_ids: random.between(1, 4) as u16,
        picks: Picks::ByChance,
        publishes_again: false,
        filters,
        receive_maximum: *random.pick(&[1, 2, 3, 65_535]).unwrap_or(&1),
        eager: *random.pick(&[0, 50, 100]).unwrap_or(&0),
        takes_large: random.chance(50),
        clean_start: if sessions_end && random.chance(60) { random.between(5, 60) } else { 0 },
        session_expiry: if sessions_end { [0, 1, 3, 60, u32::MAX][random.below(5)] } else { u32::MAX },
        will_delays: wills[random.below(wills.len())],
        has_user: false,
        begins: 0,
        is_program: false,
        answers_on: None,
    };
    if plan.lasting() && random.chance(25) {
        plan.speak(Version::V3_1_1);
    }
    plan
}

/// Draws a consumer of the shared subscription.
fn draw_consumer(random: &mut Random, sessions_end: bool) -> ClientPlan {
    let granted = [QoS::ExactlyOnce, QoS::ExactlyOnce, QoS::AtLeastOnce];
    let ends = sessions_end && random.chance(60);
    ClientPlan {
        version: Version::V5,
        publishes: Vec::new(),
        packet_ids: 1,
        picks: Picks::ByChance,
        publishes_again: false,
        filters: vec![(Filter::Shared, granted[random.below(granted.len())])],
        receive_maximum: *random.pick(&[1, 2, 3, 65_535]).unwrap_or(&1),
        eager: *random.pick(&[0, 50, 100]).unwrap_or(&0),
        takes_large: random.chance(75),
        clean_start: if ends && random.chance(60) { random.between(5, 60) } else { 0 },
        session_expiry: if ends { [0, 1, 3, 60, u32::MAX][random.below(5)] } else { u32::MAX },
        will_delays: &[],
        has_user: false,
        begins: 0,
        is_program: false,
        answers_on: None,
    }
}

fn draw_weights(random: &mut Random) -> Weights {
    let fault = |random: &mut Random, percent: usize, most: usize| match random.chance(percent) {
        true => random.between(1, most),
        false => 0,
    };
    let crash = fault(random, 60, 6);
    let pause = fault(random, 60, 10);
    Weights {
        client_acts: random.between(60, 150),
        node_reads: random.between(60, 150),
        client_reads: random.between(60, 150),
        node_applies: random.between(60, 200),
        node_sends: random.between(100, 300),
        stream_fails: fault(random, 60, 10),
        log_appends: random.between(60, 200),
        flight_lost: fault(random, 50, 15),
        client_cuts: fault(random, 90, 15),
        keep_alive_ends: fault(random, 70, 8),
        crash,
        restart: random.between(10, 40),
        pause,
        resume: random.between(5, 30),
        node_down: fault(random, 60, 8),
        checkpoint: random.between(1, 10),
        snapshot: fault(random, 50, 8),
        subscription_changes: fault(random, 30, 6),
        refusal_changes: fault(random, 30, 10),
        time_passes: random.between(5, 30),
        access_changes: 0,
        operator_removes: 0,
        operator_limits: 0,
        operator_takes_jobs: 0,
        operator_withdraws: 0,
        client_returns: 0,
        disk_changes: 0,
    }
}
