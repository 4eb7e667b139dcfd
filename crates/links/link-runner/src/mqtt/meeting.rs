//! The I/O of a [`Meeting`]: its note, its lookups, the dead letters of the retained values that lose, and the resend of this
//! cluster's.

use std::sync::Arc;
use std::time::Duration;

use quartet_broker::{
    Capability, LinkNote, MessageHandle, PublishVerdict, RelaySink, RelaySource, RelayStep,
};
use quartet_link::mqtt::{Bridge, BridgeCommand, Lookup, Meeting, NewSession, Terms};
use quartet_link::{Record, TargetPlan, note, read_note};
use quartet_packet::{ConnAck, Topic, TopicFilter, matches};

use crate::relay::relay_all;
use crate::{LinkLost, LinkSession, Runner, losses};

/// How many of this cluster's retained topics are read at once.
const TOPICS_PER_READ: usize = 128;

/// What one connection does about retained messages.
#[derive(Default)]
pub(super) struct Retained {
    meeting: Option<Meeting>,
    /// What the note says, but with the place of the next lookup.
    new: NewSession,
    /// How many topics are looked up at once. 0 if the broker does not bear lookups.
    lookup_size: usize,
    is_looking_up: bool,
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
        terms: &Terms,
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
            lookup: noted.lookup,
        };
        store(runner, session, &new).await?;
        let meeting =
            meets.then(|| Meeting::new(&new, view.inflight + view.queued > 0, runner.progress.age()));
        let lookup_size =
            if terms.has_identifiers { new.lookup.clone().unwrap_or_default().size() } else { 0 };
        Ok(Self { meeting, new, lookup_size, ..Self::default() })
    }

    /// When the meeting ends, if there is one.
    pub(super) fn ends_at(&self) -> Option<Duration> {
        self.meeting.as_ref().map(Meeting::ends_at)
    }

    /// Prepares a message of the link's queue for the bridge.
    pub(super) fn note_record(&mut self, session: &dyn LinkSession, record: &mut Record) {
        if let Some(meeting) = &mut self.meeting {
            meeting.note_waiting(record);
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
        let is_busy = is_owing || is_reading_retained || bridge.incoming_wait().is_some();
        if is_busy || self.is_looking_up && !bridge.is_subscribed() {
            meeting.note_busy(now);
        }
        let is_over = meeting.ends_at() <= now;
        if self.lookup_size > 0 && self.new.lookup.is_some() && !meeting.is_full() {
            if bridge.is_subscribed() && (is_over || self.is_looking_up && !is_busy) {
                self.look_up_next(runner, session, bridge).await?;
            }
        } else if is_over {
            let view = session.view()?;
            self.held_until = view.last_position + view.queued;
            self.meeting = None;
            end_new_session(runner, session).await?;
            bridge.release_retained(|record| clear_retain_if_replaced(session, record));
        }
        Ok(())
    }

    /// Asks the broker for its values on the next topics that it has not sent.
    async fn look_up_next(
        &mut self,
        runner: &Runner,
        session: &mut dyn LinkSession,
        bridge: &mut Bridge,
    ) -> Result<(), LinkLost> {
        let (Some(meeting), Some(lookup)) = (&mut self.meeting, &mut self.new.lookup) else { return Ok(()) };
        lookup.tries += 1;
        let mut from = Some(lookup.from.clone());
        store(runner, session, &self.new).await?;
        let mut filters = Vec::new();
        while filters.len() < self.lookup_size
            && let Some(start) = from.take()
        {
            for topic in session.retained_topics(&start, TOPICS_PER_READ) {
                filters.extend(lookup_filter(runner, session, meeting, &topic));
                // Nothing sorts between a topic and this.
                from = Some(topic + "/");
                if filters.len() == self.lookup_size {
                    break;
                }
            }
            tokio::task::yield_now().await;
        }
        self.new.lookup = from.map(|from| Lookup { from, tries: 0 });
        self.is_looking_up = true;
        meeting.note_lookup(runner.progress.age());
        bridge.look_up_retained(filters, session.view()?.free_packet_id);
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
            let loses = match value_to_send(runner, session, topic) {
                Some(own) if meeting.is_winner(own) => {
                    session.payload(own).await.is_some_and(|payload| payload != incoming.message.payload)
                }
                Some(_) => false,
                None => meeting.is_deleted(topic) && !incoming.message.payload.is_empty(),
            };
            if loses {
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
        relay_all(session, &runner.progress, letters).await?;
        // Before these messages are acknowledged, since the next connection does not see them again.
        if meeting.may_have_missed() && !self.is_looking_up && self.new.lookup.is_none() {
            self.new.lookup = Some(Lookup::default());
            store(runner, session, &self.new).await?;
        }
        Ok(())
    }
}

/// Queues the retained messages again if that is due. That leaves out those which have come through the link meanwhile.
pub(super) async fn end_new_session(runner: &Runner, session: &mut dyn LinkSession) -> Result<(), LinkLost> {
    let Some(new) = read_note::<NewSession>(&session.note(NewSession::NOTE)) else { return Ok(()) };
    let mut changes = Vec::from_iter(new.resends.then_some(RelaySource::Retained));
    changes.push(RelaySource::Note(LinkNote::deletion(NewSession::NOTE)));
    losses::commit(runner, session, None, changes).await
}

async fn store(runner: &Runner, session: &mut dyn LinkSession, new: &NewSession) -> Result<(), LinkLost> {
    losses::commit(runner, session, None, vec![RelaySource::Note(note(NewSession::NOTE, new))]).await
}

/// This cluster's retained message on the topic, if the link sends it.
fn value_to_send(runner: &Runner, session: &dyn LinkSession, topic: &Topic) -> Option<MessageHandle> {
    let is_sent = runner.plan.filters.iter().any(|filter| matches(filter, topic)) && session.may_reach(topic);
    if is_sent { session.retained_to_send(topic) } else { None }
}

/// The filter for this topic of the cluster, if the link would overwrite a value there that it has not seen.
fn lookup_filter(
    runner: &Runner,
    session: &dyn LinkSession,
    meeting: &Meeting,
    topic: &str,
) -> Option<TopicFilter> {
    let TargetPlan::Mqtt(plan) = &runner.plan.target else { return None };
    let topic = Topic::try_from(topic).ok().filter(|topic| !meeting.has_heard_of(topic))?;
    value_to_send(runner, session, &topic)?;
    plan.lookup_filter(&topic)
}

/// The other broker has a newer value, which this message must not replace. Its subscribers there still get it.
fn clear_retain_if_replaced(session: &dyn LinkSession, record: &mut Record) {
    if record.message.retain && session.has_brought_retained(&record.message.topic) {
        Arc::make_mut(&mut record.message).retain = false;
    }
}
