//! The metrics of the replica and of the replicated state.

use std::sync::atomic::AtomicU64;
use std::time::Duration;

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::{ConstCounter, Counter};
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::{ConstGauge, Gauge};
use prometheus_client::registry::Registry;
use quartet_broker::FaultKind;
use quartet_broker::Undelivered;
use quartet_replica::{Role, Status};

use quartet_metrics::Histogram;
use quartet_metrics::label::Always;

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct OfPeer {
    peer: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct OfKind {
    kind: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct OfReason {
    reason: &'static str,
}

pub(super) fn register(registry: &mut Registry, status: &Status) {
    raft(registry, status);
    peers(registry, status);
    state(registry, status);
    accounts(registry, status);
    held(registry, status);
    commands(registry, status);
    faults(registry, status);
    disk(registry, status);
}

fn gauge(registry: &mut Registry, name: &str, help: &str, value: u64) {
    registry.register(name, help, ConstGauge::new(value));
}

fn counter(registry: &mut Registry, name: &str, help: &str, value: u64) {
    registry.register(name, help, ConstCounter::new(value));
}

fn seconds(microseconds: u64) -> f64 {
    Duration::from_micros(microseconds).as_secs_f64()
}

fn raft(registry: &mut Registry, status: &Status) {
    let mut gauge = |name, help, value| gauge(registry, name, help, value);
    gauge("serving", "Whether this node serves clients: 1 or 0", u64::from(status.serving.is_yes()));
    gauge(
        "standby",
        "Whether this node is a standby, which serves no clients: 1 or 0",
        u64::from(status.members.iter().any(|member| member.stands_by() && Some(member.node) == status.node)),
    );
    gauge("raft_term", "The Raft term, which rises with each leader election", status.term);
    // Raft still calls a node leader when it has lost its followers. The metrics must not show that as leadership.
    let heard = !status.serving.is_leaderless();
    let leads = heard && status.role == Role::Leader;
    gauge(
        "raft_is_leader",
        "Whether this node is the leader and is in contact with a majority: 1 or 0",
        u64::from(leads),
    );
    let led = heard && status.leader.is_some();
    gauge("raft_has_leader", "Whether this node hears a leader: 1 or 0", u64::from(led));
    let votes = status.members.iter().any(|member| member.voter && Some(member.node) == status.node);
    gauge("raft_is_voter", "Whether this node has a vote: 1 or 0", u64::from(votes));
    let voters = status.members.iter().filter(|member| member.voter).count();
    gauge("raft_voters", "Nodes of the cluster that are voters", u64::try_from(voters).unwrap_or(u64::MAX));
    let members = status.members.len();
    gauge(
        "raft_members",
        "Nodes of the cluster, including those that are not voters",
        u64::try_from(members).unwrap_or(u64::MAX),
    );
    gauge("raft_last_log_index", "Index of the last entry in this node's Raft log", status.last_log.0);
    gauge(
        "raft_commit_index",
        "Index of the last entry that this node knows to be committed",
        status.committed.0,
    );
    gauge("raft_applied_index", "Index of the last entry that this node has applied", status.applied.0);
    gauge("raft_apply_lag_entries", "Committed entries that are not applied here yet", status.lag);
    registry.register("raft_apply_seconds", "Time to apply an entry", Histogram(status.times.apply));
    let longest = ConstGauge::new(seconds(status.counters.apply_longest_microseconds));
    registry.register("raft_apply_longest_seconds", "The longest time to apply an entry", longest);
    let help = "Time from proposing a command to applying it here (sampled)";
    registry.register("raft_commit_seconds", help, Histogram(status.times.commit));
    registry.register(
        "fsync_seconds",
        "Time of a synced write of the log; every acknowledgement waits for one",
        Histogram(status.log.sync_times),
    );
}

fn peers(registry: &mut Registry, status: &Status) {
    let lag = Family::<OfPeer, Gauge<u64, AtomicU64>>::default();
    let standby_lag = Family::<OfPeer, Gauge<f64, AtomicU64>>::default();
    let silence = Family::<OfPeer, Gauge<f64, AtomicU64>>::default();
    for member in status.members.iter().filter(|member| Some(member.node) != status.node) {
        let peer = OfPeer { peer: member.name.clone() };
        if let Some(matched) = member.matched {
            lag.get_or_create(&peer).set(status.last_log.0.saturating_sub(matched.0));
        }
        if let Some(lag) = member.standby_lag {
            standby_lag.get_or_create(&peer).set(lag.as_secs_f64());
        }
        if let Some(silent) = member.silent {
            silence.get_or_create(&peer).set(silent.as_secs_f64());
        }
    }
    let help = "Log entries that each peer has not yet written to its disk; only the leader reports this";
    registry.register("raft_replication_lag_entries", help, Always(lag));
    let help = "Time since the last contact with a member, by peer; only on the leader";
    registry.register("raft_peer_silence_seconds", help, Always(silence));
    registry.register(
        "standby_lag_seconds",
        "Age of the oldest entry that a standby lacks, by peer; only on the leader",
        Always(standby_lag),
    );
}

/// Registers the message accounting metrics, where matched = delivered + waiting + undelivered. They are the same on every node.
fn accounts(registry: &mut Registry, status: &Status) {
    let accounts = &status.statistics.counters.accounts;
    let help =
        "Copies of committed messages matched to sessions, links and shared subscriptions, in the cluster";
    counter(registry, "messages_matched", help, accounts.matched);
    counter(
        registry,
        "messages_delivered",
        "Matched messages that were acknowledged, or sent at QoS 0, in the cluster",
        accounts.delivered,
    );
    gauge(
        registry,
        "messages_waiting",
        "Matched messages that are queued, or sent and not acknowledged, in the cluster",
        status.statistics.waiting,
    );
    let undelivered = Family::<OfReason, Counter>::default();
    for reason in Undelivered::ALL {
        undelivered
            .get_or_create(&OfReason { reason: reason.name() })
            .inc_by(accounts.undelivered.of(reason));
    }
    registry.register(
        "messages_undelivered",
        "Matched messages that will never be delivered, by reason, in the cluster",
        undelivered,
    );
}

/// Registers the metrics of the replicated state. They are equal on all nodes with the same applied index: read them from one node, and do
/// not add them up.
fn state(registry: &mut Registry, status: &Status) {
    let state = &status.statistics;
    let mut one = |name, help: &str, value| gauge(registry, name, &format!("{help}, in the cluster"), value);
    one("sessions", "Sessions", state.sessions);
    one("sessions_connected", "Sessions with a connection", state.connected);
    one("subscriptions", "Subscriptions", state.subscriptions);
    one("queued_messages", "Messages queued for sessions and shared subscriptions", state.queued_messages);
    one("queued_bytes", "Bytes queued for sessions and shared subscriptions", state.queued_bytes);
    one("shared_subscriptions", "Shared subscriptions that have members", state.groups);
    one("shared_messages", "Messages waiting in shared subscriptions", state.group_messages);
    one("shared_bytes", "Bytes waiting in shared subscriptions", state.group_bytes);
    one("inflight_messages", "Messages in flight to clients", state.inflight);
    one(
        "unreleased_identifiers",
        "QoS 2 messages from clients whose PUBREL has not arrived yet",
        state.unreleased,
    );
    one("idempotency_keys", "Idempotency keys that are remembered", state.keys.keys);
    one("idempotency_key_bytes", "Memory that idempotency keys take on each node", state.keys.bytes);
    one(
        "idempotency_key_room_bytes",
        "Memory that idempotency keys may take on each node",
        state.keys.capacity,
    );
    one(
        "idempotency_key_lifetime_seconds",
        "Estimated time for which the idempotency keys of the busiest client are remembered",
        state.keys.lifetime.into(),
    );
    one("wills", "Wills kept for clients", state.wills);
    one("access_list", "Whether there is an ACL", u64::from(status.access_rules.is_some()));
    one("retained_messages", "Retained messages", state.retained_messages);
    one("retained_bytes", "Bytes of retained topics, properties and payloads", state.retained_bytes);
    one("behaviour", "The cluster version in force", status.cluster_version.0.into());
    one(
        "replays",
        "New subscriptions that have not yet been sent all their retained messages",
        state.replays,
    );
    let short = u64::from(!status.short_of_disk.is_empty());
    one(
        "short_of_disk",
        "Whether messages at QoS 1 and 2 wait because a node is short of disk space: 1 or 0",
        short,
    );
    let counted = &state.counters;
    let mut one =
        |name, help: &str, value| counter(registry, name, &format!("{help}, in the cluster"), value);
    let refused = counted.newer.refused_for_full_queue;
    one(
        "messages_refused",
        "Messages refused for lack of room, because they can never fit or their publisher does not wait",
        refused,
    );
    one("sessions_expired", "Sessions that expired", counted.sessions_expired);
    one(
        "connects_refused",
        "CONNECTs refused because a limit was reached, or because the session belongs to another user",
        counted.refused,
    );
    one(
        "connects_superseded",
        "CONNECTs refused because a newer CONNECT with the same client id had already been accepted",
        counted.superseded,
    );
    one(
        "commands_fenced",
        "Commands ignored because their connection had already lost its session, as after a takeover",
        counted.fenced,
    );
    one("wills_published", "Wills published", counted.wills_published);
    one(
        "wills_denied",
        "Wills that were not published because they were no longer allowed",
        counted.wills_denied,
    );
    one(
        "publishes_repeated",
        "QoS 2 messages that a client resent after its PUBREL, which were recognised as duplicates and not delivered again",
        counted.newer.repetitions,
    );
    one(
        "held_identifiers_reused",
        "New QoS 2 messages published under the packet identifier of an unfinished handshake",
        counted.held_identifiers_reused,
    );
    one(
        "publishes_denied",
        "Acknowledged messages that were denied to their publisher: at MQTT 3.1 and 3.1.1, or delayed ones",
        counted.newer.publishes_denied,
    );
    one(
        "idempotency_key_repeats",
        "Messages acknowledged but not published again, because their idempotency key had been used before",
        state.keys.counts.repeated,
    );
    one(
        "idempotency_key_conflicts",
        "Messages whose idempotency key was used for other content",
        state.keys.counts.conflicts,
    );
    one(
        "idempotency_key_refusals",
        "Times that a new idempotency key was refused because the memory for keys was full",
        state.keys.counts.refused,
    );
    one("retained_refused", "Messages with RETAIN not kept because of the limits", counted.retained_refused);
    one("retained_expired", "Retained messages removed at their expiry", counted.retained_expired);
    let reached = Family::<[(&str, &str); 1], Counter>::default();
    for (limit, count) in counted.reached.iter() {
        reached.get_or_create(&[("limit", limit.name())]).inc_by(count);
    }
    registry.register(
        "cluster_limits_reached",
        "Times that a replicated limit was reached, by limit, in the cluster",
        reached,
    );
}

fn held(registry: &mut Registry, status: &Status) {
    let sizes = &status.sizes;
    let mut gauge = |name, help, value| gauge(registry, name, help, value);
    gauge(
        "window_commands",
        "Commands proposed by this node and not yet applied here",
        sizes.window_commands,
    );
    gauge(
        "window_bytes",
        "Bytes of the commands that this node has proposed and not yet applied",
        sizes.window_bytes,
    );
    gauge(
        "batcher_bytes",
        "Bytes of commands that wait on the leader to be put into log entries",
        sizes.batcher_bytes,
    );
    gauge("stored_messages", "Messages stored, in memory and on disk", sizes.messages);
    gauge("messages_in_memory", "Stored messages that are held in memory", sizes.messages_in_memory);
    gauge(
        "message_memory_bytes",
        "Bytes of the stored messages that are held in memory",
        sizes.message_bytes,
    );
}

fn commands(registry: &mut Registry, status: &Status) {
    let counted = &status.counters;
    let mut counter = |name, help, value| counter(registry, name, help, value);
    counter("commands_proposed", "Commands that this node has proposed to the leader", counted.proposed);
    counter("commands_applied", "Commands applied", counted.commands_applied);
    counter(
        "commands_repeated",
        "Commands skipped because they were in the log twice and had already been applied",
        counted.repeated,
    );
    counter("commands_poisoned", "Commands skipped because applying them panicked", counted.poisoned);
    counter("commands_malformed", "Commands skipped because they cannot be decoded", counted.malformed);
    counter("entries_applied", "Entries applied", counted.entries_applied);
    counter("entries_proposed", "Entries proposed as leader", counted.entries_proposed);
    counter(
        "entries_refused",
        "Proposed entries that were refused or lost; their commands are proposed again",
        counted.entries_refused,
    );
    counter(
        "batcher_waits",
        "Times that the leader's buffer for the commands of one node was full",
        counted.batcher_full,
    );
    counter(
        "stream_gaps",
        "Batches of commands skipped because an earlier command of the same node was missing; that node sends them again",
        counted.gaps,
    );
    counter("stream_resends", "Times that this node resent commands to the leader", counted.resends);
    counter(
        "room_waits",
        "Times that a command had to wait because the proposal window was full",
        counted.room_waits,
    );
    counter(
        "turn_waits",
        "Commands delayed in favour of other clients, because their client publishes to very many subscribers",
        counted.turn_waits,
    );
    counter(
        "room_overdrawn_bytes",
        "Bytes by which commands exceeded the space that was reserved for them in the proposal window",
        counted.room_overdrawn,
    );
    counter("qos0_sent", "QoS 0 messages sent to peers", counted.qos0_sent);
    counter("qos0_dropped", "QoS 0 messages dropped on the way to peers", counted.qos0_dropped);
    counter("qos0_received", "QoS 0 messages received from peers", counted.qos0_received);
    let help = "Elections that this node started because the leader was gone";
    counter("leaders_found_gone", help, counted.leaders_found_gone);
    counter(
        "boots_ended",
        "Times that the cluster declared this node down although its process was still running",
        counted.boots_ended,
    );
    counter(
        "nodes_declared_down",
        "Times that this node, as the leader, declared a node down because it did not answer",
        counted.nodes_declared_down,
    );
    counter(
        "peers_refused",
        "Requests of other nodes that were refused: the caller was of another cluster or too old a release, had an outdated or copied disk, or could not be called back",
        counted.peers_refused,
    );
    counter(
        "clock_jumps",
        "Times that the clocks showed more than a day of downtime, of which only one day was counted towards expiry",
        counted.clock_jumps,
    );
    let help = "Comparisons of the nodes' states in which a majority had the same state";
    counter("digests_agreed", help, counted.digests_agreed);
    let help = "Comparisons of the nodes' states in which a node differed; indicates a bug";
    counter("digests_differing", help, counted.digests_differing);
    let help = "States fetched from a peer because this node's state differed";
    counter("states_rebuilt", help, counted.states_rebuilt);
}

fn faults(registry: &mut Registry, status: &Status) {
    let found = Family::<OfKind, Counter>::default();
    for kind in FaultKind::ALL {
        // Kinds without a fault are shown as 0, so that the first one is an increase.
        found.get_or_create(&OfKind { kind: kind.name() }).inc_by(status.faults.of(kind));
    }
    registry.register(
        "faults",
        "Internal inconsistencies found in this node, by kind; indicates a bug",
        found,
    );
}

fn disk(registry: &mut Registry, status: &Status) {
    let (log, counted) = (&status.log, &status.counters);
    let mut one = |name, help, value| counter(registry, name, help, value);
    one("log_entries_written", "Entries made durable in this node's log", log.entries);
    one("log_written_bytes", "Bytes written to the Raft log of this node", log.bytes);
    one(
        "log_queue_waits",
        "Times that a write to the Raft log had to wait because the write queue was full",
        log.queue_full,
    );
    one("log_reads_from_disk", "Reads of the log that went to the disk", log.reads_from_disk);
    one("checkpoints_written", "Checkpoints written", counted.checkpoints_written);
    one("checkpoint_rows", "Database rows that checkpoints have written or deleted", counted.checkpoint_rows);
    one("checkpoint_bytes", "Bytes written by checkpoints", counted.checkpoint_bytes);
    one("snapshots_installed", "Snapshots installed", counted.snapshots_installed);
    one("snapshots_sent", "Snapshots sent to peers", counted.snapshots_sent);
    one("snapshots_resumed", "Interrupted snapshot transfers that were resumed", counted.snapshots_resumed);
    one(
        "backlog_waits",
        "Times that applying entries paused because queues grew faster than checkpoints could write them to disk",
        counted.backlog_waits,
    );
    one("snapshot_sent_bytes", "Bytes of snapshots sent", counted.snapshot_bytes_sent);
    one("snapshot_received_bytes", "Bytes of snapshots received", counted.snapshot_bytes_received);
    one("backups_made", "Backups of this node that were stored", counted.backups_made);
    one(
        "messages_evicted",
        "Stored messages that were removed from memory, and are kept only on disk",
        counted.messages_evicted,
    );
    one("messages_on_disk", "Deliveries whose message was read from disk", counted.messages_on_disk);
    one(
        "messages_gone",
        "Disk reads that came too late, because the message was no longer needed and had been deleted",
        counted.messages_gone,
    );
    one(
        "messages_missing",
        "Deliveries whose message is not stored; indicates a bug",
        counted.messages_missing,
    );
    let mut time = |name: &str, help: &str, microseconds| {
        registry.register(name, help, ConstCounter::new(seconds(microseconds)));
    };
    time("checkpoint_seconds", "Time that checkpoints took", counted.checkpoint_microseconds);
    time(
        "checkpoint_pause_seconds",
        "Time that applying entries waited for checkpoints",
        counted.checkpoint_pause_microseconds,
    );
    let longest = ConstGauge::new(seconds(counted.checkpoint_longest_pause_microseconds));
    let help = "The longest time that applying waited for a checkpoint";
    registry.register("checkpoint_longest_pause_seconds", help, longest);
    let help =
        "When this node last made a backup, in seconds since 1970; 0 if it has made none since it started";
    gauge(registry, "last_backup_timestamp_seconds", help, counted.last_backup);
    gauge(
        registry,
        "checkpoint_index",
        "Index of the last log entry that the newest checkpoint includes",
        status.checkpoint.0,
    );
    let since = status.sizes.log_since_checkpoint;
    gauge(registry, "log_since_checkpoint_bytes", "Bytes of log applied since the last checkpoint", since);
}
