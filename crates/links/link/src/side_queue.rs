//! The messages in a link's side queues, where those of one tenant wait while the link goes on (`broker/receivers/link/isolation.rs`).

use std::time::Duration;

use quartet_broker::{Message, RelaySink, RelaySource, RelayStep, Timestamp};

use crate::Record;
use crate::retry_mark::without_last;

/// The last user property of a message that has left its link's queue: its position there, the date until which it rests, and its
/// whole Message Expiry Interval. The target then sees the same position and idempotency key as at the first try.
const ORIGIN: &str = "quartet.origin";

/// What a record in a side queue remembers of its link's queue.
#[derive(Clone, Copy, Debug)]
pub struct Origin {
    /// The position that the record had there.
    pub position: u64,
    /// The date before which the target wants no further try.
    pub rests_until: Timestamp,
}

/// The step that moves a record from its link's queue to the side queue of its tenant. `rest` is the wait that the target has asked for.
#[must_use]
pub fn move_aside(record: &Record, now: Timestamp, rest: Duration) -> RelayStep {
    let interval = record.message.message_expiry.map(|seconds| seconds.to_string()).unwrap_or_default();
    let origin = format!("{} {} {interval}", record.position(), u128::from(now.0) + rest.as_millis());
    let mut message = Message::clone(&record.message);
    if let Some(mark) = record.retry_mark {
        message = mark.put_on(message);
    }
    message.properties = message.properties.with_user_properties(&[(ORIGIN, &origin)]);
    message.message_expiry = record.seconds_left(now);
    RelayStep {
        source: RelaySource::Position(record.position()),
        sink: RelaySink::SideQueue(record.delivery.time),
        messages: vec![message],
    }
}

/// Turns a record that [`move_aside`] has moved back into what it was in its link.
pub fn restore(record: &mut Record) {
    let properties = &record.message.properties;
    let Some(origin) = properties.last_user_property(ORIGIN) else { return };
    let [position, rests_until, interval] = Vec::from_iter(origin.as_str().split(' '))[..] else { return };
    let properties = without_last(properties, ORIGIN);
    record.moved_from = position
        .parse()
        .ok()
        .zip(rests_until.parse().ok())
        .map(|(position, date)| Origin { position, rests_until: Timestamp(date) });
    record.message =
        Message { properties, message_expiry: interval.parse().ok(), ..Message::clone(&record.message) }
            .into();
}

/// The step that publishes a record which its tenant could not take in.
#[must_use]
pub fn publish(record: &Record, now: Timestamp) -> RelayStep {
    let message = Message { message_expiry: record.seconds_left(now), ..Message::clone(&record.message) };
    RelayStep { messages: vec![message], ..RelaySource::Message(record.delivery.packet_id).into() }
}
