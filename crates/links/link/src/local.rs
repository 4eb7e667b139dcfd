//! Messages that a link publishes in this cluster: republished ones, and those from Kafka.

use std::sync::Arc;

use quartet_broker::{Message, PublishedBy};
use quartet_packet::sparkplug::is_of_broker;
use quartet_packet::{QoS, Topic};

use crate::content::{Body, MAXIMUM_PARTS};
use crate::error::{ContentError, DefinitionError, TopicError};
use crate::kafka::KEY_PROPERTY;
use crate::{Field, LinkDefinition, Part, Record, Shape, Template};

/// The settings with which a link publishes messages in this cluster.
#[derive(Clone, Debug)]
pub struct LocalPlan {
    topic: Template,
    maximum_qos: QoS,
    retains: bool,
    /// Whether the messages come from this cluster.
    republishes: bool,
}

impl LocalPlan {
    pub(crate) fn republishing(definition: &LinkDefinition) -> Result<Self, DefinitionError> {
        let topic = definition.topic.as_deref().ok_or(DefinitionError::NoTopic)?;
        Ok(Self { republishes: true, ..Self::new(topic, definition)? })
    }

    pub(crate) fn new(topic: &str, definition: &LinkDefinition) -> Result<Self, DefinitionError> {
        let topic = Template::parse(topic)?;
        check_topic(&topic.texts().collect::<Vec<_>>().join("x"))
            .map_err(|why| DefinitionError::InvalidTopic { why })?;
        Ok(Self {
            topic,
            maximum_qos: maximum_qos(definition)?,
            retains: !definition.no_retain,
            republishes: false,
        })
    }

    pub(crate) fn reads_tenant(&self) -> bool {
        self.topic.reads_tenant()
    }

    /// Whether the field's value may contain `/`, and so fill several topic levels. The Kafka key and the header `mqtt.topic` may, because
    /// a link to Kafka writes the topic there. They must end the template, or the levels after them could be forged.
    fn has_levels(&self, field: &Field) -> bool {
        match field {
            Field::Property(name) => {
                [KEY_PROPERTY, "mqtt.topic"].contains(&name.as_str()) && self.topic.ends_with(field)
            }
            other => matches!(other, Field::Topic | Field::TenantTopic),
        }
    }

    /// Whether the link may publish on this topic.
    #[must_use]
    pub fn may_publish_on(&self, topic: &str) -> bool {
        let mut texts = self.topic.texts();
        let rest = texts
            .next()
            .and_then(|first| topic.strip_prefix(first))
            .and_then(|rest| texts.try_fold(rest, |rest, text| Some(rest.split_once(text)?.1)));
        rest.is_some_and(|rest| rest.is_empty() || self.topic.constant().is_none())
    }

    /// Returns the messages to publish for a record, and their total size in bytes. A record that was itself republished yields none, so
    /// that links cannot form a loop.
    ///
    /// # Errors
    /// The link's definition cannot be applied to the record's content.
    pub fn messages(&self, shape: &Shape, record: &Record) -> Result<(Vec<Message>, usize), ContentError> {
        let original = &*record.message;
        let by = original.published_by.as_deref().cloned().unwrap_or_default();
        // Sparkplug birth certificates are marked as republished too, but are let through. A decoding link writes only the certificates
        // that are older than the link.
        let is_certificate = shape.decodes && is_of_broker(&original.topic);
        if by.is_republished && !is_certificate {
            return Ok((Vec::new(), 0));
        }
        let published_by = self.republishes.then(|| Arc::new(PublishedBy { is_republished: true, ..by }));

        let mut made = 0;
        shape.apply(record, |part| {
            made += 1;
            if made > MAXIMUM_PARTS {
                return Err(ContentError::TooManyMessages { max: MAXIMUM_PARTS });
            }
            let topic = self.topic.fill_all(part, |field, value| {
                match value.contains('/') && !self.has_levels(field) {
                    true => Err(ContentError::SlashInLevel { value }),
                    false => Ok(value),
                }
            })?;
            let (topic, qos, retain) = (
                check_topic(&topic)?,
                original.qos.min(self.maximum_qos),
                original.retain && self.retains && !is_certificate,
            );
            let mut published_by = published_by.clone();
            if let Some((by, key)) = published_by.as_mut().zip(part.republished_key()) {
                Arc::make_mut(by).key = Some(key);
            }
            let message = Message { topic, qos, retain, published_by, ..with_body(part, part.body()) };
            let size = message.size() as usize;
            Ok((message, size))
        })
    }
}

/// The message of a part with another payload, and without the properties that describe the old one.
pub(crate) fn with_body(part: &Part<'_>, body: Body) -> Message {
    use quartet_packet::PublishProperty::{ContentType, PayloadFormatIndicator};
    let message = Message {
        message_expiry: part.record.delivery.message_expiry,
        properties: part.properties(),
        ..Message::clone(&part.record.message)
    };
    if matches!(body, Body::Payload(_)) {
        return message;
    }
    let kept = message
        .properties
        .iter()
        .filter(|property| !matches!(property, ContentType(_) | PayloadFormatIndicator(_)));
    let properties = quartet_packet::PublishProperties::new(kept.collect::<Vec<_>>()).unwrap_or_default();
    Message { properties, payload: body.into_bytes(), ..message }
}

pub(crate) fn maximum_qos(definition: &LinkDefinition) -> Result<QoS, DefinitionError> {
    QoS::from_u8(definition.maximum_qos.unwrap_or(2)).ok_or(DefinitionError::InvalidQos)
}

fn check_topic(text: &str) -> Result<Topic, TopicError> {
    match Topic::try_from(text) {
        Ok(topic) if topic.is_reserved() => Err(TopicError::Reserved),
        topic => topic.map_err(|problem| TopicError::Invalid { text: text.to_owned(), problem }),
    }
}
