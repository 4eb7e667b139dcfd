//! The duration of handshake steps, over all connections.

use std::fmt;
use std::time::Duration;

use prometheus_client::encoding::{EncodeMetric, MetricEncoder};
use prometheus_client::metrics::MetricType;
use quartet_replica::DurationHistogram;

use super::times::encode;

/// A step: from a packet to its answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HandshakeStep {
    /// From the client, QoS 1.
    PublishPuback,
    /// From the client, QoS 2.
    PublishPubrec,
    /// From the client, QoS 2.
    PubrelPubcomp,
    /// To the client, QoS 1.
    DeliveryPuback,
    /// To the client, QoS 2.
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

/// The times of all steps.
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

/// The times as a metric.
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
