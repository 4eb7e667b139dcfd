//! Measures memory and disk of the nodes every second, and tells whether they grow.

use std::convert::Infallible;
use std::time::Duration;

use serde::Serialize;
use tokio::time::{MissedTickBehavior, interval};

use crate::brokers::Brokers;
use crate::history::{Footprint, History, Micros};
use crate::run_state::RunState;

/// Time between two measurements. Walking a data directory takes a fraction of a millisecond.
const INTERVAL: Duration = Duration::from_secs(1);

/// Records the memory and disk use of every node once a second. Never returns.
pub(crate) async fn take(run: &RunState, brokers: &dyn Brokers) -> Infallible {
    let mut ticks = interval(INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        for node in 0..run.addresses.len() {
            if let Some((memory, disk)) = brokers.footprint(node) {
                let at = run.now();
                run.history.lock().footprints.push(Footprint { at, node, memory, disk });
            }
        }
    }
}

/// How a node's memory or disk use changed between the second and the last quarter of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Growth {
    /// The median use in bytes during the second quarter of the run, at the worst node.
    pub(crate) before: u64,
    /// The median use in bytes during the last quarter of the run, at the same node as `before`.
    pub(crate) after: u64,
    /// Whether the use grew by at most 20 % plus 16 MiB. `None` if the run was too short to tell.
    pub(crate) flat: Option<bool>,
}

/// The growth in bytes that is tolerated on top of 20 %. It allows for a few more log files.
const TOLERANCE: u64 = 16 << 20;

/// The shortest run for which growth is assessed, in microseconds. In a shorter one, the Raft log may never have been purged.
const SHORTEST: Micros = 120_000_000;

/// Returns the growth of memory use and of disk use during the run. `None` without enough measurements.
pub(crate) fn growth(history: &History) -> Option<(Growth, Growth)> {
    let memory = worst(history, |footprint| footprint.memory)?;
    Some((memory, worst(history, |footprint| Some(footprint.disk))?))
}

fn worst(history: &History, of: impl Fn(&Footprint) -> Option<u64>) -> Option<Growth> {
    let (began, ended) = history.load?;
    let ended = ended.unwrap_or(Micros::MAX);
    let length = ended.saturating_sub(began);
    let quarter = |number: u64| (began + length / 4 * number)..(began + length / 4 * (number + 1));
    let nodes = history.footprints.iter().map(|footprint| footprint.node).max()? + 1;
    let growths = (0..nodes).filter_map(|node| {
        let median = |span: std::ops::Range<Micros>| {
            let own = history.footprints.iter().filter(|footprint| footprint.node == node);
            let mut values: Vec<u64> =
                own.filter(|footprint| span.contains(&footprint.at)).filter_map(&of).collect();
            values.sort_unstable();
            values.get(values.len() / 2).copied()
        };
        let (before, after) = (median(quarter(1))?, median(quarter(3))?);
        let flat = (length >= SHORTEST).then(|| after <= before + before / 5 + TOLERANCE);
        Some(Growth { before, after, flat })
    });
    growths.max_by_key(|growth| (growth.flat == Some(false), growth.after))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn history(seconds: u64, disk: impl Fn(u64) -> u64) -> History {
        let footprint = |at: u64| Footprint { at: at * 1_000_000, node: 0, memory: None, disk: disk(at) };
        let footprints = (0..seconds).map(footprint).collect();
        History { load: Some((0, Some(seconds * 1_000_000))), footprints, ..History::default() }
    }

    #[test]
    fn steady_growth_is_flagged_but_small_fluctuations_count_as_flat() {
        let flat = |seconds, disk: fn(u64) -> u64| {
            worst(&history(seconds, disk), |footprint| Some(footprint.disk)).and_then(|growth| growth.flat)
        };
        assert_eq!(flat(200, |second| (100 << 20) + (second % 10) * (1 << 20)), Some(true));
        assert_eq!(flat(200, |second| (100 << 20) + second * (1 << 20)), Some(false));
        assert_eq!(flat(100, |second| second << 20), None, "too short");
        assert!(worst(&history(200, |_| 0), |footprint| footprint.memory).is_none(), "not known");
    }
}
