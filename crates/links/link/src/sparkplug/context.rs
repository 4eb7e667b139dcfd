//! [`Context`]: the birth of one record, or why that is in doubt.

use std::fmt;
use std::sync::{Arc, OnceLock};

use quartet_packet::sparkplug::SparkplugTopic;
use quartet_sparkplug::Birth;

/// What the other messages of its edge node say about a record. The default is that of a record that is not written.
#[derive(Debug, Default)]
pub struct Context {
    pub(super) birth: Arc<Birth>,
    /// Why the birth cannot explain this record.
    pub(super) doubt: Option<Doubt>,
    pub(crate) is_written: bool,
    /// Whether the record was retained or is retried, so that newer ones may have come before it.
    pub is_late: bool,
    /// Whether the record is a death, and has ended its birth.
    pub(super) is_death: bool,
    /// Whether the earlier values of its device or edge node are no longer current: it is such a death, or a birth that has all of them.
    pub ends_values: bool,
    /// Whether messages are missing just before it.
    pub(super) follows_break: bool,
    /// The problem of the first odd metric that the link has made something of.
    pub problem: OnceLock<String>,
}

/// Why a link does not know the birth that is in force.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Doubt {
    Missing,
    NoRoom,
    Unusable,
    Dead,
    Break,
    Dropped,
    Shed,
    Unseen,
    UnknownAlias,
}

impl Doubt {
    pub(super) fn ends_with_rebirth(self) -> bool {
        !matches!(self, Self::NoRoom | Self::Unusable | Self::Unseen)
    }
}

/// A record cannot be decoded, because the link does not know its birth.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub struct UnknownBirth {
    doubt: Doubt,
    birth_topic: String,
    edge_node: String,
}

impl UnknownBirth {
    pub(super) fn new(doubt: Doubt, topic: SparkplugTopic<'_>) -> Self {
        Self { doubt, birth_topic: topic.birth(), edge_node: super::topics::edge_node(topic) }
    }
}

impl fmt::Display for UnknownBirth {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let why = match self.doubt {
            Doubt::Missing => "the link has not got",
            Doubt::NoRoom => "the link has not got, or had no room for,",
            Doubt::Unusable => "the link could not read, or had no room for, the last",
            Doubt::Dead => "a death has ended the last",
            Doubt::Break => "messages are missing, as in a break in seq, since the last",
            Doubt::Dropped => "a full queue or disk has dropped the last",
            Doubt::Shed => "a limit of the link's queue may have dropped the last",
            Doubt::Unseen => "the link's filters or its stream have left out",
            Doubt::UnknownAlias => "an alias is not in the last",
        };
        let remedy = match self.doubt {
            Doubt::NoRoom => "divide the plant among several links".to_owned(),
            Doubt::Unusable => {
                "if it is too large or no Sparkplug B, quartet link refused lists it".to_owned()
            }
            Doubt::Unseen => "add the births there, or set sparkplug_aware".to_owned(),
            Doubt::Missing
            | Doubt::Dead
            | Doubt::Break
            | Doubt::Dropped
            | Doubt::Shed
            | Doubt::UnknownAlias => format!(
                "ask the edge node for a rebirth, with --rebirth or quartet link rebirth {}",
                self.edge_node
            ),
        };
        write!(f, "no known birth: {why} {}; {remedy}", self.birth_topic)
    }
}
