//! The user properties that the broker adds to a message for an MQTT 5.0 receiver. They follow those of the publisher.

use alloc::string::{String, ToString};
use core::fmt::Write as _;

use quartet_broker::{ConnectionId, Era, Label, MESSAGE_ID, Message, MessageHandle};
use quartet_packet::PublishProperties;

const POSITION: &str = "stream-position";
const TIME: &str = "ts";

/// The capacity in bytes reserved for the text of a message id, so that formatting does not reallocate.
const ID_BYTES: usize = 48;

/// Produces the `message-id` user property for a client that has asked for it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct MessageIds {
    era: Era,
    /// The number of QoS 0 messages delivered so far that bypassed the log. Their ids are made from this counter.
    unstored: u64,
}

impl MessageIds {
    pub(crate) fn new(era: Era) -> Self {
        Self { era, unstored: 0 }
    }

    /// Returns the text of a message's id. A QoS 0 message that bypassed the log has no stored id and is never redelivered, so it gets an
    /// id local to this connection. Without one, the client could mistake a publisher's `message-id` property for the broker's.
    pub(crate) fn of(
        &mut self,
        message: &Message,
        handle: MessageHandle,
        connection: ConnectionId,
    ) -> String {
        let mut id = String::with_capacity(ID_BYTES);
        // Writing to a string cannot fail.
        _ = if handle == MessageHandle(0) {
            self.unstored += 1;
            let ConnectionId { node, boot, serial } = connection;
            write!(id, "{}-{}.{}.{serial}.{}", self.era, node.0, boot.0, self.unstored)
        } else {
            write!(id, "{}", message.id_at(handle, self.era))
        };
        id
    }
}

/// Returns the message's properties plus user properties for `label` (a stream position or a job's attempt) and `id`. `None` if there is
/// nothing to add.
pub(crate) fn labelled(
    properties: &PublishProperties,
    label: Label,
    id: Option<String>,
) -> Option<PublishProperties> {
    let labelled = match label {
        Label::None => None,
        Label::Position(position, time) => Some(without_position(properties).with_user_properties(&[
            (POSITION, &position.to_string()),
            (TIME, &time.0.saturating_mul(1000).to_string()),
        ])),
        Label::Attempt(attempt) => {
            Some(properties.with_user_properties(&[("attempt", &attempt.to_string())]))
        }
    };
    let Some(id) = id else { return labelled };
    Some(labelled.as_ref().unwrap_or(properties).with_user_properties(&[(MESSAGE_ID, &id)]))
}

/// Removes an existing `stream-position` property, which a message forwarded from another stream may carry. A subscriber that resumed from
/// that position would skip messages.
fn without_position(properties: &PublishProperties) -> PublishProperties {
    if properties.last_user_property(POSITION).is_none() {
        return properties.clone();
    }
    // Remove a `ts` property only if it directly follows `stream-position`. Any other `ts` is the publisher's own.
    let mut follows_position = false;
    properties.without_user_properties(|name| {
        core::mem::replace(&mut follows_position, name == POSITION) && name == TIME || name == POSITION
    })
}
