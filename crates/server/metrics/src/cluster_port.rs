//! The metrics of the port for peers and operators.

use std::fmt;

use prometheus_client::encoding::{EncodeLabelSet, EncodeLabelValue, LabelValueEncoder};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::registry::Registry;

use super::CountGauge;
use super::label::{self, Always};

/// Why a connection was refused before its first call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ClusterRefusal {
    /// The caller does not speak TLS, and this port does.
    Plain,
    /// The caller speaks TLS, and this port does not.
    Tls,
    /// The caller presents no valid certificate that the CA has signed.
    Certificate,
    /// The caller does not prove the shared key of a port without TLS.
    Key,
    /// The caller does not trust this node's certificate.
    Unbelieved,
    /// The caller did not authenticate in time.
    Silent,
    /// There were too many unauthenticated connections.
    Crowded,
    /// The caller's handshake failed for another reason.
    Broken,
}

/// The counters of the port for peers and operators.
#[derive(Debug, Default)]
pub struct ClusterPortMetrics {
    /// Connections that are not authenticated yet.
    pub unidentified: CountGauge,
    refused: Family<OfRefused, Counter>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct OfRefused {
    reason: ClusterRefusal,
}

impl EncodeLabelValue for ClusterRefusal {
    fn encode(&self, encoder: &mut LabelValueEncoder<'_>) -> fmt::Result {
        label::word(self, encoder)
    }
}

impl ClusterPortMetrics {
    /// Counts a refusal.
    pub fn refused(&self, why: ClusterRefusal) {
        self.refused.get_or_create(&OfRefused { reason: why }).inc();
    }

    /// The number of connections that were refused for this reason.
    pub fn times_refused(&self, why: ClusterRefusal) -> u64 {
        self.refused.get_or_create(&OfRefused { reason: why }).get()
    }

    pub(super) fn register(&self, registry: &mut Registry) {
        registry.register(
            "cluster_strangers",
            "Connections to the cluster port that are not authenticated yet",
            self.unidentified.clone(),
        );
        registry.register(
            "cluster_connections_refused",
            "Refused connections to the cluster port, by reason",
            Always(self.refused.clone()),
        );
    }
}
