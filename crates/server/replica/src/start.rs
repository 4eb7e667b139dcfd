//! Starts the parts of a replica in order, from the opened disk to a running member.
//!
//! ```text
//!   formatted? ─ no ─► formation
//!        │ yes            │
//!        ▼                ▼
//!   next boot durable ─► Raft (replays the log's tail) ─► the loop ─► first seed, log empty? ─► initialise
//! ```

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use parking_lot::Mutex;
use quartet_broker::{Boot, LogIndex, Mutants, NodeId};
use quartet_host::thread::spawn_blocking;
use quartet_replica_core::own_disk::Evidence;
use quartet_replica_core::{Input, Member};
use tokio::runtime::Handle;

use crate::applying::performer::Performer;
use crate::applying::state_machine::StateMachine;
use crate::config::{Config, MemoryShares, Timing};
use crate::counters::Counters;
use crate::disk::backup::notes;
use crate::disk::data_directory::{self, Disk, Reach};
use crate::disk::judge::DiskJudge;
use crate::disk::{blocking, copy_mark, fenced, stale};
use crate::driving::Driver;
use crate::formed::{Formed, Raft};
use crate::members::first_rules::Pending;
use crate::members::formation::{Formation, InitialCluster};
use crate::members::{
    announce, closed_port, complete_changes, fence, first_rules, leader_gone, old_peers, others_led, reach,
    same_key, seeds, twin,
};
use crate::peers::channels::Peers;
use crate::peers::client::PeerNetworkFactory;
use crate::peers::peer_identity::PeerCheck;
use crate::peers::qos0::QoS0Sender;
use crate::peers::qos0::receive::QoS0Receiver;
use crate::peers::route_sync::{self, RouteSync};
use crate::peers::strangers::Strangers;
use crate::proposing::gates::Gates;
use crate::proposing::handle::MemberHandle;
use crate::proposing::inlet::Inlet;
use crate::raft_rules::{purge_overtaken_log, raft_rules};
use crate::shutdown::Shutdown;
use crate::sink::Sink;
use crate::state::Applier;
use crate::state::lock::StateLock;
use crate::view::View;
use crate::{Error, long_work, maintenance};

/// Maximum entries in one message to a follower. The log bounds them in bytes too.
const ENTRIES_PER_MESSAGE: u64 = 1024;

/// Entries purged with one range deletion.
const PURGE_ENTRIES: u64 = 10_000;

/// The time-out for sending a snapshot, in milliseconds. It is effectively unlimited: a large snapshot takes long, and keep-alive probes
/// detect a dead peer.
const SNAPSHOT_TIMEOUT: u64 = 3_600_000;

/// How long a node waits before failing because its peers belong to another cluster. This gives it time to learn whether that cluster has
/// replaced its own.
const FENCE_FIRST: Duration = Duration::from_secs(3);

/// The parts that exist before this node belongs to a cluster. [`start`] hands each to those that need it.
#[derive(Clone)]
pub(crate) struct Parts {
    pub(crate) config: Arc<Config>,
    pub(crate) counters: Arc<Counters>,
    pub(crate) shutdown: Shutdown,
    pub(crate) view: Arc<View>,
    /// The replicated state. It is empty until this node is formatted.
    pub(crate) applier: Arc<StateLock>,
    pub(crate) inlet: Arc<Inlet>,
    pub(crate) gates: Arc<Gates>,
    pub(crate) disk_judge: DiskJudge,
}

impl Parts {
    pub(crate) fn new(config: Config) -> Self {
        let counters = Arc::new(Counters::default());
        let view = Arc::new(View::new());
        let disk_judge = DiskJudge::new();
        if config.is_made_for_new_cluster {
            disk_judge.learn(Evidence::MadeForNewCluster);
        }
        Self {
            shutdown: Shutdown::new(Arc::clone(&view)),
            applier: Arc::new(StateLock::new(Applier::new(0))),
            inlet: Arc::new(Inlet::new(MemoryShares::of(&config).window, Arc::clone(&counters))),
            gates: Arc::new(Gates::new(config.access_list)),
            disk_judge,
            config: Arc::new(config),
            counters,
            view,
        }
    }
}

/// Starts the replica. Any error makes it fail.
pub(crate) async fn run(
    parts: Parts,
    sink: Arc<dyn Sink>,
    formation: Arc<Formation>,
    disk: Option<Disk>,
    peer_runtime: Handle,
) {
    let Parts { shutdown, gates, .. } = &parts;
    let up = async {
        let disk = match disk {
            Some(disk) => disk,
            None => {
                formation.formatted().await;
                let Parts { config, counters, .. } = parts.clone();
                let opened = blocking(move || data_directory::open(&config, &counters)).await??;
                opened.ok_or_else(|| Error::Raft { why: "the formatted disk is empty again".to_owned() })?
            }
        };
        if let Some(key) = &parts.config.shared_key {
            key.enter(closed_port::stage_of(&disk)?);
        }
        let pristine = disk.log.is_pristine();
        let mut noted = first_rules::noted(&disk.log)?;
        gates.first_rules.store(noted.is_some(), Ordering::Release);
        gates.keep(&disk.log).await?;
        *gates.unused_restore.lock() = notes::unused_restore(&disk.log, &parts.config.placement)?;
        let (log, identity) = (disk.log.clone(), disk.identity.clone());
        let formed = match start(parts.clone(), sink, disk, formation.incarnation, peer_runtime).await {
            Ok(formed) => formed,
            Err(error) => {
                stale::mark_if_stale(&log, &error).await;
                copy_mark::note(&identity, &error);
                // Prefer the log's own error: Raft's error for a damaged log does not tell the operator what to do.
                return Err(log.failed().borrow().clone().map_or(error, Error::Log));
            }
        };
        formation.formed.send_replace(Some(Arc::clone(&formed)));
        if pristine
            && let Some(InitialCluster { members, cluster_version }) = formation.initial_cluster().await
        {
            tracing::info!(
                "forming cluster {:032x} with {} members",
                formed.identity.cluster_id,
                members.len()
            );
            first_rules::note(&formed, gates, cluster_version).await?;
            let voters =
                members.iter().filter(|(_, member)| !member.stays_learner).map(|(node, _)| *node).collect();
            let members = quartet_raft_log::Membership::new(vec![voters], members)
                .map_err(|error| Error::Raft { why: error.to_string() })?;
            formed.raft.initialize(members).await.map_err(|error| Error::Raft { why: error.to_string() })?;
            noted = Some(Pending::Own(cluster_version));
        }
        if let Some(pending) = noted {
            // Wait until this node's NodeUp is applied, so that any settings already in the log are applied too, and a leader takes
            // proposals. The wait cannot fail, because the view holds the sender.
            formed.view.origin.subscribe().wait_for(Option::is_some).await.ok();
            first_rules::put_in_force(&formed, gates, pending).await?;
        }
        Ok(())
    };
    tokio::select! {
        ended = up => if let Err(error) = ended && !shutdown.stopping.is_cancelled() { shutdown.fail(error) },
        () = shutdown.stopping.cancelled() => {}
    }
}

/// Starts Raft and the loop on a formatted disk.
async fn start(
    parts: Parts,
    sink: Arc<dyn Sink>,
    mut disk: Disk,
    incarnation: u64,
    peer_runtime: Handle,
) -> Result<Arc<Formed>, Error> {
    fenced::check(&disk.log)?;
    let Reach { purged, last } = disk.check_reach().await?;
    let Disk { identity, mut log, checkpoints, applier: mut loaded, diverged } = disk;
    let (node, log_at_start, checkpoints) =
        (NodeId(identity.node_id), last.unwrap_or(0), Arc::new(checkpoints));
    let left_out = notes::left_out(&log)?;
    stale::fail_if_marked_stale(&log)?;
    copy_mark::check(&parts.config, &identity)?;
    let boot = Boot(log.next_boot().await?);
    parts.disk_judge.learn(Evidence::BootStored(boot));
    parts.disk_judge.learn(Evidence::Committed(stale::read_missing_commit(&log)?));
    tracing::info!(
        node_id = node.0,
        boot = boot.0,
        "{} starts as a member of cluster {:032x}",
        identity.name,
        identity.cluster_id
    );
    let peers = peers(&parts, PeerCheck::new(identity.cluster_id, node, boot, incarnation), peer_runtime);
    if let Some(diverged) = diverged {
        // The peers must accept this node before its state is rebuilt, even if it has moved.
        if !parts.config.peer_address.is_empty() {
            peers.peer_check.set_address(&parts.config.peer_address);
        }
        let rebuilt = diverged.rebuild(&log, &peers, &checkpoints, node, purged.unwrap_or(0)).await?;
        loaded = rebuilt.with_rules_of(&loaded);
    }
    let purging = purge_overtaken_log(&mut log, loaded.last_applied);
    purging.await.map_err(|error| Error::Raft { why: error.to_string() })?;

    let Parts { config, counters, shutdown, view, applier, inlet, gates, disk_judge } = parts;
    let rules = member_config(&config, node, LogIndex(log_at_start));
    let (checkpoint, log_kept) = (loaded.broker.index(), rules.log_kept);
    let member = Member::new(rules, boot, &loaded.broker);
    let member = Arc::new(MemberHandle::new(member, inlet, view.clone(), sink.clone(), counters.clone()));
    let (earlier, told) = (log.clone(), Arc::clone(&member));
    spawn_blocking(move || told.tell(Input::EarlierLog(&earlier.measure_back_from(checkpoint.0, log_kept))));
    long_work::run(true, || view.replace(&loaded));
    view.set_performed(loaded.last_applied.map_or(0, |last| last.index));
    *applier.lock() = loaded;
    let qos0_receiver = Arc::new(QoS0Receiver {
        inbox: Mutex::default(),
        config: config.clone(),
        counters: counters.clone(),
        view: view.clone(),
        sink: sink.clone(),
        stopping: shutdown.stopping.clone(),
    });
    let performer = Performer {
        view: view.clone(),
        sink: sink.clone(),
        counters: counters.clone(),
        qos0_receiver: qos0_receiver.clone(),
        undelivered: Arc::default(),
        warnings: Default::default(),
        log_at_start,
    };
    let undelivered = performer.undelivered.clone();
    let machine = StateMachine::new(
        log.clone(),
        checkpoints.clone(),
        applier.clone(),
        member.clone(),
        shutdown.clone(),
        performer,
    )
    .await;
    let network = PeerNetworkFactory {
        peers: peers.clone(),
        own: member.clone(),
        log: log.clone(),
        open_votes: Arc::default(),
    };
    let raft = Raft::new(identity.node_id, raft_config(&config.timing)?, network, log.clone(), machine).await;
    let raft = raft.map_err(|fatal| Error::Raft { why: fatal.to_string() })?;
    // Raft has replayed the log. Fail if the log already has this boot number, or the node would mistake its previous run for the current
    // one.
    let known = view.roster.read().highest_boot(node).map(|(known, _)| known);
    if let Some(known) = known.filter(|known| *known != Boot::REMOVED)
        && let Some(stale) = disk_judge.weigh(Evidence::BootKnown(known))
    {
        raft.shutdown().await.ok();
        return Err(stale);
    }

    let date_at_start = applier.lock().broker.date();
    let checked = tokio::try_join!(
        twin::check(&config, &view, &identity, incarnation),
        old_peers::check(&config, &view, &identity)
    );
    if let Err(error) = checked {
        raft.shutdown().await.ok();
        return Err(error);
    }
    let qos0 = QoS0Sender::new(
        peers.clone(),
        view.qos0_after.clone(),
        config.limits.qos0_queue,
        shutdown.stopping.clone(),
    );
    let (leadership, contact, backlog_measure, has_met_successor, changes) = Default::default();
    let formed = Arc::new(Formed {
        config,
        counters,
        shutdown,
        identity,
        log,
        checkpoints,
        applier,
        view,
        member,
        raft,
        leadership,
        contact,
        peers,
        qos0,
        qos0_receiver,
        backlog_measure,
        erasing: Default::default(),
        date_at_start,
        left_out,
        has_met_successor,
        recent_drops: Default::default(),
        upgrade_warning: Default::default(),
        missing_keys: Default::default(),
        added_seeds: Default::default(),
        changes,
    });
    spawn_tasks(Driver { formed: formed.clone(), gates, sink, undelivered });
    Ok(formed)
}

/// Starts the loop, and the tasks beside it.
fn spawn_tasks(driver: Driver) {
    let formed = Arc::clone(&driver.formed);
    let gates = Arc::clone(&driver.gates);
    tokio::spawn(fence::watch_for_rival_clusters(formed.clone(), gates.clone()));
    tokio::spawn(driver.run());
    tokio::spawn(maintenance::run(formed.clone()));
    tokio::spawn(maintenance::erasure::run(formed.clone()));
    tokio::spawn(maintenance::purged_log::run(formed.clone()));
    tokio::spawn(maintenance::repair::run(formed.clone()));
    tokio::spawn(reach::run(formed.clone()));
    tokio::spawn(seeds::run(formed.clone()));
    // These tasks wait for rare events, and then call peers.
    tokio::spawn(others_led::poll_peer_status_until_stopped(formed.clone()));
    tokio::spawn(leader_gone::campaign_when_leader_dies(formed.clone()));
    let sync = RouteSync { node: formed.node(), peers: formed.peers.clone(), view: formed.view.clone() };
    tokio::spawn(route_sync::sync_routes_until_stopped(sync, formed.shutdown.stopping.clone()));
    tokio::spawn(announce::run(formed.clone()));
    tokio::spawn(closed_port::close_when_due(formed.clone()));
    tokio::spawn(same_key::watch(formed.clone()));
    tokio::spawn(complete_changes::run(formed, gates));
}

fn peers(parts: &Parts, peer_check: PeerCheck, runtime: Handle) -> Arc<Peers> {
    let Parts { config, counters, shutdown, view, gates, disk_judge, .. } = parts.clone();
    let roster = Arc::clone(&view.roster);
    // Contact with another cluster does not stop a node that serves clients: its disk is evidently the right one, and the other side has a
    // wrong address.
    let on_wrong_disk = Box::new(move |error, met: &Arc<Strangers>| {
        let Error::OtherCluster { own, theirs } = error else { return shutdown.fail(error) };
        let (shutdown, view, gates, met) =
            (shutdown.clone(), Arc::clone(&view), Arc::clone(&gates), Arc::clone(met));
        tokio::spawn(async move {
            tokio::time::sleep(FENCE_FIRST).await;
            let serves = view.serving.borrow().is_yes();
            let is_relative = gates.has_met_relative.load(Ordering::Acquire)
                || view.roster.read().lineage(own).fork_point(theirs).is_some();
            // If strangers have the addresses of only a minority of its voters, theirs may be the wrong disks.
            let displaced = met.displaced.lock().clone();
            let is_outnumbered = displaced.is_empty() || view.roster.read().is_majority(&displaced);
            if !serves && !is_relative && is_outnumbered {
                shutdown.fail(error);
            }
        });
    });
    Arc::new(Peers::new(Arc::new(peer_check), disk_judge, roster, counters, config, runtime, on_wrong_disk))
}

fn member_config(config: &Config, node: NodeId, log_at_start: LogIndex) -> quartet_replica_core::Config {
    let Timing { leaderless, silence, last_commands, system, upgrade_after, .. } = config.timing;
    quartet_replica_core::Config {
        node,
        log_at_start,
        batch_bytes: config.limits.batch_bytes,
        batch_commands: config.limits.batch_commands,
        entries_in_flight: config.limits.entries_in_flight,
        commit_interval: config.timing.commit_interval,
        leaderless,
        silence,
        last_commands,
        system,
        upgrade_after,
        checkpoint_bytes: config.checkpoint_bytes,
        backlog_bytes: MemoryShares::of(config).unwritten_backlog,
        log_kept: config.log_kept,
        mutants: Mutants::default(),
    }
}

fn raft_config(timing: &Timing) -> Result<Arc<openraft::Config>, Error> {
    let millis = |duration: Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
    let config = openraft::Config {
        cluster_name: "quartet".to_owned(),
        heartbeat_interval: millis(timing.heartbeat),
        election_timeout_min: millis(timing.election_min),
        max_payload_entries: ENTRIES_PER_MESSAGE,
        purge_batch_size: PURGE_ENTRIES,
        install_snapshot_timeout: SNAPSHOT_TIMEOUT,
        ..raft_rules(millis(timing.election_max))
    };
    config
        .validate()
        .map(Arc::new)
        .map_err(|error| Error::Config { what: error.to_string(), remedy: "change the time-outs" })
}
