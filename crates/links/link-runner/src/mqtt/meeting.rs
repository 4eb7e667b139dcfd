//! The I/O of a [`Meeting`]: its note, the dead letters of the retained values that lose, and the resend of this cluster's.

use std::sync::Arc;
use std::time::Duration;

use quartet_broker::{Capability, LinkNote, PublishVerdict, RelaySink, RelaySource, RelayStep};
use quartet_link::mqtt::{Bridge, BridgeCommand, Meeting, NewSession};
use quartet_link::{Record, note, note_deletion, read_note};
use quartet_packet::{ConnAck, matches};

use crate::relay::relay_all;
use crate::{LinkLost, LinkSession, Runner, losses};

/// What one connection does about retained messages.
#[derive(Default)]
pub(super) struct Retained {
    meeting: Option<Meeting>,
    /// The count of answers at which the broker has got those to all new topics. Until then its window may be full.
    owed_answers: u64,
    /// The messages up to this position have waited during a meeting.
    held_until: u64,
}

impl Retained {
    /// Begins a meeting if this cluster's retained messages are about to go out, or goes on with one that a broken connection has ended.
    pub(super) async fn begin(
        runner: &Runner,
        session: &mut dyn LinkSession,
        connack: &ConnAck,
    ) -> Result<Self, LinkLost> {
        let view = session.view()?;
        let noted = read_note::<NewSession>(&session.note(NewSession::NOTE));
        let is_new = view.position() == 0;
        let is_lost = !connack.session_present && !is_new && runner.plan.retains();
        // The last release cannot read the dead letter of the value that loses.
        let meets = session.has(Capability::SafeDefaults)
            && connack.retain_available
            && runner.plan.exchanges_retained();
        if noted.is_none() && !is_lost && !(is_new && meets) {
            return Ok(Self::default());
        }
        let noted = noted.unwrap_or_default();
        let new = NewSession {
            is_first: noted.is_first || is_new || !losses::has_subscribed_before(runner, session),
            // A broker that has lost the session has probably lost its retained messages too.
            resends: noted.resends || is_lost,
        };
        losses::commit(runner, session, None, vec![RelaySource::Note(note(NewSession::NOTE, &new))]).await?;
        let meeting =
            meets.then(|| Meeting::new(new, view.inflight + view.queued > 0, runner.progress.age()));
        Ok(Self { meeting, ..Self::default() })
    }

    /// When the meeting ends, if there is one.
    pub(super) fn ends_at(&self) -> Option<Duration> {
        self.meeting.as_ref().map(Meeting::ends_at)
    }

    /// Prepares a message of the link's queue for the bridge.
    pub(super) fn note_record(&mut self, session: &dyn LinkSession, record: &mut Record) {
        if let Some(meeting) = &mut self.meeting {
            meeting.note_waiting(record.delivery.handle);
        } else if record.position() <= self.held_until {
            clear_retain_if_replaced(session, record);
        }
    }

    /// Ends the meeting once it is over. `is_reading_retained` says whether a retained message has partly arrived.
    pub(super) async fn end_meeting_if_over(
        &mut self,
        runner: &Runner,
        session: &mut dyn LinkSession,
        bridge: &mut Bridge,
        is_reading_retained: bool,
    ) -> Result<(), LinkLost> {
        let Some(meeting) = &mut self.meeting else { return Ok(()) };
        let now = runner.progress.age();
        if bridge.is_subscribed() {
            meeting.note_subscribed(now);
        }
        let is_owing = bridge.answers() < self.owed_answers && bridge.unanswered() > 0;
        if is_owing || is_reading_retained || bridge.incoming_wait().is_some() {
            meeting.note_busy(now);
        }
        if meeting.ends_at() <= now {
            let view = session.view()?;
            self.held_until = view.last_position + view.queued;
            self.meeting = None;
            end_new_session(runner, session).await?;
            bridge.release_retained(|record| clear_retain_if_replaced(session, record));
        }
        Ok(())
    }

    /// Makes dead letters of the incoming retained messages that lose to another value here.
    pub(super) async fn overrule(
        &mut self,
        runner: &Runner,
        session: &mut dyn LinkSession,
        bridge: &Bridge,
        commands: &mut [BridgeCommand],
    ) -> Result<(), LinkLost> {
        let Some(meeting) = &mut self.meeting else { return Ok(()) };
        let mut letters = Vec::new();
        for command in commands {
            let BridgeCommand::Publish(incoming) = command else { continue };
            let topic = &incoming.message.topic;
            if !incoming.message.retain
                || incoming.verdict != PublishVerdict::Admit
                || !meeting.note_topic(topic, runner.progress.age())
            {
                continue;
            }
            self.owed_answers = bridge.answers() + bridge.unanswered() as u64;
            if runner.plan.filters.iter().any(|filter| matches(filter, topic))
                && session.may_reach(topic)
                && let Some(own) = session.retained_to_send(topic).filter(|own| meeting.is_winner(*own))
                && session.payload(own).await.is_some_and(|payload| payload != incoming.message.payload)
            {
                let (letter, why) = incoming.overrule(session.date());
                runner.progress.refused(&why);
                // A step needs a source, and this one changes nothing.
                let same =
                    LinkNote { key: NewSession::NOTE.to_owned(), value: session.note(NewSession::NOTE) };
                letters.push(RelayStep {
                    source: RelaySource::Note(same),
                    sink: RelaySink::DeadLetters,
                    messages: vec![letter],
                });
            }
        }
        relay_all(session, &runner.progress, letters).await
    }
}

/// Queues the retained messages again if that is due. That leaves out those which have come through the link meanwhile.
pub(super) async fn end_new_session(runner: &Runner, session: &mut dyn LinkSession) -> Result<(), LinkLost> {
    let Some(new) = read_note::<NewSession>(&session.note(NewSession::NOTE)) else { return Ok(()) };
    let mut changes = Vec::from_iter(new.resends.then_some(RelaySource::Retained));
    changes.push(RelaySource::Note(note_deletion(NewSession::NOTE)));
    losses::commit(runner, session, None, changes).await
}

/// The other broker has a newer value, which this message must not replace. Its subscribers there still get it.
fn clear_retain_if_replaced(session: &dyn LinkSession, record: &mut Record) {
    let message = &record.message;
    if message.retain && !message.payload.is_empty() && session.retained_to_send(&message.topic).is_none() {
        Arc::make_mut(&mut record.message).retain = false;
    }
}
