//! The user properties that the broker adds to a message for an MQTT 5.0 receiver. They follow those of the publisher.

use alloc::string::{String, ToString};
use core::fmt::Write as _;

use quartet_broker::{ConnectionId, Era, Label, MESSAGE_ID, Message, MessageHandle};
use quartet_packet::PublishProperties;

const POSITION: &str = "stream-position";
const TIME: &str = "ts";

/// Room for the text of an id, so that it does not grow while it is written.
const ID_BYTES: usize = 48;

/// Gives the ids of messages to a client that has asked for them.
#[derive(Clone, Copy, Debug)]
pub(crate) struct MessageIds {
    era: Era,
    /// The QoS 0 messages so far that came beside the log.
    unstored: u64,
}

impl MessageIds {
    pub(crate) fn new(era: Era) -> Self {
        Self { era, unstored: 0 }
    }

    /// A message that comes beside the log has no id, and never comes again. It gets one of this connection, or else its publisher's own
    /// property would pass for ours.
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

/// The properties of a message with its label and its id; `None` if it has neither.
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

/// A program may have forwarded the message from another stream. A reader that saved that position would skip messages.
fn without_position(properties: &PublishProperties) -> PublishProperties {
    if properties.last_user_property(POSITION).is_none() {
        return properties.clone();
    }
    // Only the `ts` directly behind a position is ours.
    let mut follows_position = false;
    properties.without_user_properties(|name| {
        core::mem::replace(&mut follows_position, name == POSITION) && name == TIME || name == POSITION
    })
}
