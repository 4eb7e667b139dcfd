//! `-D PACKET NAME VALUE`: properties of MQTT 5.0 for the packets that a client sends.

use std::collections::BTreeSet;
use std::num::{NonZeroU16, ParseIntError};
use std::str::FromStr;

use bytes::Bytes;
use quartet_packet::{
    Connect, Disconnect, PublishProperties, PublishProperty, ReasonCode, UserProperties, Utf8String, Version,
};

use super::{parse_string, parse_topic};

/// The packets that `-D` may name in all of `pub`, `sub` and `rr`.
const COMMON_PACKETS: &[&str] = &["connect", "will", "disconnect"];

/// The largest Subscription Identifier: the maximum of MQTT's Variable Byte Integer.
const LARGEST_IDENTIFIER: u32 = 268_435_455;

pub(super) const HELP: &str = "Add a property to a packet, and use MQTT 5.0; may be repeated. \
Each packet, also unsubscribe, takes user-property KEY VALUE, and:
  publish, will: content-type, correlation-data, message-expiry-interval, payload-format-indicator, response-topic
  publish: topic-alias
  will: will-delay-interval
  subscribe: subscription-identifier
  connect: session-expiry-interval, receive-maximum, maximum-packet-size, topic-alias-maximum, request-problem-information, \
request-response-information, authentication-method, authentication-data (no exchange of AUTH)
  disconnect: session-expiry-interval, reason-string";

const UNKNOWN: &str = "this packet has no such property; --help lists them";

/// The MQTT 5.0 properties from all `-D` flags, grouped by packet.
pub(crate) struct Properties {
    pub(super) connect: Connect,
    pub(super) disconnect: Disconnect,
    pub(super) will: MessageProperties,
    pub(super) will_delay: Option<u32>,
    pub(crate) publish: MessageProperties,
    pub(crate) topic_alias: Option<NonZeroU16>,
    pub(crate) subscription_identifier: Option<u32>,
    pub(crate) subscribe: UserProperties,
    pub(crate) unsubscribe: UserProperties,
}

/// The properties that both a PUBLISH and a will can have.
#[derive(Default)]
pub(crate) struct MessageProperties {
    pub(crate) expiry: Option<u32>,
    pub(crate) forwarded: PublishProperties,
}

impl Properties {
    /// Parses the `-D` flags. `words` holds the arguments of all of them, concatenated.
    pub(super) fn parse(
        mut words: &[String],
        own_packets: &[&str],
        client_id: &Utf8String,
    ) -> Result<Self, String> {
        let mut all = Self {
            connect: Connect::new(Version::V5, client_id.clone()),
            disconnect: Disconnect::new(ReasonCode::Success),
            will: MessageProperties::default(),
            will_delay: None,
            publish: MessageProperties::default(),
            topic_alias: None,
            subscription_identifier: None,
            subscribe: UserProperties::default(),
            unsubscribe: UserProperties::default(),
        };
        let packets = [own_packets, COMMON_PACKETS].concat();
        let mut seen = BTreeSet::new();
        while let [packet, name, value, rest @ ..] = words {
            let (packet, name) = (packet.to_ascii_lowercase(), name.to_ascii_lowercase());
            words = rest;
            let added = if !packets.contains(&packet.as_str()) {
                Err(format!("the packets of this command are {}", packets.join(", ")))
            } else if name == "user-property" {
                let second = words.split_off_first().ok_or_else(|| "it needs a key and a value".to_owned());
                second.and_then(|second| all.add_pair(&packet, parse_string(value)?, parse_string(second)?))
            } else if seen.insert((packet.clone(), name.clone())) {
                all.set(&packet, &name, value)
            } else {
                Err("it may be given only once".to_owned())
            };
            added.map_err(|why| format!("-D {packet} {name}: {why}"))?;
        }
        match words {
            [] => Ok(all),
            _ => Err("-D takes PACKET NAME VALUE, or PACKET user-property KEY VALUE".to_owned()),
        }
    }

    fn set(&mut self, packet: &str, name: &str, value: &str) -> Result<(), String> {
        let connect = &mut self.connect;
        match (packet, name) {
            ("connect", "session-expiry-interval") => connect.session_expiry = Some(number(value)?),
            ("connect", "receive-maximum") => connect.receive_maximum = Some(number(value)?),
            ("connect", "maximum-packet-size") => connect.maximum_packet_size = Some(number(value)?),
            ("connect", "topic-alias-maximum") => connect.topic_alias_maximum = number(value)?,
            ("connect", "request-response-information") => {
                connect.request_response_information = switch(value)?
            }
            ("connect", "request-problem-information") => {
                connect.request_problem_information = switch(value)?
            }
            ("connect", "authentication-method") => {
                connect.authentication_method = Some(parse_string(value)?)
            }
            ("connect", "authentication-data") => {
                connect.authentication_data = Some(Bytes::from(value.to_owned()))
            }
            ("disconnect", "session-expiry-interval") => {
                self.disconnect.session_expiry = Some(number(value)?)
            }
            ("disconnect", "reason-string") => self.disconnect.reason_string = Some(parse_string(value)?),
            ("subscribe", "subscription-identifier") => match number(value)? {
                identifier @ 1..=LARGEST_IDENTIFIER => self.subscription_identifier = Some(identifier),
                _ => return Err(format!("expected a number from 1 to {LARGEST_IDENTIFIER}")),
            },
            ("publish", "topic-alias") => self.topic_alias = Some(number(value)?),
            ("publish", _) => self.publish.set(name, value)?,
            ("will", "will-delay-interval") => self.will_delay = Some(number(value)?),
            ("will", _) => self.will.set(name, value)?,
            _ => return Err(UNKNOWN.to_owned()),
        }
        Ok(())
    }

    fn add_pair(&mut self, packet: &str, key: Utf8String, value: Utf8String) -> Result<(), String> {
        let pairs = match packet {
            "publish" => return self.publish.add(PublishProperty::UserProperty(key, value)),
            "will" => return self.will.add(PublishProperty::UserProperty(key, value)),
            "connect" => &mut self.connect.user_properties,
            "disconnect" => &mut self.disconnect.user_properties,
            "subscribe" => &mut self.subscribe,
            "unsubscribe" => &mut self.unsubscribe,
            _ => return Err(UNKNOWN.to_owned()),
        };
        *pairs = UserProperties::new(pairs.iter().chain([(key, value)])).map_err(|why| why.to_string())?;
        Ok(())
    }
}

impl MessageProperties {
    fn set(&mut self, name: &str, value: &str) -> Result<(), String> {
        match name {
            "message-expiry-interval" => number(value).map(|seconds| self.expiry = Some(seconds)),
            "payload-format-indicator" => self.add(PublishProperty::PayloadFormatIndicator(switch(value)?)),
            "content-type" => self.add(PublishProperty::ContentType(parse_string(value)?)),
            "response-topic" => self.add(PublishProperty::ResponseTopic(parse_topic(value)?)),
            "correlation-data" => self.add(PublishProperty::CorrelationData(Bytes::from(value.to_owned()))),
            _ => Err(UNKNOWN.to_owned()),
        }
    }

    fn add(&mut self, property: PublishProperty) -> Result<(), String> {
        self.forwarded =
            PublishProperties::new(self.forwarded.iter().chain([property])).map_err(|why| why.to_string())?;
        Ok(())
    }
}

fn number<T: FromStr<Err = ParseIntError>>(text: &str) -> Result<T, String> {
    text.parse().map_err(|_| format!("{text} is no number in the range of this property"))
}

fn switch(text: &str) -> Result<bool, String> {
    match text {
        "0" => Ok(false),
        "1" => Ok(true),
        _ => Err("expected 0 or 1".to_owned()),
    }
}
