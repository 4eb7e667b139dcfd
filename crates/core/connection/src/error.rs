//! Errors of a client that end its connection, and their reason codes.

use quartet_packet::{
    DecodeError, MAX_FILTERS, PacketType, PublishProperties, RESERVED_LEVELS, ReasonCode, Topic,
};

use crate::Config;

/// An error that ends a connection. Its text is sent as the MQTT 5.0 Reason String, and appears in the node's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The bytes are no valid packet, or one that is not allowed here [MQTT-4.13.1-1].
    #[error(transparent)]
    Packet(#[from] DecodeError),
    /// The client did not send CONNECT within the timeout.
    #[error("no connect within the time-out")]
    ConnectTimeout,
    /// No bytes within one and a half times the keep alive [MQTT-3.1.2-22].
    #[error("no packet within one and a half times the keep alive")]
    KeepAliveTimeout,
    /// An empty client identifier where the client must choose one [MQTT3-3.1.3-8].
    #[error("a client id is required; without clean session it names the session to resume")]
    NoClientId,
    /// The client identifier would be too long once the tenant's name is prefixed.
    #[error("the client id is too long")]
    ClientIdTooLong,
    /// The topic would be too long, or have too many levels, once the tenant's name is prefixed.
    #[error("the topic is too long, or has too many levels")]
    TopicTooLong,
    /// An authentication method that the node does not support [MQTT-4.12.0-1].
    #[error("this authentication method is not available; connect with another, or without one")]
    AuthenticationMethod,
    /// The client sent no credentials, and the listener does not allow anonymous clients.
    #[error("this listener refuses anonymous clients; connect with a user name and a password")]
    NoCredentials,
    /// The client has no user name, but the listener uses the user name as the client identifier.
    #[error("this listener takes the user name as the client id; connect with one")]
    NoUser,
    /// The client is refused with this reason: by the authentication mechanism [MQTT-4.12.0-4] [MQTT-4.12.1-2], or because of its user name
    /// and password.
    #[error("{}", of_authentication(*.0))]
    Authentication(ReasonCode),
    /// The authentication exchange timed out.
    #[error("authentication takes too long")]
    AuthenticationTimeout,
    /// An authentication exchange with too many packets or bytes.
    #[error("authentication takes too many packets or too much data")]
    AuthenticationTooLong,
    /// AUTH with another method than CONNECT, or without one [MQTT-4.12.0-5] [MQTT-4.12.1-1].
    #[error("auth with another authentication method than connect")]
    AuthenticationMethodChanged,
    /// AUTH at the wrong moment, or with the wrong reason for it [MQTT-3.15.2-1].
    #[error("auth with {:#04x} is not allowed now", .0.value())]
    AuthOutOfTurn(ReasonCode),
    /// The lifetime of the client's credentials is over.
    #[error("the credentials have expired; connect with new ones")]
    Expired,
    /// The client's credentials do not allow it to publish to the will's topic.
    #[error("these credentials do not allow the will's topic")]
    WillNotGranted,
    /// A connected client authenticated again as another principal.
    #[error("the client authenticated as another user; open a new connection for that")]
    PrincipalChanged,
    /// A packet other than AUTH and DISCONNECT while the client authenticates [MQTT-3.1.2-30].
    #[error("{} before the end of authentication", .0.name())]
    BeforeConnAck(PacketType),
    /// AUTH without an authentication method in CONNECT [MQTT-4.12.0-7].
    #[error("auth without an authentication method in connect")]
    UnexpectedAuth,
    /// DISCONNECT with a reason that only servers may use [MQTT-3.14.2-1].
    #[error("a client may not disconnect with reason code {:#04x}", .0.value())]
    DisconnectReason(ReasonCode),
    /// DISCONNECT sets a session expiry after a CONNECT with 0 (MQTT 5.0 section 3.14.2.2.2).
    #[error("disconnect sets a session expiry interval, but connect had none")]
    SessionExpiry,
    /// A will or a PUBLISH to a reserved topic. Before 5.0 a single PUBLISH cannot be refused [MQTT3-3.3.5-2].
    #[error("clients may not publish to topics that begin with {RESERVED_LEVELS}")]
    DollarTopic,
    /// The topic contains a character that may make subscribers close their connection
    /// ([`Utf8String::disallowed`](quartet_packet::Utf8String::disallowed)).
    #[error(
        "the topic has U+{:04X}; control characters and non-characters are refused, because many clients \
         close their connection at them", u32::from(*.0)
    )]
    TopicCharacter(char),
    /// A Response Topic, Content Type or User Property contains a control character or non-character.
    #[error(
        "a property has U+{:04X}; control characters and non-characters are refused, because many clients \
         close their connection at them", u32::from(*.0)
    )]
    PropertyCharacter(char),
    /// UNSUBSCRIBE with more than [`MAX_FILTERS`] before 5.0, where UNSUBACK has no reason codes.
    #[error("over {MAX_FILTERS} topic filters in one unsubscribe; send several")]
    TooManyFilters,
    /// A will whose payload is not UTF-8 although its indicator says so, if that is checked (section 3.1.3.2.3).
    #[error("the will's payload is not utf-8, though its payload format indicator says so")]
    PayloadFormat,
    /// The broker rejected a PUBLISH of an MQTT 3.x client, which can only be signalled by closing the connection [MQTT3-3.3.5-2].
    #[error("a message was refused with {:#04x}; this protocol version can only be told by closing", .0.value())]
    Refused(ReasonCode),
    /// More QoS 1 and 2 messages in flight than CONNACK allows [MQTT-3.3.4-7].
    #[error("over {0} unfinished messages, the receive maximum of this server")]
    ReceiveMaximum(u16),
    /// The client publishes faster than [`PublishRate`](crate::PublishRate) allows, and the configured action is to disconnect it.
    #[error("the client publishes faster than this server allows")]
    PublishRate,
    /// The client's messages wait for room, the node could hold no more of them, and none has got in for its Keep Alive.
    #[error(
        "its messages wait for room, and the node cannot hold them any longer; it still has them, and may send them again"
    )]
    WaitedUnheard,
    /// An alias above the maximum of CONNACK [MQTT-3.3.2-9].
    #[error("topic alias {alias} is above the maximum of {maximum}")]
    TopicAliasTooHigh {
        /// The Topic Alias that the client used.
        alias: u16,
        /// The Topic Alias Maximum that CONNACK announced.
        maximum: u16,
    },
    /// An alias that the client has not set on this connection [MQTT-3.3.2-7].
    #[error("topic alias {0} was not set on this connection")]
    TopicAliasUnknown(u16),
    /// An answer that must be sent does not fit the client's Maximum Packet Size [MQTT-3.1.2-24].
    #[error("an answer of {size} bytes does not fit the client's maximum packet size of {limit}")]
    AnswerTooLarge {
        /// The size of the response packet, in bytes.
        size: usize,
        /// The client's limit in bytes.
        limit: usize,
    },
    /// A packet could not be encoded, or its message is missing: an error of this server.
    #[error("a packet could not be encoded; this is an error of the server")]
    Internal,
}

/// Returns the error text for a failed login. If the credentials could not be checked, the text says so instead of blaming them.
#[expect(clippy::wildcard_enum_match_arm, reason = "all other codes are a verdict on the credentials")]
fn of_authentication(reason: ReasonCode) -> &'static str {
    match reason {
        ReasonCode::ServerBusy => "too many logins at once, so this one was not checked; try again",
        ReasonCode::ServerUnavailable => "the login server is down, so this login was not checked; try again",
        ReasonCode::ConnectionRateExceeded => {
            "too many wrong passwords came from this address or for this user, so this login was not checked; wait a little"
        }
        ReasonCode::ImplementationSpecificError => {
            "this login could not be checked; this is an error of the server"
        }
        _ => "authentication failed",
    }
}

impl Error {
    /// Returns an error if the topic, or else a property that subscribers receive, contains a disallowed character.
    pub(crate) fn of_characters(
        topic: &Topic,
        properties: &PublishProperties,
        config: &Config,
    ) -> Option<Self> {
        if let Some(character) = topic.disallowed() {
            return Some(Self::TopicCharacter(character));
        }
        let looks = !config.control_characters_in_properties;
        looks.then(|| properties.disallowed()).flatten().map(Self::PropertyCharacter)
    }

    /// The reason code of 5.0. [`DisconnectReason`](crate::DisconnectReason) decides which packet carries it, if any.
    #[must_use]
    pub fn reason(&self) -> ReasonCode {
        match self {
            Self::Packet(error) => error.reason,
            Self::ConnectTimeout | Self::Refused(_) => ReasonCode::UnspecifiedError,
            Self::KeepAliveTimeout => ReasonCode::KeepAliveTimeout,
            Self::NoClientId | Self::ClientIdTooLong => ReasonCode::ClientIdentifierNotValid,
            Self::Internal => ReasonCode::ImplementationSpecificError,
            Self::AuthenticationMethod => ReasonCode::BadAuthenticationMethod,
            Self::Authentication(reason) if reason.is_error() => *reason,
            Self::Authentication(_)
            | Self::AuthenticationTimeout
            | Self::PrincipalChanged
            | Self::NoCredentials
            | Self::NoUser
            | Self::WillNotGranted => ReasonCode::NotAuthorized,
            Self::Expired => ReasonCode::MaximumConnectTime,
            Self::AuthenticationTooLong | Self::TooManyFilters => ReasonCode::QuotaExceeded,
            Self::UnexpectedAuth
            | Self::AuthenticationMethodChanged
            | Self::AuthOutOfTurn(_)
            | Self::BeforeConnAck(_)
            | Self::DisconnectReason(_)
            | Self::SessionExpiry
            | Self::TopicAliasUnknown(_) => ReasonCode::ProtocolError,
            Self::DollarTopic | Self::TopicTooLong | Self::TopicCharacter(_) => ReasonCode::TopicNameInvalid,
            Self::PropertyCharacter(_) => ReasonCode::MalformedPacket,
            Self::PayloadFormat => ReasonCode::PayloadFormatInvalid,
            Self::ReceiveMaximum(_) => ReasonCode::ReceiveMaximumExceeded,
            Self::PublishRate => ReasonCode::MessageRateTooHigh,
            Self::WaitedUnheard => ReasonCode::QuotaExceeded,
            Self::TopicAliasTooHigh { .. } => ReasonCode::TopicAliasInvalid,
            Self::AnswerTooLarge { .. } => ReasonCode::PacketTooLarge,
        }
    }
}
