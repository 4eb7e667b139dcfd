//! Detects that a target has lost data, and records losses in the link's notes (its replicated key-value entries).

use std::time::{Duration, SystemTime};

use quartet_broker::{LinkNote, RelaySource};
use quartet_link::{Gap, Loss, Losses, TargetHistory, TargetName, note};

use crate::batches::BatchTarget;
use crate::error::Failure;
use crate::timeouts::{WRITE_TIMEOUT, within};
use crate::{LinkLost, LinkSession, Runner};

/// The key of the note that records under which client id, and at which broker, the link has subscribed.
const SUBSCRIBER_NOTE: &str = "subscriber";

/// Commits a loss and these changes in one entry.
pub(crate) async fn commit(
    runner: &Runner,
    session: &mut dyn LinkSession,
    loss: Option<Loss>,
    mut changes: Vec<RelaySource>,
) -> Result<(), LinkLost> {
    if let Some(loss) = loss {
        runner.progress.warn(&loss.what);
        changes.extend(Losses::read(|key| session.note(key)).add(&loss).map(RelaySource::Note));
    }
    changes.retain(|change| match change {
        RelaySource::Note(note) => session.note(&note.key) != note.value,
        RelaySource::Message(_)
        | RelaySource::Position(_)
        | RelaySource::Offset(..)
        | RelaySource::Retained => true,
    });
    if !changes.is_empty() {
        session.relay(changes.into_iter().map(Into::into).collect()).await?;
    }
    Ok(())
}

/// Compares the position stored at the target with the link's, to detect lost data. A position that is too low is advanced, so that the
/// loss is counted only once.
pub(crate) async fn compare_positions(
    runner: &Runner,
    session: &mut dyn LinkSession,
    target: &mut impl BatchTarget,
) -> Result<(), Failure> {
    let (Some(stored), view) = (target.position(), session.view()?) else { return Ok(()) };
    if stored > view.last_position {
        let (stream, reached) = (&runner.stream, view.last_position);
        return Err(Failure::PositionAhead { stored, stream: stream.clone(), reached });
    }
    let written = view.first_open - 1;
    let here = TargetName::of(&runner.plan, &runner.stream);
    let history = TargetHistory::read(|key| session.note(key));
    let is_behind = stored < written && (stored > 0 || !target.may_forget());
    let mut loss = None;
    if is_behind {
        let lacks = |until: u64| {
            format!("the target does not have positions {} to {until}, which were written before", stored + 1)
        };
        match history.gap(&here, stored, written) {
            Gap::Lost(until) => {
                loss =
                    Some(Loss { count: until - stored, what: format!("{}: it has lost data", lacks(until)) });
            }
            Gap::Elsewhere => runner.progress.warn(&format!("{}: they went to another one", lacks(written))),
            Gap::Restored => {}
        }
    }
    let [first, then] = history
        .arrive(&here, stored, written)
        .map(|notes| Vec::from_iter(notes.into_iter().map(RelaySource::Note)));
    commit(runner, session, loss, first).await?;
    if is_behind {
        within(WRITE_TIMEOUT, target.commit(written, &[])).await?;
    }
    Ok(commit(runner, session, None, then).await?)
}

fn subscriber(runner: &Runner) -> Option<LinkNote> {
    let plan = &runner.plan;
    (!plan.definition.remote_filters.is_empty())
        .then(|| note(SUBSCRIBER_NOTE, &(plan.client_id(&runner.stream), plan.url.host_list())))
}

/// Whether the link has subscribed at this broker before, under the same client id.
pub(crate) fn has_subscribed_before(runner: &Runner, session: &dyn LinkSession) -> bool {
    subscriber(runner).is_some_and(|own| own.value == session.note(SUBSCRIBER_NOTE))
}

/// Reports that the other broker has lost the link's session, if messages can have been in it. `open` counts the open handshakes.
pub(crate) async fn check_session(
    runner: &Runner,
    session: &mut dyn LinkSession,
    is_present: bool,
    open: u64,
) -> Result<(), LinkLost> {
    let position = session.view()?.first_open;
    let what = if is_present {
        None
    } else if open > 0 {
        Some(format!(
            "the other broker has lost the link's session at position {position}: messages of open handshakes may be lost or doubled"
        ))
    } else {
        let now = humantime::format_rfc3339_seconds(
            SystemTime::UNIX_EPOCH + Duration::from_millis(session.date().0),
        );
        has_subscribed_before(runner, session).then(|| {
format!("the other broker has lost the link's session before {now}: what was published there while the link was offline has not come")
})
    };
    commit(
        runner,
        session,
        what.map(|what| Loss { count: open, what }),
        Vec::from_iter(subscriber(runner).map(RelaySource::Note)),
    )
    .await
}
