//! Keeps a restored link from writing what the old cluster has written.

use quartet_broker::{DEFINED_NOTE, RESTORED_NOTE, RelaySource};
use quartet_link::Record;
use quartet_link::restored::{WrittenBefore, stream_in_cluster};

use super::BatchTarget;
use crate::error::Failure;
use crate::session::noted;
use crate::timeouts::{WRITE_TIMEOUT, step};
use crate::{LinkLost, LinkSession, Runner, losses};

/// Asks the target how far the old cluster has come. `None` if that concerns no message that waits.
pub(super) async fn ask_target(
    runner: &Runner,
    session: &mut dyn LinkSession,
    target: &mut impl BatchTarget,
) -> Result<Option<WrittenBefore>, Failure> {
    let Some(restored) = noted(session, &RESTORED_NOTE) else { return Ok(None) };
    let done = session.view()?.first_open - 1;
    // With another filter, a link reads other messages from its stream.
    let reads_others =
        runner.plan.definition.from_stream.is_some() && noted(session, &DEFINED_NOTE) > Some(restored.date);
    let mut position = None;
    if done < restored.last_position && !reads_others {
        let stream = stream_in_cluster(&runner.stream, restored.cluster);
        position = step(
            "reading the position from before the restore",
            WRITE_TIMEOUT,
            target.position_of(&stream, done),
        )
        .await?;
    }
    let Some(position) = position.filter(|position| *position > done) else {
        losses::commit(runner, session, None, vec![RelaySource::Note(RESTORED_NOTE.deletion())]).await?;
        return Ok(None);
    };
    tracing::info!(
        link = runner.name,
        position,
        "link leaves out the messages that its target has from before the restore"
    );
    Ok(Some(WrittenBefore { restored, position }))
}

pub(super) fn mark_written(
    runner: &Runner,
    session: &dyn LinkSession,
    written: &WrittenBefore,
    records: &mut [Record],
) -> Result<(), LinkLost> {
    let dropped_unsent = session.view()?.dropped_unsent;
    for record in records {
        // The old cluster's position also passes what it has moved to a side queue.
        let may_have_moved = record.tenant().is_some() && runner.plan.most_side_queues() > 0;
        record.is_written = !may_have_moved && written.has(record, dropped_unsent);
    }
    Ok(())
}
