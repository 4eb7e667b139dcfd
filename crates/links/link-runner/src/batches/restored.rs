//! Keeps a restored link from writing what the old cluster has written.

use quartet_broker::{Capability, DEFINED_NOTE, RESTORED_NOTE, RelaySource};
use quartet_link::Record;
use quartet_link::restored::{WrittenBefore, stream_in_cluster};

use super::{BatchTarget, Reach};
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
    let mut reach = None;
    if done < restored.last_position && !reads_others {
        let stream = stream_in_cluster(&runner.stream, restored.cluster);
        reach = step(
            "reading the position from before the restore",
            WRITE_TIMEOUT,
            target.reach_of(&stream, done),
        )
        .await?;
    }
    // The old cluster's position also passes what it has moved to a side queue.
    let Some(Reach { position, moved }) =
        reach.filter(|reach| reach.position > done && reach.moved <= Some(done))
    else {
        losses::commit(runner, session, None, vec![RelaySource::Note(RESTORED_NOTE.deletion())]).await?;
        return Ok(None);
    };
    tracing::info!(
        link = runner.name,
        position,
        "link leaves out the messages that its target has from before the restore"
    );
    let may_lack_tenants = moved.is_none() && may_move(runner, session);
    Ok(Some(WrittenBefore { restored, position, may_lack_tenants }))
}

/// Tells the target, for a later restore, that messages up to this position may be in side queues.
pub(super) fn note_moved(
    runner: &Runner,
    session: &dyn LinkSession,
    target: &mut impl BatchTarget,
    until: u64,
) {
    // A runner of the last release would move messages without telling.
    if may_move(runner, session) && session.has(Capability::SafeDefaults) {
        target.note_moved(until);
    }
}

fn may_move(runner: &Runner, session: &dyn LinkSession) -> bool {
    runner.plan.most_side_queues() > 0 || !session.side_queues().is_empty()
}

pub(super) fn mark_written(
    session: &dyn LinkSession,
    written: &WrittenBefore,
    records: &mut [Record],
) -> Result<(), LinkLost> {
    let dropped_unsent = session.view()?.dropped_unsent;
    for record in records {
        record.is_written = written.has(record, dropped_unsent);
    }
    Ok(())
}
