//! Starts and stops the tasks that run links (bridges to other systems) on this node. It sleeps while the cluster has no links.
//!
//! Four times a second, the `Supervisor` compares each link in the replicated state with its tasks here. `placement.rs` says how long this
//! node waits before it claims a link that nobody runs.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use futures::FutureExt;
use quartet_broker::{Direction, LinkView, LogIndex, side_queue_name};
use quartet_edge::system::usable_cores;
use quartet_host::Runtime;
use quartet_link::error::DefinitionError;
use quartet_link::{LinkDefinition, LinkPlan, TargetPlan};
use quartet_link_runner::{LinkLost, LinkProgress};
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
    task: Option<(Task, LogIndex)>,
    /// The progress of that task.
    progress: Weak<LinkProgress>,
    /// The tasks of the link's side queues that have messages, by tenant. They run only beside the link's own task.
    sides: BTreeMap<String, SideTask>,
    /// When this node began waiting for its turn to claim the link.
    waits_since: Option<Instant>,
    gave_up_at: Option<Instant>,
}

type Task = AbortOnDropHandle<Result<(), LinkLost>>;

struct SideTask {
    task: Task,
    /// How many messages the whole link had carried when the task began.
    carried: u64,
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
        let mut has_links = self.context.replica.watch_for_links();
        // Changing a link changes its key in this map, which restarts its task.
        let mut supervised: BTreeMap<(Utf8String, LogIndex), Supervised> = BTreeMap::new();
        while !supervised.is_empty() || has_links.wait_for(|has| *has).await.is_ok() {
            let status = self.context.replica.status();
            let mut before = std::mem::take(&mut supervised);
            for link in self.context.replica.links() {
                let key = (link.name.clone(), link.link.changed_at);
                let mut part = before.remove(&key).unwrap_or_default();
                self.start_or_stop_link_tasks(link, &mut part, &status);
                supervised.insert(key, part);
            }
            drop(before);
            tick(CHECK_INTERVAL).await;
        }
    }

    /// Ends the link's task if it is over or has lost the link, and starts one if it is this node's turn.
    fn start_or_stop_link_tasks(&mut self, link: LinkView, part: &mut Supervised, status: &Status) {
        if let Some((task, taken_before)) = &mut part.task {
            // Check whether the link was taken from this node. A task that is waiting for its target would not notice.
            let is_lost =
                link.taken_at != *taken_before && link.runner.map(|runner| runner.origin()) != status.origin;
            match task.now_or_never() {
                None if status.serving.is_yes() && !is_lost => {
                    if self.supervise_side_queues(&link, part, status) {
                        return;
                    }
                    part.gave_up_at = Some(Instant::now());
                }
                Some(Ok(Ok(())) | Err(_)) => part.gave_up_at = Some(Instant::now()),
                Some(Ok(Err(LinkLost))) | None => {}
            }
            part.task = None;
            part.sides.clear();
        }
        let has_failed = part.gave_up_at.is_some_and(|at| at.elapsed() < FAILED_FOR);
        let since = part.waits_since.take().unwrap_or_else(Instant::now);
        match placement::wait(&link, status, self.silence, has_failed) {
            Some(wait) if since.elapsed() >= wait => {
                let taken_before = link.taken_at;
                let progress = self.running.begin(&link.name, LinkProgress::new(&link.name));
                part.progress = Arc::downgrade(&progress);
                part.task = self.start_link(link, progress, status).map(|task| (task, taken_before));
            }
            Some(_) => part.waits_since = Some(since),
            None => {}
        }
    }

    /// Keeps a task running for each side queue that has messages. Returns false if one has given up while the whole link carried
    /// nothing: another node may then do better.
    fn supervise_side_queues(&mut self, link: &LinkView, part: &mut Supervised, status: &Status) -> bool {
        let used = self.context.replica.read(|broker| {
            let inspector = broker.inspect();
            let is_current = |now: LinkView| {
                now.link.changed_at == link.link.changed_at
                    && now.runner.map(|runner| runner.origin()) == status.origin
            };
            let mut all = inspector.tenants_aside(&link.name);
            all.retain(|(_, messages)| *messages > 0);
            let may_run = !all.is_empty() && inspector.link(&link.name).is_some_and(is_current);
            let views = all.into_iter().filter_map(|(tenant, _)| {
                Some((inspector.link(&side_queue_name(&link.name, &tenant))?, tenant))
            });
            if may_run { views.collect() } else { Vec::new() }
        });
        let mut before = std::mem::take(&mut part.sides);
        let Some(whole) = part.progress.upgrade() else { return true };
        for (side, tenant) in used {
            let carried = whole.report().carried;
            let running = match before.remove(&tenant) {
                Some(mut old) => match (&mut old.task).now_or_never() {
                    None => Some(old),
                    Some(Ok(Ok(()))) if old.carried == carried => return false,
                    Some(_) => None,
                },
                None => {
                    let progress = self.running.begin(&side.name, whole.of_side_queue(&tenant));
                    self.start_side_queue(link.clone(), side, &tenant, progress, status)
                        .map(|task| SideTask { task, carried })
                }
            };
            if let Some(task) = running {
                part.sides.insert(tenant, task);
            }
        }
        true
    }

    fn start_link(&mut self, link: LinkView, progress: Arc<LinkProgress>, status: &Status) -> Option<Task> {
        let name = link.first_name.as_str().to_owned();
        let stream = stream_name(status.cluster_id, &link);
        let context = Arc::clone(&self.context);
        let running = Arc::clone(&self.running);
        self.spawn(async move {
            let plan = plan_of_link(&link);
            if let Some(command) =
                context.replica.read(|broker| sparkplug::widening(broker, &link, plan.as_ref().ok()?))
            {
                context.replica.propose_cluster(&command);
                return Err(LinkLost);
            }
            let mut session = TakenLink::hold(context, link).await?;
            match plan {
                Ok(plan) => {
                    session.prepare_for(&plan, None);
                    running.runner(name, stream, plan, progress).run(&mut session).await
                }
                Err(why) => {
                    progress.failed(&format!("{why}; upgrade this node, or replace the link"));
                    tokio::time::sleep(FAILED_FOR / 2).await;
                    Ok(())
                }
            }
        })
    }

    fn start_side_queue(
        &mut self,
        link: LinkView,
        side: LinkView,
        tenant: &str,
        progress: Arc<LinkProgress>,
        status: &Status,
    ) -> Option<Task> {
        let plan = plan_of_link(&link).ok()?;
        let mut stream = stream_name(status.cluster_id, &link);
        // A webhook stores no position, and must see the same keys as before the move.
        if !matches!(plan.target, TargetPlan::Http(_)) {
            stream = format!("{stream}-{tenant}-{}", side.link.added_at.0);
        }
        let runner = self.running.runner(link.first_name.as_str().to_owned(), stream, plan, progress);
        let context = Arc::clone(&self.context);
        self.spawn(async move {
            let mut session = TakenLink::hold(context, side).await?;
            if runner.plan.isolation().direction == Direction::Out {
                session.prepare_for(&runner.plan, Some(link.slot));
            }
            runner.run_side_queue(&mut session).await
        })
    }

    fn spawn(&mut self, task: impl Future<Output = Result<(), LinkLost>> + Send + 'static) -> Option<Task> {
        if self.runtime.is_none() {
            let built = Runtime::start("links", usable_cores().div_ceil(4));
            self.runtime =
                built.inspect_err(|error| tracing::warn!("this node cannot run links: {error}")).ok();
        }
        Some(AbortOnDropHandle::new(self.runtime.as_ref()?.handle().spawn(task)))
    }
}

fn plan_of_link(link: &LinkView) -> Result<LinkPlan, DefinitionError> {
    let mut plan = LinkPlan::new(&link.name, LinkDefinition::from_json(&link.link.definition)?)?;
    plan.added_as(&link.first_name, link.link.added_at, link.added_in);
    Ok(plan)
}
