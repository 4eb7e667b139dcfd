//! The actions that a connection asks of its driver.

use bytes::Bytes;
use quartet_broker::{ConnectionCommand, Message, SessionSlot};

use crate::{AuthenticationStep, ClientCredentials, DisconnectReason, MonotonicTime};

/// An action, to be carried out in order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Output {
    /// Put this command into the numbered stream. That cannot fail: a permit was taken before the bytes were read
    /// ([`Connection::permit_size`](crate::Connection::permit_size)), and a [`Disconnect`](quartet_broker::Disconnect) has its own.
    Propose(ConnectionCommand),
    /// Route this QoS 0 message directly, by the published subscriptions. (Retained messages, and messages after a command that is not
    /// answered yet, are proposed instead.) If a subscriber can only be reached through the log, or
    /// [`has_qos0_in_log`](crate::Connection::has_qos0_in_log) is true, propose the command of
    /// [`through_log`](crate::Connection::through_log) instead.
    Route {
        /// The publisher's session, for No Local [MQTT-3.8.3-3].
        session: SessionSlot,
        /// The message.
        message: Message,
    },
    /// Ask the authentication mechanism and return its [`AuthenticationResult`](crate::Input::AuthenticationResult). Only for
    /// [`Config::authentication_methods`](crate::Config::authentication_methods), and one at a time.
    Authenticate(AuthenticationStep),
    /// Check these credentials and return the [`AuthenticationResult`](crate::Input::AuthenticationResult), which may not be
    /// [`Continue`](crate::AuthenticationResult::Continue). At most once, depending on [`Config::admission`](crate::Config::admission).
    Identify(ClientCredentials),
    /// Write these bytes after all earlier ones. A large payload is a separate output, shared and not copied.
    Write(Bytes),
    /// Send [`Timer`](crate::Input::Timer) at this time. Replaces the previous alarm.
    WakeAt(MonotonicTime),
    /// A message was dropped: count it.
    Dropped(DropReason),
    /// A filter under `$SYS` was refused because of [`Config::system_topics`](crate::Config::system_topics). Reported once for each
    /// connection, for the operator.
    SystemDenied,
    /// A SUBSCRIBE or UNSUBSCRIBE had more than [`MAX_FILTERS`](quartet_packet::MAX_FILTERS) filters, and the rest is refused: count it.
    FiltersUnread,
    /// The client publishes too fast, and is not read for a while: count it.
    Slowed,
    /// Write all pending bytes, then close the socket. This is the last output that concerns the socket.
    Close(DisconnectReason),
}

/// Why a message was dropped.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum DropReason {
    /// A QoS 0 PUBLISH or a will to a reserved topic, such as one under `$SYS`.
    DollarTopic,
    /// A QoS 0 PUBLISH whose payload is not UTF-8 although its indicator says so, if that is checked.
    PayloadFormat,
    /// A PUBLISH with more bytes of properties than [`Config`](crate::Config) allows. At QoS 1 and 2 it is refused.
    PropertiesTooLarge,
    /// A message under `$SYS` to a client that may not receive it, but subscribed through another listener. At QoS 1 and 2 it counts as
    /// delivered.
    SystemTopic,
    /// The client's credentials do not allow it to publish to the topic (QoS 0) or to receive its messages, or the ACL no longer
    /// does.
    NotAuthorized,
    /// The topic or a property has a character at which many clients close their connection; an older release or another node accepted it.
    /// At QoS 1 and 2 its place in the window is released through the log.
    DisallowedCharacter,
    /// A recovery could not read the message.
    Damaged,
    /// Larger than the client's Maximum Packet Size [MQTT-3.1.2-25]. At QoS 1 and 2 its place in the window is released through the log.
    TooLargeForClient,
}
