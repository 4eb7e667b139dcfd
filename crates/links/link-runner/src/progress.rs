//! The state, counters and last error of a running link, for operators. They are not replicated.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use parking_lot::Mutex;
use quartet_broker::side_queue_name;
use quartet_link::kafka::OffsetRange;
use quartet_link::{Record, one_line};

use crate::http::Handovers;

/// The reported message rate is averaged over roughly this period.
const RATE_SPAN: Duration = Duration::from_secs(10);
/// A lasting failure and further dead letters are logged at most once per this interval.
const LOG_INTERVAL: Duration = Duration::from_secs(60);

/// The state of a runner, the task that runs a link.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum RunnerState {
    /// The runner makes its first attempt.
    #[default]
    Connecting,
    /// The runner carries messages, or waits for some.
    Running,
    /// The runner's last attempt has failed, and it tries again.
    Failing,
}

/// The state and the counts of a runner.
#[derive(Clone, Debug, Default)]
pub struct ProgressReport {
    /// The runner's state.
    pub state: RunnerState,
    /// The number of messages delivered.
    pub carried: u64,
    /// The number of messages that the link's definition has filtered out.
    pub filtered: u64,
    /// The number of messages that were refused.
    pub refused: u64,
    /// The number of failed attempts to run the link.
    pub failures: u64,
    /// Messages delivered per second, averaged over about `RATE_SPAN`.
    pub rate: f64,
    /// The last failure or refusal, and its time.
    pub last_error: Option<(String, Instant)>,
    /// For a link from Kafka: the known records that are not published yet.
    pub lag: SourceLag,
    /// For a link to another broker: what that has granted.
    pub terms: Option<String>,
    /// Where that gives messages less than the link's definition asks for.
    pub shortfall: Option<String>,
}

/// The records that a link from Kafka has not published yet.
#[derive(Clone, Debug, Default)]
pub struct SourceLag {
    /// The number of unpublished records.
    pub records: u64,
    /// The approximate timestamp of the oldest unpublished record.
    pub oldest: Option<SystemTime>,
    /// The unpublished offsets of the partition that is failing, or else furthest behind.
    pub stands_at: Option<OffsetRange>,
}

/// Collects a [`ProgressReport`], and writes the link's log lines.
#[derive(Debug)]
pub struct LinkProgress {
    link: String,
    began: Instant,
    tally: Mutex<Tally>,
    /// For a side queue: the progress of its link, which counts the side queue's messages too.
    whole: Option<Arc<Self>>,
    handovers: Handovers,
}

#[derive(Debug, Default)]
struct Tally {
    report: ProgressReport,
    /// Messages carried in each of the last seconds.
    seconds: VecDeque<(Instant, u64)>,
    logged_at: Option<Instant>,
    /// Whether delivery is blocked although the current attempt has not failed.
    is_stalled: bool,
    /// Whether the last write or connection has failed, and nothing was delivered since.
    has_failed_last: bool,
}

impl LinkProgress {
    /// Creates empty counters for a new runner of the link named `link`.
    #[must_use]
    pub fn new(link: &str) -> Self {
        Self {
            link: link.to_owned(),
            began: Instant::now(),
            tally: Mutex::default(),
            whole: None,
            handovers: Handovers::default(),
        }
    }

    /// Creates the counters for the runner of this link's side queue for `tenant`.
    #[must_use]
    pub fn of_side_queue(self: &Arc<Self>, tenant: &str) -> Self {
        Self { whole: Some(Arc::clone(self)), ..Self::new(&side_queue_name(&self.link, tenant)) }
    }

    /// Whether the runner has a side queue of the link, and not the link's own queue.
    pub(crate) fn is_side_queue(&self) -> bool {
        self.whole.is_some()
    }

    /// The requests that the link has left to its side queues. They are kept here, since only this joins their runners.
    pub(crate) fn handovers(&self) -> &Handovers {
        &self.whole.as_deref().unwrap_or(self).handovers
    }

    fn count(&self, change: impl Fn(&mut Tally)) {
        std::iter::once(self)
            .chain(self.whole.as_deref())
            .for_each(|progress| change(&mut progress.tally.lock()));
    }

    /// For a side queue: how many messages its link has carried beside those of this runner.
    pub(crate) fn carried_for_others(&self) -> u64 {
        let carried = |progress: &Self| progress.tally.lock().report.carried;
        self.whole.as_deref().map_or(0, |whole| carried(whole).saturating_sub(carried(self)))
    }

    /// The time since the runner began.
    pub(crate) fn age(&self) -> Duration {
        self.began.elapsed()
    }

    /// The report as of now.
    #[must_use]
    pub fn report(&self) -> ProgressReport {
        let tally = self.tally.lock();
        let mut recent = tally.seconds.iter().filter(|(at, _)| at.elapsed() < RATE_SPAN).peekable();
        let span = recent.peek().map_or(1.0, |(at, _)| at.elapsed().as_secs_f64().max(1.0));
        ProgressReport {
            state: if tally.is_stalled { RunnerState::Failing } else { tally.report.state },
            rate: recent.map(|(_, count)| count).sum::<u64>() as f64 / span,
            ..tally.report.clone()
        }
    }

    pub(crate) fn has_failed_last(&self) -> bool {
        self.tally.lock().has_failed_last
    }

    /// Records whether the target has answered a write.
    pub(crate) fn note_write(&self, is_answered: bool) {
        self.tally.lock().has_failed_last = !is_answered;
    }

    /// Counts `count` delivered messages, and sets the state to `Running`.
    pub(crate) fn carried(&self, count: u64) {
        if count > 0 {
            self.note_write(true);
        }
        if std::mem::replace(&mut self.tally.lock().report.state, RunnerState::Running)
            != RunnerState::Running
        {
            tracing::info!(link = self.link, "link runs");
        }
        self.count(|tally| {
            tally.report.carried += count;
            tally.seconds.retain(|(at, _)| at.elapsed() < RATE_SPAN);
            match tally.seconds.back_mut() {
                Some((at, sum)) if at.elapsed().as_secs() == 0 => *sum += count,
                _ => tally.seconds.push_back((Instant::now(), count)),
            }
        });
    }

    pub(crate) fn lags(&self, lag: SourceLag) {
        self.tally.lock().report.lag = lag;
    }

    pub(crate) fn note_terms(&self, terms: String, shortfall: Option<String>) {
        let report = &mut self.tally.lock().report;
        let shortfall = shortfall.as_deref().map(one_line);
        if let Some(error) = shortfall.as_ref().filter(|_| shortfall != report.shortfall) {
            tracing::warn!(link = self.link, error, "link continues");
        }
        (report.terms, report.shortfall) = (Some(terms), shortfall);
    }

    pub(crate) fn filtered(&self, count: u64) {
        self.count(|tally| tally.report.filtered += count);
    }

    /// Reports why delivery is blocked although the current attempt continues. `None` clears that state.
    pub(crate) fn stalled(&self, why: Option<&str>) {
        let mut tally = self.tally.lock();
        let is_new = !std::mem::replace(&mut tally.is_stalled, why.is_some());
        if let Some(error) = why.and_then(|why| tally.note(why, is_new)) {
            tracing::warn!(link = self.link, error, "link makes no progress");
        }
    }

    /// Counts a refused message, and stores `why` as the last error.
    pub(crate) fn refused(&self, why: &str) {
        self.count(|tally| tally.report.refused += 1);
        let mut tally = self.tally.lock();
        let is_first = tally.report.refused == 1;
        if let Some(error) = tally.note(&format!("a message was refused: {why}"), is_first) {
            tracing::warn!(link = self.link, error, "link continues");
        }
    }

    /// Reports the first Sparkplug metric with a problem among these records as the last error, because not every target has a field for
    /// the problem.
    pub(crate) fn note_odd_metric(&self, records: &[Record]) {
        if let Some(problem) = records.iter().find_map(|record| record.context.as_ref()?.problem.get())
            && let Some(error) = self.tally.lock().note(problem, false)
        {
            tracing::warn!(link = self.link, error, "link continues");
        }
    }

    /// Logs a problem at the target that does not stop the link, and stores it as the last error.
    pub(crate) fn warn(&self, what: &str) {
        if let Some(error) = self.tally.lock().note(what, true) {
            tracing::warn!(link = self.link, error, "link continues");
        }
    }

    /// Counts a failed attempt, and sets the state to `Failing`.
    pub fn failed(&self, why: &str) {
        self.count(|tally| tally.report.failures += 1);
        let mut tally = self.tally.lock();
        tally.is_stalled = false;
        tally.has_failed_last = true;
        let is_new = std::mem::replace(&mut tally.report.state, RunnerState::Failing) != RunnerState::Failing
            || tally.report.last_error.as_ref().is_none_or(|(last, _)| *last != one_line(why));
        if let Some(error) = tally.note(why, is_new) {
            tracing::warn!(link = self.link, error, "link fails and tries again");
        }
    }
}

impl Tally {
    /// Stores the last error. Returns it if it should be logged: if it is new, or if `LOG_INTERVAL` has passed.
    fn note(&mut self, error: &str, is_new: bool) -> Option<String> {
        let (error, now) = (one_line(error), Instant::now());
        self.report.last_error = Some((error.clone(), now));
        (is_new || self.logged_at.is_none_or(|at| now - at >= LOG_INTERVAL)).then(|| {
            self.logged_at = Some(now);
            error
        })
    }
}
