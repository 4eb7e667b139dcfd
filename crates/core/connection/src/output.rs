//! The actions that a connection asks of its driver.

use alloc::vec::Vec;

use bytes::Bytes;
use quartet_broker::{ConnectionCommand, Message, SessionSlot};

use crate::{AuthenticationStep, ClientCredentials, DisconnectReason, MonotonicTime};

/// An action that the connection asks its driver to perform. Outputs must be performed in order.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(
    clippy::large_enum_variant,
    reason = "the large one is the usual one, and a box would cost an allocation"
)]
pub enum Output {
    /// Propose this command to the Raft log. This cannot fail, because capacity (a permit) was reserved before the bytes were read
    /// ([`Connection::permit_size`](crate::Connection::permit_size)), and a [`Disconnect`](quartet_broker::Disconnect) has its own
    /// reservation.
    Propose(ConnectionCommand),
    /// Route these QoS 0 messages directly to their subscribers, bypassing the log. If a subscriber can only be reached through the log, or
    /// [`has_qos0_in_log`](crate::Connection::has_qos0_in_log) is true, propose the command from
    /// [`through_log`](crate::Connection::through_log) instead. Retained messages, and messages that follow an unanswered command, are
    /// normally output as proposals to begin with.
    Route {
        /// The publisher's session, for No Local [MQTT-3.8.3-3].
        session: SessionSlot,
        /// Consecutive messages of the client, at least one. They point into the read buffer, so copy those that are kept.
        messages: Vec<Message>,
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
    /// A message was dropped. The driver counts this in its metrics.
    Dropped(DropReason),
    /// A filter under `$SYS` was refused because of [`Config::system_topics`](crate::Config::system_topics). Reported once for each
    /// connection, for the operator.
    SystemDenied,
    /// A SUBSCRIBE or UNSUBSCRIBE had more than [`MAX_FILTERS`](quartet_packet::MAX_FILTERS) filters, and the excess ones are rejected. The
    /// driver counts this in its metrics.
    FiltersUnread,
    /// Reading is paused because the client publishes too fast. The driver counts this in its metrics.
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
    /// A QoS 0 PUBLISH that was unread at a takeover, while its tenant was far ahead of its rate.
    TenantQuota,
    /// A PUBLISH that was sent before CONNACK, and that nobody will resend, on a connection that has ended without it.
    NotConnected,
    /// A message under `$SYS` to a client that may not receive it, but subscribed through another listener. At QoS 1 and 2 it counts as
    /// delivered.
    SystemTopic,
    /// The client's credentials do not allow it to publish to the topic (QoS 0) or to receive its messages, or the ACL no longer
    /// does.
    NotAuthorized,
    /// An outgoing message has a character in its topic or properties that makes many clients disconnect; an older release or another node
    /// had accepted it. At QoS 1 and 2 its slot in the send window is freed through the log.
    DisallowedCharacter,
    /// The stored message was lost: a recovery of damaged data could not read it.
    Damaged,
    /// The message exceeds the client's Maximum Packet Size [MQTT-3.1.2-25]. At QoS 1 and 2 its slot in the send window is freed through
    /// the log.
    TooLargeForClient,
}
