//! `--decode sparkplug`: a message becomes one message for each of its metrics.

use crate::commands::table::escaped;

use std::collections::HashMap;

use quartet_broker::Namespace;
use quartet_link::sparkplug::topics;
use quartet_packet::{Publish, TopicFilter};
use quartet_sparkplug::{Birth, decode};

/// Maximum bytes of cached Sparkplug birth messages; above it, the cache is cleared. Publishers could otherwise grow it without bound by
/// using new topics.
const MAX_BYTES: usize = 256 << 20;
/// Bytes counted for each cached birth message, in addition to its topic and its metrics.
const OVERHEAD: usize = 1024;

/// A cache of the newest Sparkplug birth message of each edge node and device, used to decode their data messages.
pub(super) struct NewestBirths {
    by_topic: HashMap<String, Birth>,
    bytes: usize,
    /// Whether to treat a topic level before `spBv1.0` as a tenant name (`--tenants`). A client cannot ask the broker which tenants exist.
    has_tenants: bool,
}

impl NewestBirths {
    pub(super) fn new(has_tenants: bool) -> Self {
        Self { by_topic: HashMap::new(), bytes: 0, has_tenants }
    }

    /// Returns the topic filters for the Sparkplug birth certificates needed to decode the messages that match `filters`.
    pub(super) fn certificates(&self, filters: &[TopicFilter]) -> Vec<TopicFilter> {
        topics::certificates(filters, &|level| self.is_tenant(level))
    }

    fn is_tenant(&self, level: &str) -> bool {
        self.has_tenants && (level == "+" || Namespace(level).is_valid())
    }

    /// Splits a Sparkplug message into one message per metric, whose payload is `NAME = VALUE` or, with `as_json`, the whole metric as
    /// JSON. A message on a non-Sparkplug topic is returned unchanged.
    pub(super) fn metrics(&mut self, publish: &Publish, as_json: bool) -> Result<Vec<Publish>, String> {
        let text = super::format::topic(publish);
        let tenant = Namespace::of_topic(text).map(|tenant| tenant.0).filter(|name| self.is_tenant(name));
        let Some(topic) = topics::parse(text, tenant) else {
            return Ok(vec![publish.clone()]);
        };
        if topic.is_birth() {
            self.learn(topic.birth(), Birth::read(&publish.payload).unwrap_or_default());
        }
        let metrics =
            decode(&publish.payload, self.by_topic.get(&topic.birth()).unwrap_or(&Birth::default()))
                .map_err(|why| format!("{}: {why}", escaped(text)))?;
        let now = jiff::Timestamp::now().as_millisecond().cast_unsigned();
        let lines = metrics.iter().map(|metric| {
            if as_json {
                metric.json(topic, now)
            } else {
                let problem = metric.problem.as_ref().map(|why| format!(" ({why})")).unwrap_or_default();
                format!("{} = {}{problem}", escaped(&metric.name), metric.value.json())
            }
        });
        Ok(lines.map(|line| Publish { payload: line.into(), ..publish.clone() }).collect())
    }

    fn learn(&mut self, topic: String, birth: Birth) {
        let size = |birth: &Birth| OVERHEAD + topic.len() + birth.size();
        if self.bytes > MAX_BYTES {
            *self = Self::new(self.has_tenants);
        }
        self.bytes = self.bytes + size(&birth) - self.by_topic.get(&topic).map_or(0, size);
        self.by_topic.insert(topic, birth);
    }
}
