//! Turns the events of a link's session into records that are ready for its shape.

use std::sync::Arc;
use std::time::Duration;

use quartet_broker::{Capability, DropNote, RelaySource, Spans};
use quartet_link::sparkplug::rebirth::{self, Rebirths};
use quartet_link::sparkplug::{Births, Scope};
use quartet_link::{Record, SessionEvent};

use crate::relay::relay_all;
use crate::{LinkLost, LinkSession, Runner};

/// How often an idle link looks whether a rebirth may be asked for.
const REBIRTH_POLL: Duration = Duration::from_secs(1);

pub(crate) struct Intake<'a> {
    runner: &'a Runner,
    /// Present if the link decodes Sparkplug.
    births: Option<Births>,
    /// Present if it has done so, and may still get messages that it does not write.
    former_scope: Option<Scope>,
    rebirths: Rebirths,
}

impl<'a> Intake<'a> {
    /// Call it after the link is taken. Only then can no earlier runner add a note.
    pub(crate) fn new(runner: &'a Runner, session: &dyn LinkSession) -> Self {
        let definition = &runner.plan.definition;
        let scope = session.scope(definition.from_stream.as_deref());
        if !runner.plan.shape.decodes {
            return Self {
                runner,
                births: None,
                rebirths: Rebirths::default(),
                former_scope: Some(scope).filter(Scope::is_wider_than_filters),
            };
        }
        // A runner of 0.5.0 keeps no `seq`, and its turn would look like a break.
        let checks_seq = !definition.no_seq_check && Capability::LinkHistory.is_in(session.cluster_version());
        let births = Births::new(scope, checks_seq, |prefix| session.notes(prefix, usize::MAX));
        Self { runner, births: Some(births), rebirths: Rebirths::default(), former_scope: None }
    }

    /// Waits for events. There may be none, if [`records`](Self::records) has other work.
    pub(crate) async fn receive(&self, session: &mut dyn LinkSession) -> Result<Vec<SessionEvent>, LinkLost> {
        if self.rebirths.is_empty() {
            return session.receive().await;
        }
        tokio::time::timeout(REBIRTH_POLL, session.receive()).await.unwrap_or(Ok(Vec::new()))
    }

    pub(crate) async fn records(
        &mut self,
        session: &mut dyn LinkSession,
        events: Vec<SessionEvent>,
    ) -> Result<Vec<Record>, LinkLost> {
        let record = |event| if let SessionEvent::Record(record) = event { Some(record) } else { None };
        let mut records = Vec::from_iter(events.into_iter().filter_map(record));
        if let Some(scope) = &self.former_scope {
            records
                .iter_mut()
                .for_each(|record| record.context = scope.is_only_context(record).then(Arc::default));
        }
        let Some(births) = &mut self.births else { return Ok(records) };
        let has_dropped = !session.notes(DropNote::PREFIX, 1).is_empty();
        for record in &mut records {
            let wanted = births.explain(record, &|note| {
                if has_dropped { Spans::read(&session.note(&note.key())) } else { Spans::default() }
            });
            let Some(wanted) = wanted else { continue };
            let Some(handle) =
                session.certificate(&wanted.birth).filter(|handle| wanted.numbers.contains(&handle.number()))
            else {
                continue;
            };
            if births.has(&wanted, handle.number(), record) {
                births.recover(record, handle.number(), None);
            } else if let Some(payload) = session.payload(handle).await {
                births.recover(record, handle.number(), Some(&payload));
            }
        }
        let steps = births
            .take_changes(session.view()?.first_open)
            .into_iter()
            .map(|note| RelaySource::Note(note).into());
        relay_all(session, &self.runner.progress, steps.collect()).await?;
        if self.runner.plan.definition.rebirth {
            let now = session.date();
            records.iter().for_each(|record| self.rebirths.follow(record, now));
        }
        if !self.rebirths.is_empty()
            && let Some(step) = self.rebirths.step(&session.note(rebirth::NOTE), session.date())
        {
            // If a limit refuses the requests, the next data asks again.
            session.relay(vec![step]).await?;
        }
        Ok(records)
    }
}
