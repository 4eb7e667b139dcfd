//! `--decode sparkplug`: what a link knows about each record, and the record's metrics.
//!
//! ```text
//!   record ── Births ──► its Context ──► metrics ──► columns
//!               ├ Scope: what the link has subscribed to, and what it writes
//!               ├ Timeline: births, deaths and breaks
//!               └ Sequences: the last seq of each edge node
//! ```

mod births;
mod carried;
mod columns;
pub mod rebirth;
mod scope;
mod sequences;
mod timeline;

use std::sync::{Arc, OnceLock};

use quartet_broker::Message;
use quartet_packet::sparkplug::{CERTIFICATES, SparkplugTopic, is_host_state, is_of_broker};
use quartet_sparkplug::{Birth, DataType, Metric};

pub use births::{Births, Drops, WantedCertificate};
pub(crate) use carried::with_birth;
pub(crate) use columns::COLUMNS;
pub use columns::{MetricField, STATE_COLUMNS};
pub use scope::Scope;

use crate::Record;

/// What the other messages of its edge node say about a record. The default is that of a record that is not written.
#[derive(Debug, Default)]
pub struct Context {
    birth: Arc<Birth>,
    /// Why the birth cannot explain this record.
    doubt: Option<Doubt>,
    pub(crate) is_written: bool,
    /// Whether the record was retained or is retried, so that newer ones may have come before it.
    pub is_late: bool,
    /// Whether the record is a death, and has ended its birth.
    pub is_death: bool,
    /// The problem of the first odd metric that the link has made something of.
    pub problem: OnceLock<String>,
}

/// Why a link does not know the birth that is in force.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Doubt {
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
    fn ends_with_rebirth(self) -> bool {
        !matches!(self, Self::NoRoom | Self::Unusable | Self::Unseen)
    }

    fn explain(self, topic: SparkplugTopic<'_>) -> String {
        let why = match self {
            Self::Missing => "the link has not got",
            Self::NoRoom => "the link has not got, or had no room for,",
            Self::Unusable => "the link could not read, or had no room for, the last",
            Self::Dead => "a death has ended the last",
            Self::Break => "messages are missing, as in a break in seq, since the last",
            Self::Dropped => "a full queue or disk has dropped the last",
            Self::Shed => "a limit of the link's queue may have dropped the last",
            Self::Unseen => "the link's filters or its stream have left out",
            Self::UnknownAlias => "an alias names no single metric in the last",
        };
        let remedy = match self {
            Self::NoRoom => "divide the plant among several links".to_owned(),
            Self::Unusable => {
                "if it is too large or no Sparkplug B, quartet link refused lists it".to_owned()
            }
            Self::Unseen => "add the births there, or set sparkplug_aware".to_owned(),
            _ => format!(
                "ask the edge node for a rebirth, with --rebirth or quartet link rebirth {}/{}",
                topic.group, topic.node
            ),
        };
        format!("no known birth: {why} {}; {remedy}", topic.birth())
    }
}

/// The metrics of a record. If the target `shows_deaths`, one without metrics gets a nameless one.
pub(crate) fn metrics(
    record: &Record,
    shows_deaths: bool,
) -> Result<impl Iterator<Item = (SparkplugTopic<'_>, Metric)>, String> {
    let (Message { topic, payload, .. }, unknown) = (&*record.message, Context::default());
    let (text, context) = (topic.as_str(), record.context.as_deref().unwrap_or(&unknown));
    let parsed =
        SparkplugTopic::parse(text.strip_prefix(CERTIFICATES).filter(|_| context.is_late).unwrap_or(text));
    let mut metrics = match (parsed, context.doubt) {
        (None, _) if is_host_state(text) || is_of_broker(topic) => Vec::new(),
        (None, _) => return Err("its topic is not spBv1.0/GROUP/KIND/NODE[/DEVICE]".to_owned()),
        (Some(topic), Some(doubt)) => return Err(doubt.explain(topic)),
        (Some(_), None) => quartet_sparkplug::decode(payload, &context.birth)?,
    };
    if metrics.is_empty() && context.is_death && shows_deaths {
        metrics.push(Metric::null("".into(), DataType::Unknown));
    }
    Ok(parsed.into_iter().cycle().zip(metrics))
}
