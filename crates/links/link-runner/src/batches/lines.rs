//! A server knows lines again only by the key of their whole batch. So the link notes where a batch ends before it sends it, and the next
//! runner sends the same batch, after a failover or a pause too.

use quartet_broker::RelaySource;
use quartet_link::{Record, note, read_note};

use crate::{LinkLost, LinkSession, Runner, losses};

/// The key of the note, which has the batch's last position and the link's `--batch`.
const NOTE: &str = "lines";

pub(super) async fn note_batch(
    runner: &Runner,
    session: &mut dyn LinkSession,
    records: &[Record],
) -> Result<(), LinkLost> {
    let Some(last) = records.last().filter(|_| runner.plan.has_only_batch_keys()) else { return Ok(()) };
    // Records that only test the target are still in the queue, and get their positions later.
    if last.position() > session.view()?.last_position {
        return Ok(());
    }
    let noted = note(NOTE, &(last.position(), runner.plan.batch));
    losses::commit(runner, session, None, vec![RelaySource::Note(noted)]).await
}

/// The last position of the batch that an earlier runner has left open. With another `--batch`, that batch cannot be repeated.
pub(crate) fn open_batch(runner: &Runner, session: &dyn LinkSession) -> Result<Option<u64>, LinkLost> {
    let Some((last, batch)) = read_note::<(u64, u16)>(&session.note(NOTE)) else { return Ok(None) };
    let view = session.view()?;
    let is_open = (view.first_open..=view.last_position).contains(&last);
    Ok((is_open && batch == runner.plan.batch && runner.plan.has_only_batch_keys()).then_some(last))
}
