//! Collects the status of Raft, the disk and the peers into a `Report` for the `Member` state machine.

use std::sync::atomic::Ordering;
use std::time::Duration;

use openraft::Instant as _;
use openraft::async_runtime::WatchReceiver;
use quartet_broker::{LogIndex, NEWEST_CLUSTER_VERSION, NodeId};
use quartet_raft_log::MemberRecord;
use quartet_replica_core::{FollowerReport, Member, MemberReport, Report, Serving, Sickness, Waiting};

use crate::formed::{Formed, LIVENESS};
use crate::proposing::gates::Gates;
use crate::{Error, Shortage, tick};
use quartet_replica_core::sites::layout;

/// # Errors
/// [`Error::Raft`] if Raft has stopped.
pub(super) fn read(formed: &Formed, gates: &Gates) -> Result<Report, Error> {
    let (own, checkpoint) = (formed.leadership.borrow().own, formed.checkpoints.index().map(LogIndex));
    let awaited =
        formed.is_replaced().then_some(Serving::Replaced).or(gates.awaited(&formed.view.access.borrow()));
    let waiting = formed.applier.try_lock().map(|applier| (tick::now(), Waiting::in_state(&applier.broker)));
    let arrived = formed.peers.inflows.take_arrived(tick::now());
    if !own && !arrived.is_empty() && !formed.member.read(Member::has_faster_lines) {
        formed.contact.hear();
    }
    let (led, stands_by) = (formed.led(), formed.stands_by());
    let syncing_for = formed.log.statistics().syncing_for;
    let metrics = formed.raft.metrics();
    let metrics = metrics.borrow_watched();
    metrics.running_state.as_ref().map_err(|fatal| Error::Raft { why: fatal.to_string() })?;

    let silent = |node: &u64| Some(metrics.heartbeat.as_ref()?.get(node)?.as_ref()?.elapsed());
    let member = |(node, record): (&u64, &MemberRecord)| MemberReport {
        rank: layout::rank(&record.placement),
        node: NodeId(*node),
        is_voter: metrics.membership_config.voter_ids().any(|voter| voter == *node),
        silent: silent(node),
        cluster_version: match *node == formed.identity.node_id {
            true => Some(NEWEST_CLUSTER_VERSION),
            false => formed.peers.peer_check.cluster_version_of(NodeId(*node)),
        },
    };
    let others = metrics.replication.iter().flatten().filter(|(node, _)| **node != formed.identity.node_id);
    let by_log = others.filter_map(|(node, matched)| {
        Some(FollowerReport { reached: LogIndex(matched.as_ref()?.index), silent: silent(node)? })
    });
    let by_snapshot = formed.peers.transfers.under_way().into_iter();
    let matched = |node: &u64| Some(LogIndex(metrics.replication.as_ref()?.get(node)?.as_ref()?.index));
    let by_snapshot = by_snapshot.map(|(node, last)| FollowerReport {
        reached: last.max(matched(&node.0).unwrap_or(last)),
        silent: Duration::ZERO,
    });
    let committed = metrics.local_committed.map_or(0, |committed| committed.index);
    let Shortage { of_disk, of_memory, .. } = *gates.shortage.lock();
    let purged = LogIndex(metrics.purged.map_or(0, |purged| purged.index));
    let standbys =
        || metrics.membership_config.membership().nodes().filter(|(_, member)| member.placement.is_standby);
    Ok(Report {
        is_standby: stands_by,
        standbys: standbys().map(|(node, _)| (NodeId(*node), matched(node))).collect(),
        shortage: of_disk.then_some(Sickness::ShortOfDisk).or(of_memory.then_some(Sickness::ShortOfMemory)),
        unanswered: tick::now() - (*formed.contact.answered.lock() + LIVENESS),
        arrived,
        since_leader_contact: led,
        others_have_leader: formed.contact.are_others_led.load(Ordering::Relaxed),
        committed: LogIndex(committed.max(formed.contact.committed.load(Ordering::Relaxed))),
        last: LogIndex(metrics.last_log_index.unwrap_or(0)),
        syncing_for,
        checkpoint,
        purged,
        erase_until: LogIndex(formed.erasing.until.load(Ordering::Relaxed)),
        awaited,
        waiting,
        wall: tick::wall_clock(),
        followers: by_log.chain(by_snapshot).collect(),
        is_short_of_disk: of_disk || formed.view.numbers.is_short_of_disk.load(Ordering::Relaxed),
        members: metrics.membership_config.membership().nodes().filter(|_| own).map(member).collect(),
    })
}
