//! Access to the running node, for the admin service and HTTP.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Instant;

use quartet_replica::Replica;

use crate::alarms::Alarms;
use crate::backlog::BacklogHistory;
use crate::life::Life;
use crate::probes::Probes;
use crate::rates::RateHistory;
use quartet_clients::context::ClientContext;
use quartet_clients::links::RunningLinks;
use quartet_clients::listeners::Listeners;
use quartet_edge::tls::Certificates;
use quartet_metrics::Metrics;

/// The parts of the running node that operators can read or change.
#[derive(Clone)]
pub struct Handle {
    /// This node's Raft replica.
    pub replica: Replica,
    /// The node's counters.
    pub metrics: Arc<Metrics>,
    /// Runs the calls of operators on the cluster port, and the periodic checks.
    pub operator_runtime: tokio::runtime::Handle,
    /// When this process started.
    pub started: Instant,
    /// The state shared by this node's client connections.
    pub context: Arc<ClientContext>,
    /// The node's certificates.
    pub certificates: Arc<Certificates>,
    /// The phase of the process. A stop is requested here.
    pub life: Arc<Life>,
    /// What balancers and orchestrators are told.
    pub probes: Arc<Probes>,
    /// The links (bridges to other systems) that run on this node.
    pub links: Arc<RunningLinks>,
    /// The recent growth of the queued messages.
    pub backlog: Arc<BacklogHistory>,
    /// The recent rates of messages.
    pub rates: Arc<RateHistory>,
    /// The state behind this node's alarms.
    pub alarms: Arc<Alarms>,
    /// Where clients connect.
    pub listeners: Arc<Listeners>,
    /// Where the node answers HTTP.
    pub http: Option<SocketAddr>,
}
