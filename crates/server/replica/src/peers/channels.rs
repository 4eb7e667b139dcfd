//! The connections to each peer, and the check of every answer.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::{Mutex, RwLock};
use quartet_broker::{Boot, NodeId};
use quartet_raft_log::{LogId, MemberRecord};
use quartet_replica_core::Member;
use quartet_replica_core::own_disk::Evidence;
use quartet_replica_core::processes::Recognition;
use tokio::runtime::Handle;
use tonic::metadata::MetadataMap;
use tonic::transport::Channel;
use tonic::{Request, Response, Status};

use super::connect::{bulk_client, client};
use super::inflows::Inflows;
use super::peer_identity::{self, PeerCheck, PeerIdentity, known_boot, original, outdated};
use super::proto::peer_client::PeerClient;
use super::strangers::{RETURNS_KEY, Strangers};
use super::transfers::Transfers;
use crate::Error;
use crate::config::Config;
use crate::counters::Counters;
use crate::dial::CertifiedNodes;
use crate::disk::copy_mark;
use crate::disk::judge::DiskJudge;
use crate::peers::peer_identity::{OTHER_CLUSTER_KEY, PeerRefusal};
use crate::proposing::handle::MemberHandle;
use crate::state::roster::Roster;
use crate::tick;

/// Interval between log lines about refused peers, which call repeatedly. Each refusal is counted.
const SAY: Duration = Duration::from_secs(5);

/// Connections that reach the wrong node are opened again at most this often: Raft calls ten times a second.
const REDIAL: Duration = Duration::from_secs(2);

/// Called when peers report that this node has the wrong disk.
pub(crate) type OnWrongDisk = Box<dyn Fn(Error, &Arc<Strangers>) + Send + Sync>;

pub(crate) struct Peers {
    pub(crate) peer_check: Arc<PeerCheck>,
    pub(crate) disk_judge: DiskJudge,
    pub(crate) counters: Arc<Counters>,
    pub(crate) transfers: Transfers,
    pub(crate) inflows: Inflows,
    pub(crate) strangers: Arc<Strangers>,
    roster: Arc<RwLock<Roster>>,
    /// Runs the tasks of all connections, whichever thread opens them.
    pub(crate) runtime: Handle,
    on_wrong_disk: OnWrongDisk,
    pub(super) config: Arc<Config>,
    open: Mutex<HashMap<NodeId, Arc<PeerChannels>>>,
    /// Announced addresses that are not in the membership yet: (address in the membership, new address). One for each member at most.
    moved: Mutex<HashMap<NodeId, (String, String)>>,
    refusal_said: Mutex<Option<Instant>>,
}

/// The connections to one peer. Each connects when it is first used, and reconnects when it breaks.
pub(crate) struct PeerChannels {
    pub(crate) node: NodeId,
    pub(crate) address: String,
    opened: Instant,
    pub(crate) control: PeerClient<Channel>,
    pub(crate) log: PeerClient<Channel>,
    pub(crate) snapshot: PeerClient<Channel>,
    pub(crate) proposals: PeerClient<Channel>,
}

impl Peers {
    pub(crate) fn new(
        peer_check: Arc<PeerCheck>,
        disk_judge: DiskJudge,
        roster: Arc<RwLock<Roster>>,
        counters: Arc<Counters>,
        config: Arc<Config>,
        runtime: Handle,
        on_wrong_disk: OnWrongDisk,
    ) -> Self {
        Self {
            peer_check,
            disk_judge,
            counters,
            transfers: Transfers::default(),
            inflows: Inflows::default(),
            strangers: Arc::default(),
            roster,
            runtime,
            on_wrong_disk,
            config,
            open: Mutex::default(),
            moved: Mutex::default(),
            refusal_said: Mutex::default(),
        }
    }

    /// The member `node` in the current membership.
    pub(crate) fn member(&self, node: NodeId) -> Option<MemberRecord> {
        self.roster.read().member(node).cloned()
    }

    /// The log id of the entry that set the current membership.
    pub(crate) fn membership_at(&self) -> Option<LogId> {
        self.roster.read().membership_at()
    }

    /// The connections to `node`. They are replaced if its address has changed.
    pub(crate) fn channels(&self, node: NodeId, member: &MemberRecord) -> Result<Arc<PeerChannels>, Status> {
        let moved = self.new_address(node, member);
        let address = moved.as_deref().unwrap_or(&member.peer_address);
        let mut open = self.open.lock();
        if let Some(channels) = open.get(&node).filter(|channels| channels.address == address) {
            return Ok(Arc::clone(channels));
        }
        let _on = self.runtime.enter();
        let connect = || bulk_client(&self.config, &member.name, address);
        let channels = Arc::new(PeerChannels {
            node,
            address: address.to_owned(),
            opened: Instant::now(),
            control: client(&self.config, &member.name, address)?,
            log: connect()?,
            snapshot: connect()?,
            proposals: connect()?,
        });
        // Connections of removed nodes are dropped: another node may have their address.
        let roster = self.roster.read();
        open.retain(|other, _| !roster.was_removed(*other));
        open.insert(node, Arc::clone(&channels));
        Ok(channels)
    }

    /// Uses the address `to` for `node` while the membership has the address `from`.
    pub(crate) fn moved(&self, node: NodeId, from: &str, to: &str) {
        self.moved.lock().insert(node, (from.to_owned(), to.to_owned()));
    }

    /// The address at which this node calls `node`.
    pub(crate) fn address_of(&self, node: NodeId, member: &MemberRecord) -> String {
        self.new_address(node, member).unwrap_or_else(|| member.peer_address.clone())
    }

    /// Where `node` has moved to, while the membership still has the address of `member`.
    fn new_address(&self, node: NodeId, member: &MemberRecord) -> Option<String> {
        self.moved
            .lock()
            .get(&node)
            .filter(|(from, _)| *from == member.peer_address)
            .map(|(_, to)| to.clone())
    }

    /// On a follower: fails while its leader's entries are arriving. On a thin line the heartbeats wait behind those, so Raft may take the
    /// leader for dead. A pre-vote that is refused is like a lost one, and cannot harm safety.
    pub(crate) fn check_pre_vote(&self, member: &MemberHandle) -> Result<(), Status> {
        let is_flowing = self.inflows.is_any_flowing(tick::now(), self.config.timing.election_max);
        if is_flowing && !member.read(Member::has_faster_lines) {
            return Err(Status::unavailable("the leader's entries are still arriving"));
        }
        Ok(())
    }

    pub(crate) fn name_of(&self, node: NodeId) -> String {
        self.roster.read().name_of(node)
    }

    /// A request that identifies this node, and that only the node `to` takes.
    pub(crate) fn request<T>(&self, to: NodeId, message: T) -> Request<T> {
        self.peer_check.request(to, message)
    }

    /// Refuses a call that is not meant for this node.
    pub(crate) fn check_callee(&self, metadata: &MetadataMap) -> Result<(), Status> {
        peer_identity::check_callee(metadata, self.peer_check.node(), self.roster.read().cluster_version())
    }

    /// Checks the identity of a peer, its certificate, its boot, and whether it knows the cluster version in force.
    pub(crate) fn identify(
        &self,
        metadata: &MetadataMap,
        certified: Option<&CertifiedNodes>,
    ) -> Result<(PeerIdentity, Recognition), Status> {
        // A node without a membership accepts any name: the caller may be the one that tells it the membership.
        let is_other = |node| {
            let certified = certified?;
            self.member(node).map(|member| member.name).filter(|name| !certified.include(name))
        };
        let peer = self.peer_check.identify(metadata, is_other).map_err(|refusal| self.refuse(refusal))?;
        let recognition = self.check_process(&peer)?;
        let in_force = self.roster.read().cluster_version();
        let peer = peer.check_cluster_version(in_force).map_err(|refusal| self.refuse(refusal))?;
        Ok((peer, recognition))
    }

    /// Refuses a process whose disk is stale, or has another history.
    pub(super) fn check_process(&self, peer: &PeerIdentity) -> Result<Recognition, Status> {
        match self.peer_check.recognise(peer, self.logged_boot(peer.node)) {
            Recognition::Stale(known) => {
                let mut refusal =
                    self.refuse(PeerRefusal::StaleBoot { node: peer.node, shown: peer.process.boot, known });
                self.peer_check.show(refusal.metadata_mut());
                Err(refusal)
            }
            Recognition::OtherHistory => Err(self.refuse(PeerRefusal::OtherHistory { node: peer.node })),
            recognition @ (Recognition::Member | Recognition::New) => Ok(recognition),
        }
    }

    /// Reads the roster, a copy of the membership data: locking the state would make a heartbeat wait for the entry being applied.
    fn logged_boot(&self, node: NodeId) -> Boot {
        self.roster.read().highest_boot(node).map_or(Boot(0), |(boot, _)| boot)
    }

    /// The error for this node if a peer has refused it for its boot, and is believed.
    fn weigh_known_boot(&self, refusal: &Status) -> Option<Error> {
        let known = known_boot(refusal)?;
        if known == Boot::REMOVED {
            return Some(Error::Removed { node: self.peer_check.node().0 });
        }
        let sender = peer_identity::read(refusal.metadata()).ok()?;
        if known > self.peer_check.boot() && !self.peer_check.believes(&sender, self.logged_boot(sender.node))
        {
            self.peer_check.disbelieve(&sender);
            self.refuse(PeerRefusal::OtherHistory { node: sender.node });
            return None;
        }
        self.disk_judge.weigh(Evidence::BootKnown(known))
    }

    /// The error for this node if a peer has refused it as a copy. If it is registered by now, the call was an old one.
    fn weigh_original(&self, refusal: &Status) -> Option<Error> {
        if self.peer_check.registered().is_some() {
            return None;
        }
        Some(copy_mark::error(&self.config, original(refusal)?))
    }

    /// Counts and logs a refusal, and returns what the peer is told.
    pub(super) fn refuse(&self, refusal: PeerRefusal) -> Status {
        self.counters.peers_refused.one();
        if matches!(refusal, PeerRefusal::Cluster { .. } | PeerRefusal::OtherHistory { .. }) {
            self.strangers.note_call();
        }
        if let Some(error) = self.peer_check.called_by_other_cluster(&refusal) {
            (self.on_wrong_disk)(error, &self.strangers);
        }
        let now = Instant::now();
        let mut said = self.refusal_said.lock();
        if said.is_none_or(|said| now.duration_since(said) >= SAY) {
            *said = Some(now);
            let peer = refusal.member().and_then(|node| self.member(node));
            tracing::warn!(
                "{} was refused: {refusal}",
                peer.as_ref().map_or("a peer", |member| &member.name)
            );
        }
        refusal.into()
    }

    /// Makes the next call to `node` look up its name again. After pods have changed their addresses, an old answer of DNS may have led
    /// to another node or to this one, and such a connection never breaks.
    pub(super) fn redial(&self, node: NodeId) {
        self.open.lock().retain(|other, channels| *other != node || channels.opened.elapsed() < REDIAL);
    }

    /// Checks that the answer comes from `node`, and returns its message.
    pub(crate) fn answer<T>(&self, node: NodeId, response: Result<Response<T>, Status>) -> Result<T, Status> {
        match response {
            Ok(response) => {
                let (answered, _) = self.identify(response.metadata(), None)?;
                if answered.node != node {
                    self.redial(node);
                    let message = format!(
                        "{} answers at the address of {}",
                        self.name_of(answered.node),
                        self.name_of(node)
                    );
                    return Err(Status::unavailable(message));
                }
                // A new process needs no call back here, since it has just answered at the member's address.
                self.peer_check.accept(&answered);
                Ok(response.into_inner())
            }
            Err(status) => {
                if status.code() == tonic::Code::PermissionDenied {
                    self.redial(node);
                }
                if status.metadata().contains_key(OTHER_CLUSTER_KEY) {
                    self.strangers.displaced.lock().insert(node);
                    self.strangers.note_call();
                }
                if status.metadata().contains_key(RETURNS_KEY) {
                    self.strangers.returning.lock().insert(node);
                }
                let stale = self.weigh_known_boot(&status);
                let other = || self.peer_check.refused_by_other_cluster(&status);
                let copy = || self.weigh_original(&status);
                if let Some(error) = stale.or_else(other).or_else(copy).or_else(|| outdated(&status)) {
                    (self.on_wrong_disk)(error, &self.strangers);
                }
                Err(status)
            }
        }
    }
}
