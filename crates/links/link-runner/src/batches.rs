//! Carries records to a target that takes them in batches. [`Batches`] decides each step.

use std::convert::Infallible;
use std::time::Duration;

use futures::FutureExt;
use quartet_link::{
    Answer, BatchHistory, BatchStep, Batches, Fate, Part, Record, Refusal, SessionEvent, Shape,
};
use tokio::time::{Instant, sleep_until, timeout};

use crate::failure::{Failure, WRITE_TIMEOUT, within};
use crate::{LinkProgress, LinkSession, Runner, relay};

/// The least time between small batches. Each costs the target a commit.
const BATCH_INTERVAL: Duration = Duration::from_millis(5);

/// A batch ends with the record that reaches this size: a quarter of the session's window, and quick to send.
const BATCH_BYTES: usize = 4 << 20;

/// It also ends when its content has taken this long: other links share the thread.
const BATCH_WORK: Duration = Duration::from_millis(100);

/// How long a suspect waits for a later record.
pub(crate) const DOUBT: Duration = Duration::from_secs(1);

/// A link says that it waits when its target has not answered for this long.
const LATE: Duration = Duration::from_secs(5);

/// A connected target.
pub(crate) trait BatchTarget {
    /// The position that it has stored for this stream, if it stores one.
    fn position(&self) -> Option<u64>;

    /// Whether it forgets that position when the link is idle for long.
    fn may_forget(&self) -> bool {
        false
    }

    /// Writes the first records without a commit. A target without transactions has them for good.
    async fn stage(&mut self, records: &[Record]) -> Result<Answer, Failure>;

    /// Rolls back what is staged.
    async fn undo(&mut self) -> Result<(), Failure>;

    /// Commits what is staged, the position, and a note for each refused record.
    async fn commit(&mut self, until: u64, refused: &[(Record, Refusal)]) -> Result<(), Failure>;
}

/// What the first records of a batch become.
pub(crate) struct Shaped<T> {
    /// One for each of them. It is `Written` until the target says otherwise.
    pub(crate) fates: Vec<Fate>,
    /// The parts of those that have any, with the record's place in the batch.
    pub(crate) parts: Vec<(usize, Vec<T>)>,
}

impl<T> Shaped<T> {
    pub(crate) fn new(
        shape: &Shape,
        records: &[Record],
        mut make: impl FnMut(&Part<'_>) -> Result<(T, usize), String>,
    ) -> Self {
        Self::of_records(records, |record| shape.apply(record, &mut make))
    }

    pub(crate) fn of_records(
        records: &[Record],
        mut make: impl FnMut(&Record) -> Result<(Vec<T>, usize), String>,
    ) -> Self {
        let (mut shaped, mut bytes, began) =
            (Self { fates: Vec::new(), parts: Vec::new() }, 0, Instant::now());
        for (place, record) in records.iter().enumerate() {
            shaped.fates.push(match make(record) {
                Err(why) => Fate::Unreadable(why),
                Ok((parts, _)) if parts.is_empty() => Fate::Filtered,
                Ok((parts, size)) => {
                    bytes += size;
                    shaped.parts.push((place, parts));
                    Fate::Written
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
    target: impl BatchTarget,
    history: &mut BatchHistory,
) -> Result<Infallible, Failure> {
    let (view, progress) = (session.view()?, &runner.progress);
    match target.position() {
        Some(stored) if stored > view.last_position => {
            return Err(format!(
                "it has position {stored} for {}, and the link has reached only {}; correct the position there",
                runner.stream, view.last_position
            ).into());
        }
        Some(stored) if stored + 1 < view.first_open && (stored > 0 || !target.may_forget()) => progress.warn(&format!(
            "the target does not have positions {} to {}, which were written before: it is another one, or has lost data",
            stored + 1, view.first_open - 1
        )),
        _ => {}
    }
    session.take(runner.plan.window()).await?;
    if view.queued == 0 && view.last_position <= target.position().unwrap_or(0).max(view.position()) {
        progress.carried(0);
    }
    // Only now can no earlier runner add a mark.
    let marks = session.view()?.link.marks;
    let mut batches =
        Batches::new(target.position(), marks, std::mem::take(history), runner.plan.batch.into());
    let failure = run(runner, session, target, &mut batches).await;
    session.acknowledge(batches.take_acks());
    *history = batches.into_history();
    failure
}

async fn run(
    runner: &Runner,
    session: &mut dyn LinkSession,
    mut target: impl BatchTarget,
    batches: &mut Batches,
) -> Result<Infallible, Failure> {
    let (progress, mut began, mut was_full) = (&*runner.progress, Instant::now(), false);
    loop {
        let step = batches.next_step();
        session.acknowledge(batches.take_acks());
        let events = match step {
            BatchStep::Stage(records) => {
                (began, was_full) = (Instant::now(), records.len() == usize::from(runner.plan.batch));
                let answer = watched(progress, target.stage(&records)).await;
                let answer = answer.inspect_err(|_| batches.failed(began.elapsed()))?;
                batches.staged(answer, began.elapsed());
                continue;
            }
            BatchStep::Undo => {
                watched(progress, target.undo()).await?;
                continue;
            }
            BatchStep::SetAside(records) => {
                relay::set_aside(session, progress, &records).await?;
                batches.set_aside();
                continue;
            }
            BatchStep::Commit { until, refused } => {
                watched(progress, target.commit(until, &refused)).await?;
                let (written, filtered) = batches.committed();
                progress.carried(written);
                progress.filtered(filtered);
                session.acknowledge(batches.take_acks());
                match !was_full && batches.is_empty() {
                    true => sleep_until(began + BATCH_INTERVAL).await,
                    false => tokio::task::yield_now().await,
                }
                session.receive().now_or_never()
            }
            BatchStep::Wait => Some(session.receive().await),
            BatchStep::Doubt => {
                timeout(DOUBT, session.receive()).await.inspect_err(|_| batches.no_witness()).ok()
            }
            BatchStep::Fail(why) => return Err(why.into()),
        };
        for event in events.transpose()?.into_iter().flatten() {
            if let SessionEvent::Record(record) = event {
                batches.push(record);
            }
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
