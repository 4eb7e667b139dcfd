//! Reads the limit on the length of session queues from an EMQX backup.

use super::Notes;
use super::archive::{Backup, CONFIG};
use crate::Outcome;

/// Returns EMQX's queue length limit, `mqtt.max_mqueue_len`, and adds a note on it. `None` if it is absent or not a positive number.
pub(super) fn longest(backup: &Backup, notes: &mut Notes) -> Option<u32> {
    let written = backup.config.get("mqtt").text("max_mqueue_len")?;
    let most = written.parse::<u32>().ok().filter(|most| *most > 0);
    let text = match most {
        Some(most) => format!("settings.maximum_queued_messages = {most}, and a full queue drops its oldest"),
        None => "queues are limited only by the budget of disk (docs/backlog.md)".to_owned(),
    };
    notes.add(CONFIG, format!("mqtt.max_mqueue_len {written}"), Outcome::Same, text);
    most
}
