//! A retried dead letter gets a new position, but a webhook must see the idempotency key of its first try. So the message carries its
//! first position through the link's queue, as its last user property. The mark is sealed: a publisher that could write one would take
//! the key of another's message, which the webhook would then drop.

use quartet_broker::{IdMask, Message};
use quartet_packet::{PublishProperties, PublishProperty};

use crate::Record;

const MARK: &str = "quartet.retry";

/// What a retried record remembers.
#[derive(Clone, Copy, Debug)]
pub struct RetryMark {
    /// Its position at the first try.
    pub position: u64,
    /// The cluster's key for marks.
    pub seal: IdMask,
}

impl RetryMark {
    /// The message with this mark.
    #[must_use]
    pub fn put_on(self, message: Message) -> Message {
        Message {
            properties: message.properties.with_user_properties(&[(MARK, &self.text(&message))]),
            ..message
        }
    }

    fn text(self, message: &Message) -> String {
        let id = message.id.map(|id| id.to_string()).unwrap_or_default();
        format!("{} {}", self.position, self.seal.hide(&format!("retry {} of {id}", self.position)))
    }
}

/// Takes the mark off a record's message, if it has a true one.
pub fn restore(record: &mut Record, seal: IdMask) {
    let properties = &record.message.properties;
    let Some(text) = properties.last_user_property(MARK) else { return };
    let Some(position) = text.as_str().split(' ').next().and_then(|word| word.parse().ok()) else { return };
    let mark = RetryMark { position, seal };
    if mark.text(&record.message) == text.as_str() {
        record.message =
            Message { properties: without_last(properties, MARK), ..Message::clone(&record.message) }.into();
        record.retry_mark = Some(mark);
    }
}

/// The properties without the last user property of this name. A publisher may have used the same name.
pub(crate) fn without_last(properties: &PublishProperties, name: &str) -> PublishProperties {
    let has_name =
        |property: &_| matches!(property, PublishProperty::UserProperty(found, _) if found.as_str() == name);
    let mut later = properties.iter().filter(has_name).count();
    properties.without_user_properties(|found| {
        later -= usize::from(found == name);
        found == name && later == 0
    })
}
