//! Writes a link's messages (records) in batches to its target, such as PostgreSQL, Kafka or an HTTP server. The state machine [`Batches`]
//! decides each step, and this module performs the I/O.

pub(crate) mod lines;
mod restored;

use std::convert::Infallible;
use std::time::Duration;

use futures::FutureExt;
use quartet_broker::{RESERVED_NOTE, RelaySink, RelaySource, RelayStep, SEARCH_WINDOW};
use quartet_link::error::ContentError;
use quartet_link::restored::WrittenBefore;
use quartet_link::{
    Answer, BatchHistory, BatchStep, Batches, Disposition, Hint, Part, Record, Refusal, Rejection,
    SessionEvent, Shape, Watch, side_queue,
};
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};

use crate::error::Failure;
use crate::http::LONGEST_RETRY_AFTER;
use crate::intake::Intake;
use crate::output_room::OUTPUT_ROOM;
use crate::timeouts::{WRITE_TIMEOUT, within};
use crate::{LinkProgress, LinkSession, Runner, losses, relay};

/// The minimum interval between batches that are not full, because each batch costs the target a commit.
const BATCH_INTERVAL: Duration = Duration::from_millis(5);

/// The size in bytes at which a batch is closed. It is a quarter of what the link's session may have in flight, and is quick to send.
const BATCH_BYTES: usize = 4 << 20;

/// A batch also ends when transforming its content has taken this long: other links share the thread.
const BATCH_WORK: Duration = Duration::from_millis(100);

/// How long to wait for a later record after the target has rejected one. The later record shows whether the target or the rejected record
/// is at fault.
pub(crate) const DOUBT: Duration = Duration::from_secs(1);

/// A link reports itself as stalled once its target has not answered for this long.
const LATE: Duration = Duration::from_secs(5);

/// How long to keep trying to reconnect after a failed write. A server that a bad record has crashed may need this time to restart.
const RESTART: Duration = Duration::from_secs(5);

/// How often the link checks whether an open request holds up other tenants, or a side queue is empty. A quick request ends before the
/// first check.
const WATCH_INTERVAL: Duration = Duration::from_millis(20);

/// How long an idle link keeps its connection while a side queue may need it.
const IDLE: Duration = Duration::from_millis(500);

/// How many messages the link reads at once from behind its window: to test its target with, and to see whose they are. The second
/// happens often, and holds their payloads in memory.
const PROBES: u16 = 4096;
const GLANCE: u16 = 128;

/// What a target stores of a stream.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Reach {
    pub(crate) position: u64,
    /// No message after this position has gone to a side queue. `None` if the link has not said.
    pub(crate) moved: Option<u64>,
}

/// An open connection to an external system to which a link writes batches of records.
pub(crate) trait BatchTarget: Send {
    /// Whether the link can go on for other tenants while a call of [`stage`](Self::stage) is open.
    const CAN_LEAVE: bool = true;

    /// Returns the position (sequence number) up to which the target has this link's records. `None` if the target stores no position.
    fn position(&self) -> Option<u64>;

    /// How far another stream has come, unless the target lacks one of its refused messages after `known`.
    async fn reach_of(&mut self, _stream: &str, _known: u64) -> Result<Option<Reach>, Failure> {
        Ok(None)
    }

    /// Lets the following commits raise [`Reach::moved`] to `until`. Where that is not stored yet, it begins at the present position.
    fn note_moved(&mut self, _until: u64) {}

    /// Whether the target forgets its stored position when the link is idle for long.
    fn may_forget(&self) -> bool {
        false
    }

    /// Writes a prefix of `records` without committing. On a target without transactions the write is already final.
    async fn stage(&mut self, records: &[Record]) -> Result<Answer, Failure>;

    /// Says before `stage` whether the records of a tenant can wait without holding up the others.
    fn set_tenants_can_wait(&mut self, _can_wait: bool) {}

    /// The most records that one call of `stage` writes.
    fn most_at_once(&self) -> usize {
        usize::MAX
    }

    /// Follows a call of `stage` with these records that the link has dropped for being slow. They are rolled back, or else left to the
    /// side queue of their tenant. The link then reconnects.
    async fn leave(&mut self, _records: &[Record]) {}

    /// Closes the connection of an idle link. Returns whether [`reopen`](Self::reopen) has to follow.
    fn close(&mut self) -> bool {
        false
    }

    /// Reconnects after [`stage`](Self::stage) has failed. If reconnecting works, the failure may have been caused by a record instead of
    /// an outage.
    async fn reopen(&mut self) -> Result<(), Failure>;

    /// Rolls back the records that were written but not committed.
    async fn undo(&mut self) -> Result<(), Failure>;

    /// Commits the staged records, together with the new position `until` and a note for each rejected record.
    async fn commit(&mut self, until: u64, refused: &[(Record, Refusal)]) -> Result<(), Failure>;
}

/// The result of converting a prefix of a batch's records to the target's format, such as rows or Kafka records.
pub(crate) struct Shaped<T> {
    /// The outcome of each record. A converted record counts as `Written` unless the target later rejects it.
    pub(crate) dispositions: Vec<Disposition>,
    /// For each record that produced output: its index in the batch, and the items to write.
    pub(crate) parts: Vec<(usize, Vec<T>)>,
    /// The size of all items.
    pub(crate) bytes: usize,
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
        let mut shaped = Self { dispositions: Vec::new(), parts: Vec::new(), bytes: 0 };
        let began = Instant::now();
        for (place, record) in records.iter().enumerate() {
            shaped.dispositions.push(match make(record) {
                Err(why) => Disposition::Unreadable(why),
                Ok((parts, _)) if parts.is_empty() => Disposition::Filtered,
                Ok((parts, size)) => {
                    shaped.bytes += size;
                    shaped.parts.push((place, parts));
                    Disposition::Written
                }
            });
            if shaped.bytes >= BATCH_BYTES || began.elapsed() > BATCH_WORK {
                break;
            }
        }
        shaped
    }
}

/// Writes the link's messages to `target`, batch after batch. Returns only with a failure.
pub(crate) async fn carry(
    runner: &Runner,
    session: &mut dyn LinkSession,
    mut target: impl BatchTarget,
    history: &mut BatchHistory,
) -> Result<Infallible, Failure> {
    losses::compare_positions(runner, session, &mut target).await?;
    let written_before = restored::ask_target(runner, session, &mut target).await?;
    loop {
        let (view, window) =
            (session.view()?, runner.window(session, runner.plan.window(), history.wants_later_messages())?);
        session.take(window).await?;
        // An earlier runner may have moved any message that the target's position has not passed yet.
        let is_in_doubt = !session.side_queues().is_empty() && target.position() < Some(view.last_position);
        restored::note_moved(runner, session, &mut target, if is_in_doubt { view.last_position } else { 0 });
        if view.queued == 0 && view.last_position <= target.position().unwrap_or(0).max(view.position()) {
            runner.progress.carried(0);
        }
        // Read the link's marks (its skipped and dead-lettered positions) only after taking the link, when the previous runner can no
        // longer add any.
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
            batches,
            is_broken: false,
            may_expire: false,
            written_before,
        };
        let ended = carrier.run(&mut target, window == SEARCH_WINDOW).await;
        carrier.session.acknowledge(carrier.batches.take_acks());
        *history = carrier.batches.into_history();
        ended?;
    }
}

/// Performs the steps that `Batches` requests, for as long as the link keeps one size of its in-flight window.
struct Carrier<'a> {
    runner: &'a Runner,
    session: &'a mut dyn LinkSession,
    intake: Intake<'a>,
    batches: Batches,
    /// Whether the connection to the target must be reopened before the next write.
    is_broken: bool,
    /// Whether records have waited in the window, where the cluster does not expire them.
    may_expire: bool,
    written_before: Option<WrittenBefore>,
}

impl Carrier<'_> {
    /// Runs the write loop. `is_wide` means that the in-flight window was enlarged to search for a bad record. The loop then returns once
    /// the search is over, because that window takes much memory.
    async fn run(&mut self, target: &mut impl BatchTarget, is_wide: bool) -> Result<(), Failure> {
        let (progress, mut began, mut was_full) = (&*self.runner.progress, Instant::now(), false);
        loop {
            if self.may_expire {
                self.batches.expire(self.session.date());
            }
            self.batches.set_time(progress.age());
            let step = self.batches.next_step();
            self.session.acknowledge(self.batches.take_acks());
            match step {
                BatchStep::Stage(records) => {
                    (began, was_full) =
                        (Instant::now(), records.len() == usize::from(self.runner.plan.batch));
                    lines::note_batch(self.runner, self.session, &records).await?;
                    self.stage(target, &records).await?;
                }
                BatchStep::Undo if self.is_broken => {}
                BatchStep::Undo => watched(progress, target.undo()).await?,
                BatchStep::DeadLetter(records) => {
                    relay::dead_letter(self.session, progress, &records).await?;
                    self.batches.dead_letter();
                }
                BatchStep::MoveAside(records) => {
                    if self.await_returns().await {
                        continue;
                    }
                    let last = records.iter().map(Record::position).max().unwrap_or(0);
                    restored::note_moved(self.runner, self.session, target, last);
                    let steps = records.iter().map(|record| self.step_aside(record)).collect();
                    relay::relay_all(self.session, progress, steps).await?;
                    self.batches.note_move_committed();
                }
                BatchStep::Commit { until, refused } => {
                    if self.commit(target, until, &refused).await? > 0 && is_wide && self.batches.is_calm() {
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
                    self.runner.note_failure(self.session).await?;
                    sleep(pause).await;
                    self.may_expire = true;
                }
                BatchStep::Wait => {
                    self.may_expire = false;
                    let events = self.wait(target).await?;
                    self.take_in(events).await?;
                }
                BatchStep::Doubt => match timeout(DOUBT, self.session.receive()).await {
                    Ok(events) => self.take_in(events?).await?,
                    Err(_) => match self.behind_window(target, is_wide).await? {
                        records if records.is_empty() => self.batches.no_later_message(),
                        records => self.batches.look_ahead(records),
                    },
                },
                BatchStep::Fail(stall) => return Err(Failure::Stalled { stall, wait: self.batches.wait() }),
            }
        }
    }

    fn step_aside(&self, record: &Record) -> RelayStep {
        let mut step = side_queue::move_aside(record, self.session.date(), self.batches.delay_after_move());
        if self.batches.is_moved_for_slowness(record) {
            step.sink = RelaySink::SlowSideQueue(record.delivery.time);
        }
        step
    }

    /// Waits for messages. Meanwhile it leaves the target to the side queues, since some servers take only one connection.
    async fn wait(&mut self, target: &mut impl BatchTarget) -> Result<Vec<SessionEvent>, Failure> {
        if !self.is_broken && self.session.side_queues().iter().any(|(_, messages)| *messages > 0) {
            if let Ok(events) = timeout(IDLE, self.session.receive()).await {
                return Ok(events?);
            }
            self.is_broken = target.close();
        }
        Ok(self.intake.receive(self.session).await?)
    }

    /// Waits briefly for the side queues that are about to catch up. Returns whether there were any, so that the step may have changed.
    async fn await_returns(&mut self) -> bool {
        let mut tenants = self.batches.take_returning(&self.session.side_queues());
        if tenants.is_empty() {
            return false;
        }
        let end = Instant::now() + Batches::RETURN_WAIT;
        while !tenants.is_empty() && Instant::now() < end {
            sleep(WATCH_INTERVAL).await;
            let sides = self.session.side_queues();
            let is_empty =
                |tenant: &mut String| sides.iter().any(|(name, messages)| name == tenant && *messages == 0);
            for tenant in tenants.extract_if(.., is_empty) {
                self.batches.returned(&tenant);
            }
        }
        true
    }

    /// Reads the next messages that do not fit even the widest window. Sparkplug is left out: its messages can be decoded only in order.
    async fn behind_window(
        &mut self,
        target: &mut impl BatchTarget,
        is_wide: bool,
    ) -> Result<Vec<Record>, Failure> {
        let view = self.session.view()?;
        let is_widest = is_wide || self.runner.progress.is_side_queue();
        if !is_widest || view.inflight > self.batches.len() as u64 || self.intake.needs_order() {
            return Ok(Vec::new());
        }
        let after = self.batches.wanted_after().max(view.last_position);
        if target.position().is_some() {
            return Ok(self.session.look_ahead(after, PROBES).await);
        }
        // What this target takes is final, so the positions must come true, or else be given to no other message.
        let last = view.last_position + view.queued;
        if last <= after {
            return Ok(Vec::new());
        }
        losses::commit(self.runner, self.session, None, vec![RelaySource::Note(RESERVED_NOTE.note(&last))])
            .await?;
        let records = self.session.look_ahead(after, PROBES).await.into_iter();
        Ok(records
            .take_while(|record| record.position() <= last && record.delivery.message_expiry.is_none())
            .collect())
    }

    /// Adds the records in `events` to the pending batch, then waits up to the link's `--linger` time for more records to fill it.
    async fn take_in(&mut self, mut events: Vec<SessionEvent>) -> Result<(), Failure> {
        let linger = self.runner.plan.linger;
        let began = Instant::now();
        loop {
            self.add(events).await?;
            if began.elapsed() >= linger || !self.batches.could_fill(BATCH_BYTES) {
                return Ok(());
            }
            events = timeout_at(began + linger, self.session.receive()).await.unwrap_or(Ok(Vec::new()))?;
        }
    }

    async fn add(&mut self, events: Vec<SessionEvent>) -> Result<(), Failure> {
        let mut records = self.intake.records(self.session, events).await?;
        if let Some(written) = &self.written_before {
            restored::mark_written(self.session, written, &mut records)?;
        }
        if records.iter().any(|record| record.tenant_since.is_some()) {
            self.batches.set_side_queues(self.session.side_queues(), self.runner.plan.most_side_queues());
        }
        for record in records {
            self.may_expire |= record.delivery.dup;
            self.batches.push(record);
        }
        Ok(())
    }

    /// Writes `records` without committing, and reports the result to `Batches`. Any failed write is reported as a rejection of the batch,
    /// because a record may have caused it.
    async fn stage(&mut self, target: &mut impl BatchTarget, records: &[Record]) -> Result<(), Failure> {
        let origin = records.first().and_then(|record| record.moved_from);
        let rest = origin.map_or(0, |origin| origin.rests_until.0.saturating_sub(self.session.date().0));
        // The cluster's date can be set back, so the rest has a bound of its own.
        let rest = Duration::from_millis(rest).min(LONGEST_RETRY_AFTER);
        if let Some(pause) = Some(self.batches.pause().max(rest)).filter(|pause| !pause.is_zero()) {
            let why =
                (pause >= LATE).then(|| format!("the target has asked for a wait of {} s", pause.as_secs()));
            self.runner.progress.stalled(why.as_deref());
            sleep(pause).await;
            self.runner.progress.stalled(None);
        }
        self.repair(target).await?;
        let mut began = Instant::now();
        let has_side_queue = self.batches.has_free_side_queue() || self.runner.progress.is_side_queue();
        target.set_tenants_can_wait(has_side_queue);
        let count = records.len().min(target.most_at_once());
        let mut written = self.write(target, records, count).await?;
        // Nothing was sent, so neither the target nor a message is at fault.
        while let Some(Err(Failure::NoOutputRoom(wanted))) = written {
            OUTPUT_ROOM.wait_for(wanted, &self.runner.progress).await;
            began = Instant::now();
            written = self.write(target, records, count).await?;
        }
        let Some(outcome) = written else {
            self.batches.set_time(self.runner.progress.age());
            self.batches.abandon_request_and_isolate_tenant(count, began.elapsed());
            self.is_broken = true;
            target.leave(&records[..count]).await;
            return Ok(());
        };
        self.runner.progress.note_write(outcome.is_ok());
        let answer = outcome.unwrap_or_else(|failure| {
            self.is_broken = true;
            let rejection = match failure.says_later() {
                true => Rejection::later(failure.to_string()),
                false => Rejection::new(Hint::Busy(Duration::ZERO), failure.to_string()),
            };
            Answer::Whole(records.len(), Rejection { is_timeout: failure.is_timeout(), ..rejection })
        });
        if matches!(answer, Answer::Partly) {
            self.runner.progress.carried(0);
        }
        self.runner.progress.note_odd_metric(records);
        self.batches.set_time(self.runner.progress.age());
        self.batches.staged(answer, began.elapsed());
        Ok(())
    }

    /// Lets the target write the first `count` of `records`. Returns `None` if the link leaves that request, because it holds up other
    /// tenants. Even where it cannot, this finds out who waits, so that the slow tenant can move afterwards.
    async fn write<T: BatchTarget>(
        &mut self,
        target: &mut T,
        records: &[Record],
        count: usize,
    ) -> Result<Option<Result<Answer, Failure>>, Failure> {
        let progress = &*self.runner.progress;
        let began = Instant::now();
        let mut request = std::pin::pin!(watched(progress, target.stage(records)));
        if !self.batches.allows_side_queues() {
            return Ok(Some(request.await));
        }
        let mut pause = WATCH_INTERVAL;
        loop {
            if let Ok(outcome) = timeout(pause, &mut request).await {
                return Ok(Some(outcome));
            }
            self.batches.set_time(progress.age());
            let has_news = match self.batches.advice_for_open_request(count, began.elapsed()) {
                Watch::Leave if T::CAN_LEAVE => return Ok(None),
                Watch::Look(after) => self.look_for_others(after).await?,
                Watch::Leave | Watch::Wait => false,
            };
            pause = if has_news { Duration::ZERO } else { WATCH_INTERVAL };
        }
    }

    /// Shows `Batches` some more of the messages that wait. Returns whether there were any.
    async fn look_for_others(&mut self, after: u64) -> Result<bool, Failure> {
        if let Some(events) = self.session.receive().now_or_never() {
            self.add(events?).await?;
            return Ok(true);
        }
        let view = self.session.view()?;
        let after = after.max(view.last_position);
        let last = view.last_position + view.queued + view.unread;
        if last <= after {
            return Ok(false);
        }
        let records = self.session.look_ahead(after, GLANCE).await;
        // The window may have moved on meanwhile. Only messages that are still behind it are hidden.
        if !records.is_empty() || self.session.view()?.last_position == view.last_position {
            self.batches.note_records_behind_window(&records, last);
        }
        Ok(!records.is_empty())
    }

    /// Commits the staged records at the target and acknowledges them to the session. Returns the number of records written.
    async fn commit(
        &mut self,
        target: &mut impl BatchTarget,
        until: u64,
        refused: &[(Record, Refusal)],
    ) -> Result<u64, Failure> {
        self.repair(target).await?;
        watched(&self.runner.progress, target.commit(until, refused)).await?;
        self.batches.set_time(self.runner.progress.age());
        let (written, filtered) = self.batches.committed();
        if written + filtered > 0 || !refused.is_empty() || self.batches.is_empty() {
            self.runner.progress.carried(written);
        }
        self.runner.progress.filtered(filtered);
        self.session.acknowledge(self.batches.take_acks());
        Ok(written)
    }

    async fn repair(&mut self, target: &mut impl BatchTarget) -> Result<(), Failure> {
        if !std::mem::take(&mut self.is_broken) {
            return Ok(());
        }
        let (position, began) = (target.position(), Instant::now());
        self.session.view()?;
        while let Err(failure) = target.reopen().await {
            if began.elapsed() > RESTART {
                return Err(failure);
            }
            sleep(RESTART / 20).await;
        }
        self.runner.progress.stalled(None);
        match target.position() == position {
            true => Ok(()),
            false => Err(Failure::PositionChanged),
        }
    }
}

/// Runs a call to the target with `WRITE_TIMEOUT`, and reports the link as stalled if it takes longer than `LATE`.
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
