//! Connection settings that the cluster's replicated settings decide, and not this node's configuration: control characters in properties,
//! events and denied wills. A connection keeps the values that applied when it was accepted.

use std::sync::Arc;

use quartet_connection::Config;
use quartet_replica::Replica;

/// Returns `config` with the decisions of the cluster, for a connection that is accepted now.
pub(crate) fn with_cluster_overrides(config: &Arc<Config>, replica: &Replica) -> Arc<Config> {
    let control_characters_in_properties = replica.routes().read().control_characters_in_properties();
    let events = replica.has_events();
    let drops_reserved_wills = replica.drops_denied_wills();
    if config.events == events
        && config.drops_reserved_wills == drops_reserved_wills
        && config.control_characters_in_properties == control_characters_in_properties
    {
        return Arc::clone(config);
    }
    Arc::new(Config { control_characters_in_properties, events, drops_reserved_wills, ..(**config).clone() })
}
