//! The I/O of a [`Meeting`]: its note, and the dead letters of the retained values that lose.

use quartet_broker::{Capability, PublishVerdict, RelaySink, RelaySource, RelayStep};
use quartet_link::mqtt::{BridgeCommand, Meeting};
use quartet_link::{note, note_deletion};
use quartet_packet::{ConnAck, matches};

use crate::relay::relay_all;
use crate::{LinkLost, LinkSession, Runner, losses};

/// Begins a meeting if this cluster's retained messages are about to go out, or goes on with one that a broken connection has ended.
pub(super) async fn begin(
    runner: &Runner,
    session: &mut dyn LinkSession,
    connack: &ConnAck,
) -> Result<Option<Meeting>, LinkLost> {
    let is_due = !connack.session_present
        || session.view()?.position() == 0
        || !session.note(Meeting::NOTE).is_empty();
    // The last release cannot read the dead letter of the value that loses.
    if !is_due
        || !session.has(Capability::SafeDefaults)
        || !connack.retain_available
        || !runner.plan.exchanges_retained()
    {
        return end(runner, session).await.map(|()| None);
    }
    losses::commit(runner, session, None, vec![mark()]).await?;
    Ok(Some(Meeting::new(runner.progress.age())))
}

pub(super) async fn end(runner: &Runner, session: &mut dyn LinkSession) -> Result<(), LinkLost> {
    losses::commit(runner, session, None, vec![RelaySource::Note(note_deletion(Meeting::NOTE))]).await
}

/// Makes dead letters of the incoming retained messages whose topic has another value here.
pub(super) async fn overrule(
    runner: &Runner,
    session: &mut dyn LinkSession,
    meeting: &mut Meeting,
    commands: &mut [BridgeCommand],
) -> Result<(), LinkLost> {
    let mut letters = Vec::new();
    for command in commands {
        let BridgeCommand::Publish(incoming) = command else { continue };
        let topic = &incoming.message.topic;
        if incoming.message.retain
            && incoming.verdict == PublishVerdict::Admit
            && meeting.note_topic(topic, runner.progress.age())
            && runner.plan.filters.iter().any(|filter| matches(filter, topic))
            && session.may_reach(topic)
            && let Some(own) = session.retained_to_send(topic)
            && session.payload(own).await.is_some_and(|payload| payload != incoming.message.payload)
        {
            let (letter, why) = incoming.overrule(session.date());
            runner.progress.refused(&why);
            letters.push(RelayStep { source: mark(), sink: RelaySink::DeadLetters, messages: vec![letter] });
        }
    }
    relay_all(session, &runner.progress, letters).await
}

fn mark() -> RelaySource {
    RelaySource::Note(note(Meeting::NOTE, &true))
}
