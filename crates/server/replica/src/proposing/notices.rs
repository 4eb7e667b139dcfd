//! Turns the member's notices into lines of the log and counts.

use quartet_broker::DigestVerdict;
use quartet_replica_core::{Notice, StreamEnd};

use crate::counters::Counters;

pub(super) fn record(notice: &Notice, counters: &Counters) {
    match notice {
        Notice::CommandTook(time) => counters.commit_times.add(*time),
        Notice::DeadBoot(commands) => counters.proposed_for_dead_boot.add(u64::from(*commands)),
        Notice::StreamEnded(StreamEnd::Gap) => counters.resends_after_gap.one(),
        Notice::StreamEnded(StreamEnd::Stall) => counters.resends_after_stall.one(),
        Notice::Resent => counters.resends.one(),
        Notice::EntryRefused => counters.entries_refused.one(),
        Notice::ClockJumped(cut) => {
            counters.clock_jumps.one();
            tracing::warn!(
                "the wall clock is far ahead of replicated time: a downtime counts for a day at most, and {} s are left out; if the cluster \
                 was not down for so long, check the clocks",
                cut.as_secs()
            );
        }
        Notice::DeclaredDown(origin, silent) => {
            counters.nodes_declared_down.one();
            tracing::warn!(
                "node {} is silent for {} s: boot {} is over",
                origin.node.0,
                silent.as_secs(),
                origin.boot.0
            );
        }
        Notice::DeclaredOut(origin, time) => {
            counters.nodes_declared_down.one();
            tracing::warn!(
                "node {} is out of service for {} s, and its log says why: boot {} is over",
                origin.node.0,
                time.as_secs(),
                origin.boot.0
            );
        }
        Notice::Voted(_, DigestVerdict::Agreed(_)) => counters.digests_agreed.one(),
        Notice::Voted(index, DigestVerdict::Minority { differing, .. }) => {
            counters.digests_differing.one();
            let nodes: Vec<_> = differing.iter().map(|node| node.0).collect();
            tracing::error!(
                "the states of nodes {nodes:?} differ from the majority's after entry {}",
                index.0
            );
        }
        Notice::Voted(index, DigestVerdict::Split) => {
            counters.digests_differing.one();
            tracing::error!("no majority agrees on the state after entry {}: report this", index.0);
        }
        Notice::LastCommandsLate => {
            tracing::warn!("not all last commands are committed: wills of closed clients may be published");
        }
        Notice::StreamEnded(StreamEnd::Broken) | Notice::Voted(_, DigestVerdict::Waiting) => {}
    }
}
