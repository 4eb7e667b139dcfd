//! Turns the events of a link's session into records that are ready for its shape.

use quartet_broker::{DropNote, RelaySource, Spans};
use quartet_link::{Births, Record, SessionEvent};

use crate::relay::relay_all;
use crate::{LinkLost, LinkSession, Runner};

pub(crate) struct Intake<'a> {
    runner: &'a Runner,
    /// Present if the link decodes Sparkplug.
    births: Option<Births>,
}

impl<'a> Intake<'a> {
    /// Call it after the link is taken. Only then can no earlier runner add a note.
    pub(crate) fn new(runner: &'a Runner, session: &dyn LinkSession) -> Self {
        Self {
            runner,
            births: runner.plan.shape.decodes.then(|| Births::new(session.notes(Births::PREFIX, usize::MAX))),
        }
    }

    pub(crate) async fn records(
        &mut self,
        session: &mut dyn LinkSession,
        events: Vec<SessionEvent>,
    ) -> Result<Vec<Record>, LinkLost> {
        let record = |event| if let SessionEvent::Record(record) = event { Some(record) } else { None };
        let mut records = Vec::from_iter(events.into_iter().filter_map(record));
        if let Some(births) = &mut self.births {
            let has_missed = !session.notes(DropNote::PREFIX, 1).is_empty();
            for record in &mut records {
                births.explain(record, |topic| {
                    if has_missed {
                        Spans::read(&session.note(&DropNote::Birth(topic).key()))
                    } else {
                        Spans::default()
                    }
                });
            }
            let steps = births
                .take_changes(session.view()?.first_open)
                .into_iter()
                .map(|note| RelaySource::Note(note).into());
            relay_all(session, &self.runner.progress, steps.collect()).await?;
        }
        Ok(records)
    }
}
