//! Decodes Sparkplug B messages into metrics for links with `--decode sparkplug`, and tracks the births that define their aliases and
//! types.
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
pub(crate) mod context;
pub mod rebirth;
mod scope;
mod sequences;
mod timeline;
pub mod topics;

use quartet_broker::Message;
use quartet_packet::sparkplug::{SparkplugTopic, is_host_state, is_of_broker};
use quartet_sparkplug::{DataType, Metric};

pub use births::{Births, Drops, WantedCertificate};
pub(crate) use carried::with_birth;
pub(crate) use columns::COLUMNS;
pub use columns::{MetricField, STATE_COLUMNS};
pub use context::{Context, UnknownBirth};
pub use scope::Scope;

use crate::Record;
use crate::error::ContentError;

/// Decodes the metrics of a record. With `shows_deaths`, a death message without metrics yields one nameless metric.
pub(crate) fn metrics(
    record: &Record,
    shows_deaths: bool,
) -> Result<impl Iterator<Item = (SparkplugTopic<'_>, Metric)>, ContentError> {
    let (Message { topic, payload, .. }, unknown) = (&*record.message, Context::default());
    let context = record.context.as_deref().unwrap_or(&unknown);
    let parsed = record.sparkplug().filter(|_| context.is_late || !topic.is_dollar());
    let mut metrics = match (parsed, context.doubt) {
        (None, _) if is_host_state(record.tenant_topic().as_str()) || is_of_broker(topic) => Vec::new(),
        (None, _) => return Err(ContentError::NotSparkplugTopic),
        (Some(topic), Some(doubt)) => return Err(UnknownBirth::new(doubt, topic).into()),
        (Some(_), None) => quartet_sparkplug::decode(payload, &context.birth)?,
    };
    if metrics.is_empty() && context.is_death && shows_deaths {
        metrics.push(Metric::null("".into(), DataType::Unknown));
    }
    Ok(parsed.into_iter().cycle().zip(metrics))
}
