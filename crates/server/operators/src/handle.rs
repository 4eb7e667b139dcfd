//! Access to the running node, for the admin service and HTTP.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Instant;

use quartet_metrics::tenants::TenantReport;
use quartet_replica::{Replica, Status};

use crate::alarms::{self, Alarms};
use crate::backlog::BacklogHistory;
use crate::life::Life;
use crate::rates::RateHistory;
use quartet_clients::context::ClientContext;
use quartet_clients::links::RunningLinks;
use quartet_edge::tls::Certificates;
use quartet_metrics::Metrics;
use quartet_metrics::backlog::RANKED;
use quartet_metrics::collectors::CollectorReport;

/// The parts of the running node that operators can read or change.
#[derive(Clone)]
pub struct Handle {
    /// The Raft member.
    pub replica: Replica,
    /// The node's counters.
    pub metrics: Arc<Metrics>,
    /// The start of this process.
    pub started: Instant,
    /// The clients' side of the node.
    pub context: Arc<ClientContext>,
    /// The node's certificates.
    pub certificates: Arc<Certificates>,
    /// The phase of the process. A stop is requested here.
    pub life: Arc<Life>,
    /// The links that run on this node.
    pub links: Arc<RunningLinks>,
    /// How the backlog has grown.
    pub backlog: Arc<BacklogHistory>,
    /// The recent rates of messages.
    pub rates: Arc<RateHistory>,
    /// What is wrong on this node.
    pub alarms: Arc<Alarms>,
    /// No listener takes a client without a certificate.
    pub needs_certificates: bool,
    /// No listener lets a client from another machine in without a tenant. HTTP must not be a way around that.
    pub needs_tenant: bool,
    /// Where the node answers HTTP.
    pub http: Option<SocketAddr>,
}

impl Handle {
    /// All metrics of this node; see [`Metrics::text`].
    pub fn metrics_text(&self, status: &Status) -> String {
        let (backlog, files) =
            (self.backlog.report(&self.replica, &status.members, RANKED), self.replica.backlog_files());
        let now = self.replica.time();
        self.metrics
            .edge
            .files_refused
            .set(alarms::files::refused(self).len().try_into().unwrap_or(i64::MAX));
        self.metrics.text(
            status,
            quartet_metrics::Reports {
                links: &self.links.reports(&self.replica),
                collectors: &self.replica.read(|broker| CollectorReport::of(broker, now)),
                tenants: &TenantReport::of(&self.replica, |tenant| self.context.tenant_rates.counts(tenant)),
                backlog: &backlog,
                files: &files,
            },
            self.started.elapsed(),
        )
    }
}
