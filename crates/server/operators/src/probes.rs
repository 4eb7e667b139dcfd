//! The probes of balancers and orchestrators: is the process alive, has it started, is it ready.
//!
//! ```text
//!   livez      the event loops of clients and of Raft answer
//!   startupz   state read, joined, log replayed; once it succeeds, it always does
//!   readyz     joined ─► leader ─► applied ─► boot      (as the replica reports it; a change counts after a second)
//!              listeners open, not draining             (the phase of the process; a change counts at once)
//!              room for a new client                    (memory and connections; a change counts at once)
//! ```
//! A process that fails `livez` is killed. A restart does not help a node without quorum, with a slow disk or far behind, and a cluster
//! whose nodes are all killed for it never recovers: so `livez` checks none of that. `readyz` fails for what keeps every CONNECT out. With a
//! short disk or at the limit of sessions it does not: those hit all nodes at once, and the clients that resume their sessions are the ones
//! that empty the queues.

pub(crate) mod check;
mod heartbeat;
mod settled;

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Instant;

use parking_lot::Mutex;
use quartet_replica::{Replica, Role, Serving};
use tokio::runtime::Handle;

use crate::life::{Life, Phase};
use check::Check;
use heartbeat::Heartbeat;
use quartet_clients::context::ClientContext;
use quartet_clients::listeners::Listeners;
use quartet_clients::rejections::NoRoom;
use quartet_edge::tls::Certificates;
use settled::SettledServing;

/// Startup counts as complete once fewer than this many committed entries wait to be applied. A busy cluster always has some.
const REPLAYED: u64 = 256;

/// The reason reported while a restarted member cannot serve yet because it is loading its data.
pub(crate) const LOADING: &str = "loading its data";

/// The state that the probes read.
pub struct Probes {
    life: Arc<Life>,
    clients: Heartbeat,
    /// The event loops of Raft and of its connections to peers. On a small machine they are the same.
    raft: OnceLock<[Heartbeat; 2]>,
    context: OnceLock<Arc<ClientContext>>,
    /// The node's certificates, and its listeners.
    certificates: OnceLock<(Arc<Certificates>, Arc<Listeners>)>,
    serving: Mutex<SettledServing>,
    started: AtomicBool,
}

impl Probes {
    /// Creates the probes at startup. Call this on the runtime that serves clients, whose liveness they check.
    pub fn new(life: Arc<Life>) -> Self {
        Self {
            life,
            clients: Heartbeat::of(&Handle::current()),
            raft: OnceLock::new(),
            context: OnceLock::new(),
            certificates: OnceLock::new(),
            serving: Mutex::new(SettledServing::new(Serving::Forming, Instant::now())),
            started: AtomicBool::new(false),
        }
    }

    /// Adds the replica and the clients, once the state is read from the disk.
    pub fn attach(
        &self,
        context: &Arc<ClientContext>,
        certificates: &Arc<Certificates>,
        listeners: &Arc<Listeners>,
    ) {
        self.certificates.get_or_init(|| (Arc::clone(certificates), Arc::clone(listeners)));
        self.raft.get_or_init(|| {
            [context.replica.runtime(), context.replica.peer_runtime()].each_ref().map(Heartbeat::of)
        });
        self.context.get_or_init(|| Arc::clone(context));
    }

    /// Keeps track of whether the replica can serve clients, until the replica stops.
    pub async fn follow(self: Arc<Self>, replica: Replica, is_new_cluster: bool) {
        let mut serving = replica.serving();
        // A new cluster has nothing to catch up with, so its first readiness needs no time to settle.
        let mut is_prompt = is_new_cluster;
        loop {
            let now = *serving.borrow_and_update();
            if is_prompt && now.is_yes() {
                is_prompt = false;
                *self.serving.lock() = SettledServing::new(now, Instant::now());
            } else {
                self.serving.lock().change(now, Instant::now());
            }
            if serving.changed().await.is_err() {
                return;
            }
        }
    }

    /// Runs the checks of `/livez`: whether the event loops of clients and of Raft respond.
    pub(crate) async fn live(&self) -> Vec<Check> {
        let raft = async {
            match self.raft.get() {
                Some([raft, peers]) => tokio::join!(raft.answers(), peers.answers()) == (true, true),
                None => true,
            }
        };
        let (clients, raft) = tokio::join!(self.clients.answers(), raft);
        let check = |name, answers| match answers {
            true => Check::good(name),
            false => Check::fault(name, "its event loop does not answer"),
        };
        vec![check("clients", clients), check("raft", raft)]
    }

    /// Runs the checks of `/startupz`: whether startup is complete.
    pub(crate) fn started(&self) -> Vec<Check> {
        const NAMES: [&str; 3] = ["state", "joined", "replayed"];
        if self.started.load(Ordering::Relaxed) {
            return NAMES.map(Check::good).into();
        }
        let Some(context) = self.context.get() else {
            return check::chain(NAMES, Some((0, "being read from the disk")));
        };
        let status = context.replica.status();
        // Compare with this node's own commit index, not with the leader's: catching up with the leader is not part of startup.
        let fault = match (status.cluster_id, status.committed.0.saturating_sub(status.applied.0)) {
            (None, _) if context.replica.is_formatted() => Some((1, LOADING)),
            (None, _) => Some((1, Serving::Forming.reason())),
            (Some(_), REPLAYED..) => Some((2, "the log is being replayed")),
            (Some(_), _) => None,
        };
        self.started.fetch_or(fault.is_none(), Ordering::Relaxed);
        check::chain(NAMES, fault)
    }

    /// Whether `/readyz` succeeds.
    pub fn is_ready(&self) -> bool {
        self.ready().iter().all(Check::is_good)
    }

    /// Whether a balancer must leave the connections of this unready node open. A full node serves them, and one that stops finishes their
    /// handshakes. One that starts holds their CONNECT: paho would double messages if that were cut.
    pub(crate) fn keeps_its_clients(&self, checks: &[Check]) -> bool {
        check::is_only_full(checks)
            || self.life.phase() == Phase::Draining
            || self.serving.lock().is_starting()
    }

    /// Runs the checks of `/readyz`: whether load balancers should send clients here.
    pub(crate) fn ready(&self) -> Vec<Check> {
        let serving = self.serving.lock().reported(Instant::now());
        // A node whose site has just become the standby reports not ready, but keeps serving until load balancers have noticed.
        let stands_by =
            serving.is_yes() && self.context.get().is_some_and(|context| context.replica.stands_by());
        let serving = if stands_by { Serving::Standby } else { serving };
        let no_room = |context: &Arc<ClientContext>| {
            context.no_room().filter(|lack| *lack != NoRoom::Memory || !is_way_to_queues(&context.replica))
        };
        let mut checks = check::readiness(self.life.phase(), serving, self.context.get().and_then(no_room));
        let is_loading = serving == Serving::Forming
            && self.context.get().is_none_or(|context| context.replica.is_formatted());
        if let Some(joined) = checks.first_mut().filter(|_| is_loading) {
            *joined = Check::fault(joined.name, LOADING);
        }
        let all_expired = |(all, listeners): &(Arc<Certificates>, Arc<Listeners>)| {
            all.expired().iter().filter(|setting| setting.starts_with("listener")).count()
                >= listeners.all().len().max(1)
        };
        // If all listeners' certificates have expired, report the node as full: it can take no new clients, but keeps its existing ones.
        if let Some(room) = checks.last_mut().filter(|_| self.certificates.get().is_some_and(all_expired)) {
            *room = Check::fault(room.name, "the certificates of all listeners have expired");
        }
        checks
    }
}

/// Whether this node stays ready although it is short of memory: true for the leader while messages are queued. All nodes hold the same
/// state, so all may be short at once, and clients behind a load balancer could then never return to empty their queues.
fn is_way_to_queues(replica: &Replica) -> bool {
    let status = replica.status();
    status.role == Role::Leader && status.statistics.queued_messages > 0
}
