//! The rules that bytes or a packet can break, one variant for each rule, and their reason codes.

use crate::{MAX_USER_PROPERTIES, ReasonCode, StringProblem, TopicProblem};

/// Why the decoder rejects a packet. Variants refer to fields by their names in the standard, and to properties by their identifiers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum PacketProblem {
    /// The packet type is reserved: 0, or 15 (AUTH) before MQTT 5.0.
    #[error("packet type {0} is reserved")]
    ReservedPacketType(u8),
    /// The packet type is not allowed in this direction, such as a CONNACK from a client.
    #[error("a packet that only the other side may send")]
    WrongDirection,
    /// Another packet before CONNECT `[MQTT-3.1.0-1]`.
    #[error("the first packet is not connect")]
    FirstNotConnect,
    /// A second CONNECT `[MQTT-3.1.0-2]`.
    #[error("a second connect")]
    SecondConnect,
    /// The low half of the first byte does not have the value required for the type `[MQTT-2.1.3-1]`.
    #[error("fixed header flags {0:#06b} are not allowed here")]
    FixedHeaderFlags(u8),
    /// DUP on QoS 0 `[MQTT-3.3.1-2]`.
    #[error("dup is set on qos 0")]
    DupWithoutQos,
    /// QoS bits of value 3 `[MQTT-3.3.1-4]`.
    #[error("qos 3 in {0}")]
    Qos3(&'static str),
    /// The packet exceeds the connection's current size limit.
    #[error("a packet of {size} bytes is over the limit of {limit}; send less or raise the limit")]
    TooLarge {
        /// Size of the whole packet in bytes, fixed header included.
        size: usize,
        /// The limit in bytes.
        limit: usize,
    },
    /// The packet or property block ends inside a field.
    #[error("ends inside {0}")]
    CutShort(&'static str),
    /// The packet has this many surplus bytes after its last field.
    #[error("{0} bytes after the last field")]
    TrailingBytes(usize),
    /// A Variable Byte Integer has more than four bytes, or is not in its shortest form `[MQTT-1.5.5-1]`.
    #[error("{0} is not a variable byte integer in its shortest form")]
    VariableByteInteger(&'static str),
    /// Not a valid MQTT string `[MQTT-1.5.4-1]` `[MQTT-1.5.4-2]`.
    #[error("{field}: {problem}")]
    String {
        /// The field's name.
        field: &'static str,
        /// What is wrong with the string.
        problem: StringProblem,
    },
    /// Not a valid topic name.
    #[error("{field}: {problem}")]
    Topic {
        /// The field's name.
        field: &'static str,
        /// What is wrong with the topic name.
        problem: TopicProblem,
    },
    /// A PUBLISH of 5.0 with neither topic name nor topic alias.
    #[error("neither topic name nor topic alias")]
    NoTopic,
    /// Packet identifier 0 `[MQTT-2.2.1-3]`.
    #[error("packet identifier 0")]
    PacketIdZero,
    /// The protocol name is neither `MQTT` nor `MQIsdp` `[MQTT-3.1.2-1]`.
    #[error("unknown protocol name")]
    ProtocolName,
    /// A protocol level that this crate does not support `[MQTT-3.1.2-2]`.
    #[error("unknown protocol level {0}")]
    ProtocolLevel(u8),
    /// The reserved bit of the connect flags is set `[MQTT-3.1.2-3]`.
    #[error("the reserved connect flag is set")]
    ReservedConnectFlag,
    /// Will QoS or Will Retain without Will Flag `[MQTT-3.1.2-11]` `[MQTT-3.1.2-13]`.
    #[error("will qos or will retain without the will flag")]
    WillFlags,
    /// Password without User Name before 5.0 `[MQTT3-3.1.2-22]`.
    #[error("a password without a user name")]
    PasswordWithoutUserName,
    /// A reserved bit of the connect acknowledge flags is set `[MQTT-3.2.2-1]`.
    #[error("connect acknowledge flags {0:#010b}")]
    ConnAckFlags(u8),
    /// A CONNACK sets Session Present together with an error code `[MQTT-3.2.2-6]`.
    #[error("session present with an error")]
    SessionPresentWithError,
    /// A return code above 5 in a CONNACK before 5.0.
    #[error("return code {0} is reserved")]
    ReturnCode(u8),
    /// An unknown reason code, or one that this packet may not carry.
    #[error("reason code {0:#04x} is not one of this packet")]
    ReasonCode(u8),
    /// A property that is unknown, or not allowed in this packet (section 2.2.2.2).
    #[error("property {0:#04x} is not allowed here")]
    PropertyNotAllowed(u8),
    /// A property that may occur once occurs twice.
    #[error("property {0:#04x} comes twice")]
    PropertyTwice(u8),
    /// A property value outside its range, such as 0 for Receive Maximum.
    #[error("property {0:#04x} has a forbidden value")]
    PropertyValue(u8),
    /// More User Properties than [`MAX_USER_PROPERTIES`].
    #[error("over {MAX_USER_PROPERTIES} user properties in one block")]
    TooManyUserProperties,
    /// Topic Alias 0 `[MQTT-3.3.2-8]`.
    #[error("topic alias 0")]
    TopicAliasZero,
    /// A Subscription Identifier in a PUBLISH from a client `[MQTT-3.3.4-6]`.
    #[error("a client's publish carries a subscription identifier")]
    SubscriptionIdentifierFromClient,
    /// Authentication Data without Authentication Method.
    #[error("authentication data without a method")]
    AuthenticationDataWithoutMethod,
    /// An AUTH with a reason or properties but without an authentication method.
    #[error("no authentication method")]
    NoAuthenticationMethod,
    /// SUBSCRIBE or UNSUBSCRIBE without a filter `[MQTT-3.8.3-2]` `[MQTT-3.10.3-2]`.
    #[error("no topic filter")]
    NoFilter,
    /// SUBACK or UNSUBACK without a reason code.
    #[error("no reason code")]
    NoReasonCode,
    /// A reserved bit of the subscription options is set `[MQTT-3.8.3-5]`.
    #[error("reserved bits in subscription options {0:#010b}")]
    SubscriptionOptions(u8),
    /// The Retain Handling option has the forbidden value 3.
    #[error("retain handling 3")]
    RetainHandling3,
    /// No Local on a shared subscription `[MQTT-3.8.3-4]`.
    #[error("no local on a shared subscription")]
    NoLocalOnShared,
}

impl PacketProblem {
    /// The reason code for CONNACK or DISCONNECT of 5.0: 0x81 for malformed bytes, 0x82 for a packet that is not allowed here, and more
    /// specific codes where the standard has them.
    pub const fn reason(&self) -> ReasonCode {
        match self {
            Self::ReservedPacketType(_)
            | Self::FixedHeaderFlags(_)
            | Self::DupWithoutQos
            | Self::Qos3(_)
            | Self::CutShort(_)
            | Self::TrailingBytes(_)
            | Self::VariableByteInteger(_)
            | Self::String { .. }
            | Self::Topic { problem: TopicProblem::String(_), .. }
            | Self::ReservedConnectFlag
            | Self::WillFlags
            | Self::PasswordWithoutUserName
            | Self::ConnAckFlags(_)
            | Self::ReturnCode(_)
            | Self::ReasonCode(_)
            | Self::PropertyNotAllowed(_)
            | Self::SubscriptionOptions(_) => ReasonCode::MalformedPacket,
            Self::WrongDirection
            | Self::FirstNotConnect
            | Self::SecondConnect
            | Self::NoTopic
            | Self::PacketIdZero
            | Self::SessionPresentWithError
            | Self::PropertyTwice(_)
            | Self::PropertyValue(_)
            | Self::SubscriptionIdentifierFromClient
            | Self::AuthenticationDataWithoutMethod
            | Self::NoAuthenticationMethod
            | Self::NoFilter
            | Self::NoReasonCode
            | Self::RetainHandling3
            | Self::NoLocalOnShared => ReasonCode::ProtocolError,
            Self::Topic {
                problem: TopicProblem::Empty | TopicProblem::Wildcard(_) | TopicProblem::TooManyLevels(_),
                ..
            } => ReasonCode::TopicNameInvalid,
            Self::TooLarge { .. } => ReasonCode::PacketTooLarge,
            Self::ProtocolName | Self::ProtocolLevel(_) => ReasonCode::UnsupportedProtocolVersion,
            Self::TopicAliasZero => ReasonCode::TopicAliasInvalid,
            Self::TooManyUserProperties => ReasonCode::QuotaExceeded,
        }
    }
}
