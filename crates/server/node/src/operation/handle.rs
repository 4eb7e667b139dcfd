//! Access to the running node, for the admin service and HTTP.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Instant;

use quartet_replica::{Replica, Status};

use crate::clients::context::ClientContext;
use crate::edge::tls::Certificates;
use crate::links::RunningLinks;
use crate::metrics::Metrics;
use crate::metrics::backlog::RANKED;
use crate::metrics::collectors::CollectorReport;
use crate::operation::alarms::Alarms;
use crate::operation::backlog::BacklogHistory;
use crate::operation::life::Life;
use crate::operation::rates::RateHistory;

/// The parts of the running node that operators can read or change.
#[derive(Clone)]
pub struct Handle {
    /// The Raft member.
    pub(crate) replica: Replica,
    pub(crate) metrics: Arc<Metrics>,
    /// The start of this process.
    pub(crate) started: Instant,
    /// The clients' side of the node.
    pub context: Arc<ClientContext>,
    /// The node's certificates.
    pub certificates: Arc<Certificates>,
    /// The phase of the process. A stop is requested here.
    pub(crate) life: Arc<Life>,
    pub(crate) links: Arc<RunningLinks>,
    pub(crate) backlog: Arc<BacklogHistory>,
    pub(crate) rates: Arc<RateHistory>,
    pub(crate) alarms: Arc<Alarms>,
    /// No listener takes a client without a certificate.
    pub(crate) needs_certificates: bool,
    /// Where the node answers HTTP.
    pub(crate) http: Option<SocketAddr>,
}

impl Handle {
    /// All metrics of this node; see [`Metrics::text`].
    pub(crate) fn metrics_text(&self, status: &Status) -> String {
        let (backlog, files) =
            (self.backlog.report(&self.replica, &status.members, RANKED), self.replica.backlog_files());
        self.metrics.text(
            status,
            (&self.links.reports(&self.replica), &self.replica.read(CollectorReport::of)),
            (&backlog, &files),
            self.started.elapsed(),
        )
    }
}
