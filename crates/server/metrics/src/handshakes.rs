//! How long the steps of QoS 1 and 2 handshakes take, over all connections.

use std::fmt;
use std::time::Duration;

use prometheus_client::encoding::{EncodeMetric, MetricEncoder};
use prometheus_client::metrics::MetricType;
use quartet_host::durations::DurationHistogram;

use super::times::encode;

/// One step of a QoS 1 or 2 handshake: from a packet to its acknowledgement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HandshakeStep {
    /// From a client's QoS 1 PUBLISH to the broker's PUBACK.
    PublishPuback,
    /// From a client's QoS 2 PUBLISH to the broker's PUBREC.
    PublishPubrec,
    /// From a client's PUBREL to the broker's PUBCOMP.
    PubrelPubcomp,
    /// From the broker's QoS 1 PUBLISH to the client's PUBACK.
    DeliveryPuback,
    /// From the broker's QoS 2 PUBLISH to the client's PUBREC.
    DeliveryPubrec,
}

impl HandshakeStep {
    const ALL: [(Self, &'static str); 5] = [
        (Self::PublishPuback, "publish_puback"),
        (Self::PublishPubrec, "publish_pubrec"),
        (Self::PubrelPubcomp, "pubrel_pubcomp"),
        (Self::DeliveryPuback, "delivery_puback"),
        (Self::DeliveryPubrec, "delivery_pubrec"),
    ];
}

/// One histogram of durations for each `HandshakeStep`.
#[derive(Debug, Default)]
pub struct HandshakeTimes([DurationHistogram; HandshakeStep::ALL.len()]);

impl HandshakeTimes {
    /// Notes how long a step took.
    pub fn add(&self, step: HandshakeStep, took: Duration) {
        for (times, (of, _)) in self.0.iter().zip(HandshakeStep::ALL) {
            if of == step {
                times.add(took);
            }
        }
    }

    /// How often a step was measured.
    pub fn count(&self, step: HandshakeStep) -> u64 {
        let of = self.0.iter().zip(HandshakeStep::ALL).find(|(_, (of, _))| *of == step);
        of.map_or(0, |(times, _)| times.read().counts.iter().sum())
    }
}

/// Encodes `HandshakeTimes` as a Prometheus histogram with a `step` label.
#[derive(Debug)]
pub(super) struct HandshakeHistogram(pub(super) std::sync::Arc<HandshakeTimes>);

impl EncodeMetric for HandshakeHistogram {
    fn encode(&self, mut encoder: MetricEncoder<'_>) -> fmt::Result {
        for (times, (_, name)) in self.0.0.iter().zip(HandshakeStep::ALL) {
            encode(&times.read(), encoder.encode_family(&[("step", name)])?)?;
        }
        Ok(())
    }

    fn metric_type(&self) -> MetricType {
        MetricType::Histogram
    }
}
