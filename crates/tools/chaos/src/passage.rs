//! The option `--through`, which routes the run's messages through a stream, a work queue, or a delay.

use std::time::Duration;

use clap::ValueEnum;
use quartet_packet::{Publish, PublishProperty};

/// The name of the stream or work queue that a chaos run uses.
pub const COLLECTOR: &str = "chaos";

/// The filter of the stream and the work queue, which matches the topics of all runs.
pub const COLLECTED: &str = "chaos/#";

/// The delay of each message with `--through delay`. It is long enough for faults to strike while messages wait.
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
    /// Returns the topic filter with which a subscriber receives `topics` through this stream, work queue or delay.
    pub(crate) fn filter(self, topics: &str) -> String {
        match self {
            Self::Stream => format!("$stream/{COLLECTOR}@earliest/{topics}"),
            Self::Queue => format!("$queue/{COLLECTOR}"),
            Self::Delay => topics.to_owned(),
        }
    }
}

/// The topic prefix that makes the broker delay a message by `DELAY`.
pub(crate) fn delayed_prefix() -> String {
    format!("$delayed/{}/", DELAY.as_secs())
}

/// Reads a message's position in its stream from the user property `stream-position`. `None` if it is absent, as always before MQTT 5.0.
pub(crate) fn position(publish: &Publish) -> Option<u64> {
    publish.properties.iter().find_map(|property| match property {
        PublishProperty::UserProperty(name, value) if name.as_str() == "stream-position" => {
            value.as_str().parse().ok()
        }
        _ => None,
    })
}
