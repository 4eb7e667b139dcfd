//! Carries records to a target that takes them in batches. [`Batches`] decides each step.

use std::convert::Infallible;
use std::time::Duration;

use futures::FutureExt;
use quartet_broker::SEARCH_WINDOW;
use quartet_link::error::ContentError;
use quartet_link::{
    Answer, BatchHistory, BatchStep, Batches, Disposition, Hint, Part, Record, Refusal, Rejection,
    SessionEvent, Shape,
};
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};

use crate::error::Failure;
use crate::intake::Intake;
use crate::timeouts::{WRITE_TIMEOUT, within};
use crate::{LinkProgress, LinkSession, Runner, losses, relay};

/// The least time between small batches. Each costs the target a commit.
const BATCH_INTERVAL: Duration = Duration::from_millis(5);

/// A batch ends with the record that reaches this size: a quarter of the session's window, and quick to send.
const BATCH_BYTES: usize = 4 << 20;

/// A batch also ends when transforming its content has taken this long: other links share the thread.
const BATCH_WORK: Duration = Duration::from_millis(100);

/// How long a suspect waits for a later record.
pub(crate) const DOUBT: Duration = Duration::from_secs(1);

/// A link says that it waits when its target has not answered for this long.
const LATE: Duration = Duration::from_secs(5);

/// A server that a record has brought down may need this time to come back.
const RESTART: Duration = Duration::from_secs(5);

/// A connected target.
pub(crate) trait BatchTarget: Send {
    /// The position that the target has stored for this stream, if it stores one.
    fn position(&self) -> Option<u64>;

    /// Whether the target forgets its stored position when the link is idle for long.
    fn may_forget(&self) -> bool {
        false
    }

    /// Writes the first records without a commit. A target without transactions has them for good.
    async fn stage(&mut self, records: &[Record]) -> Result<Answer, Failure>;

    /// Connects again after a failure of [`stage`](Self::stage). If that works, a record may have been the cause.
    async fn reopen(&mut self) -> Result<(), Failure>;

    /// Rolls back what is staged.
    async fn undo(&mut self) -> Result<(), Failure>;

    /// Commits what is staged, the position, and a note for each refused record.
    async fn commit(&mut self, until: u64, refused: &[(Record, Refusal)]) -> Result<(), Failure>;
}

/// What the first records of a batch become.
pub(crate) struct Shaped<T> {
    /// The disposition of each record: `Written` until the target says otherwise.
    pub(crate) dispositions: Vec<Disposition>,
    /// The parts of those that have any, with the record's place in the batch.
    pub(crate) parts: Vec<(usize, Vec<T>)>,
}

impl<T> Shaped<T> {
    pub(crate) fn new(
        shape: &Shape,
        records: &[Record],
        mut make: impl FnMut(&Part<'_>) -> Result<(T, usize), ContentError>,
    ) -> Self {
        Self::of_records(records, |record| shape.apply(record, &mut make))
    }

    pub(crate) fn of_records(
        records: &[Record],
        mut make: impl FnMut(&Record) -> Result<(Vec<T>, usize), ContentError>,
    ) -> Self {
        let (mut shaped, mut bytes, began) =
            (Self { dispositions: Vec::new(), parts: Vec::new() }, 0, Instant::now());
        for (place, record) in records.iter().enumerate() {
            shaped.dispositions.push(match make(record) {
                Err(why) => Disposition::Unreadable(why),
                Ok((parts, _)) if parts.is_empty() => Disposition::Filtered,
                Ok((parts, size)) => {
                    bytes += size;
                    shaped.parts.push((place, parts));
                    Disposition::Written
                }
            });
            if bytes >= BATCH_BYTES || began.elapsed() > BATCH_WORK {
                break;
            }
        }
        shaped
    }
}

/// Runs until something fails.
pub(crate) async fn carry(
    runner: &Runner,
    session: &mut dyn LinkSession,
    mut target: impl BatchTarget,
    history: &mut BatchHistory,
) -> Result<Infallible, Failure> {
    losses::compare_positions(runner, session, &mut target).await?;
    loop {
        let (view, window) = (session.view()?, runner.window(session, history.has_suspects())?);
        session.take(window).await?;
        if view.queued == 0 && view.last_position <= target.position().unwrap_or(0).max(view.position()) {
            runner.progress.carried(0);
        }
        // Only now can no earlier runner add a mark.
        let batches = Batches::new(
            target.position(),
            session.view()?.link.marks,
            std::mem::take(history),
            runner.plan.batch.into(),
        );
        let mut carrier = Carrier {
            runner,
            intake: Intake::new(runner, session),
            session,
            target: &mut target,
            batches,
            is_broken: false,
        };
        let ended = carrier.run(window == SEARCH_WINDOW).await;
        carrier.session.acknowledge(carrier.batches.take_acks());
        *history = carrier.batches.into_history();
        ended?;
    }
}

/// Takes the steps of one window.
struct Carrier<'a, T> {
    runner: &'a Runner,
    session: &'a mut dyn LinkSession,
    intake: Intake<'a>,
    target: &'a mut T,
    batches: Batches,
    /// The target has failed, and is not open again yet.
    is_broken: bool,
}

impl<T: BatchTarget> Carrier<'_, T> {
    /// A window that `is_wide` ends with its search, since it takes much memory.
    async fn run(&mut self, is_wide: bool) -> Result<(), Failure> {
        let (progress, mut began, mut was_full) = (&*self.runner.progress, Instant::now(), false);
        loop {
            let step = self.batches.next_step();
            self.session.acknowledge(self.batches.take_acks());
            match step {
                BatchStep::Stage(records) => {
                    (began, was_full) =
                        (Instant::now(), records.len() == usize::from(self.runner.plan.batch));
                    self.stage(&records).await?;
                }
                BatchStep::Undo if self.is_broken => {}
                BatchStep::Undo => watched(progress, self.target.undo()).await?,
                BatchStep::DeadLetter(records) => {
                    relay::dead_letter(self.session, progress, &records).await?;
                    self.batches.dead_letter();
                }
                BatchStep::Commit { until, refused } => {
                    if self.commit(until, &refused).await? > 0 && is_wide && self.batches.is_calm() {
                        return Ok(());
                    }
                    match !was_full && self.batches.is_empty() {
                        true => sleep_until(began + BATCH_INTERVAL).await,
                        false => tokio::task::yield_now().await,
                    }
                    if self.batches.bytes() < 2 * BATCH_BYTES {
                        let events = self.session.receive().now_or_never().transpose()?;
                        self.take_in(events.unwrap_or_default()).await?;
                    }
                }
                BatchStep::Postpone(pause, why) => {
                    progress.failed(&format!("{}: {why}", self.runner.plan.url.host_list()));
                    self.is_broken = true;
                    sleep(pause).await;
                }
                BatchStep::Wait => {
                    let events = self.intake.receive(self.session).await?;
                    self.take_in(events).await?;
                }
                BatchStep::Doubt => match timeout(DOUBT, self.session.receive()).await {
                    Ok(events) => self.take_in(events?).await?,
                    Err(_) => self.batches.no_later_message(),
                },
                BatchStep::Fail(stall) => return Err(Failure::Stalled { stall, wait: self.batches.wait() }),
            }
        }
    }

    /// Takes these events, and for `--linger` those that follow.
    async fn take_in(&mut self, mut events: Vec<SessionEvent>) -> Result<(), Failure> {
        let (linger, began) = (self.runner.plan.linger, Instant::now());
        loop {
            self.intake
                .records(self.session, events)
                .await?
                .into_iter()
                .for_each(|record| self.batches.push(record));
            if began.elapsed() >= linger || !self.batches.could_fill(BATCH_BYTES) {
                return Ok(());
            }
            events = timeout_at(began + linger, self.session.receive()).await.unwrap_or(Ok(Vec::new()))?;
        }
    }

    /// Whatever the failure, a record may be its cause.
    async fn stage(&mut self, records: &[Record]) -> Result<(), Failure> {
        if let Some(pause) = Some(self.batches.pause()).filter(|pause| !pause.is_zero()) {
            let why =
                (pause >= LATE).then(|| format!("the target has asked for a wait of {} s", pause.as_secs()));
            self.runner.progress.stalled(why.as_deref());
            sleep(pause).await;
            self.runner.progress.stalled(None);
        }
        self.repair().await?;
        let began = Instant::now();
        let answer =
            watched(&self.runner.progress, self.target.stage(records)).await.unwrap_or_else(|failure| {
                self.is_broken = true;
                let rejection = match failure.says_later() {
                    true => Rejection::later(failure.to_string()),
                    false => Rejection::new(Hint::Busy(Duration::ZERO), failure.to_string()),
                };
                Answer::Whole(records.len(), rejection)
            });
        if matches!(answer, Answer::Partly) {
            self.runner.progress.carried(0);
        }
        self.runner.progress.note_odd_metric(records);
        self.batches.set_time(self.runner.progress.age());
        self.batches.staged(answer, began.elapsed());
        Ok(())
    }

    /// Returns how many records the target has got.
    async fn commit(&mut self, until: u64, refused: &[(Record, Refusal)]) -> Result<u64, Failure> {
        self.repair().await?;
        watched(&self.runner.progress, self.target.commit(until, refused)).await?;
        let (written, filtered) = self.batches.committed();
        self.runner.progress.carried(written);
        self.runner.progress.filtered(filtered);
        self.session.acknowledge(self.batches.take_acks());
        Ok(written)
    }

    async fn repair(&mut self) -> Result<(), Failure> {
        if !std::mem::take(&mut self.is_broken) {
            return Ok(());
        }
        let (position, began) = (self.target.position(), Instant::now());
        self.session.view()?;
        while let Err(failure) = self.target.reopen().await {
            if began.elapsed() > RESTART {
                return Err(failure);
            }
            sleep(RESTART / 20).await;
        }
        self.runner.progress.stalled(None);
        match self.target.position() == position {
            true => Ok(()),
            false => Err(Failure::PositionChanged),
        }
    }
}

/// Bounds a wait for the target, and says so while it lasts long.
async fn watched<T>(
    progress: &LinkProgress,
    work: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    let mut work = std::pin::pin!(within(WRITE_TIMEOUT, work));
    if let Ok(done) = timeout(LATE, &mut work).await {
        return done;
    }
    progress.stalled(Some(&format!(
        "the target has not answered for {} s; the link waits up to {} s",
        LATE.as_secs(),
        WRITE_TIMEOUT.as_secs()
    )));
    work.await.inspect(|_| progress.stalled(None))
}
