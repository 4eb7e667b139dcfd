//! Extracts the records (messages) from the events of a link's session. If the link decodes Sparkplug, attaches the birth data that each
//! record needs.

use std::sync::Arc;
use std::time::Duration;

use quartet_broker::{DROP_NOTES, RelaySource, Spans};
use quartet_link::sparkplug::rebirth::{self, Rebirths};
use quartet_link::sparkplug::{Births, Scope};
use quartet_link::{Record, SessionEvent};

use crate::relay::relay_all;
use crate::session::noted;
use crate::{LinkLost, LinkSession, Runner};

/// How often an idle link checks whether a pending Sparkplug rebirth request may be sent.
const REBIRTH_POLL: Duration = Duration::from_secs(1);

pub(crate) struct Intake<'a> {
    runner: &'a Runner,
    /// The known Sparkplug birth messages. `Some` only if the link decodes Sparkplug.
    births: Option<Births>,
    /// Set if the link no longer decodes Sparkplug, but may still receive messages that were needed only for decoding and must not be
    /// written.
    former_scope: Option<Scope>,
    rebirths: Rebirths,
}

impl<'a> Intake<'a> {
    /// Creates the intake from the link's replicated notes. Call it only after this node has taken the link, when the previous runner can
    /// no longer add notes.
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
        let births = Births::new(scope, !definition.no_seq_check, |prefix| session.notes(prefix, usize::MAX));
        Self { runner, births: Some(births), rebirths: Rebirths::default(), former_scope: None }
    }

    pub(crate) fn needs_order(&self) -> bool {
        self.births.is_some() || self.former_scope.is_some()
    }

    /// Waits for events from the link's session. While rebirth requests are pending it may return none, so that [`records`](Self::records)
    /// can send those requests.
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
        let mut records = Vec::from_iter(events.into_iter().filter_map(SessionEvent::into_record));
        if let Some(scope) = &self.former_scope {
            records
                .iter_mut()
                .for_each(|record| record.context = scope.is_only_context(record).then(Arc::default));
        }
        let Some(births) = &mut self.births else { return Ok(records) };
        let has_dropped = !session.notes(DROP_NOTES.prefix, 1).is_empty();
        for record in &mut records {
            let wanted = births.explain(record, &|note| {
                if has_dropped { noted(session, &note.key()).unwrap_or_default() } else { Spans::default() }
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
        session.decoded(&records);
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
            // Publish the Sparkplug rebirth requests. If a limit rejects them, the next data message triggers them again.
            session.relay(vec![step]).await?;
        }
        Ok(records)
    }
}
