//! [`PublishedTopics`]: where one connection has published, so that the plan of a new ACL can tell whether it cuts the client off.

use quartet_packet::TopicFilter;

/// The most bytes that a connection keeps of its topics, and again of their common levels. That holds all topics of a usual device.
const ROOM: usize = 256;

/// Ends each topic in the list. No topic contains it [MQTT-4.7.3-2].
const END: u8 = 0;

/// The first topics of a connection by name, and the further ones by the levels with which they all begin.
#[derive(Debug, Default)]
pub(crate) struct PublishedTopics {
    named: Vec<u8>,
    /// The common levels, each with its `/`. `None` while all topics are named.
    others: Option<Box<[u8]>>,
}

impl PublishedTopics {
    pub(crate) fn add(&mut self, topic: &[u8]) {
        if self.others.as_ref().is_some_and(|levels| topic.starts_with(levels))
            || self.names().any(|name| name == topic)
        {
            return;
        }
        if self.named.len() + topic.len() < ROOM {
            self.named.reserve_exact(topic.len() + 1);
            self.named.extend(topic.iter().chain([&END]));
            return;
        }
        let before = self.others.as_deref().unwrap_or(topic);
        let common = before.iter().zip(topic).take(ROOM).take_while(|(one, other)| one == other).count();
        let end = topic[..common].iter().rposition(|byte| *byte == b'/').map_or(0, |slash| slash + 1);
        self.others = Some(topic[..end].into());
    }

    /// Filters that together match all the topics.
    pub(crate) fn filters(&self) -> Vec<TopicFilter> {
        let others = self.others.as_deref().map(|levels| [levels, b"#"].concat());
        let all = self.names().chain(others.as_deref());
        all.filter_map(|text| TopicFilter::try_from(str::from_utf8(text).ok()?).ok()).collect()
    }

    fn names(&self) -> impl Iterator<Item = &[u8]> {
        self.named.split(|byte| *byte == END).filter(|name| !name.is_empty())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn filters_of(topics: impl IntoIterator<Item = String>) -> Vec<String> {
        let mut published = PublishedTopics::default();
        for topic in topics {
            published.add(topic.as_bytes());
            assert!(published.named.len() <= ROOM);
        }
        published.filters().iter().map(|filter| filter.as_str().to_owned()).collect()
    }

    #[test]
    fn few_topics_are_named_once_each() {
        assert_eq!(filters_of(["a/b", "c", "a/b"].map(String::from)), ["a/b", "c"]);
    }

    #[test]
    fn many_or_long_topics_become_a_filter_of_their_common_levels() {
        let meters = || (0..1000).map(|number| format!("plant/7/meter-{number}/kwh"));
        assert_eq!(filters_of(meters()).last().map(String::as_str), Some("plant/7/#"));
        assert_eq!(filters_of(meters().chain(["x".repeat(ROOM)])).last().map(String::as_str), Some("#"));
        assert_eq!(filters_of([format!("a/{}/b", "ä".repeat(ROOM))]), ["a/#"]);
    }
}
