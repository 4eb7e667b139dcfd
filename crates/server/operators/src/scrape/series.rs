//! Metric families that are built anew for each request, with one label that names a stream, a queue or a tenant.

use std::sync::atomic::AtomicU64;

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

use quartet_metrics::label::Always;

pub(crate) const IN_CLUSTER: &str = "in the cluster";

/// Registers metrics that have one series for each named item in `all`.
pub(crate) struct Series<'a, T> {
    pub(crate) registry: &'a mut Registry,
    pub(crate) label: &'static str,
    pub(crate) all: &'a [(String, T)],
    /// The suffix of each help text, such as "in the cluster" or "on this node".
    pub(crate) scope: &'static str,
}

type Labels = [(&'static str, String); 1];

impl<T> Series<'_, T> {
    pub(crate) fn gauge(&mut self, name: &str, help: &str, value: impl Fn(&T) -> u64) {
        let family = Family::<Labels, Gauge<u64, AtomicU64>>::default();
        self.all
            .iter()
            .for_each(|(of, one)| _ = family.get_or_create(&[(self.label, of.clone())]).set(value(one)));
        self.registry.register(
            format!("{}_{name}", self.label),
            format!("{help}, {}", self.scope),
            Always(family),
        );
    }

    pub(crate) fn counter(&mut self, name: &str, help: &str, value: impl Fn(&T) -> u64) {
        let family = Family::<Labels, Counter>::default();
        self.all
            .iter()
            .for_each(|(of, one)| _ = family.get_or_create(&[(self.label, of.clone())]).inc_by(value(one)));
        self.registry.register(
            format!("{}_{name}", self.label),
            format!("{help}, {}", self.scope),
            Always(family),
        );
    }
}
