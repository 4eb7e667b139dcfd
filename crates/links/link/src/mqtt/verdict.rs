//! What each reason code of the other broker means for the link.

use std::fmt;
use std::time::Duration;

use quartet_packet::{PacketType, ReasonCode, Utf8String};

use super::pace::PAUSE;

/// The most characters of a Reason String or a Server Reference that are kept.
const LONGEST_TEXT: usize = 160;

const SEE_LOG: &str = "see its log";

/// What the link makes of an answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The broker has the message, or has done what it was asked.
    Taken,
    /// The broker holds the packet identifier for an earlier message. PUBREL frees it.
    StaleIdentifier,
    /// The broker wants fewer messages or connections, or has no room.
    SlowDown,
    /// The message is bad.
    ThisMessage,
    /// No message can help it. The text says what an operator can do.
    ThisLink(&'static str),
    /// The connection has ended, and nobody is at fault.
    Reconnect,
    /// The cause may be the message or the broker.
    Unknown,
}

/// The meaning of `code` in a `packet` of the other broker. `is_resend` says whether it answers a PUBLISH with DUP.
#[must_use]
pub fn verdict(packet: PacketType, code: ReasonCode, is_resend: bool) -> Verdict {
    use ReasonCode::*;
    use Verdict::*;
    let is_end = packet == PacketType::Disconnect;
    // A refused CONNECT or SUBSCRIBE has carried no message.
    let has_message = is_end || matches!(packet, PacketType::PubAck | PacketType::PubRec);
    let of_message = |verdict, otherwise| if has_message { verdict } else { ThisLink(otherwise) };
    match code {
        Success if is_end => Reconnect,
        Success | GrantedQos1 | GrantedQos2 | NoMatchingSubscribers | NoSubscriptionExisted => Taken,
        // The handshake was complete before.
        PacketIdentifierNotFound => Taken,
        // EMQX before 6.2 says so of a message that it has.
        PacketIdentifierInUse if packet == PacketType::PubRec && is_resend => Taken,
        PacketIdentifierInUse => of_message(StaleIdentifier, SEE_LOG),
        ServerBusy | ReceiveMaximumExceeded | MessageRateTooHigh | QuotaExceeded | ConnectionRateExceeded => {
            SlowDown
        }
        TopicNameInvalid => of_message(ThisMessage, "correct --state-topic"),
        PayloadFormatInvalid | PacketTooLarge => of_message(ThisMessage, SEE_LOG),
        NotAuthorized if is_end => Unknown,
        NotAuthorized if packet == PacketType::ConnAck => ThisLink("check the user and the password"),
        NotAuthorized => of_message(ThisMessage, "allow it there"),
        UnspecifiedError | MalformedPacket | ProtocolError | ImplementationSpecificError => {
            of_message(Unknown, SEE_LOG)
        }
        BadUserNameOrPassword => ThisLink("check the user and the password"),
        UnsupportedProtocolVersion => ThisLink("add ?version=3.1.1 to the URL"),
        ClientIdentifierNotValid => ThisLink("choose another with --client-id"),
        SessionTakenOver => {
            ThisLink("another client has the link's client id; give each its own with --client-id")
        }
        RetainNotSupported => ThisLink("add --no-retain"),
        QosNotSupported => ThisLink("lower --maximum-qos"),
        TopicFilterInvalid | SharedSubscriptionsNotSupported | WildcardSubscriptionsNotSupported => {
            ThisLink("change --remote-filter")
        }
        Banned | BadAuthenticationMethod | TopicAliasInvalid | SubscriptionIdentifiersNotSupported => {
            ThisLink(SEE_LOG)
        }
        // The link does not follow a Server Reference: it would give its password to whoever is named.
        UseAnotherServer | ServerMoved if !is_end => ThisLink("put that server into the URL"),
        UseAnotherServer
        | ServerMoved
        | ServerUnavailable
        | ServerShuttingDown
        | KeepAliveTimeout
        | AdministrativeAction
        | MaximumConnectTime
        | DisconnectWithWillMessage
        | ContinueAuthentication
        | ReAuthenticate => Reconnect,
    }
}

/// An answer of the other broker, in its own words.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reply {
    /// Its reason code.
    pub code: ReasonCode,
    /// What it means.
    pub verdict: Verdict,
    reason_string: Option<Box<str>>,
    server_reference: Option<Box<str>>,
}

impl Reply {
    /// Judges an answer that has this Reason String.
    #[must_use]
    pub fn new(packet: PacketType, code: ReasonCode, is_resend: bool, words: Option<&Utf8String>) -> Self {
        let verdict = verdict(packet, code, is_resend);
        Self { code, verdict, reason_string: words.map(shortened), server_reference: None }
    }

    /// How long the link waits before it connects again. Two links with one client id would otherwise chase each other.
    #[must_use]
    pub fn pause(&self) -> Duration {
        if matches!(self.verdict, Verdict::SlowDown | Verdict::ThisLink(_)) { PAUSE } else { Duration::ZERO }
    }

    /// Adds the answer's Server Reference.
    #[must_use]
    pub fn referring_to(self, server: Option<&Utf8String>) -> Self {
        Self { server_reference: server.map(shortened), ..self }
    }
}

impl fmt::Display for Reply {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", self.code)?;
        if let Some(words) = &self.reason_string {
            write!(f, " ({words:?})")?;
        }
        if let Some(server) = &self.server_reference {
            write!(f, ", and names the server {server:?}")?;
        }
        if let Verdict::ThisLink(remedy) = self.verdict {
            write!(f, "; {remedy}")?;
        }
        Ok(())
    }
}

fn shortened(text: &Utf8String) -> Box<str> {
    text.as_str().chars().take(LONGEST_TEXT).collect()
}
