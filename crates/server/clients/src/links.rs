//! Runs this node's share of the cluster's links, which are bridges to other systems such as Kafka or PostgreSQL.
//!
//! ```text
//!   supervisor ── placement: is it this node's turn? ──► a task for each link: session ◄─► quartet_link_runner ◄─► target
//! ```
//! The Raft log decides which node owns a link (the `TakeLink` command). `placement` only keeps the nodes from all trying at once.

mod left_out;
mod placement;
mod report;
mod secrets;
pub mod session;
pub mod sparkplug;
pub mod supervisor;

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use quartet_broker::{LinkView, Origin, Timestamp, side_queue_name};
use quartet_link::{LinkDefinition, LinkPlan, Losses, restored};
use quartet_link_runner::{LinkProgress, Proxies, Runner, Secrets as _};
use quartet_replica::Replica;

use quartet_configuration::for_node::NodeConfig;
pub use report::LinkReport;
use secrets::NodeSecrets;

/// The progress of the links that run on this node, and the settings needed to start more.
pub struct RunningLinks {
    /// The progress of each link, by the link's name.
    progress: Mutex<BTreeMap<String, Weak<LinkProgress>>>,
    secrets: Arc<NodeSecrets>,
    proxies: Proxies,
    maximum_packet_size: u32,
}

impl RunningLinks {
    /// Creates the state for a node that runs no link yet.
    pub fn new(config: &NodeConfig) -> Self {
        let secrets = Arc::new(NodeSecrets { directory: config.link_secrets.clone() });
        Self {
            progress: Mutex::default(),
            secrets,
            proxies: config.proxies.clone(),
            maximum_packet_size: config.connection.maximum_packet_size,
        }
    }

    /// Builds a link's runner (the task that talks to the other system), with access to this node's secrets.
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
            proxies: self.proxies.clone(),
            maximum_packet_size: self.maximum_packet_size,
            hosts: Default::default(),
            progress,
        }
    }

    /// Returns an error message if this node cannot read a secret that the link needs. Does blocking file I/O.
    pub fn lacks_secret(&self, link: &LinkView) -> Option<String> {
        LinkDefinition::from_json(&link.link.definition)
            .ok()?
            .secrets()
            .find_map(|name| self.secrets.read(name).err())
            .map(|why| why.to_string())
    }

    /// Registers the progress of a link or side queue that is starting. `reports` includes it until it is dropped.
    fn begin(&self, name: &str, progress: LinkProgress) -> Arc<LinkProgress> {
        let (progress, mut all) = (Arc::new(progress), self.progress.lock());
        all.retain(|_, progress| progress.strong_count() > 0);
        all.insert(name.to_owned(), Arc::downgrade(&progress));
        progress
    }

    /// All links of the cluster, with the progress of those that run here.
    pub fn reports(&self, replica: &Replica) -> Vec<LinkReport> {
        let links = replica.links();
        // The borrow must end before `time` takes the member's lock. Raft's thread holds that lock while it sets the origin.
        let own = *replica.origin().borrow();
        let now = replica.time();
        let with_side_queues = |view: LinkView| {
            let sides = side_queues(replica, &view.name);
            let mut report = self.report(replica, view, own, now);
            for (tenant, side) in sides {
                report.add_side_queue(tenant, self.report(replica, side, own, now));
            }
            report
        };
        links.into_iter().map(with_side_queues).collect()
    }

    fn report(&self, replica: &Replica, view: LinkView, own: Option<Origin>, now: Timestamp) -> LinkReport {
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
            side_queues: Vec::new(),
        }
    }
}

/// All side queues of a link, each with the name of its tenant.
pub fn side_queues(replica: &Replica, link: &str) -> Vec<(String, LinkView)> {
    replica.read(|broker| {
        let with_view = |(tenant, _): (String, u64)| {
            broker.inspect().link(&side_queue_name(link, &tenant)).map(|view| (tenant, view))
        };
        broker.inspect().tenants_aside(link).into_iter().filter_map(with_view).collect()
    })
}

/// Returns the name under which the target system stores a link's position. It includes the cluster id and the log index at which the link
/// was added, so that a restored cluster or a re-added link does not resume from an old position.
pub fn stream_name(cluster_id: Option<u128>, view: &LinkView) -> String {
    let link = format!("{}-{}", view.first_name.as_str(), view.link.added_at.0);
    restored::stream_name((cluster_id.unwrap_or(0) >> 64) as u64, &link)
}

/// Reads the record of messages that a link's external target or source has lost.
pub fn losses(replica: &Replica, link: &LinkView) -> Losses {
    replica.read(|broker| {
        Losses::read(|key| broker.receivers().notes().get(link.slot, key).cloned().unwrap_or_default())
    })
}
