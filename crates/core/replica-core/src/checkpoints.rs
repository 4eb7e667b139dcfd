//! When a checkpoint is due, and how far the log is purged behind it.
//!
//! A checkpoint is due after some bytes of log, not after some entries, since an entry has one command or thousands. It is also due after
//! many changed sessions, since one batch holds them all in memory. The log behind a checkpoint is purged, except for the last bytes: a
//! peer that was away for a short time catches up from them and needs no snapshot.
//!
//! A checkpoint is due too when a start would need long to repeat the entries since the last one: few bytes can be much work.
//!
//! A leader keeps more for a follower that is catching up. Otherwise the log behind a snapshot would be gone when the snapshot has
//! arrived, and the follower would need one after the other for as long as the load lasts.

pub(crate) mod freed;

use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::time::Duration;

use quartet_broker::{LogIndex, mutant};

use crate::{Config, IDLE_TICK, Output, Report};
use freed::FreedRule;

/// The interval of checks while the log grows.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// A checkpoint is due after this many changed rows: the batch then has some tens of megabytes.
const CHANGED: usize = 200_000;

/// A checkpoint is due when a start would repeat so much work. More is applied while it is written.
const WORK: Duration = Duration::from_millis(1500);

/// What a start needs to read one entry, beside applying it.
const WORK_OF_ENTRY: Duration = Duration::from_micros(20);

/// Each backlog that has grown allows so much more work, since the checkpoint takes about as long to write it.
const WORK_OF_BACKLOG: Duration = Duration::from_micros(4);

/// Bytes of log between two marks.
const GRAIN: u64 = 1 << 20;

/// Bytes of log that are kept for a follower, beyond those that are always kept. One that falls further behind is slower than the load.
const KEPT_FOR_FOLLOWERS: u64 = 1 << 30;

/// No log is kept for a follower that is silent for this long: several heartbeats, and a slow sync.
const SILENCE: Duration = Duration::from_secs(2);

/// Follows the applied entries.
#[derive(Debug, Default)]
pub(crate) struct CheckpointRule {
    /// Bytes of log since the last checkpoint began.
    pub(crate) log_bytes: u64,
    /// Bytes of backlogs that the next checkpoint writes.
    pub(crate) backlog_bytes: u64,
    /// The log is also kept for a standby that is silent. If it takes over, the messages that it lacks are found there.
    pub(crate) standby_reached: Option<LogIndex>,
    /// Rows that the next checkpoint writes or deletes.
    changed: usize,
    /// The time that applying has taken since the last checkpoint began.
    work: Duration,
    is_much_work: bool,
    /// Bytes of log since the first mark.
    all_bytes: u64,
    /// Entries and the bytes up to their ends, one for each [`GRAIN`]. Those of purged entries are dropped.
    marks: VecDeque<(u64, u64)>,
    /// The last entry at the last check.
    seen: LogIndex,
    freed: FreedRule,
}

impl CheckpointRule {
    pub(crate) fn applied(&mut self, index: LogIndex, bytes: u64, changed: usize) {
        self.log_bytes += bytes;
        self.all_bytes += bytes;
        self.changed = changed;
        if self.marks.back().is_none_or(|(_, last)| self.all_bytes - last >= GRAIN) {
            self.marks.push_back((index.0, self.all_bytes));
        }
    }

    pub(crate) fn worked(&mut self, took: Duration, grown_backlogs: usize) {
        self.work += took + WORK_OF_ENTRY;
        self.is_much_work =
            self.work >= WORK + WORK_OF_BACKLOG * grown_backlogs.try_into().unwrap_or(u32::MAX);
    }

    /// See [`Input::EarlierLog`](crate::Input::EarlierLog).
    pub(crate) fn add_earlier(&mut self, earlier: &[(u64, u64)]) {
        let Some((_, all)) = earlier.last() else { return };
        self.all_bytes += all;
        self.marks.iter_mut().for_each(|(_, bytes)| *bytes += all);
        earlier.iter().for_each(|(index, behind)| self.marks.push_front((*index, all - behind)));
    }

    pub(crate) fn begun(&mut self) {
        (self.work, self.is_much_work) = (Duration::ZERO, false);
        (self.log_bytes, self.backlog_bytes, self.changed) = (0, 0, 0);
        self.freed.begun();
    }

    /// Returns the interval until the next check.
    pub(crate) fn check(
        &mut self,
        report: &Report,
        applied: LogIndex,
        config: &Config,
        outputs: &mut Vec<Output>,
    ) -> Duration {
        let has_freed =
            report.waiting.is_some_and(|(at, waiting)| self.freed.look(at, waiting, report.checkpoint));
        if has_freed
            || self.is_much_work
            || self.log_bytes >= config.checkpoint_bytes
            || self.backlog_bytes >= config.backlog_bytes
            || self.changed >= CHANGED
        {
            outputs.push(Output::Checkpoint);
        }
        let is_hasty = mutant!(config.mutants, PurgeBeforeCheckpoint);
        let checkpoint = if is_hasty { Some(applied) } else { report.checkpoint };
        let upto = checkpoint
            .and_then(|index| self.purge_to(index.0, config.log_kept, slowest(report, self.standby_reached)))
            .map(LogIndex);
        outputs.extend(upto.filter(|upto| report.purged < *upto).map(Output::Purge));
        if core::mem::replace(&mut self.seen, applied).0 + 1 < applied.0 { CHECK_INTERVAL } else { IDLE_TICK }
    }

    /// The entry up to which the log can be purged if `kept` bytes behind entry `checkpoint` are to stay. The entries after `reached`
    /// stay too, within bounds.
    fn purge_to(&mut self, checkpoint: u64, kept: u64, reached: Option<LogIndex>) -> Option<u64> {
        let reached = reached.map_or(u64::MAX, |reached| reached.0);
        if kept == 0 && checkpoint <= reached {
            self.marks.retain(|(index, _)| *index > checkpoint);
            return Some(checkpoint);
        }
        let (_, upto) = self.marks.iter().rfind(|(index, _)| *index <= checkpoint)?;
        let limit = upto.checked_sub(kept)?;
        let may_go = |(index, bytes): &mut (u64, u64)| {
            *bytes <= limit && (*index <= reached || limit - *bytes >= KEPT_FOR_FOLLOWERS)
        };
        core::iter::from_fn(|| self.marks.pop_front_if(may_go)).last().map(|(index, _)| index)
    }
}

/// How far the slowest follower is that the log can still serve. Disk that is short is not spent on it.
fn slowest(report: &Report, standby: Option<LogIndex>) -> Option<LogIndex> {
    let answering = report.followers.iter().filter(|follower| follower.silent < SILENCE);
    let served =
        answering.map(|follower| follower.reached).chain(standby).filter(|reached| *reached >= report.purged);
    served.min().filter(|_| !report.is_short_of_disk)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_log_of_earlier_starts_counts() {
        let mut rule = CheckpointRule::default();
        rule.applied(LogIndex(101), GRAIN, 0);
        assert_eq!(rule.purge_to(101, 3 * GRAIN, None), None);
        rule.add_earlier(&[(100, 0), (90, GRAIN), (80, 2 * GRAIN), (70, 3 * GRAIN)]);
        assert_eq!(rule.purge_to(101, 3 * GRAIN, None), Some(80));
    }
    use crate::FollowerReport;

    #[test]
    fn the_log_behind_the_checkpoint_keeps_the_wanted_bytes() {
        let mut marks = CheckpointRule::default();
        for index in 1..=100 {
            marks.applied(LogIndex(index), GRAIN, 0);
        }
        assert_eq!(marks.purge_to(50, 10 * GRAIN, None), Some(40));
        assert_eq!(marks.purge_to(50, 10 * GRAIN, None), None, "that far it was purged before");
        assert_eq!(marks.purge_to(60, 100 * GRAIN, None), None, "less was applied than is to be kept");
        assert_eq!(marks.purge_to(100, 10 * GRAIN, None), Some(90));
        for index in 101..=1000 {
            marks.applied(LogIndex(index), GRAIN / 100, 0);
        }
        assert!(marks.marks.len() < 30, "small entries share a mark");
        assert_eq!(marks.purge_to(500, 0, None), Some(500), "nothing is to be kept");
    }

    #[test]
    fn the_log_stays_for_a_follower_up_to_a_bound() {
        for kept in [0, 10] {
            let mut marks = CheckpointRule::default();
            for index in 1..=2000 {
                marks.applied(LogIndex(index), GRAIN, 0);
            }
            let mut purge =
                |checkpoint, reached| marks.purge_to(checkpoint, kept * GRAIN, Some(LogIndex(reached)));
            assert_eq!(purge(500, 20), Some(20));
            assert_eq!(purge(1000, 20), None);
            assert_eq!(purge(1000, 300), Some(300), "it catches up");
            assert_eq!(purge(1500, 300), Some(1500 - kept - 1024), "it is too slow");
            assert_eq!(purge(1500, 1600), Some(1500 - kept));
        }
    }

    #[test]
    fn only_a_follower_that_answers_and_can_use_the_log_keeps_it() {
        let follower = |(reached, silent)| FollowerReport { reached: LogIndex(reached), silent };
        let followers = [(9, Duration::ZERO), (10, SILENCE), (30, Duration::ZERO), (40, Duration::ZERO)];
        let mut report =
            Report { purged: LogIndex(10), followers: followers.map(follower).into(), ..Report::default() };
        assert_eq!(slowest(&report, None), Some(LogIndex(30)));
        report.is_short_of_disk = true;
        assert_eq!(slowest(&report, None), None);
    }
}
