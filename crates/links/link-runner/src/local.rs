//! This cluster as a target. A message is acknowledged in the entry that publishes what it has become.

use std::convert::Infallible;

use quartet_broker::{Message, RelaySink, RelaySource, RelayStep};
use quartet_link::local::LocalPlan;
use quartet_link::{Fate, Record, Refusal, SessionEvent};

use crate::batches::Shaped;
use crate::failure::Failure;
use crate::relay::relay_all;
use crate::{LinkLost, LinkSession, Runner};

/// Runs until the link is lost.
pub(crate) async fn carry(
    runner: &Runner,
    plan: &LocalPlan,
    session: &mut dyn LinkSession,
) -> Result<Infallible, Failure> {
    session.take(runner.plan.window()).await?;
    runner.progress.carried(0);
    loop {
        let events = session.receive().await?;
        republish(runner, plan, session, events).await?;
    }
}

/// Publishes the records that the link's session has given.
pub(crate) async fn republish(
    runner: &Runner,
    plan: &LocalPlan,
    session: &mut dyn LinkSession,
    events: Vec<SessionEvent>,
) -> Result<(), LinkLost> {
    let record = |event| if let SessionEvent::Record(record) = event { Some(record) } else { None };
    let records: Vec<_> = events.into_iter().filter_map(record).collect();
    let sources = records.iter().map(|record| RelaySource::Message(record.delivery.packet_id)).collect();
    let skipped = session.view()?.link.marks.skipped;
    publish(runner, plan, session, (&records, sources), skipped).await
}

/// Publishes records in order, and ends each at its source. Those up to the position `skipped` are set aside.
pub(crate) async fn publish(
    runner: &Runner,
    plan: &LocalPlan,
    session: &mut dyn LinkSession,
    (mut records, sources): (&[Record], Vec<RelaySource>),
    skipped: u64,
) -> Result<(), LinkLost> {
    let (mut sources, progress) = (sources.into_iter(), &*runner.progress);
    while !records.is_empty() {
        let batch = &records[..records.len().min(runner.plan.batch.into())];
        let Shaped { fates, parts } = Shaped::of_records(batch, |record| {
            let (messages, bytes) = plan.messages(&runner.plan.shape, record)?;
            messages
                .iter()
                .try_for_each(|message| check(runner, session, message))
                .map(|()| (messages, bytes))
        });
        let (mut parts, mut steps, mut refused, mut counts) =
            (parts.into_iter(), Vec::new(), Vec::new(), (0, 0));
        for ((record, fate), source) in records.iter().zip(fates).zip(&mut sources) {
            let messages =
                if fate == Fate::Written { parts.next().unwrap_or_default().1 } else { Vec::new() };
            let refusal = match fate {
                _ if (1..=skipped).contains(&record.position()) => Refusal::skipped(),
                Fate::Unreadable(why) => Refusal::unreadable(&why),
                _ => {
                    *if messages.is_empty() { &mut counts.1 } else { &mut counts.0 } += 1;
                    steps.push(RelayStep { source, sink: RelaySink::Subscribers, messages });
                    continue;
                }
            };
            steps.push(refusal.step(record, source));
            refused.push(refusal.text(record));
        }
        records = &records[steps.len()..];
        relay_all(session, progress, steps).await?;
        progress.carried(counts.0);
        progress.filtered(counts.1);
        refused.iter().for_each(|why| progress.refused(why));
    }
    Ok(())
}

/// The rules that a client's message has to keep.
fn check(runner: &Runner, session: &dyn LinkSession, message: &Message) -> Result<(), String> {
    if message.size() > runner.maximum_packet_size {
        return Err("it is larger than limits.maximum_packet_size".to_owned());
    }
    session.check(&message.topic, &message.properties)
}
