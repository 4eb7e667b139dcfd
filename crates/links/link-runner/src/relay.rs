//! Moves messages inside the cluster, in commands of a bounded size.

use std::collections::VecDeque;
use std::time::Duration;

use quartet_broker::{Capability, Limit, Message, MessageHandle, MessageOutline, RelaySource, RelayStep};
use quartet_link::{DeadLetter, Record, Refusal, SessionEvent, TargetPlan};

use crate::room::{Blocked, Turns, no_room};
use crate::{LinkLost, LinkProgress, LinkSession, Runner};

/// No further step is added to a relay command that has this many messages, or `COMMAND_BYTES` bytes. A large log entry delays clients.
const COMMAND_MESSAGES: usize = 256;
const COMMAND_BYTES: usize = 512 << 10;

/// Maximum number of dead letters in flight during a retry.
const RETRY_WINDOW: u16 = 512;

/// How long a retry waits for the next dead letters, which may have to be read from disk.
const RETRY_TIMEOUT: Duration = Duration::from_secs(10);

/// Commits as many of the first `most` steps as fit into one command, and removes those that were applied. Returns what blocks the next
/// step, if anything.
pub(crate) async fn relay_some(
    session: &mut dyn LinkSession,
    steps: &mut VecDeque<RelayStep>,
    most: usize,
) -> Result<Option<Blocked>, LinkLost> {
    let (mut messages, mut bytes) = (0, 0);
    let has_room = |step: &&RelayStep| {
        let has_room = messages < COMMAND_MESSAGES && bytes < COMMAND_BYTES;
        messages += step.messages.len().max(1);
        bytes += step.size();
        has_room
    };
    let relayed = session.relay(steps.iter().take(most).take_while(has_room).cloned().collect()).await?;
    steps.drain(..relayed.steps as usize);
    let Some(limit) = relayed.limit else { return Ok(None) };
    let message = relayed.can_wait.and_then(|blocked| steps.front()?.messages.get(blocked.index as usize));
    Ok(Some(Blocked {
        limit,
        message: message.map(|message| MessageOutline::of(message, false)),
        is_awaited: relayed.can_wait.is_some_and(|blocked| blocked.is_awaited),
    }))
}

/// Commits all steps in order. While a limit of the cluster blocks a step, waits without a time-out and reports the link as stalled.
pub(crate) async fn relay_all(
    session: &mut dyn LinkSession,
    progress: &LinkProgress,
    steps: Vec<RelayStep>,
) -> Result<(), LinkLost> {
    let mut steps = VecDeque::from(steps);
    let mut turns = Turns::default();
    while let before @ 1.. = steps.len() {
        let blocked = relay_some(session, &mut steps, turns.size()).await?;
        turns.wait_after_try(session, progress, before - steps.len(), blocked).await?;
    }
    Ok(())
}

/// Commits records to the link's dead letters. The originals stay unacknowledged in the link's session.
pub(crate) async fn dead_letter(
    session: &mut dyn LinkSession,
    progress: &LinkProgress,
    records: &[(Record, Refusal)],
) -> Result<(), LinkLost> {
    let steps = records
        .iter()
        .map(|(record, refusal)| refusal.step(record, RelaySource::Position(record.position())));
    relay_all(session, progress, steps.collect()).await?;
    records.iter().for_each(|(record, refusal)| progress.refused(&refusal.text(record)));
    Ok(())
}

/// Why a retry of dead letters has stopped early.
#[expect(missing_docs, reason = "the texts say it")]
#[derive(Debug, thiserror::Error)]
pub enum RetryError {
    #[error("another operator retries or clears them at the same time")]
    Concurrent,
    #[error("the next messages have not come from the disk; try again")]
    DiskTimeout,
    #[error("{}", no_room(*.0))]
    NoRoom(Limit),
}

/// Gives up to `most` dead letters back to their link, the oldest first, and publishes those that came from another broker. `session` is
/// the session of the dead letters. Returns how many were retried, and why the retry stopped early, if it did.
///
/// A message that `is_outdated` loses its RETAIN flag, so that it replaces no newer value.
/// An incoming one comes with its dead letter's handle.
pub async fn retry(
    runner: &Runner,
    session: &mut dyn LinkSession,
    most: u64,
    is_outdated: impl Fn(&Message, Option<MessageHandle>) -> bool,
) -> (u64, Option<RetryError>) {
    let mut done = 0;
    let work = async {
        let lost = |LinkLost| RetryError::Concurrent;
        let view = session.view().map_err(lost)?;
        let wanted = most.min(view.queued + view.inflight);
        session.take(RETRY_WINDOW.min(wanted.try_into().unwrap_or(u16::MAX))).await.map_err(lost)?;
        // Only a webhook can have stored a message that it has refused.
        let is_marked =
            matches!(runner.plan.target, TargetPlan::Http(_)) && session.has(Capability::SafeDefaults);
        let seal = is_marked.then(|| session.retry_seal());
        while done < wanted {
            let events = tokio::time::timeout(RETRY_TIMEOUT, session.receive()).await;
            let events = events.map_err(|_| RetryError::DiskTimeout)?.map_err(lost)?;
            let step = |stored: Record| {
                let incoming = runner.retry_incoming(session, &stored);
                let letter = incoming.as_ref().map(|_| stored.delivery.handle);
                let mut step = incoming.or_else(|| DeadLetter::retry(&stored, seal))?;
                for message in &mut step.messages {
                    message.retain = message.retain && !is_outdated(message, letter);
                }
                Some(step)
            };
            let records = events.into_iter().filter_map(SessionEvent::into_record);
            let mut steps: VecDeque<_> = records.filter_map(step).take((wanted - done) as usize).collect();
            while let before @ 1.. = steps.len() {
                let blocked = relay_some(session, &mut steps, usize::MAX).await.map_err(lost)?;
                done += (before - steps.len()) as u64;
                blocked.map_or(Ok(()), |blocked| Err(RetryError::NoRoom(blocked.limit)))?;
            }
        }
        Ok::<_, RetryError>(())
    };
    let stopped = work.await.err();
    (done, stopped)
}
