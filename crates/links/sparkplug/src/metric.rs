//! A metric with its name and its typed value.

use std::sync::Arc;

use quartet_packet::sparkplug::SparkplugTopic;

use crate::value::quoted;
use crate::{DataType, Value};

/// One decoded metric of a Sparkplug message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Metric {
    /// The metric's name. A member of a template is named `INSTANCE/MEMBER`.
    pub name: Arc<str>,
    /// The metric's own time, or else that of its payload, in milliseconds since 1970.
    pub time: Option<u64>,
    /// The metric's type.
    pub data_type: DataType,
    /// The metric's value.
    pub value: Value,
    /// Whether this is a past value that the edge node buffered while it was offline.
    pub is_historical: bool,
    /// Whether the edge node has marked the value as not to be stored.
    pub is_transient: bool,
    /// The metric's properties as a JSON object, or null if it has none.
    pub properties: Value,
    /// The metric's `Quality` property, or else that of its template.
    pub quality: Option<i32>,
    /// Why the metric's value could not be read, or why its timestamp was changed.
    pub problem: Option<String>,
}

impl Metric {
    /// A metric without a value.
    #[must_use]
    pub fn null(name: Arc<str>, data_type: DataType) -> Self {
        Self {
            name,
            time: None,
            data_type,
            value: Value::Null,
            is_historical: false,
            is_transient: false,
            properties: Value::Null,
            quality: None,
            problem: None,
        }
    }

    /// The metric as a JSON object. If it has no time, it gets `published`.
    #[must_use]
    pub fn json(&self, topic: SparkplugTopic<'_>, published: u64) -> String {
        let [group, node, kind, name] = [topic.group, topic.node, topic.kind, &self.name].map(quoted);
        let device = topic.device.map_or_else(|| "null".to_owned(), quoted);
        let (time, data_type, value) = (self.time.unwrap_or(published), self.data_type, self.value.json());
        let mut json =
            format!(r#"{{"group":{group},"node":{node},"device":{device},"kind":{kind},"name":{name},"#);
        json += &format!(r#""time":{time},"type":"{data_type:?}","value":{value}"#);
        json.extend(topic.tenant.map(|tenant| format!(r#","tenant":{}"#, quoted(tenant))));
        json.extend(self.is_historical.then_some(r#","historical":true"#));
        json.extend(self.is_transient.then_some(r#","transient":true"#));
        if let Value::Json(properties) = &self.properties {
            json.extend([r#","properties":"#, properties]);
        }
        if let Some(problem) = &self.problem {
            json.extend([r#","problem":"#, &quoted(problem)]);
        }
        json + "}"
    }
}
