//! Connection settings in which the cluster overrides this node's configuration. A connection keeps the values that applied when it was
//! accepted.
//!
//! **Maximum packet size during an upgrade.** Each packet becomes a part of one log entry, and a 0.2.0 node accepts no entry larger than
//! its own configuration allows: a larger one would stop its log. Until all nodes are upgraded, clients may send only what 0.2.0 accepts
//! with this configuration. CONNACK announces that limit.
//!
//! **Control characters in properties**, **events** and **denied wills** are handled as the cluster's replicated settings specify.

use std::sync::Arc;

use quartet_connection::Config;
use quartet_replica::{ANY_ENTRY_SIZE, Limits, Replica};

/// Maximum bytes by which a log command exceeds its packet in 0.2.0: the command's own fields, and the full topic that replaces a topic
/// alias.
const MARGIN: usize = 128 << 10;

/// Adjusts the configuration of new connections to the cluster's version and replicated settings.
#[derive(Debug)]
pub(crate) struct ClusterOverrides {
    /// Maximum packet size in bytes while the cluster may still have 0.2.0 nodes.
    until_then: u32,
}

impl ClusterOverrides {
    pub(crate) fn new(limits: &Limits) -> Self {
        let until_then = limits.batch_bytes.saturating_sub(MARGIN);
        Self { until_then: u32::try_from(until_then).unwrap_or(u32::MAX) }
    }

    /// Applies the decisions of the cluster to `config`, for a connection that is accepted now.
    pub(crate) fn of(&self, replica: &Replica, config: &Arc<Config>) -> Arc<Config> {
        let maximum_packet_size = self.packet_size(config.maximum_packet_size, replica.cluster_version());
        let control_characters_in_properties = replica.routes().read().control_characters_in_properties();
        let events = replica.has_events();
        let drops_reserved_wills = replica.drops_denied_wills();
        if config.maximum_packet_size == maximum_packet_size
            && config.events == events
            && config.drops_reserved_wills == drops_reserved_wills
            && config.control_characters_in_properties == control_characters_in_properties
        {
            return Arc::clone(config);
        }
        Arc::new(Config {
            maximum_packet_size,
            control_characters_in_properties,
            events,
            drops_reserved_wills,
            ..(**config).clone()
        })
    }

    fn packet_size(&self, configured: u32, cluster_version: u16) -> u32 {
        if cluster_version >= ANY_ENTRY_SIZE { configured } else { configured.min(self.until_then) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn packet_size_is_capped_until_the_cluster_version_allows_large_entries() {
        let limits = Limits { batch_bytes: 2 << 20, ..Limits::default() };
        let reloadable = ClusterOverrides::new(&limits);
        assert_eq!(reloadable.packet_size(10 << 20, 2), (2 << 20) - (128 << 10));
        assert_eq!(reloadable.packet_size(1 << 20, 2), 1 << 20);
        assert_eq!(reloadable.packet_size(10 << 20, 3), 10 << 20);
    }
}
