//! [`NewestLines`]: which saved messages are replaced by later lines.
//!
//! For example, a watchdog keeps replacing its timer (a delayed message with a key) before the timer is due. If all the saved timers were
//! published hours later, each would fire immediately.

use std::collections::{BTreeSet, HashMap};

use quartet_admin::sites::SavedMessage;
use quartet_broker::{Delay, Timestamp};
use quartet_packet::Topic;

/// The send times of saved messages: the newest for each retained topic, and all for each timer (a delayed message with a key).
#[derive(Default)]
pub(super) struct NewestLines {
    retained: HashMap<String, Option<u64>>,
    timers: HashMap<(Box<str>, Topic), BTreeSet<u64>>,
}

impl NewestLines {
    pub(super) fn note(&mut self, line: &SavedMessage) {
        match delay(line) {
            Some(Delay { key: Some(key), topic, .. }) => {
                self.timers.entry((key, topic)).or_default().extend(line.date)
            }
            None if line.message["retain"] == true => {
                let newest = self.retained.entry(topic(line).to_owned()).or_default();
                *newest = line.date.max(*newest);
            }
            Some(_) | None => {}
        }
    }

    /// Whether `line` is a delayed message that a later line replaced or cancelled before it was due.
    pub(super) fn never_fired(&self, line: &SavedMessage) -> bool {
        let is_replaced = |(delay, sent): (Delay, u64)| {
            let due = delay.due(Timestamp(sent))?;
            Some(*self.timers.get(&(delay.key?, delay.topic))?.range(sent + 1..).next()? < due.0)
        };
        delay(line).zip(line.date).and_then(is_replaced) == Some(true)
    }

    /// Whether the saved files have a newer retained message on the topic of `line`.
    pub(super) fn has_later_value(&self, line: &SavedMessage) -> bool {
        self.retained.get(topic(line)).is_some_and(|newest| *newest > line.date)
    }

    pub(super) fn retained_topics(&self) -> usize {
        self.retained.len()
    }
}

fn topic(line: &SavedMessage) -> &str {
    line.message["topic"].as_str().unwrap_or_default()
}

fn delay(line: &SavedMessage) -> Option<Delay> {
    Delay::of(&Some(topic(line)).filter(|topic| topic.starts_with('$'))?.try_into().ok()?)
}
