//! A link to another MQTT broker: its settings, and the state machine of its connections.

mod awaited;
mod bridge;
mod history;
pub(crate) mod incoming;
mod line;
mod meeting;
mod outgoing;
mod output;
mod pace;
mod publish;
mod remote_filters;
mod subscribing;
mod terms;
mod transit;
mod verdict;
mod written;

use quartet_broker::Message;
use quartet_packet::{QoS, Topic, TopicFilter, Utf8String, Version, matches};

use crate::error::{ContentError, DefinitionError, UrlError};
use crate::local::{maximum_qos, with_body};
use crate::plan::filters;
use crate::{LinkDefinition, Record, Shape, TargetUrl};
pub use awaited::Awaited;
pub use bridge::Bridge;
pub use history::BridgeHistory;
pub use incoming::{Findings, Unkept};
pub use line::Incoming;
pub use meeting::{Lookup, Meeting, NewSession};
pub use output::{BridgeCommand, BridgeOutput};
pub use quartet_connection::HeldAccount;
use remote_filters::disjoint;
pub use terms::Terms;
pub use transit::Transit;
pub use verdict::{Reply, Verdict, verdict};

/// The validated settings of a link to another MQTT broker.
#[derive(Clone, Debug)]
pub struct MqttPlan {
    /// The protocol version.
    pub version: Version,
    /// The topic filters of the messages that the link imports from the other broker.
    pub remote_filters: Vec<TopicFilter>,
    /// The link's subscriptions at the other broker. They cover `remote_filters`, and do not overlap.
    pub subscriptions: Vec<TopicFilter>,
    /// Subscriptions of earlier definitions that may still exist at the other broker. The link unsubscribes from them.
    pub retired: Vec<TopicFilter>,
    /// The topic prefix in this cluster. Outgoing messages get `remote_prefix` in its place.
    pub local_prefix: String,
    /// The topic prefix at the other broker. Incoming messages get `local_prefix` in its place.
    pub remote_prefix: String,
    /// The highest QoS in both directions.
    pub maximum_qos: QoS,
    /// Whether a message waits if the other broker cannot give it its QoS. A link from before 0.9.0 lowers the QoS instead.
    pub(crate) keeps_guarantees: bool,
    /// The most messages that go out in a second.
    pub(crate) rate: Option<u32>,
    /// Whether messages keep their RETAIN flag on the way out.
    pub retains: bool,
    /// Whether the link asks another Quartet for message ids, by which it knows each resend.
    pub asks_for_ids: bool,
    /// A topic at the other broker whose payload is `1` while the link is connected, and `0` otherwise.
    pub state_topic: Option<Topic>,
    /// Whether the messages of a tenant for which the other broker stays full become dead letters. An operator has to ask for it, since
    /// those messages are good.
    pub(crate) spares_other_tenants: bool,
    /// Whether some topic goes both ways.
    pub(crate) is_two_way: bool,
}

impl MqttPlan {
    pub(crate) fn new(definition: &LinkDefinition, url: &TargetUrl) -> Result<Self, DefinitionError> {
        if !url.path.is_empty() && !url.websocket {
            return Err(UrlError::MqttPath.into());
        }
        if definition
            .client_id
            .as_deref()
            .is_some_and(|id| id.is_empty() || Utf8String::try_from(id).is_err())
        {
            return Err(DefinitionError::InvalidClientId);
        }
        let prefix = |prefix: &Option<String>| match prefix {
            Some(text) if Topic::try_from(text.as_str()).is_err() || !text.ends_with('/') => {
                Err(DefinitionError::InvalidPrefix { text: text.clone() })
            }
            _ => Ok(prefix.clone().unwrap_or_default()),
        };
        let remote_filters = filters(&definition.remote_filters, definition.remote_prefix.as_deref())?;
        if definition.alpn.as_ref().is_some_and(|protocol| !(1..=255).contains(&protocol.len())) {
            return Err(DefinitionError::InvalidAlpn);
        }
        let state_topic = definition.state_topic.as_deref().map(Topic::try_from).transpose();
        if definition.rate == Some(0) {
            return Err(DefinitionError::InvalidRate);
        }
        Ok(Self {
            keeps_guarantees: true,
            rate: definition.rate,
            maximum_qos: maximum_qos(definition)?,
            retains: !definition.no_retain,
            asks_for_ids: definition.derive_keys,
            state_topic: state_topic.map_err(|problem| DefinitionError::InvalidStateTopic { problem })?,
            subscriptions: disjoint(&remote_filters),
            retired: filters(&definition.retired_filters, None)?,
            version: url
                .parameter("version", &[("5", Version::V5), ("3.1.1", Version::V3_1_1)])?
                .unwrap_or(Version::V5),
            local_prefix: prefix(&definition.local_prefix)?,
            remote_prefix: prefix(&definition.remote_prefix)?,
            remote_filters,
            is_two_way: false,
            spares_other_tenants: definition.order.as_deref() == Some("tenant"),
        })
    }

    /// The filter that asks the other broker for its retained message on this topic of the cluster. `None` if the link does not take that
    /// topic, or has subscribed to just that filter.
    #[must_use]
    pub fn lookup_filter(&self, topic: &Topic) -> Option<TopicFilter> {
        let remote = with_prefix(topic.as_str(), &self.local_prefix, &self.remote_prefix)?;
        let filter = TopicFilter::try_from(remote.as_str()).ok()?;
        let is_taken = self.remote_filters.iter().any(|taken| matches(taken, &remote));
        let is_subscribed = self.subscriptions.contains(&filter) || self.retired.contains(&filter);
        (is_taken && !is_subscribed).then_some(filter)
    }

    /// The message that a record becomes at the other broker; `None` if it is filtered.
    ///
    /// # Errors
    /// The link's definition cannot be applied to the record's content or topic.
    pub fn message(&self, shape: &Shape, record: &Record) -> Result<Option<Message>, ContentError> {
        let Some(message) = shape.apply(record, |part| Ok((with_body(part, part.body()), 0)))?.0.pop() else {
            return Ok(None);
        };
        // Most bridges keep the topic, which then needs no copy and no new check.
        let topic = if self.local_prefix == self.remote_prefix {
            message.topic.clone()
        } else {
            with_prefix(message.topic.as_str(), &self.local_prefix, &self.remote_prefix)
                .ok_or(ContentError::InvalidRemoteTopic)?
        };
        Ok(Some(Message {
            topic,
            qos: message.qos.min(self.maximum_qos),
            retain: message.retain && self.retains,
            ..message
        }))
    }
}

/// The topic with the prefix `to` in place of `from`.
fn with_prefix(topic: &str, from: &str, to: &str) -> Option<Topic> {
    if from == to {
        return Topic::try_from(topic).ok();
    }
    let text = match topic.strip_prefix(from) {
        Some(rest) => format!("{to}{rest}"),
        // The topic is the prefix without its slash. That happens because `a/#` also matches `a`.
        None if from.strip_suffix('/') == Some(topic) => to.strip_suffix('/')?.to_owned(),
        // The topic lacks the prefix, because the message was queued under an earlier definition of the link.
        None => format!("{to}{topic}"),
    };
    Topic::try_from(text.as_str()).ok()
}
