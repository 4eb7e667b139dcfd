//! The metric of alarms. It has no label for the subject, because clients choose those names.

use std::sync::atomic::AtomicU64;

use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use quartet_admin::name_of;
use quartet_metrics::label::Always;

use crate::alarms::Alarms;

pub(super) fn register(registry: &mut Registry, alarms: &Alarms) {
    let family = Family::<[(&str, String); 3], Gauge<u64, AtomicU64>>::default();
    for ((kind, severity, node), count) in alarms.active.lock().counts() {
        let labels = [("kind", kind), ("severity", name_of(severity)), ("node", node.unwrap_or_default())];
        family.get_or_create(&labels).set(count);
    }
    let help = "Alarms and notices that quartet status shows, by kind, severity and node; those of other nodes are up to 20 s old, in the cluster";
    registry.register("alarm", help, Always(family));
}
