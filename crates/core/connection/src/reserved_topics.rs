//! Clients may not publish to the topics that the server reserves, except for the state of a Mosquitto bridge.
//!
//! A Mosquitto bridge with `notifications true` (the default) publishes 1 to `$SYS/broker/connection/NAME/state`, and has a will with 0
//! there. Mosquitto accepts this from every client, and a rejected bridge reconnects for ever. Quartet routes the message to subscribers
//! but does not retain it, because retained messages under `$SYS` belong to the cluster and count towards no limit.

use quartet_packet::Topic;

/// Whether clients may not publish to this topic.
pub(crate) fn is_reserved(topic: &Topic) -> bool {
    topic.is_reserved() && !is_bridge_state(topic)
}

/// Returns advice for a client that published to a reserved topic, if the first level shows which feature it meant to use.
pub(crate) fn why_reserved(topic: &Topic) -> Option<&'static str> {
    Some(match topic.levels().next()? {
        "$delayed" => {
            "a delayed message goes to $delayed/SECONDS/TOPIC, with a number without a unit, and a topic that is not reserved"
        }
        "$queue" => {
            "$queue/NAME is only for workers to subscribe to; publish a job to a topic that matches the queue's filter"
        }
        "$stream" => {
            "$stream/NAME is only for readers to subscribe to; publish to a topic that matches the stream's filter"
        }
        "$share" => "$share/GROUP/TOPIC is only for subscribers; publish to the topic itself",
        _ => return None,
    })
}

/// Whether the topic is `$SYS/broker/connection/NAME/state`, where a Mosquitto bridge reports its state.
pub(crate) fn is_bridge_state(topic: &Topic) -> bool {
    let rest = topic.as_bytes().strip_prefix(b"$SYS/broker/connection/");
    let name = rest.and_then(|rest| rest.strip_suffix(b"/state"));
    name.is_some_and(|name| !name.contains(&b'/'))
}

/// Whether a topic or filter is under `$events`.
pub(crate) fn is_event(topic: &[u8]) -> bool {
    topic.starts_with(b"$events/")
}

/// Whether a topic or filter is under `$SYS`.
pub(crate) fn is_system(topic: &[u8]) -> bool {
    topic.strip_prefix(b"$SYS").is_some_and(|below| below.first().is_none_or(|byte| *byte == b'/'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reserved_topics_exclude_the_state_topic_of_a_mosquitto_bridge() {
        let is = |topic: &str| is_reserved(&Topic::try_from(topic).expect("a topic"));
        assert!(!is("$SYS/broker/connection/home.cloud/state") && !is("a/$b") && !is("$aws/x"));
        for topic in [
            "$SYS/broker/uptime",
            "$SYS/broker/connection/state",
            "$SYS/broker/connection/a/b/state",
            "$link/x",
        ] {
            assert!(is(topic), "{topic}");
        }
    }
}
