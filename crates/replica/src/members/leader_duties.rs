//! Regular tasks of the leader: it advances replicated time, ends the boots of silent nodes, and updates `$SYS`.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::OptionFuture;
use openraft::Instant as _;
use openraft::async_runtime::WatchReceiver;
use quartet_broker::{AdvanceTime, ClusterCommand, NodeDown, NodeId, Origin, PublishSystem};
use tokio::time::Instant;

use crate::replica::shared::{Formed, Shared};
use crate::tick::{IDLE_TICK, tick};

/// The interval of checks while the state has work left over. Each entry does a bounded step of it.
const WORK: Duration = Duration::from_millis(5);

/// Replicated time advances at least this often while something has a deadline. Sessions expire at most this late.
const ADVANCE: Duration = Duration::from_secs(1);

/// The same while nothing has a deadline. Votes on digests need entries, and so does the log to give back its memory.
const IDLE_ADVANCE: Duration = Duration::from_secs(4);

/// A NodeDown is proposed again after this time if it is not applied.
const RETRY_INTERVAL: Duration = Duration::from_secs(2);

/// Runs the tasks while this node leads, until the replica stops.
pub(crate) async fn run(shared: Arc<Shared>, formed: Arc<Formed>) {
    let mut leadership = formed.leadership.clone();
    loop {
        let leads = tokio::select! {
            leads = leadership.wait_for(|now| now.own) => leads.map(|now| now.term),
            () = shared.stopping.cancelled() => return,
        };
        let Ok(term) = leads else { return };
        let mut duties = LeaderDuties {
            since: Instant::now(),
            moved: Instant::now(),
            ended: BTreeMap::new(),
            published: None,
        };
        while leadership.borrow().own_term() == Some(term) {
            let work = duties.look(&shared, &formed);
            let system = shared.config.timing.system;
            let system_due =
                duties.published.filter(|_| !system.is_zero()).and_then(|at| at.checked_add(system));
            tokio::select! {
                () = tick(if work { WORK } else { IDLE_TICK }) => {}
                () = shared.work_left.notified(), if !work => {}
                Some(()) = OptionFuture::from(system_due.map(tokio::time::sleep_until)) => {}
                Ok(()) = leadership.changed() => {}
                () = shared.stopping.cancelled() => return,
            }
        }
    }
}

/// The state of the tasks during one term.
struct LeaderDuties {
    since: Instant,
    /// When replicated time was last advanced.
    moved: Instant,
    /// Boots whose end was proposed, with the time of the proposal.
    ended: BTreeMap<Origin, Instant>,
    /// When the last update of `$SYS` was proposed.
    published: Option<Instant>,
}

impl LeaderDuties {
    /// Proposes everything that is due. Returns whether the state has work left over.
    fn look(&mut self, shared: &Shared, formed: &Formed) -> bool {
        let boots: Vec<Origin> = shared.roster.read().live_boots().collect();
        // Do not wait for the entry that is being applied: this thread may also send heartbeats.
        let (work, has_system, has_deadline) = match shared.applier.try_lock() {
            Some(applier) => (
                applier.broker.has_work(),
                applier.broker.has_system(),
                applier.broker.next_deadline().is_some(),
            ),
            None => (false, false, true),
        };
        self.publish_system(shared, formed, has_system);
        self.ended.retain(|origin, _| boots.contains(origin));
        // Half a tick less, so that a check that is a little early counts.
        let advance = if has_deadline { ADVANCE } else { IDLE_ADVANCE } - IDLE_TICK / 2;
        // Other entries advance time and do left-over work as well.
        if shared.batcher.is_empty() && (work || self.moved.elapsed() >= advance) {
            self.moved = Instant::now();
            shared.batcher.offer_cluster(&ClusterCommand::AdvanceTime(AdvanceTime));
        }
        for (origin, silent) in silent_boots(formed, &boots, self.since) {
            let proposed = self.ended.get(&origin).is_some_and(|at| at.elapsed() < RETRY_INTERVAL);
            if silent < shared.config.timing.silence || proposed {
                continue;
            }
            shared.batcher.offer_cluster(&ClusterCommand::NodeDown(NodeDown { origin }));
            // Without a majority it is proposed repeatedly, but logged once.
            if self.ended.insert(origin, Instant::now()).is_none() {
                tracing::warn!(
                    "node {} is silent for {} s: boot {} is over",
                    origin.node.0,
                    silent.as_secs(),
                    origin.boot.0
                );
                shared.counters.nodes_declared_down.one();
            }
        }
        work
    }

    /// Proposes an update of `$SYS` if it is due, and always at the start of a term. If `$SYS` is disabled, proposes to remove the rest
    /// of it.
    fn publish_system(&mut self, shared: &Shared, formed: &Formed, has_system: bool) {
        let interval = shared.config.timing.system;
        let due = match interval.is_zero() {
            true => has_system && self.published.is_none_or(|at| at.elapsed() >= RETRY_INTERVAL),
            false => self.published.is_none_or(|at| at.elapsed() >= interval),
        };
        if !due {
            return;
        }
        let Some(term) = formed.leadership.borrow().own_term() else { return };
        let interval = u32::try_from(interval.as_millis()).unwrap_or(u32::MAX);
        let command = PublishSystem { leader: formed.node(), term, interval };
        shared.batcher.offer_cluster(&ClusterCommand::PublishSystem(command));
        (self.published, self.moved) = (Some(Instant::now()), Instant::now());
    }
}

/// For each boot, how long its node has been silent towards this leader.
fn silent_boots(formed: &Formed, boots: &[Origin], since: Instant) -> Vec<(Origin, Duration)> {
    let metrics = formed.raft.metrics();
    let metrics = metrics.borrow_watched();
    let silent = |node: NodeId| {
        let heard = metrics.heartbeat.as_ref().and_then(|heard| heard.get(&node.0)).copied().flatten();
        let led = since.elapsed();
        heard.map_or(led, |heard| heard.elapsed().min(led))
    };
    boots.iter().filter(|boot| boot.node != formed.node()).map(|boot| (*boot, silent(boot.node))).collect()
}
