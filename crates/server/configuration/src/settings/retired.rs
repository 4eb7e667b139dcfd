//! The names that `[settings]` had until 0.8.0, and what to do in their place.
//!
//! A file that has one of them still works, with a warning, so that it stops neither a node nor a pipeline in a rolling upgrade. A command
//! that asks for what no longer exists is refused.

use quartet_broker::SETTINGS;

use super::{DEFAULT, SECTION};
use crate::layers::Value;
use crate::reader::ConfigReader;

/// The setting that had the value `refuse`.
pub(super) const RULE: &str = "when_queue_full";
pub(super) const REFUSE: &str = "refuse";
const KEEP: &str = "keep";

/// Says what has become of this key or value, and what to do. `None` if it is not retired.
pub fn advice(key: &str, value: &str) -> Option<&'static str> {
    match (key, value) {
        ("wait_for_room", _) => Some(
            "wait_for_room is gone, since streams and retained messages always make publishers wait from behaviour 9 on; remove it, \
             and give a stream a --maximum if it should delete its oldest messages",
        ),
        ("when_link_queue_full", _) => Some(
            "when_link_queue_full is gone, since links and work queues keep their messages from behaviour 9 on; remove it, and let \
             a single one drop with quartet backlog limit --link NAME (or --queue NAME) --when-full drop-newest",
        ),
        (RULE, REFUSE) => Some(
            "the rule refuse is gone, and is keep from behaviour 9 on; write keep, or drop-newest or drop-oldest if a full queue \
             should drop messages",
        ),
        _ => None,
    }
}

/// Whether this gives a retired key the value that it always has now.
pub(super) fn is_fixed_value(key: &str, value: &str) -> bool {
    matches!((key, value), ("wait_for_room", "true" | DEFAULT) | ("when_link_queue_full", KEEP | DEFAULT))
}

/// Takes the retired keys out of a node's configuration, and puts `keep` in place of `refuse`. Returns a warning for each.
pub(crate) fn take_out(reader: &mut ConfigReader) -> Vec<String> {
    let mut warnings = Vec::new();
    for setting in SETTINGS {
        let path = format!("{SECTION}.{}", setting.key);
        let Some(written) = reader.settings.get_mut(&path) else { continue };
        let value = crate::field::text(&written.value).unwrap_or_default().trim();
        let Some(advice) = advice(setting.key, value) else { continue };
        warnings.push(format!("{path}: {advice}"));
        if setting.is_retired() {
            reader.settings.remove(&path);
        } else {
            written.value = Value::Text(KEEP.to_owned());
        }
    }
    warnings
}
