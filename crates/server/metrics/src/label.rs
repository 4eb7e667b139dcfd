//! Label values in snake case, and metric families that are shown while empty.

use std::fmt::{self, Write};

use prometheus_client::encoding::{EncodeMetric, MetricEncoder};
use prometheus_client::metrics::MetricType;

/// Writes the name of an enum value such as `PeerClosed` as `peer_closed`.
pub(crate) fn word(value: &impl fmt::Debug, encoder: &mut impl Write) -> fmt::Result {
    for (place, letter) in format!("{value:?}").chars().enumerate() {
        if letter.is_ascii_uppercase() && place > 0 {
            encoder.write_char('_')?;
        }
        encoder.write_char(letter.to_ascii_lowercase())?;
    }
    Ok(())
}

/// Wraps a metric family so that it is listed even while it has no series, and operators can find it.
#[derive(Debug)]
pub struct Always<M>(pub M);

impl<M: EncodeMetric> EncodeMetric for Always<M> {
    fn encode(&self, encoder: MetricEncoder<'_>) -> fmt::Result {
        self.0.encode(encoder)
    }

    fn metric_type(&self) -> MetricType {
        self.0.metric_type()
    }
}
