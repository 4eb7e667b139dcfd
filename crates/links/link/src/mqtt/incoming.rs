//! Decides what becomes of a message of the other broker: it is published here, kept as a dead letter, or left at the other broker.
//!
//! The core keeps a refused message (`broker/commands/relay/incoming.rs`), and with it only a reason code. This file knows what they mean.

use quartet_broker::{Message, PublishVerdict, Timestamp};
use quartet_packet::{PacketId, PublishProperties, PublishProperty, ReasonCode, Topic, Utf8String};
use serde::{Deserialize, Serialize};

use super::{Incoming, MqttPlan, with_prefix};
use crate::error::ForbiddenMessage;
use crate::{Refusal, RefusalReason};

/// The user property in which a dead letter has its topic at the other broker, if that gives no topic here.
const REMOTE_TOPIC: &str = "remote-topic";

const TOO_LARGE: ReasonCode = ReasonCode::ImplementationSpecificError;
const NO_TOPIC: ReasonCode = ReasonCode::TopicNameInvalid;
const FORBIDDEN: ReasonCode = ReasonCode::PayloadFormatInvalid;
const OVERRULED: ReasonCode = ReasonCode::RetainNotSupported;

/// What the runner has found out about a PUBLISH.
#[derive(Clone, Debug, Default)]
pub struct Findings {
    /// The rule of this cluster that the message breaks.
    pub fault: Option<ForbiddenMessage>,
    /// The topic as it came, if it has too many levels. The packet then has a shortened one.
    pub whole_topic: Option<Utf8String>,
    /// The size of the packet, if it is too large even for a dead letter. Only its head was read.
    pub unread_bytes: Option<usize>,
}

/// A message of the other broker that is too large even for a dead letter, and so stays there. A note of the link has it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Unkept {
    /// With the size, this tells the message from others when it is resent.
    pub packet_id: u16,
    /// Its size.
    pub bytes: usize,
    /// Whether an operator has given it up.
    pub is_skipped: bool,
}

impl Unkept {
    /// The key of the note.
    pub const NOTE: &str = "unkept";

    pub(super) fn new(packet_id: PacketId, bytes: usize) -> Self {
        Self { packet_id: packet_id.get(), bytes, is_skipped: false }
    }

    /// The same message, given up.
    #[must_use]
    pub fn skipped(self) -> Self {
        Self { is_skipped: true, ..self }
    }
}

impl MqttPlan {
    /// Gives a message of the other broker its topic here. If it is refused, also returns the code and the words for that.
    pub(super) fn judge(
        &self,
        message: Message,
        findings: Findings,
    ) -> (Message, Option<(ReasonCode, String)>) {
        let remote = findings.whole_topic.as_ref().map_or(message.topic.as_str(), Utf8String::as_str);
        let Some(topic) = self.local_topic(remote) else {
            let why = format!("{:?}: {}", message.topic.as_str(), refusal_of(NO_TOPIC).answer);
            let properties = with_remote_topic(&message.properties, remote);
            return (Message { properties, ..message }, Some((NO_TOPIC, why)));
        };
        let refused = findings.fault.map(|fault| {
            let code = if fault == ForbiddenMessage::TooLarge { TOO_LARGE } else { FORBIDDEN };
            (code, format!("{remote:?}: {fault}"))
        });
        (Message { topic, ..message }, refused)
    }

    /// The message that the retry of an incoming dead letter publishes. `None` if the link's prefixes still give it no topic.
    #[must_use]
    pub fn retried_message(&self, message: Message, reason: ReasonCode) -> Option<Message> {
        if reason != NO_TOPIC {
            return Some(message);
        }
        let mut all = Vec::from_iter(message.properties.iter());
        let Some(PublishProperty::UserProperty(_, remote)) = all.pop() else { return None };
        let topic = self.local_topic(remote.as_str())?;
        Some(Message { topic, properties: PublishProperties::new(all).ok()?, ..message })
    }

    fn local_topic(&self, remote: &str) -> Option<Topic> {
        with_prefix(remote, &self.remote_prefix, &self.local_prefix).filter(|topic| !topic.is_reserved())
    }
}

pub(super) const UNWANTED: PublishVerdict = PublishVerdict::Refuse(PublishVerdict::UNWANTED_CODE);

impl Incoming {
    /// Lets this cluster's retained value win over this message. Returns its dead letter, and the words for that. The message is then only
    /// acknowledged.
    pub fn overrule(&mut self, date: Timestamp) -> (Message, String) {
        let why = format!("{:?}: {}", self.message.topic.as_str(), refusal_of(OVERRULED).answer);
        let letter = self.message.clone().into_incoming_letter(OVERRULED, date);
        self.verdict = UNWANTED;
        (letter, why)
    }
}

/// Why an incoming message was kept with this code.
pub(crate) fn refusal_of(code: ReasonCode) -> Refusal {
    let answer = match code {
        TOO_LARGE => "it is larger than limits.maximum_packet_size",
        NO_TOPIC => {
            "its topic is reserved here, or has too many levels; give the link a local prefix, or a remote prefix"
        }
        FORBIDDEN => {
            "its topic or its properties have a control character, its properties are too large, or its topic is under $sparkplug/"
        }
        OVERRULED => "both brokers had a retained value on its topic, and this cluster's has replaced it",
        _ => "the link may not publish on its topic",
    };
    Refusal::new(RefusalReason::Incoming, answer)
}

fn with_remote_topic(properties: &PublishProperties, remote: &str) -> PublishProperties {
    let names = Utf8String::try_from(REMOTE_TOPIC).ok().zip(Utf8String::try_from(remote).ok());
    let added = names.map(|(name, topic)| PublishProperty::UserProperty(name, topic));
    PublishProperties::new(properties.iter().chain(added)).unwrap_or_else(|_| properties.clone())
}
