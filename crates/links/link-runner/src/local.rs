//! Runs a link whose target is this cluster. One log entry both acknowledges the original message and publishes the transformed messages.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::time::Duration;

use quartet_broker::{Message, RelaySource, RelayStep, Undelivered};
use quartet_link::error::{ContentError, ForbiddenMessage};
use quartet_link::local::LocalPlan;
use quartet_link::{Disposition, Record, Refusal, SessionEvent, side_queue};
use tokio::time::timeout;

use crate::batches::Shaped;
use crate::error::Failure;
use crate::intake::Intake;
use crate::output_room::OUTPUT_ROOM;
use crate::relay::relay_some;
use crate::room::{Blocked, Turns};
use crate::{LinkLost, LinkSession, Runner};

/// The messages that a side queue has in flight. The window is small, because a link may have many side queues.
const SIDE_WINDOW: u16 = 32;

/// A record that waits to be published in this cluster.
pub(crate) struct Item {
    pub(crate) record: Record,
    pub(crate) source: RelaySource,
    /// Why the record becomes a dead letter instead of being published.
    pub(crate) refusal: Option<Refusal>,
}

impl Item {
    /// Wraps a record from the link's session. A record at or before the position `skipped` was skipped by an operator, and becomes a dead
    /// letter.
    pub(crate) fn of_session(record: Record, skipped: u64) -> Self {
        Self {
            source: RelaySource::Message(record.delivery.packet_id),
            refusal: (record.position() <= skipped && !record.is_only_context()).then(Refusal::skipped),
            record,
        }
    }
}

/// Republishes the link's messages in this cluster until this runner no longer owns the link.
pub(crate) async fn carry(
    runner: &Runner,
    plan: &LocalPlan,
    session: &mut dyn LinkSession,
) -> Result<Infallible, Failure> {
    session.take(runner.plan.window()).await?;
    runner.progress.carried(0);
    let (mut intake, skipped) = (Intake::new(runner, session), session.view()?.link.marks.skipped);
    let mut turns = Turns::default();
    loop {
        let events = intake.receive(session).await?;
        let mut items: VecDeque<_> = intake
            .records(session, events)
            .await?
            .into_iter()
            .map(|record| Item::of_session(record, skipped))
            .collect();
        while let before @ 1.. = items.len() {
            let blocked = publish_some(runner, plan, session, &mut items, turns.size()).await?;
            turns.wait_after_try(session, &runner.progress, before - items.len(), blocked).await?;
        }
    }
}

/// Publishes the messages of a side queue as their tenant gets room. The link has already applied its definition to them.
pub(crate) async fn publish_side_queue(
    runner: &Runner,
    session: &mut dyn LinkSession,
) -> Result<(), LinkLost> {
    session.take(SIDE_WINDOW).await?;
    let skipped = session.view()?.link.marks.skipped;
    let mut records = VecDeque::new();
    let mut turns = Turns::default();
    loop {
        if records.is_empty() {
            records.extend(session.receive().await?.into_iter().filter_map(SessionEvent::into_record));
        }
        let now = session.date();
        // A skipped message cannot become a dead letter: a retry would take it through the link's definition again, or the wrong way.
        let gone = std::iter::from_fn(|| {
            records.pop_front_if(|record| record.position() <= skipped || record.has_expired(now))
        });
        let reason = |record: &Record| {
            if record.position() <= skipped { Undelivered::Removed } else { Undelivered::Expired }
        };
        session.acknowledge(gone.map(|record| record.ack_dropped(reason(&record))).collect());
        let live = records.iter().take(turns.size()).take_while(|record| !record.has_expired(now));
        let mut steps = VecDeque::from_iter(live.map(|record| side_queue::publish(record, now)));
        let before = steps.len();
        if before == 0 {
            continue;
        }
        let blocked = relay_some(session, &mut steps, before).await?;
        let applied = before - steps.len();
        records.drain(..applied);
        let seconds_left = steps.front().and_then(|step| step.messages.first()?.message_expiry);
        let life = seconds_left.map_or(Duration::MAX, |seconds| Duration::from_secs(u64::from(seconds) + 1));
        if let Ok(waited) =
            timeout(life, turns.wait_after_try(session, &runner.progress, applied, blocked)).await
        {
            waited?;
            continue;
        }
        // The message has expired. Taking the side queue again gives up its place in the line.
        session.take(SIDE_WINDOW).await?;
        records.clear();
        turns = Turns::default();
        runner.progress.stalled(None);
    }
}

/// Publishes up to one batch of the first `most` items, and marks each as done at its source. Returns what blocks the next item, if
/// anything.
pub(crate) async fn publish_some(
    runner: &Runner,
    plan: &LocalPlan,
    session: &mut dyn LinkSession,
    items: &mut VecDeque<Item>,
    most: usize,
) -> Result<Option<Blocked>, LinkLost> {
    let batch =
        Vec::from_iter(items.iter().take(most.min(runner.plan.batch.into())).map(|item| item.record.clone()));
    let (Shaped { dispositions, parts, .. }, _room) = loop {
        let shaped = Shaped::of_records(&batch, |record| {
            let (messages, bytes) = plan.messages(&runner.plan.shape, record)?;
            messages.iter().try_for_each(|message| check(runner, session, record, message))?;
            Ok((messages, bytes))
        });
        let wanted = match OUTPUT_ROOM.take(shaped.bytes, &runner.progress) {
            Ok(room) => break (shaped, room),
            Err(wanted) => wanted,
        };
        drop(shaped);
        OUTPUT_ROOM.wait_for(wanted, &runner.progress).await;
    };
    runner.progress.note_odd_metric(&batch);
    let (mut parts, mut steps, mut blocked) = (parts.into_iter(), VecDeque::new(), None);
    for (Item { record, source, refusal }, disposition) in items.iter_mut().zip(&dispositions) {
        let messages = if *disposition == Disposition::Written {
            parts.next().unwrap_or_default().1
        } else {
            Vec::new()
        };
        if let Disposition::Unreadable(why) = disposition {
            refusal.get_or_insert_with(|| Refusal::unreadable(why));
        }
        steps.push_back(match refusal {
            Some(refusal) => refusal.step(record, source.clone()),
            None => RelayStep { messages, ..source.clone().into() },
        });
    }
    while blocked.is_none() && !steps.is_empty() {
        blocked = relay_some(session, &mut steps, usize::MAX).await?;
    }
    let (mut carried, mut filtered) = (0, 0);
    for (item, disposition) in items.drain(..dispositions.len() - steps.len()).zip(dispositions) {
        match (item.refusal, disposition) {
            (Some(refusal), _) => runner.progress.refused(&refusal.text(&item.record)),
            (None, Disposition::Written) => carried += 1,
            (None, Disposition::Filtered | Disposition::Unreadable(_) | Disposition::Rejected(_)) => {
                filtered += 1
            }
        }
    }
    runner.progress.carried(carried);
    runner.progress.filtered(filtered);
    Ok(blocked)
}

/// Checks the message against the rules that also apply to messages from MQTT clients, and keeps it from a successor.
fn check(
    runner: &Runner,
    session: &dyn LinkSession,
    record: &Record,
    message: &Message,
) -> Result<(), ContentError> {
    if message.size() > runner.maximum_packet_size {
        return Err(ForbiddenMessage::TooLarge.into());
    }
    // A record of Kafka may have no date.
    if record.delivery.time.0 > 0 && session.is_for_removed_tenant(&message.topic, record.delivery.time) {
        return Err(ContentError::Successor);
    }
    if !session.may_reach(&message.topic) {
        return Err(ForbiddenMessage::TopicOfTenant.into());
    }
    Ok(session.check(&message.topic, &message.properties)?)
}
