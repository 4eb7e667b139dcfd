//! Collects this node's current alarms for its status. `quartet_admin::members` combines the alarms of all nodes into the cluster's health.
//!
//! ```text
//!   conditions   hold now, or do not: memory, connections, disk, files, links that fail ───────────────┐
//!   readings     counts of refusals and drops, positions of links ─► recent: has risen, stands still ──┴─► status
//! ```
//! A single client's mistakes raise no alarm: a wrong password, a denied topic, or exceeding its rate or packet size. Nor does anything
//! that clients asked for, such as message expiry. Alarms affect neither health probes nor CLI commands that wait for the cluster.

mod abandoned;
mod active;
mod conditions;
mod dead_letters;
pub(crate) mod files;
mod history;
mod listeners;
mod notices;
mod open_tenants;
mod quotas;
mod readings;
mod recent;
mod seeds;
mod sites;
mod tenants;
mod waiting;

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use quartet_admin::alarms::Alarm;
use quartet_admin::backlog::Backlog;
use quartet_broker::Settings;
use quartet_configuration::access_file::AccessFileState;
use quartet_edge::file_watch::FileWatch;
use quartet_host::thread::spawn_blocking;
use quartet_replica::{Status, tick, wall_clock};

use crate::handle::Handle;
use active::Active;
use history::History;
use recent::{Reading, Recent};

/// The interval at which the counters are sampled. It is the precision with which the time of a refusal or drop is known.
const LOOK: Duration = Duration::from_secs(1);

/// The state from which this node derives its alarms: earlier counter values, and the results of background checks.
pub struct Alarms {
    node: String,
    recent: Mutex<Recent>,
    pub(crate) active: Mutex<Active>,
    /// The alarms of the last days.
    pub(crate) history: Mutex<History>,
    /// The `[settings]` section of the configuration that this node was started with.
    configured: Settings,
    /// The state of the ACL file that `access.file` names.
    pub access_file: Arc<AccessFileState>,
    /// Records the faulty files that would make the node's next start fail.
    pub(crate) next_start: FileWatch,
    /// The alarm and the progress position of each stalled work queue. They are cached because building an alarm reads the disk, which a
    /// status request must not wait for.
    stalls: Mutex<Vec<(Alarm, u64)>>,
    /// The alarms for link secrets that this standby node lacks. They are cached because the check reads files.
    missing_secrets: Mutex<Vec<Alarm>>,
    /// The subscribers and links that depend on `open_tenants`. They are cached because the search visits all sessions.
    open_tenants: Mutex<open_tenants::Dependants>,
}

impl Alarms {
    /// Creates the alarm state of the node named `node`. `configured` is its `[settings]` section.
    pub fn new(node: String, configured: Settings) -> Self {
        Self {
            active: Mutex::new(Active::new(node.clone())),
            node,
            configured,
            access_file: Arc::default(),
            next_start: FileWatch::default(),
            recent: Mutex::default(),
            history: Mutex::new(History::new(wall_clock().0)),
            stalls: Mutex::default(),
            missing_secrets: Mutex::default(),
            open_tenants: Mutex::default(),
        }
    }

    /// Returns the current alarms, and the notices (findings that leave the cluster healthy).
    pub(crate) fn present(&self, handle: &Handle, status: &Status, backlog: &Backlog) -> [Vec<Alarm>; 2] {
        let (mut notices, mut alarms): (Vec<_>, _) =
            self.look(handle).into_iter().partition(notices::is_notice);
        alarms.extend(conditions::of(handle, status, backlog).into_iter().map(|alarm| alarm.on(&self.node)));
        alarms.extend(conditions::of_room(backlog));
        let mut queues = handle.backlog.queues_that_keep(&handle.replica);
        for [urgent, other] in [
            abandoned::of(handle, &queues, backlog.budget_bytes),
            waiting::of_lines(handle, &self.node),
            open_tenants::of(handle, &self.node),
            listeners::of(handle, &self.node),
        ] {
            alarms.extend(urgent);
            notices.extend(other);
        }
        let full = handle.backlog.full_queues(&handle.replica);
        queues.retain(|queue| full.contains(&(queue.kind(), queue.name.clone())));
        notices.extend(waiting::of_full_queues(&queues, &Vec::from_iter(alarms.iter().chain(&notices))));
        alarms.extend(conditions::of_losses(handle, true));
        notices.extend(conditions::of_losses(handle, false));
        notices.extend(tenants::not_isolated(handle, status));
        notices.extend(dead_letters::notices(handle));
        notices.extend(conditions::of_missing_acl(handle, status));
        alarms.extend(conditions::of_clock(handle).map(|alarm| alarm.on(&self.node)));
        notices.extend(
            conditions::of_certificates(handle, false)
                .into_iter()
                .chain(conditions::of_access_file(handle))
                .chain(conditions::of_settings(handle, &self.configured))
                .chain(seeds::too_few(status))
                .chain(seeds::left_out(status))
                .map(|notice| notice.on(&self.node)),
        );
        alarms.extend(sites::paused_links(handle, status, true));
        notices.extend(sites::paused_links(handle, status, false));
        alarms.extend(
            self.missing_secrets
                .lock()
                .iter()
                .cloned()
                .chain(seeds::second_cluster(status))
                .map(|alarm| alarm.on(&self.node)),
        );
        [alarms, notices]
    }

    fn look(&self, handle: &Handle) -> Vec<Alarm> {
        // Locked first, so that readings are handled in the order in which they were taken.
        let mut recent = self.recent.lock();
        let serves = handle.context.serves();
        let mut readings = readings::of(handle, &self.node);
        readings.extend(waiting::readings(handle, &self.node));
        readings.extend(dead_letters::of_closed_clients(handle, &self.node));
        readings.extend(
            self.stalls.lock().iter().map(|(alarm, position)| Reading::Position(alarm.clone(), *position)),
        );
        recent.look(readings, serves, Instant::now())
    }
}

/// Periodically checks the counters, the work queues, the waiting publishers and the link secrets, until the future is dropped.
pub async fn watch(handle: Handle) {
    tokio::join!(
        watch_counters(&handle),
        watch_queues(&handle),
        crate::waiting::watch(&handle),
        open_tenants::watch(&handle),
        watch_secrets(&handle)
    );
}

async fn watch_secrets(handle: &Handle) {
    loop {
        tick(LOOK).await;
        let missing = match handle.replica.may_run_links_later().then(|| handle.clone()) {
            Some(handle) => spawn_blocking(move || sites::missing_secrets(&handle)).await.unwrap_or_default(),
            None => Vec::new(),
        };
        *handle.alarms.missing_secrets.lock() = missing;
    }
}

async fn watch_queues(handle: &Handle) {
    loop {
        tick(LOOK).await;
        let replica = handle.replica.clone();
        let names = replica.read(|broker| broker.inspect().work_queues_with_jobs());
        let stalls = match names.is_empty() {
            true => Vec::new(),
            false => {
                spawn_blocking(move || readings::stalled_queues(&replica, names)).await.unwrap_or_default()
            }
        };
        *handle.alarms.stalls.lock() = stalls;
    }
}

async fn watch_counters(handle: &Handle) {
    let mut serving = handle.replica.serving();
    loop {
        handle.alarms.look(handle);
        tokio::select! {
            () = tick(LOOK) => {}
            // Take a baseline as soon as the node begins to serve, so that anything counted afterwards can raise an alarm.
            Ok(()) = serving.changed() => {}
        }
    }
}
