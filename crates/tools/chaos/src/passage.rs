//! What messages pass on their way: a stream, a work queue, or a delay.

use std::time::Duration;

use clap::ValueEnum;
use quartet_packet::{Publish, PublishProperty};

/// The name of the stream, and of the work queue.
pub const COLLECTOR: &str = "chaos";

/// The filter of the stream and the work queue, which matches the topics of all runs.
pub const COLLECTED: &str = "chaos/#";

/// Long enough to cross faults.
pub(crate) const DELAY: Duration = Duration::from_secs(2);

/// What the messages of a run pass through.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Passage {
    /// Subscribers come late, and read the stream `chaos` from its beginning
    Stream,
    /// Subscribers are the workers of the queue `chaos`, whose key is the topic
    Queue,
    /// Each message is delayed by two seconds
    Delay,
}

impl Passage {
    /// The filter with which a subscriber asks for these topics.
    pub(crate) fn filter(self, topics: &str) -> String {
        match self {
            Self::Stream => format!("$stream/{COLLECTOR}@earliest/{topics}"),
            Self::Queue => format!("$queue/{COLLECTOR}"),
            Self::Delay => topics.to_owned(),
        }
    }
}

/// What stands before the topic of a delayed message.
pub(crate) fn delayed_prefix() -> String {
    format!("$delayed/{}/", DELAY.as_secs())
}

/// The position in its stream that a message of MQTT 5.0 names.
pub(crate) fn position(publish: &Publish) -> Option<u64> {
    publish.properties.iter().find_map(|property| match property {
        PublishProperty::UserProperty(name, value) if name.as_str() == "stream-position" => {
            value.as_str().parse().ok()
        }
        _ => None,
    })
}
