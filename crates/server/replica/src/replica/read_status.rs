//! Builds a [`Status`].

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;

use openraft::async_runtime::WatchReceiver;
use openraft::{Instant as _, ServerState};
use quartet_broker::{DigestVerdict, LogIndex, NEWEST_CLUSTER_VERSION, NodeId};
use quartet_replica_core::Member;

use crate::formed::Formed;
use crate::members::leader_gone::last_log_id;
use crate::members::{held_upgrade, others_led, restored, same_key, seeds};
use crate::start::Parts;
use crate::status::{MemberStatus, ReplicaSizes, ReplicaTimes, Role, Status};
use crate::tick;

pub(super) fn read(parts: &Parts, formed: Option<&Formed>) -> Status {
    let facts = |member: &Member| {
        (member.window_size(), member.log_since_checkpoint(), member.queued_bytes(), member.upgrade_due())
    };
    let (numbered, log_since_checkpoint, queued_bytes, upgrade_due) =
        formed.map(|formed| formed.member.read(facts)).unwrap_or_default();
    let unnumbered = parts.inlet.held();
    let (statistics, cluster_version, short_of_disk, voted, sizes, boots) = parts.applier.read(|applier| {
        let sizes = ReplicaSizes {
            window_commands: numbered.0 + unnumbered.0,
            window_bytes: numbered.1 + unnumbered.1,
            messages: applier.broker.statistics().messages,
            messages_in_memory: applier.messages.count(),
            message_bytes: applier.messages.bytes(),
            log_since_checkpoint,
            batcher_bytes: queued_bytes as u64,
        };
        let boots: BTreeMap<NodeId, (u64, bool)> =
            applier.broker.boots().map(|(origin, alive)| (origin.node, (origin.boot.0, alive))).collect();
        let voters = applier.voters();
        let verdicts =
            applier.broker.voted().map(|voted| (voted, applier.broker.digest_verdict(voted, &voters)));
        let voted = verdicts.filter(|(_, verdict)| *verdict != DigestVerdict::Waiting).last();
        let broker = &applier.broker;
        let (statistics, cluster_version) = (broker.statistics(), broker.cluster_version());
        (statistics, cluster_version, broker.short_of_disk().collect(), voted, sizes, boots)
    });
    let lineage = parts.view.roster.read().lineage(formed.map_or(0, |formed| formed.identity.cluster_id));
    let mut status = Status {
        cluster_id: None,
        node: None,
        name: parts.config.name.clone(),
        role: Role::Forming,
        term: 0,
        leader: None,
        members: Vec::new(),
        applied: parts.view.applied(),
        committed: LogIndex(0),
        last_log: LogIndex(0),
        last_log_term: 0,
        lineage,
        voter_sets: Vec::new(),
        seeds_advice: formed.and_then(seeds::advice),
        restore_advice: formed.and_then(restored::advice),
        meets_other_cluster: formed.is_some_and(|formed| formed.peers.strangers.keep_calling()),
        waits_for_entries: formed.is_some_and(|formed| {
            formed.contact.waits_for_entries.load(Ordering::Relaxed) && !others_led::hears_leader(formed)
        }),
        unreachable: formed.map(|formed| formed.contact.unreachable.lock().clone()).unwrap_or_default(),
        lag: 0,
        checkpoint: LogIndex(0),
        purged: LogIndex(0),
        origin: *parts.view.origin.borrow(),
        serving: *parts.view.serving.borrow(),
        statistics,
        cluster_version: (cluster_version, NEWEST_CLUSTER_VERSION),
        upgrade_in: upgrade_due.map(|due| due - tick::now()),
        upgrade_held: upgrade_due
            .and(formed)
            .and_then(|formed| same_key::advice(formed).or_else(|| held_upgrade::advice(formed))),
        short_of_disk,
        access_rules: {
            let list = &parts.view.access.borrow().list;
            list.is_loaded().then(|| list.len())
        },
        voted,
        log: quartet_raft_log::Statistics::default(),
        counters: parts.counters.read(),
        faults: parts.counters.faults.read(),
        sizes,
        times: ReplicaTimes {
            apply: parts.counters.apply_times.read(),
            commit: parts.counters.commit_times.read(),
        },
    };
    if let Some(formed) = formed {
        add_raft(&mut status, formed, &boots);
        status.last_log_term = last_log_id(formed).map_or(0, |last| last.leader_id.term);
        for standby in
            status.members.iter_mut().filter(|member| member.stands_by() && status.role == Role::Leader)
        {
            let reached = standby.matched.filter(|matched| matched.0 > 0);
            standby.standby_lag =
                Some(formed.member.read(|member| member.standby_lag(standby.node, reached, tick::now())));
        }
        if status.role == Role::Leader {
            let overdue = formed.member.read(Member::overdue);
            for member in &mut status.members {
                let silent = if member.node == formed.node() { None } else { member.silent };
                member.is_behind = overdue.is_behind(member.matched, silent);
            }
        }
        let committed = status.committed.0.max(formed.contact.committed.load(Ordering::Relaxed));
        status.lag = committed.saturating_sub(status.applied.0);
    }
    if parts.shutdown.has_failed() {
        status.role = Role::Stopped;
    }
    status
}

fn add_raft(status: &mut Status, formed: &Formed, boots: &BTreeMap<NodeId, (u64, bool)>) {
    status.cluster_id = Some(formed.identity.cluster_id);
    status.node = Some(formed.node());
    status.log = formed.log.statistics();
    let metrics = formed.raft.metrics();
    let metrics = metrics.borrow_watched();
    status.role = match metrics.state {
        ServerState::Learner => Role::Learner,
        ServerState::Follower => Role::Follower,
        ServerState::Candidate => Role::Candidate,
        ServerState::Leader => Role::Leader,
        ServerState::Shutdown => Role::Stopped,
    };
    let index = |log_id: Option<quartet_raft_log::LogId>| LogIndex(log_id.map_or(0, |log_id| log_id.index));
    status.term = metrics.current_term;
    status.leader = metrics.current_leader.map(NodeId);
    status.committed = index(metrics.local_committed);
    status.last_log = LogIndex(metrics.last_log_index.unwrap_or(0));
    status.checkpoint = index(metrics.snapshot);
    status.purged = index(metrics.purged);
    let membership = metrics.membership_config.membership();
    status.voter_sets =
        membership.get_joint_config().iter().map(|set| set.iter().copied().map(NodeId).collect()).collect();
    // A voter counts only if the committed membership has it, in both sets during a joint change (Raft §6): a vote that is not
    // committed yet does not help if the leader dies now.
    let committed = metrics.committed_membership_config.membership();
    let votes = |node: &u64| {
        let sets = committed.get_joint_config();
        !sets.is_empty() && sets.iter().all(|set| set.contains(node))
    };
    status.members = membership
        .nodes()
        .map(|(node, member)| MemberStatus {
            node: NodeId(*node),
            name: member.name.clone(),
            peer_address: member.peer_address.clone(),
            client_address: member.client_address.clone(),
            voter: votes(node),
            stays_learner: member.stays_learner,
            placement: member.placement.clone(),
            standby_lag: None,
            boot: boots.get(&NodeId(*node)).copied(),
            matched: metrics
                .replication
                .as_ref()
                .and_then(|matched| matched.get(node))
                .map(|matched| index(*matched)),
            silent: metrics
                .heartbeat
                .as_ref()
                .and_then(|heard| heard.get(node).copied().flatten())
                .map(|heard| heard.elapsed()),
            is_behind: false,
        })
        .collect();
}
