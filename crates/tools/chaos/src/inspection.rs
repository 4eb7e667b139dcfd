//! After all clients have finished, checks on every node of a local cluster that the sessions are empty and the message counters add up.

use std::net::SocketAddr;
use std::time::Duration;

use futures::future::BoxFuture;
use tokio::time::{Instant, sleep};

use crate::node_metrics::NodeMetrics;
use crate::{Error, Passage, Tenants, tenants};

/// The total time that the nodes get to apply their remaining log entries before an unfinished session is reported.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(10);

/// The pause before a failed check or request is retried.
const RETRY_WAIT: Duration = Duration::from_millis(250);

/// The unfinished messages of a session.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SessionRemains {
    /// The number of messages in the session's queue.
    pub queued: u64,
    /// Open handshakes, in either direction.
    pub handshakes: u64,
}

/// Reads sessions from the nodes of a local cluster.
pub trait SessionInspector: Send + Sync {
    /// Asks the node at this gRPC address for the unfinished messages of a client's session. `None` if the node has no such session.
    fn session<'a>(
        &'a self,
        node: SocketAddr,
        client_id: &'a str,
    ) -> BoxFuture<'a, Result<Option<SessionRemains>, String>>;

    /// Fetches the metrics of the node at this gRPC address, in the Prometheus text format.
    fn metrics(&self, node: SocketAddr) -> BoxFuture<'_, Result<String, String>>;

    /// Creates the stream or work queue that `passage` needs, for `tenant` if one is given. The request goes to `node`.
    fn prepare(
        &self,
        node: SocketAddr,
        passage: Passage,
        tenant: Option<&str>,
    ) -> BoxFuture<'_, Result<(), String>>;

    /// Creates a tenant, unless it exists. The request goes to `node`.
    fn add_tenant(&self, node: SocketAddr, name: String) -> BoxFuture<'_, Result<(), String>>;
}

/// The nodes of a local cluster and how to read their sessions.
pub(crate) struct Inspection<'a> {
    pub(crate) inspector: &'a dyn SessionInspector,
    /// The gRPC address of each node.
    pub(crate) nodes: Vec<SocketAddr>,
}

impl Inspection<'_> {
    /// Creates the tenants and their stream or work queue. Retries for up to `within` while the cluster is forming.
    pub(crate) async fn prepare(
        &self,
        tenants: Tenants,
        passage: Option<Passage>,
        within: Duration,
    ) -> Result<(), Error> {
        let (node, until) = (self.nodes[0], Instant::now() + within);
        for set in 0..tenants.sets() {
            let tenant = (tenants.0 > 0).then(|| tenants::name(set));
            if let Some(name) = &tenant {
                Self::retry(until, || self.inspector.add_tenant(node, name.clone())).await?;
            }
            if let Some(passage) = passage {
                Self::retry(until, || self.inspector.prepare(node, passage, tenant.as_deref())).await?;
            }
        }
        Ok(())
    }

    async fn retry<'a>(
        until: Instant,
        ask: impl Fn() -> BoxFuture<'a, Result<(), String>>,
    ) -> Result<(), Error> {
        loop {
            match ask().await {
                Err(_) if Instant::now() < until => sleep(RETRY_WAIT).await,
                done => return done.map_err(|said| Error::Node { node: 1, said }),
            }
        }
    }

    /// Checks these clients' sessions and the metrics on every node. Returns the node's name and a description for each problem.
    pub(crate) async fn unfinished(&self, clients: &[String]) -> Vec<(String, String)> {
        let mut unfinished = Vec::new();
        // A node may apply the last handshakes a moment after its clients have finished them.
        let until = Instant::now() + CATCH_UP_TIMEOUT;
        for (node, address) in (1..).zip(&self.nodes) {
            for client_id in clients {
                let mut checked = self.check(*address, client_id).await;
                while checked.is_err() && Instant::now() < until {
                    sleep(RETRY_WAIT).await;
                    checked = self.check(*address, client_id).await;
                }
                let left = checked.err().map(|left| (format!("node {node}"), format!("{client_id}: {left}")));
                unfinished.extend(left);
            }
            let metrics = self.inspector.metrics(*address).await;
            let checked = metrics.and_then(|metrics| NodeMetrics(&metrics).check());
            unfinished.extend(checked.err().map(|wrong| (format!("node {node}"), wrong)));
        }
        unfinished
    }

    /// Checks that a session is finished at one node; the error says what is left.
    async fn check(&self, node: SocketAddr, client_id: &str) -> Result<(), String> {
        match self.inspector.session(node, client_id).await? {
            Some(SessionRemains { queued: 0, handshakes: 0 }) => Ok(()),
            Some(SessionRemains { queued, handshakes }) => {
                Err(format!("{queued} messages queued, {handshakes} handshakes open"))
            }
            None => Err("there is no session".to_owned()),
        }
    }
}
