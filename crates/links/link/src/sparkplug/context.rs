//! [`Context`]: the birth of one record, or why that is in doubt.

use std::fmt;
use std::sync::{Arc, OnceLock};

use quartet_packet::sparkplug::SparkplugTopic;
use quartet_sparkplug::Birth;

/// What is needed to decode a Sparkplug record, derived from earlier messages of its edge node. The default describes a record that is not
/// written to the target.
#[derive(Debug, Default)]
pub struct Context {
    pub(super) birth: Arc<Birth>,
    /// Why the record cannot be decoded with `birth`, or `None` if it can.
    pub(super) doubt: Option<Doubt>,
    pub(crate) is_written: bool,
    /// Whether the record was retained or is retried, so that newer ones may have come before it.
    pub is_late: bool,
    /// Whether the record is an NDEATH or DDEATH that has ended the current birth.
    pub(super) is_death: bool,
    /// Whether this record makes the earlier values of its device or edge node stale: it is a death that ends the current birth, or a new
    /// birth, which has all values.
    pub ends_values: bool,
    /// Whether messages of the edge node are missing just before this record.
    pub(super) follows_break: bool,
    /// Describes the first metric of this record that has a problem and was not filtered out.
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
