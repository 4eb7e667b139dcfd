//! Starts and stops the tasks that run links (bridges to other systems) on this node. It sleeps while the cluster has no links.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::FutureExt;
use quartet_broker::{LinkView, LogIndex};
use quartet_host::{Runtime, machine};
use quartet_link::{LinkDefinition, LinkPlan};
use quartet_link_runner::LinkLost;
use quartet_packet::Utf8String;
use quartet_replica::{Status, tick};
use tokio_util::task::AbortOnDropHandle;

use super::session::TakenLink;
use super::{RunningLinks, placement, sparkplug, stream_name};
use crate::context::ClientContext;
use quartet_configuration::for_node::NodeConfig;

const CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// After giving up on a link, a node lets other nodes go first for this long. That is longer than one node keeps trying, so a third node
/// also gets a turn.
const FAILED_FOR: Duration = Duration::from_secs(100);

/// Starts and stops the links that this node should run.
pub struct Supervisor {
    context: Arc<ClientContext>,
    running: Arc<RunningLinks>,
    silence: Duration,
    /// A separate runtime for the links' tasks, so that a large batch does not delay clients. It is created when the first link starts.
    runtime: Option<Runtime>,
}

/// The supervisor's local state for one link.
#[derive(Default)]
struct Supervised {
    /// The task that runs the link, and the link's `taken_at` log index from before that task started.
    task: Option<(AbortOnDropHandle<Result<(), LinkLost>>, LogIndex)>,
    /// When this node began waiting for its turn to claim the link.
    waits_since: Option<Instant>,
    gave_up_at: Option<Instant>,
}

impl Supervisor {
    /// A supervisor that has started no link yet.
    pub fn new(context: Arc<ClientContext>, running: Arc<RunningLinks>, config: &NodeConfig) -> Self {
        Self { context, running, silence: config.replica.timing.election_max, runtime: None }
    }

    /// Starts and stops local link tasks as the cluster's links change, until the future is dropped.
    pub fn run(self) -> futures::future::BoxFuture<'static, ()> {
        // Boxing makes the links' tasks compile as part of this crate, instead of the caller's, which the quick build does not optimise.
        Box::pin(self.supervise())
    }

    async fn supervise(mut self) {
        let mut has_links = self.context.replica.has_links();
        // Changing a link changes its key in this map, which restarts its task. A cluster upgrade does the same for links that decode
        // Sparkplug.
        let mut supervised: BTreeMap<(Utf8String, LogIndex, Option<u16>), Supervised> = BTreeMap::new();
        while !supervised.is_empty() || has_links.wait_for(|has| *has).await.is_ok() {
            let (status, mut before) = (self.context.replica.status(), std::mem::take(&mut supervised));
            for link in self.context.replica.read(|broker| broker.inspect().links().collect::<Vec<_>>()) {
                let version = link
                    .link
                    .definition
                    .contains(r#""decode":"#)
                    .then(|| self.context.replica.cluster_version());
                let key = (link.name.clone(), link.link.changed_at, version);
                let mut part = before.remove(&key).unwrap_or_default();
                self.check(link, &mut part, &status);
                supervised.insert(key, part);
            }
            drop(before);
            tick(CHECK_INTERVAL).await;
        }
    }

    fn check(&mut self, link: LinkView, part: &mut Supervised, status: &Status) {
        if let Some((task, taken_before)) = &mut part.task {
            // Check whether the link was taken from this node. A task that is waiting for its target would not notice.
            let is_lost =
                link.taken_at != *taken_before && link.runner.map(|runner| runner.origin()) != status.origin;
            match task.now_or_never() {
                None if status.serving.is_yes() && !is_lost => return,
                Some(Ok(Ok(())) | Err(_)) => part.gave_up_at = Some(Instant::now()),
                Some(Ok(Err(LinkLost))) | None => {}
            }
            part.task = None;
        }
        let has_failed = part.gave_up_at.is_some_and(|at| at.elapsed() < FAILED_FOR);
        let since = part.waits_since.take().unwrap_or_else(Instant::now);
        match placement::wait(&link, status, self.silence, has_failed) {
            Some(wait) if since.elapsed() >= wait => {
                let taken_before = link.taken_at;
                part.task = self.start(link, status).map(|task| (task, taken_before));
            }
            Some(_) => part.waits_since = Some(since),
            None => {}
        }
    }

    fn start(&mut self, link: LinkView, status: &Status) -> Option<AbortOnDropHandle<Result<(), LinkLost>>> {
        let (name, stream) = (link.first_name.as_str().to_owned(), stream_name(status.cluster_id, &link));
        let (context, running, progress) =
            (Arc::clone(&self.context), Arc::clone(&self.running), self.running.begin(&link.name));
        let task = async move {
            let plan = LinkDefinition::from_json(&link.link.definition)
                .and_then(|definition| LinkPlan::new(&link.name, definition));
            if let Some(command) =
                context.replica.read(|broker| sparkplug::widening(broker, &link, plan.as_ref().ok()?))
            {
                context.replica.propose_cluster(&command);
                return Err(LinkLost);
            }
            let added_in = link.added_in;
            let mut session = TakenLink::hold(context, link).await?;
            match plan {
                Ok(mut plan) => {
                    plan.added_as(&name, added_in);
                    session.masks_ids = plan.definition.derive_keys;
                    session.finds_tenants = plan.shape.decodes || plan.reads_tenant() || session.masks_ids;
                    running.runner(name, stream, plan, progress).run(&mut session).await
                }
                Err(why) => {
                    progress.failed(&format!("{why}; upgrade this node, or replace the link"));
                    tokio::time::sleep(FAILED_FOR / 2).await;
                    Ok(())
                }
            }
        };
        if self.runtime.is_none() {
            let built = Runtime::start("links", machine::cores().div_ceil(4));
            self.runtime =
                built.inspect_err(|error| tracing::warn!("this node cannot run links: {error}")).ok();
        }
        Some(AbortOnDropHandle::new(self.runtime.as_ref()?.handle().spawn(task)))
    }
}

impl Drop for Supervisor {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.end(Duration::ZERO);
        }
    }
}
