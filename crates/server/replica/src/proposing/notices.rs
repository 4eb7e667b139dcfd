//! Turns the notices of the `Member` state machine into log lines and counter updates.

use quartet_broker::DigestVerdict;
use quartet_replica_core::{Notice, Serving, StreamEnd};

use crate::counters::Counters;
use crate::view::View;

pub(super) fn log_serving(serving: Serving) {
    if serving.is_yes() {
        tracing::info!("serving clients");
    } else if matches!(serving, Serving::Sick(_)) {
        tracing::warn!("this node leaves service: {}", serving.reason());
    } else {
        tracing::info!("clients are not served now: {}", serving.reason());
    }
}

pub(super) fn record(notice: &Notice, counters: &Counters, view: &View) {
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
                "this node's clock is far ahead of the cluster's: a downtime counts for a day at most, and {} s are left out; if the cluster \
                 was not down for so long, check the clocks",
                cut.as_secs()
            );
        }
        Notice::DeclaredDown(origin, silent) => {
            counters.nodes_declared_down.one();
            tracing::warn!(
                "{} has not answered for {} s: it is declared down, and its clients count as disconnected",
                view.name_of(origin.node),
                silent.as_secs()
            );
        }
        Notice::DeclaredOut(origin, time) => {
            counters.nodes_declared_down.one();
            tracing::warn!(
                "{} has been out of service for {} s, and its log says why: it is declared down, and its clients count as disconnected",
                view.name_of(origin.node),
                time.as_secs()
            );
        }
        Notice::Voted(_, DigestVerdict::Agreed(_)) => counters.digests_agreed.one(),
        Notice::Voted(index, DigestVerdict::Minority { differing, .. }) => {
            counters.digests_differing.one();
            let nodes: Vec<_> = differing.iter().map(|node| view.name_of(*node)).collect();
            tracing::error!(
                "the state of {} differs from the majority's after entry {}",
                nodes.join(" and of "),
                index.0
            );
        }
        Notice::Voted(index, DigestVerdict::Split) => {
            counters.digests_differing.one();
            tracing::error!("no majority agrees on the state after entry {}: report this", index.0);
        }
        Notice::LastCommandsLate => {
            tracing::warn!(
                "the last packets of some disconnected clients were not committed in time, so their wills may be published"
            );
        }
        Notice::StreamEnded(StreamEnd::Broken) | Notice::Voted(_, DigestVerdict::Waiting) => {}
    }
}
