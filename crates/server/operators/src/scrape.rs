//! All metrics of this node as text: its counters, and the figures that each scrape reads from the replicated state.

mod alarms;
mod backlog;
mod collectors;
mod links;
mod replica;
mod series;
pub(crate) mod tenants;
pub(crate) mod waiting;

use prometheus_client::encoding::text;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::metrics::info::Info;
use prometheus_client::registry::Registry;
use quartet_replica::Status;

use crate::alarms::files;
use crate::handle::Handle;
use collectors::CollectorReport;
use tenants::TenantReport;

impl Handle {
    /// All metrics of this node in the Prometheus text format (OpenMetrics).
    pub fn metrics_text(&self, status: &Status) -> String {
        let mut registry = Registry::with_prefix("quartet");
        let build = Info::new([("version", env!("CARGO_PKG_VERSION"))]);
        registry.register("build", "The release of this node", build);
        let uptime = ConstGauge::new(self.started.elapsed().as_secs_f64());
        registry.register("uptime_seconds", "Time since this process began to serve", uptime);

        let refused = files::refused(self).len();
        self.metrics.edge.files_refused.set(refused.try_into().unwrap_or(i64::MAX));
        self.metrics.register(&mut registry);
        alarms::register(&mut registry, &self.alarms);
        replica::register(&mut registry, status);
        let queues = self.backlog.report(&self.replica, &status.members, backlog::RANKED);
        backlog::register(&mut registry, &queues, &self.replica.backlog_files());
        waiting::register(&mut registry, &queues, crate::waiting::report(&self.context));
        links::register(&mut registry, &self.links.reports(&self.replica));
        CollectorReport::of(&self.replica, self.replica.time()).register(&mut registry);
        TenantReport::of(&self.replica, |tenant| self.context.tenant_rates.counts(tenant))
            .register(&mut registry);

        let mut out = String::new();
        // Writing to a string does not fail.
        text::encode(&mut out, &registry).ok();
        out
    }
}
