//! The topics of Sparkplug B: `spBv1.0/GROUP/KIND/NODE[/DEVICE]`.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use crate::{Topic, TopicFilter};

/// A broker that is Sparkplug Aware retains each birth under this prefix.
pub const CERTIFICATES: &str = "$sparkplug/certificates/";
const NAMESPACE: &str = "spBv1.0/";

/// The topic of a message that has metrics.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SparkplugTopic<'a> {
    /// The group of the edge node.
    pub group: &'a str,
    /// `NBIRTH`, `DDATA` and so on.
    pub kind: &'a str,
    /// The edge node.
    pub node: &'a str,
    /// Present for the kinds that begin with `D`.
    pub device: Option<&'a str>,
}

impl<'a> SparkplugTopic<'a> {
    /// `None` for all other topics.
    #[must_use]
    pub fn parse(topic: &'a str) -> Option<Self> {
        let mut levels = topic.strip_prefix(NAMESPACE)?.split('/');
        let parsed =
            Self { group: levels.next()?, kind: levels.next()?, node: levels.next()?, device: levels.next() };
        let verb = parsed.kind.strip_prefix(if parsed.device.is_some() { 'D' } else { 'N' })?;
        (levels.next().is_none() && ["BIRTH", "DATA", "CMD", "DEATH"].contains(&verb)).then_some(parsed)
    }

    /// Whether the message type is NBIRTH or DBIRTH.
    #[must_use]
    pub fn is_birth(self) -> bool {
        self.kind.ends_with("BIRTH")
    }

    /// Whether the message type is NDATA or DDATA.
    #[must_use]
    pub fn is_data(self) -> bool {
        self.kind.ends_with("DATA")
    }

    /// The topic of the birth that names its metrics.
    #[must_use]
    pub fn birth(self) -> String {
        let Self { group, node, device, .. } = self;
        match device {
            Some(device) => format!("{NAMESPACE}{group}/DBIRTH/{node}/{device}"),
            None => format!("{NAMESPACE}{group}/NBIRTH/{node}"),
        }
    }
}

/// Whether `topic` is that of an NBIRTH or a DBIRTH. For other namespaces only the first bytes are read.
#[must_use]
pub fn is_birth(topic: &Topic) -> bool {
    topic.as_bytes().starts_with(NAMESPACE.as_bytes())
        && SparkplugTopic::parse(topic.as_str()).is_some_and(SparkplugTopic::is_birth)
}

/// Whether a host says on this topic that it is online. Such a message has no metrics.
#[must_use]
pub fn is_host_state(topic: &str) -> bool {
    topic.strip_prefix(NAMESPACE).unwrap_or(topic).starts_with("STATE/")
}

/// Whether the topic belongs to a broker that is Sparkplug Aware.
#[must_use]
pub fn is_of_broker(topic: &Topic) -> bool {
    topic.as_bytes().starts_with(b"$sparkplug/")
}

/// A filter for the certificates of all edge nodes and devices whose messages match `filter`.
#[must_use]
pub fn certificates_of(filter: &TopicFilter) -> Option<TopicFilter> {
    let levels = filter
        .pattern()
        .split('/')
        .enumerate()
        .map(|(nth, level)| if nth == 2 && level != "#" { "+" } else { level });
    let pattern = Vec::from_iter(levels).join("/");
    let is_sparkplug = pattern.starts_with(NAMESPACE) || pattern.starts_with(['+', '#']);
    TopicFilter::try_from(format!("{CERTIFICATES}{pattern}").as_str()).ok().filter(|_| is_sparkplug)
}
