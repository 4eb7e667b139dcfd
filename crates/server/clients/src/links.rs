//! The links that this node runs.
//!
//! ```text
//!   supervisor ── placement: is it this node's turn? ──► a task for each link: session ◄─► quartet_link_runner ◄─► target
//! ```
//! The log decides which node owns a link (`TakeLink`). Placement only keeps nodes from trying all at once.

mod placement;
mod secrets;
pub mod session;
pub mod sparkplug;
pub mod supervisor;

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use quartet_broker::LinkView;
use quartet_link::{LinkDefinition, LinkPlan, Losses};
use quartet_link_runner::{LinkProgress, Runner, Secrets as _};
use quartet_replica::Replica;

use quartet_configuration::for_node::NodeConfig;
use quartet_metrics::links::LinkReport;
use secrets::NodeSecrets;

/// This node's runners.
pub struct RunningLinks {
    /// The progress of each link, by the link's name.
    progress: Mutex<BTreeMap<String, Weak<LinkProgress>>>,
    secrets: Arc<NodeSecrets>,
    maximum_packet_size: u32,
}

impl RunningLinks {
    /// The links of a node that runs none yet.
    pub fn new(config: &NodeConfig) -> Self {
        let secrets = Arc::new(NodeSecrets { directory: config.link_secrets.clone() });
        Self {
            progress: Mutex::default(),
            secrets,
            maximum_packet_size: config.connection.maximum_packet_size,
        }
    }

    /// A runner with this node's secrets.
    pub fn runner(
        &self,
        name: String,
        stream: String,
        plan: LinkPlan,
        progress: Arc<LinkProgress>,
    ) -> Runner {
        Runner {
            name,
            stream,
            plan,
            secrets: Arc::<NodeSecrets>::clone(&self.secrets),
            maximum_packet_size: self.maximum_packet_size,
            hosts: Default::default(),
            progress,
        }
    }

    /// Why this node could not run a link for lack of a secret, if so. Blocks.
    pub fn lacks_secret(&self, link: &LinkView) -> Option<String> {
        LinkDefinition::from_json(&link.link.definition)
            .ok()?
            .secrets()
            .find_map(|name| self.secrets.read(name).err())
            .map(|why| why.to_string())
    }

    /// The progress of a new runner. It is listed until it is dropped.
    fn begin(&self, name: &str) -> Arc<LinkProgress> {
        let (progress, mut all) = (Arc::new(LinkProgress::new(name)), self.progress.lock());
        all.retain(|_, progress| progress.strong_count() > 0);
        all.insert(name.to_owned(), Arc::downgrade(&progress));
        progress
    }

    /// All links of the cluster, with the progress of those that run here.
    pub fn reports(&self, replica: &Replica) -> Vec<LinkReport> {
        let own = *replica.origin().borrow();
        let now = replica.time();
        let report = |view: LinkView| {
            let age =
                replica.read(|broker| Some(now.0.saturating_sub(broker.inspect().oldest_of_link(&view)?.0)));
            let runs_here = view.runner.is_some_and(|runner| Some(runner.origin()) == own);
            let progress =
                self.progress.lock().get(view.name.as_str()).and_then(Weak::upgrade).filter(|_| runs_here);
            let progress = progress.map(|progress| progress.report());
            let in_source = progress
                .as_ref()
                .and_then(|progress| progress.lag.oldest)
                .map(|at| at.elapsed().unwrap_or_default());
            LinkReport {
                losses: losses(replica, &view),
                view,
                oldest: age.map(Duration::from_millis).max(in_source),
                progress,
            }
        };
        replica.read(|broker| broker.inspect().links().collect::<Vec<_>>()).into_iter().map(report).collect()
    }
}

/// The name of a link's stream of positions. A restored cluster has another id, and a link that is added again has another entry: so
/// neither mistakes an old position at the target for its own.
pub fn stream_name(cluster_id: Option<u128>, view: &LinkView) -> String {
    format!("quartet-{:016x}-{}-{}", cluster_id.unwrap_or(0) >> 64, view.name.as_str(), view.link.added_at.0)
}

/// What a link's target or source has lost.
pub fn losses(replica: &Replica, link: &LinkView) -> Losses {
    replica.read(|broker| {
        Losses::read(|key| broker.receivers().notes().get(link.slot, key).cloned().unwrap_or_default())
    })
}
