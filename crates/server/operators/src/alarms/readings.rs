//! Reads the counters and positions that reveal refusals, drops and stuck links, and pairs each with its alarm text.

use quartet_admin::alarms::AlarmKind::{
    ClientsRefused, LinkStuck, LoginServerDown, LoginsBusy, MessagesDropped, MessagesRefused, TenantQuota,
};
use quartet_admin::alarms::{Alarm, AlarmKind};
use quartet_broker::{
    AtQuotas, Broker, ConnectionId, Limit, MessageStream, Quota, Stall, Statistics, Undelivered, WorkView,
};
use quartet_replica::Replica;

use super::notices::{BEYOND_TOKEN, RIGHTS_CHANGED};
use super::quotas;
use super::recent::{Reading, STUCK_AFTER};
use crate::admin::why::restarts::REMEDY_WHEN_STUCK;
use crate::handle::Handle;
use crate::stalls;
use quartet_clients::links::LinkReport;
use quartet_clients::rejections::Obstacle;
use quartet_packet::Utf8String;

/// The parts of an alarm: its kind, its subject, a description of what is counted, and the remedy.
type Words = (AlarmKind, &'static str, &'static str, &'static str);

const LONGEST_QUEUES: &str = "quartet backlog show has the longest queues, their limits and the budget";
/// The maximum number of stuck clients that the status lists. A whole fleet may run the same faulty program.
const NAMED_STUCK: usize = 5;
const SETTINGS: &str = "quartet settings shows the limit and changes it";

const CONFIGURATION: &str = "raise that limit, or add a node";

/// Reads all counters and positions that can raise an alarm, both cluster-wide and of this node.
pub(super) fn of(handle: &Handle, node: &str) -> Vec<Reading> {
    let (statistics, mut readings) =
        handle.replica.read(|broker| (broker.statistics(), at_own_quotas(broker)));
    let alarm = |(kind, subject, cause, remedy): Words| Alarm::new(kind, subject, cause, remedy);
    let has_happened = |(_, total): &(Words, u64)| *total > 0;
    let of_cluster = undelivered(&statistics)
        .chain(at_limits(&statistics))
        .chain([without_room_for_keys(&statistics)])
        .filter(has_happened);
    let of_node =
        qos0_dropped(handle).chain(after_changes(handle)).chain(rejections(handle)).filter(has_happened);
    readings.extend(of_cluster.map(|(words, total)| Reading::Count(alarm(words), total)));
    readings.extend(handle.replica.read(quotas::of_cluster));
    readings.extend(quotas::of_node(handle, node));
    readings.extend(of_node.map(|(words, total)| Reading::Count(alarm(words).on(node), total)));
    readings.extend(handle.links.reports(&handle.replica).iter().flat_map(|link| of_link(link, node)));
    readings.extend(streams_giving_way(&handle.replica));
    readings.extend(handle.replica.read(stuck_clients));
    readings.push(handle.replica.read(denied_after_change));
    readings.extend(handle.replica.read(awaited_acl));
    readings.extend(handle.replica.read(unfinished_apply));
    readings.extend(failed_jobs(&handle.replica));
    readings
}

/// What full queues have dropped and refused at their tenant's quota, which is only a notice.
fn at_own_quotas(broker: &Broker) -> Vec<Reading> {
    let &AtQuotas { dropped, refused, .. } = broker.at_quotas();
    [(MessagesDropped, dropped), (MessagesRefused, refused)]
        .into_iter()
        .map(|(kind, total)| {
            Reading::Excused((kind as i32, None, Undelivered::QueueFull.name().to_owned()), total)
        })
        .collect()
}

/// Returns the alarm and the position of each of these work queues that is stalled. An alarm is raised only if the position stays
/// unchanged, so a worker may reconnect first. May read the disk.
pub(super) fn stalled_queues(replica: &Replica, names: Vec<String>) -> Vec<(Alarm, u64)> {
    replica
        .work_views(names)
        .into_iter()
        .filter_map(|(name, queue)| stall_alarm(replica, &name, queue))
        .collect()
}

fn stall_alarm(replica: &Replica, name: &str, queue: WorkView) -> Option<(Alarm, u64)> {
    let (cause, remedy) = stalls::in_words(replica, name, &queue)?;
    let position = match queue.stall? {
        Stall::Job(view, _) => view.job.handle.number(),
        Stall::NoWorker => queue.progress.done,
    };
    let cause = format!("the work queue {name} makes no progress: {cause}");
    Some((Alarm::new(AlarmKind::QueueStalled, name, cause, remedy), position))
}

/// Counts the failed jobs that each work queue keeps, and tracks its oldest unacknowledged dead letter. That is reported only if it stays
/// the oldest for a while, since most are acknowledged at once.
fn failed_jobs(replica: &Replica) -> Vec<Reading> {
    let queues = replica.read(|broker| {
        let with_failures = broker.receivers().work_queues().filter(|queue| queue.ever_kept() > 0);
        Vec::from_iter(with_failures.map(|queue| {
            let kept = queue.ever_kept().saturating_sub(queue.letters.jobs.len() as u64);
            (queue.name.clone(), kept, queue.oldest_awaiting())
        }))
    });
    let mut readings = Vec::new();
    for (name, kept, oldest_awaiting) in queues {
        let alarm = |cause| {
            Alarm::new(
                AlarmKind::JobsFailed,
                &name,
                cause,
                format!("quartet queue jobs {name} --failed lists them"),
            )
        };
        if kept > 0 {
            let cause = format!("jobs whose last attempt has failed, and that the work queue {name} keeps");
            readings.push(Reading::Count(alarm(cause), kept));
        }
        if let Some(position) = oldest_awaiting {
            let cause =
                format!("the work queue {name} keeps failed jobs whose dead letters nobody has acknowledged");
            readings.push(Reading::Position(alarm(cause), position));
        }
    }
    readings
}

/// Tracks clients whose in-flight window is full of unanswered PUBRELs. The connection's serial serves as the position, so the alarm comes
/// only if one connection stays stuck.
fn stuck_clients(broker: &Broker) -> Vec<Reading> {
    let reading = |(client_id, connection): (&Utf8String, ConnectionId)| {
        let client_id = stalls::cut(client_id.as_str());
        let cause = format!(
            "the client {client_id:?} gets no messages: it does not answer the PUBRELs of its earlier connections, and they fill its window"
        );
        Reading::Position(
            Alarm::new(AlarmKind::ClientStuck, &client_id, cause, REMEDY_WHEN_STUCK),
            connection.serial,
        )
    };
    broker.inspect().stuck_clients().take(NAMED_STUCK).map(reading).collect()
}

/// Counts the stored messages that are dropped some time after the change that has caused it.
fn after_changes(handle: &Handle) -> [(Words, u64); 4] {
    let denied = (
        "receiver_denied",
        "stored messages not delivered since their receiver has lost its right to them",
        "see quartet audit; undo the change of the ACL or group, and then see quartet dead-letters list",
    );
    let beyond_token = (
        BEYOND_TOKEN,
        "stored messages dropped since their receiver's token does not allow them",
        "let the client subscribe only to the topics of its token, or give the token more",
    );
    let filtered = (
        "link_filtered",
        "stored messages dropped since the definition of their link has changed",
        "see quartet audit; undoing the change saves those that still wait",
    );
    let to_be_filtered = (
        "link_changed",
        "waiting messages that the new definition of their link leaves out",
        "see quartet audit; undoing the change saves those that still wait",
    );
    [
        (denied, &handle.metrics.stored_messages_denied),
        (beyond_token, &handle.metrics.stored_messages_beyond_token),
        (filtered, &handle.metrics.stored_messages_filtered),
        (to_be_filtered, &handle.metrics.stored_messages_to_be_filtered),
    ]
    .map(|((subject, cause, remedy), total)| ((MessagesDropped, subject, cause, remedy), total.get()))
}

/// Counts the messages that subscribers miss after their rights have changed. At other times that is what the ACL is for.
fn denied_after_change(broker: &Broker) -> Reading {
    let cause = "messages that subscribers may not receive, soon after a change of the ACL or of groups";
    let remedy = "if that is not meant, see quartet audit, and undo the change";
    Reading::CountAfterChange {
        alarm: Alarm::new(MessagesDropped, RIGHTS_CHANGED, cause, remedy),
        total: broker.counters().accounts.undelivered.of(Undelivered::ReceiverDenied),
        // Both only rise. A change of groups moves only the second.
        version: broker.access().loaded_at.0.wrapping_add(broker.access().checked_from.number()),
    }
}

/// A run that goes on writes its first unfinished user within seconds.
fn unfinished_apply(broker: &Broker) -> Option<Reading> {
    let user = broker.registry().users().first_unfinished()?;
    let cause = format!(
        "quartet apply was interrupted: users such as {:?} are locked out, or have other groups than they show",
        stalls::cut(user)
    );
    let alarm = Alarm::new(ClientsRefused, "apply", cause, "apply the same file again, or the one before it");
    Some(Reading::Position(alarm, quartet_broker::text_digest(user)))
}

fn awaited_acl(broker: &Broker) -> Option<Reading> {
    let cause = "all clients are refused, since the cluster waits for its first ACL";
    let remedy =
        "load one with quartet apply or quartet acl load; with Helm, see the log of the job quartet-apply";
    broker
        .awaits_first_acl()
        .then(|| Reading::Position(Alarm::new(ClientsRefused, "wait_for_first_acl", cause, remedy), 0))
}

fn streams_giving_way(replica: &Replica) -> Vec<Reading> {
    let names = replica.read(|broker| {
        Vec::from_iter(
            broker
                .receivers()
                .streams()
                .filter(|stream| stream.evicted > 0)
                .map(|stream| stream.name.clone()),
        )
    });
    replica.read_each(names, |broker, name| Some(deleted_early(broker, broker.receivers().stream(&name)?)))
}

fn deleted_early(broker: &Broker, stream: &MessageStream) -> Reading {
    let name = &stream.name;
    let tenant = broker.registry().tenants().of_name(name);
    if tenant.is_some_and(|tenant| tenant.quota(Quota::StoredBytes).is_some()) {
        let cause = format!(
            "messages that the stream {name} deleted before their time, at its tenant's quota or at the budget"
        );
        return Reading::Count(Alarm::new(TenantQuota, name, cause, quotas::REMEDY), stream.evicted);
    }
    let cause =
        format!("messages that the stream {name} deleted before their time, since the budget was used up");
    let remedy = "raise the budget, or give the stream a maximum that fits; see quartet backlog show";
    Reading::Count(Alarm::new(AlarmKind::BacklogRoom, name, cause, remedy), stream.evicted)
}

/// Counts undelivered messages by reason. Intended drops, such as message expiry, are left out, and so are dead letters of the cluster.
fn undelivered(statistics: &Statistics) -> impl Iterator<Item = (Words, u64)> {
    let counters = statistics.counters;
    Undelivered::ALL.into_iter().filter_map(move |reason| {
        let counted = counters.accounts.undelivered.of(reason);
        // `QueueFull` and `NoMember` also have older counters, which predate `accounts.undelivered`.
        let (cause, total) = match reason {
            Undelivered::QueueFull => ("messages dropped by full queues", counters.overflowed),
            Undelivered::NoMember => (
                "messages dropped when the last member left their shared subscription",
                counters.abandoned.max(counted),
            ),
            Undelivered::SessionExpired => ("messages dropped when their session expired", counted),
            Undelivered::CleanStart => ("messages dropped by a Clean Start", counted),
            Undelivered::TooLarge => ("messages dropped as too large for their client", counted),
            Undelivered::Refused => {
                ("messages refused by their receiver (a link keeps them as dead letters)", counted)
            }
            Undelivered::Characters => ("messages dropped for their control characters", counted),
            Undelivered::ShortOfDisk => ("QoS 0 messages for links dropped while disk was short", counted),
            Undelivered::Deleted => ("messages deleted from a stream before a reader got them", counted),
            Undelivered::Damaged => ("messages that a recovery could not read", counted),
            Undelivered::DeadLetter => ("jobs whose last attempt has failed", counted),
            Undelivered::Expired
            | Undelivered::ConnectionEnded
            | Undelivered::Removed
            | Undelivered::Withdrawn
            | Undelivered::AwayAtQos0
            | Undelivered::PublisherDenied
            | Undelivered::ReceiverDenied => return None,
        };
        let remedy = if reason == Undelivered::QueueFull { LONGEST_QUEUES } else { reason.remedy() };
        Some(((MessagesDropped, reason.name(), cause, remedy), total))
    })
}

fn without_room_for_keys(statistics: &Statistics) -> (Words, u64) {
    let cause =
        "messages refused or held back, since the idempotency keys of the last 10 minutes fill their room";
    let remedy = "raise the setting idempotency_key_memory";
    ((MessagesRefused, "idempotency_key_memory", cause, remedy), statistics.keys.counts.refused)
}

/// Counts the clients and messages refused at replicated limits that several clients share.
fn at_limits(statistics: &Statistics) -> impl Iterator<Item = (Words, u64)> {
    let counters = &statistics.counters;
    let reached = counters.reached.iter().filter_map(|(limit, total)| {
        let (kind, cause) = match limit {
            Limit::Sessions => (ClientsRefused, "clients refused at the limit of sessions"),
            Limit::UserSessions => (ClientsRefused, "clients refused at their user's limit of sessions"),
            Limit::UserConnections => {
                (ClientsRefused, "clients refused at their user's limit of connections")
            }
            Limit::Retained => (MessagesRefused, "messages held or not retained at the limit"),
            Limit::UserRetained => (MessagesRefused, "messages held or not retained at their user's limit"),
            Limit::TenantSessions
            | Limit::TenantConnections
            | Limit::TenantStorage
            | Limit::TenantRetained => return None,
            // These limits affect only a single session, so they raise no alarm.
            Limit::Subscriptions | Limit::SharedSubscriptions => return None,
            // These limits are reported elsewhere: full queues by their publishers or their drops, and a disk shortage while it lasts.
            Limit::SessionQueue | Limit::SharedQueue | Limit::UserQueue | Limit::DiskReserve => return None,
            Limit::BacklogBudget => {
                let cause = "times that the budget of all queues made one hold, refuse or drop a message";
                return Some(((AlarmKind::BacklogRoom, limit.name(), cause, LONGEST_QUEUES), total));
            }
        };
        Some(((kind, limit.name(), cause, SETTINGS), total))
    });
    let full = (MessagesRefused, "queue_full", "messages refused for lack of room", LONGEST_QUEUES);
    let skipped = (MessagesRefused, "poisoned", "commands of clients skipped", "report this, with the logs");
    reached.chain([(full, counters.newer.refused_for_full_queue), (skipped, counters.poisoned)])
}

fn qos0_dropped(handle: &Handle) -> impl Iterator<Item = (Words, u64)> {
    let slow = (
        "mailbox_full",
        "QoS 0 messages dropped for slow subscribers",
        "quartet client connections --slow shows them",
    );
    let memory = ("memory", "QoS 0 messages dropped far above the memory mark", "give the node more memory");
    let peer =
        ("peer", "QoS 0 messages dropped between nodes", "if all nodes ran meanwhile, check their network");
    let metrics = &handle.metrics;
    [
        (slow, metrics.fell_behind()),
        (memory, metrics.dropped_for_memory()),
        (peer, handle.replica.qos0_dropped()),
    ]
    .into_iter()
    .map(|((subject, cause, remedy), total)| ((MessagesDropped, subject, cause, remedy), total))
}

fn rejections(handle: &Handle) -> impl Iterator<Item = (Words, u64)> {
    let words = |obstacle| match obstacle {
        Obstacle::NodeRate => (
            ClientsRefused,
            "total_connects_per_second",
            "clients refused at limits.total_connects_per_second",
            CONFIGURATION,
        ),
        Obstacle::AddressRate => (
            ClientsRefused,
            "address_connects_per_second",
            "clients refused at limits.address_connects_per_second",
            CONFIGURATION,
        ),
        Obstacle::AddressFull => (
            ClientsRefused,
            "maximum_connections_per_address",
            "clients refused at limits.maximum_connections_per_address",
            CONFIGURATION,
        ),
        Obstacle::UnfinishedPackets => (
            ClientsRefused,
            "unfinished_packets",
            "clients closed for lack of memory for large packets",
            "give the node more memory",
        ),
        Obstacle::LoginsBusy => (
            LoginsBusy,
            "",
            "logins that found the queue for password hashes full",
            "the clients try again; if it lasts, give the node more processors",
        ),
        Obstacle::LoginServerDown => (
            LoginServerDown,
            "",
            "logins that the server of authentication.http.url or authentication.jwt.jwks_url did not decide",
            "the node's log says why",
        ),
    };
    let failed = (ClientsRefused, "accept", "failures to accept a socket", "the node's log says why");
    let counts = handle.context.rejections.counts().map(move |(obstacle, total)| (words(obstacle), total));
    counts.chain([(failed, handle.metrics.accept_failures.get())])
}

/// Tracks a link's progress, and the messages that its target refused. Every node can detect a stuck link, whichever node runs it. A paused
/// link does not count as stuck.
fn of_link(link: &LinkReport, node: &str) -> impl Iterator<Item = Reading> {
    let (view, name) = (&link.view, link.view.name.as_str());
    let alarm = |kind, cause| Alarm::new(kind, name, cause, format!("see quartet link show {name}"));
    let stuck = (view.queued + view.inflight > 0 && !view.link.paused).then(|| {
        let seconds = STUCK_AFTER.as_secs();
        let cause = format!(
            "messages wait for the link {name}, and its target has taken none for {seconds} s or more"
        );
        Reading::Position(alarm(LinkStuck, cause), view.position())
    });
    let refused = link.progress.as_ref().map(|progress| {
        let cause = format!("messages that the target of the link {name} has refused");
        let remedy = format!("quartet link refused {name} lists them");
        Reading::Count(Alarm::new(MessagesRefused, name, cause, remedy).on(node), progress.refused)
    });
    stuck.into_iter().chain(refused)
}
