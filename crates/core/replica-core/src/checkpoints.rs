//! Decides when to write a checkpoint (the state on disk), and how much of the log before the checkpoint to purge.
//!
//! A checkpoint is due after a number of log bytes rather than entries, because an entry may have one command or thousands. It is also due
//! after many sessions have changed, because one write batch holds them all in memory. The log before a checkpoint is purged except for its
//! newest part, from which a peer that was briefly away can catch up without a snapshot.
//!
//! A checkpoint is also due when a restart would take long to replay the log, because small entries can cause much work.
//!
//! A leader keeps more log for a follower that is catching up. Otherwise the entries after a snapshot would be purged before the snapshot
//! arrives, and the follower would need one snapshot after another for as long as the load lasts.

pub(crate) mod freed;

use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::time::Duration;

use quartet_broker::{LogIndex, mutant};

use crate::{Config, IDLE_TICK, Output, Report};
use freed::FreedRule;

/// How often to check whether a checkpoint is due while the log is growing.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// A checkpoint is due after this many changed rows. Its write batch then takes some tens of megabytes.
const MAX_CHANGED_ROWS: usize = 200_000;

/// A checkpoint is due when replaying the log after a restart would take this long. The actual replay can take longer, because more entries
/// are applied while the checkpoint is written.
const MAX_REPLAY_TIME: Duration = Duration::from_millis(1500);

/// The estimated time to read one log entry during a replay, in addition to the time to apply it.
const ENTRY_READ_TIME: Duration = Duration::from_micros(20);

/// The approximate time that a checkpoint needs for each backlog (on-disk queue) with new items. This time is added to [`MAX_REPLAY_TIME`],
/// so that expensive checkpoints are written less often.
const BACKLOG_WRITE_TIME: Duration = Duration::from_micros(4);

/// The log is retained by size but purged by index. To convert between the two, an entry's index is recorded once per this many bytes of
/// log.
const MARK_BYTES: u64 = 1 << 20;

/// The maximum bytes of extra log that are kept for a lagging follower. A follower that falls further behind cannot keep up with the load.
const KEPT_FOR_FOLLOWERS: u64 = 1 << 30;

/// No log is kept for a follower that has not answered for this long. The time allows for several heartbeats and a slow fsync.
const FOLLOWER_TIMEOUT: Duration = Duration::from_secs(2);

/// Tracks the applied entries, to decide when to write a checkpoint and how far to purge the log.
#[derive(Debug, Default)]
pub(crate) struct CheckpointRule {
    /// Bytes of log since the last checkpoint began.
    pub(crate) log_bytes: u64,
    /// Bytes of buffered queue items and messages that the next checkpoint writes.
    pub(crate) backlog_bytes: u64,
    /// The last entry that the slowest standby (a non-voting replica at a backup site) has. Later entries are kept even while it is
    /// unreachable: if it takes over, the messages that it lacks can be recovered from them.
    pub(crate) standby_reached: Option<LogIndex>,
    /// Rows that the next checkpoint writes or deletes.
    changed: usize,
    /// An estimate of how long a restart would take to replay the entries since the last checkpoint began.
    replay_time: Duration,
    is_replay_slow: bool,
    /// The cumulative size of the log in bytes, including the entries that have been purged since the node started.
    all_bytes: u64,
    /// The points up to which the log can be purged, one per [`MARK_BYTES`] of log. Each is (log index, total log bytes up to that entry),
    /// and is dropped once it is purged.
    marks: VecDeque<(u64, u64)>,
    /// The applied index at the previous check, to detect whether the log is growing.
    seen: LogIndex,
    freed: FreedRule,
}

impl CheckpointRule {
    pub(crate) fn applied(&mut self, index: LogIndex, bytes: u64, changed: usize) {
        self.log_bytes += bytes;
        self.all_bytes += bytes;
        self.changed = changed;
        if self.marks.back().is_none_or(|(_, last)| self.all_bytes - last >= MARK_BYTES) {
            self.marks.push_back((index.0, self.all_bytes));
        }
    }

    pub(crate) fn add_apply_time(&mut self, took: Duration, grown_backlogs: usize) {
        self.replay_time += took + ENTRY_READ_TIME;
        self.is_replay_slow = self.replay_time
            >= MAX_REPLAY_TIME + BACKLOG_WRITE_TIME * grown_backlogs.try_into().unwrap_or(u32::MAX);
    }

    /// Records the size of the log that was written before this process started, so that it can be purged too. See
    /// [`Input::EarlierLog`](crate::Input::EarlierLog).
    pub(crate) fn add_earlier(&mut self, earlier: &[(u64, u64)]) {
        let Some((_, all)) = earlier.last() else { return };
        self.all_bytes += all;
        self.marks.iter_mut().for_each(|(_, bytes)| *bytes += all);
        earlier.iter().for_each(|(index, bytes_after)| self.marks.push_front((*index, all - bytes_after)));
    }

    pub(crate) fn begun(&mut self) {
        (self.replay_time, self.is_replay_slow) = (Duration::ZERO, false);
        (self.log_bytes, self.backlog_bytes, self.changed) = (0, 0, 0);
        self.freed.begun();
    }

    /// Requests a checkpoint and a purge of the log if they are due. Returns the interval until the next check.
    pub(crate) fn check(
        &mut self,
        report: &Report,
        applied: LogIndex,
        config: &Config,
        outputs: &mut Vec<Output>,
    ) -> Duration {
        let has_freed =
            report.waiting.is_some_and(|(at, waiting)| self.freed.poll_due(at, waiting, report.checkpoint));
        if has_freed
            || self.is_replay_slow
            || self.log_bytes >= config.checkpoint_bytes
            || self.backlog_bytes >= config.backlog_bytes
            || self.changed >= MAX_CHANGED_ROWS
        {
            outputs.push(Output::Checkpoint);
        }
        let purges_early = mutant!(config.mutants, PurgeBeforeCheckpoint);
        let checkpoint = if purges_early { Some(applied) } else { report.checkpoint };
        let reached = slowest(report, self.standby_reached);
        let mut upto =
            checkpoint.and_then(|index| self.purge_to(index.0, config.log_kept, reached)).map(LogIndex);
        let erased = report.erase_until;
        if checkpoint >= Some(erased) && reached.is_none_or(|reached| reached >= erased) {
            upto = upto.max(Some(erased));
        }
        outputs.extend(upto.filter(|upto| report.purged < *upto).map(Output::Purge));
        if core::mem::replace(&mut self.seen, applied).0 + 1 < applied.0 { CHECK_INTERVAL } else { IDLE_TICK }
    }

    /// Returns the index up to which the log can be purged, or `None` if nothing more can be. `kept` bytes before the index `checkpoint`
    /// are kept. So are the entries after `reached`, the slowest follower's index, up to [`KEPT_FOR_FOLLOWERS`] bytes.
    fn purge_to(&mut self, checkpoint: u64, kept: u64, reached: Option<LogIndex>) -> Option<u64> {
        let reached = reached.map_or(u64::MAX, |reached| reached.0);
        if kept == 0 && checkpoint <= reached {
            self.marks.retain(|(index, _)| *index > checkpoint);
            return Some(checkpoint);
        }
        let (_, upto) = self.marks.iter().rfind(|(index, _)| *index <= checkpoint)?;
        let limit = upto.checked_sub(kept)?;
        let is_purgeable = |(index, bytes): &mut (u64, u64)| {
            *bytes <= limit && (*index <= reached || limit - *bytes >= KEPT_FOR_FOLLOWERS)
        };
        core::iter::from_fn(|| self.marks.pop_front_if(is_purgeable)).last().map(|(index, _)| index)
    }
}

/// Returns the last index of the slowest follower or standby that can still catch up from the log. Returns `None` if there is no such node,
/// or if disk space is too short to keep extra log.
fn slowest(report: &Report, standby: Option<LogIndex>) -> Option<LogIndex> {
    let answering = report.followers.iter().filter(|follower| follower.silent < FOLLOWER_TIMEOUT);
    let served =
        answering.map(|follower| follower.reached).chain(standby).filter(|reached| *reached >= report.purged);
    served.min().filter(|_| !report.is_short_of_disk)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::FollowerReport;

    #[test]
    fn log_written_before_a_restart_can_be_purged() {
        let mut rule = CheckpointRule::default();
        rule.applied(LogIndex(101), MARK_BYTES, 0);
        assert_eq!(rule.purge_to(101, 3 * MARK_BYTES, None), None);
        rule.add_earlier(&[(100, 0), (90, MARK_BYTES), (80, 2 * MARK_BYTES), (70, 3 * MARK_BYTES)]);
        assert_eq!(rule.purge_to(101, 3 * MARK_BYTES, None), Some(80));
    }

    #[test]
    fn purge_keeps_the_configured_bytes_before_the_checkpoint() {
        let mut marks = CheckpointRule::default();
        for index in 1..=100 {
            marks.applied(LogIndex(index), MARK_BYTES, 0);
        }
        assert_eq!(marks.purge_to(50, 10 * MARK_BYTES, None), Some(40));
        assert_eq!(marks.purge_to(50, 10 * MARK_BYTES, None), None, "the log is already purged that far");
        assert_eq!(marks.purge_to(60, 100 * MARK_BYTES, None), None, "less was applied than is to be kept");
        assert_eq!(marks.purge_to(100, 10 * MARK_BYTES, None), Some(90));
        for index in 101..=1000 {
            marks.applied(LogIndex(index), MARK_BYTES / 100, 0);
        }
        assert!(marks.marks.len() < 30, "small entries share a mark");
        assert_eq!(marks.purge_to(500, 0, None), Some(500), "nothing is to be kept");
    }

    #[test]
    fn log_is_kept_for_a_lagging_follower_up_to_a_limit() {
        for kept in [0, 10] {
            let mut marks = CheckpointRule::default();
            for index in 1..=2000 {
                marks.applied(LogIndex(index), MARK_BYTES, 0);
            }
            let mut purge =
                |checkpoint, reached| marks.purge_to(checkpoint, kept * MARK_BYTES, Some(LogIndex(reached)));
            assert_eq!(purge(500, 20), Some(20));
            assert_eq!(purge(1000, 20), None);
            assert_eq!(purge(1000, 300), Some(300), "it catches up");
            assert_eq!(purge(1500, 300), Some(1500 - kept - 1024), "it is too slow");
            assert_eq!(purge(1500, 1600), Some(1500 - kept));
        }
    }

    #[test]
    fn log_is_kept_only_for_responsive_followers_that_need_no_snapshot() {
        let follower = |(reached, silent)| FollowerReport { reached: LogIndex(reached), silent };
        let followers =
            [(9, Duration::ZERO), (10, FOLLOWER_TIMEOUT), (30, Duration::ZERO), (40, Duration::ZERO)];
        let mut report =
            Report { purged: LogIndex(10), followers: followers.map(follower).into(), ..Report::default() };
        assert_eq!(slowest(&report, None), Some(LogIndex(30)));
        report.is_short_of_disk = true;
        assert_eq!(slowest(&report, None), None);
    }
}
