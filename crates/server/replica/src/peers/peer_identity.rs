//! [`PeerIdentity`]: every call and every answer identifies its sender in the metadata. It is checked before anything else is read.
//!
//! ```text
//!   quartet-protocol     version of proto/peer.proto and its hand-written encodings
//!   quartet-cluster      cluster id, hexadecimal
//!   quartet-node         Raft id
//!   quartet-boot         the current boot of the node
//!   quartet-incarnation  a random number for each process: distinguishes two processes with the same boot
//!   quartet-release      its release
//!   quartet-behaviour    the newest cluster version of the replicated state that it knows
//!   quartet-registered   the last boot whose NodeUp the process has applied, if any
//!   quartet-address      where it can be called, once no member has objected to it
//!   quartet-to           in a call: the Raft id of the node that it is meant for; 0.8.0 sets it only in Append and Propose
//! ```
//!
//! After an old answer of DNS, or when machines have swapped their addresses, a call reaches another member than the one that was meant.
//! That one must not act on it: a heartbeat for a follower that has confirmed more would make it take its own disk for stale.
//!
//! `replica-core/processes.rs` decides which process is taken for a member. One on a stale disk must neither vote nor count for a commit,
//! so its calls and its answers are rejected, with the reason.
//!
//! A node that does not know the cluster version in force would apply the same log differently. It is refused too, whether it calls or answers,
//! with the release to install.
//!
//! A release before the last one is refused at every cluster version. That refusal stops neither node, so the side with a majority goes on
//! serving. But a node that finds such a member at its start stops (`members/old_peers.rs`).

use std::collections::HashMap;
use std::fmt;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use quartet_broker::{Boot, Capability, NEWEST_CLUSTER_VERSION, NodeId, release_with};
use quartet_replica_core::processes::{KnownProcesses, Process, Recognition, Trust};
use tonic::metadata::{AsciiMetadataValue, MetadataMap, MetadataValue};
use tonic::{Code, Request, Response, Status};

use crate::Error;
use crate::peers::release::Release;

/// Version of the protocol between peers. Raise it with any change that an older release would misread.
const PROTOCOL: u64 = 1;

const PROTOCOL_KEY: &str = "quartet-protocol";
const CLUSTER_KEY: &str = "quartet-cluster";
const NODE_KEY: &str = "quartet-node";
const BOOT_KEY: &str = "quartet-boot";
const INCARNATION_KEY: &str = "quartet-incarnation";
const RELEASE_KEY: &str = "quartet-release";
const CLUSTER_VERSION_KEY: &str = "quartet-behaviour";
const REGISTERED_KEY: &str = "quartet-registered";
const ADDRESS_KEY: &str = "quartet-address";
const CALLEE_KEY: &str = "quartet-to";
/// The metadata key in the rejection of a copy that carries the address of its original.
const ORIGINAL_KEY: &str = "quartet-original";
/// The metadata key in a rejection that carries the highest boot number known for the rejected node.
const KNOWN_BOOT_KEY: &str = "quartet-known-boot";
/// The metadata key in a rejection that carries the rejecting node's cluster id.
pub(super) const OTHER_CLUSTER_KEY: &str = "quartet-other-cluster";
/// The metadata keys in a rejection that carry the cluster version in force, and the first release that supports it.
const NEEDED_CLUSTER_VERSION_KEY: &str = "quartet-needed-behaviour";
const NEEDED_RELEASE_KEY: &str = "quartet-needed-release";

/// After its start a node waits this long for a peer of its own cluster before it concludes that all peers belong to another one: an
/// address may temporarily belong to another node.
const ALONE: Duration = Duration::from_secs(3);

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PeerIdentity {
    pub(crate) cluster_id: u128,
    pub(crate) node: NodeId,
    pub(crate) process: Process,
    pub(crate) release: Release,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum PeerRefusal {
    /// Part of the peer's identity metadata is missing or cannot be parsed.
    Unreadable,
    /// The peer speaks another version of the protocol.
    Protocol(u64),
    /// The peer belongs to another cluster.
    Cluster { theirs: u128, ours: u128 },
    /// The peer reports the id of this node.
    Self_,
    /// The peer's certificate belongs to another node.
    Certificate { node: NodeId, name: String },
    /// The peer's disk was restored from an old copy.
    StaleBoot { node: NodeId, shown: Boot, known: Boot },
    /// The peer runs on a copy of the disk of the member that answers at this address.
    Copy { node: NodeId, original: String },
    /// The peer runs on a copy that has gone on in a cluster of copies, or this node does.
    OtherHistory { node: NodeId },
    /// The peer is a new process, and does not answer at its address.
    NotFound { node: NodeId, address: String },
    /// The peer does not know the cluster version in force.
    Outdated { node: NodeId, release: Release, needed: u16 },
    /// The peer knows the cluster version in force, but its release cannot run beside this one.
    TooOld { node: NodeId, release: Release },
}

impl PeerRefusal {
    /// The member that is refused, if the peer is one.
    pub(super) fn member(&self) -> Option<NodeId> {
        match self {
            Self::StaleBoot { node, .. }
            | Self::Copy { node, .. }
            | Self::OtherHistory { node }
            | Self::NotFound { node, .. }
            | Self::Outdated { node, .. }
            | Self::TooOld { node, .. } => Some(*node),
            Self::Unreadable
            | Self::Protocol(_)
            | Self::Cluster { .. }
            | Self::Self_
            | Self::Certificate { .. } => None,
        }
    }
}

impl fmt::Display for PeerRefusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unreadable => write!(f, "the call does not say who calls"),
            Self::Protocol(theirs) => write!(f, "peer protocol {theirs}, this release speaks {PROTOCOL}"),
            Self::Cluster { theirs, .. } => write!(f, "the peer is of another cluster, {theirs:032x}"),
            Self::Self_ => write!(
                f,
                "the peer claims this node's own id, or this node has the address of a former member"
            ),
            Self::Certificate { node, name } => {
                write!(f, "the peer claims to be node {}, {name}, and its certificate is another's", node.0)
            }
            Self::StaleBoot { node, known: Boot::REMOVED, .. } => {
                write!(f, "node {} was removed from this cluster", node.0)
            }
            Self::StaleBoot { node, shown, known } => write!(
                f,
                "node {} counts {} starts, but the cluster has seen {}: its disk was restored from an old copy, or this call is late",
                node.0, shown.0, known.0
            ),
            Self::Copy { node, original } => {
                write!(
                    f,
                    "the caller runs on a copy of the disk of node {}, which answers at {original}",
                    node.0
                )
            }
            Self::OtherHistory { node } => write!(
                f,
                "the peer claims to be node {}, but has another log; if that lasts, look for clones of the machines, and check DNS",
                node.0
            ),
            Self::NotFound { node, address } => write!(
                f,
                "a new process calls as node {}, but does not answer at {address}; if that lasts, check its address, DNS and the \
                 firewall, and look for a clone of its machine",
                node.0
            ),
            Self::Outdated { node, release, needed } => write!(
                f,
                "this cluster has behaviour {needed}, node {} runs {release} and knows {}: install {} or newer on it",
                node.0,
                release.cluster_version,
                release_with(*needed).unwrap_or("the release that its peers run")
            ),
            Self::TooOld { node, release } => write!(
                f,
                "{}: stop all nodes and replace the program on each, or install each release in turn",
                release.too_old_on(&format!("node {}", node.0))
            ),
        }
    }
}

impl From<PeerRefusal> for Status {
    fn from(refusal: PeerRefusal) -> Self {
        // A caller opens new connections after `PermissionDenied`, which would not help one that is not found yet.
        let code = if let PeerRefusal::NotFound { .. } = refusal {
            Code::Unavailable
        } else {
            Code::PermissionDenied
        };
        let mut status = Self::new(code, refusal.to_string());
        if let PeerRefusal::Copy { original, .. } = &refusal
            && let Ok(original) = MetadataValue::try_from(original)
        {
            status.metadata_mut().insert(ORIGINAL_KEY, original);
        }
        if let PeerRefusal::StaleBoot { known, .. } = refusal {
            status.metadata_mut().insert(KNOWN_BOOT_KEY, MetadataValue::from(known.0));
        }
        if let PeerRefusal::Cluster { ours, .. } = refusal
            && let Ok(ours) = MetadataValue::try_from(format!("{ours:032x}"))
        {
            status.metadata_mut().insert(OTHER_CLUSTER_KEY, ours);
        }
        if let PeerRefusal::Outdated { needed, .. } = refusal {
            status.metadata_mut().insert(NEEDED_CLUSTER_VERSION_KEY, MetadataValue::from(needed));
            if let Some(release) = release_with(needed) {
                status.metadata_mut().insert(NEEDED_RELEASE_KEY, MetadataValue::from_static(release));
            }
        }
        status
    }
}

/// The highest boot that a peer knows of this node, if it has refused a call for that.
pub(crate) fn known_boot(status: &Status) -> Option<Boot> {
    Some(Boot(status.metadata().get(KNOWN_BOOT_KEY)?.to_str().ok()?.parse().ok()?))
}

/// The address of this node's original, if a peer has refused this node as a copy.
pub(crate) fn original(status: &Status) -> Option<&str> {
    status.metadata().get(ORIGINAL_KEY)?.to_str().ok()
}

/// The address at which a caller says that it can be called.
pub(crate) fn named_address(metadata: &MetadataMap) -> Option<&str> {
    metadata.get(ADDRESS_KEY)?.to_str().ok()
}

/// A request that names its callee, but not its caller. A member uses [`PeerCheck::request`].
pub(crate) fn request_for<T>(callee: NodeId, message: T) -> Request<T> {
    let mut request = Request::new(message);
    request.metadata_mut().insert(CALLEE_KEY, MetadataValue::from(callee.0));
    request
}

/// Refuses a call that is meant for another node than `own`. The caller then looks the name up again.
pub(super) fn check_callee(metadata: &MetadataMap, own: NodeId, in_force: u16) -> Result<(), Status> {
    match metadata.get(CALLEE_KEY) {
        Some(named) if *named != AsciiMetadataValue::from(own.0) => Err(Status::permission_denied(format!(
            "node {} answers at the address of the called node",
            own.0
        ))),
        None if Capability::NamedCallees.is_in(in_force) => Err(Status::permission_denied(format!(
            "the call does not say which node it is meant for, as behaviour {in_force} requires: install {} on the caller",
            Release::own()
        ))),
        Some(_) | None => Ok(()),
    }
}

/// The error for this node if a peer refused it because its release does not know the cluster version in force.
pub(crate) fn outdated(status: &Status) -> Option<Error> {
    let needed = status.metadata().get(NEEDED_CLUSTER_VERSION_KEY)?.to_str().ok()?.parse().ok()?;
    let release = status.metadata().get(NEEDED_RELEASE_KEY).and_then(|release| release.to_str().ok());
    (needed > NEWEST_CLUSTER_VERSION).then(|| Error::outdated(needed, release))
}

impl PeerIdentity {
    /// Returns the identity if the node knows the cluster version `in_force`, and can run beside this one.
    pub(crate) fn check_cluster_version(self, in_force: u16) -> Result<Self, PeerRefusal> {
        let Self { node, ref release, .. } = self;
        if release.cluster_version < in_force {
            return Err(PeerRefusal::Outdated { node, release: release.clone(), needed: in_force });
        }
        if release.is_too_old() {
            return Err(PeerRefusal::TooOld { node, release: release.clone() });
        }
        Ok(self)
    }
}

/// What this process has met of another node.
#[derive(Clone, Copy, Debug, Default)]
struct MetNode {
    processes: KnownProcesses,
    /// The newest cluster version that the accepted process knows.
    cluster_version: Option<u16>,
}

/// Adds this node's identity to calls and answers, and checks those of peers.
pub(crate) struct PeerCheck {
    cluster_id: u128,
    node: NodeId,
    boot: AtomicU64,
    incarnation: u64,
    registered: Mutex<Option<Boot>>,
    trust: Mutex<Trust>,
    address: OnceLock<AsciiMetadataValue>,
    /// One for each member at most.
    known: Mutex<HashMap<NodeId, MetNode>>,
    began: Instant,
}

impl PeerCheck {
    pub(crate) fn new(cluster_id: u128, node: NodeId, boot: Boot, incarnation: u64) -> Self {
        Self {
            cluster_id,
            node,
            boot: AtomicU64::new(boot.0),
            incarnation,
            registered: Mutex::default(),
            trust: Mutex::default(),
            address: OnceLock::new(),
            known: Mutex::default(),
            began: Instant::now(),
        }
    }

    pub(crate) fn node(&self) -> NodeId {
        self.node
    }

    pub(crate) fn boot(&self) -> Boot {
        Boot(self.boot.load(Ordering::Acquire))
    }

    /// Sets the boot number that this node presents to peers. The number must already be on disk.
    pub(crate) fn set_boot(&self, boot: Boot) {
        self.boot.store(boot.0, Ordering::Release);
    }

    /// See [`Process::registered`].
    pub(crate) fn registered(&self) -> Option<Boot> {
        *self.registered.lock()
    }

    /// Notes that this node has applied the NodeUp of `boot`.
    pub(crate) fn set_registered(&self, boot: Boot, trust: Trust) {
        *self.registered.lock() = Some(boot);
        *self.trust.lock() = trust;
    }

    /// Lets this node's calls name its address. Until then, no peer accepts it at another address than the one that it knows.
    pub(crate) fn set_address(&self, address: &str) {
        if let Ok(address) = MetadataValue::try_from(address) {
            self.address.get_or_init(|| address);
        }
    }

    /// Whether this process has accepted a process of `node`.
    pub(crate) fn has_met(&self, node: NodeId) -> bool {
        self.known(node).processes.accepted.is_some()
    }

    /// The newest cluster version that `node` knows, if this process has met it.
    pub(crate) fn cluster_version_of(&self, node: NodeId) -> Option<u16> {
        self.known(node).cluster_version
    }

    fn known(&self, node: NodeId) -> MetNode {
        self.known.lock().get(&node).copied().unwrap_or_default()
    }

    /// The error for this node if a peer refused it because its disk belongs to another cluster.
    pub(crate) fn refused_by_other_cluster(&self, status: &Status) -> Option<Error> {
        let theirs = status.metadata().get(OTHER_CLUSTER_KEY)?.to_str().ok()?;
        self.other_cluster(u128::from_str_radix(theirs, 16).ok()?)
    }

    /// Returns an error that stops this node if it rejected a caller from another cluster and has met no peer of its own: its disk is then
    /// probably the wrong one.
    pub(crate) fn called_by_other_cluster(&self, refusal: &PeerRefusal) -> Option<Error> {
        match refusal {
            PeerRefusal::Cluster { theirs, .. } => self.other_cluster(*theirs),
            PeerRefusal::Unreadable
            | PeerRefusal::Protocol(_)
            | PeerRefusal::Self_
            | PeerRefusal::Certificate { .. }
            | PeerRefusal::StaleBoot { .. }
            | PeerRefusal::Copy { .. }
            | PeerRefusal::OtherHistory { .. }
            | PeerRefusal::NotFound { .. }
            | PeerRefusal::Outdated { .. }
            | PeerRefusal::TooOld { .. } => None,
        }
    }

    /// Returns `Error::OtherCluster` if this node has run for at least `ALONE` without accepting any peer of its own cluster.
    fn other_cluster(&self, theirs: u128) -> Option<Error> {
        let alone = self.began.elapsed() >= ALONE && self.known.lock().is_empty();
        alone.then_some(Error::OtherCluster { own: self.cluster_id, theirs })
    }

    /// A request for the node `to`, with this node's identity.
    pub(crate) fn request<T>(&self, to: NodeId, message: T) -> Request<T> {
        let mut request = request_for(to, message);
        self.show(request.metadata_mut());
        if let Some(address) = self.address.get() {
            request.metadata_mut().insert(ADDRESS_KEY, address.clone());
        }
        request
    }

    /// An answer with this node's identity.
    pub(crate) fn answer<T>(&self, message: T) -> Response<T> {
        let mut response = Response::new(message);
        self.show(response.metadata_mut());
        response
    }

    pub(crate) fn show(&self, metadata: &mut MetadataMap) {
        metadata.insert(PROTOCOL_KEY, MetadataValue::from(PROTOCOL));
        if let Ok(cluster) = MetadataValue::try_from(format!("{:032x}", self.cluster_id)) {
            metadata.insert(CLUSTER_KEY, cluster);
        }
        metadata.insert(NODE_KEY, MetadataValue::from(self.node.0));
        metadata.insert(BOOT_KEY, MetadataValue::from(self.boot().0));
        metadata.insert(INCARNATION_KEY, MetadataValue::from(self.incarnation));
        metadata.insert(RELEASE_KEY, MetadataValue::from_static(env!("CARGO_PKG_VERSION")));
        metadata.insert(CLUSTER_VERSION_KEY, MetadataValue::from(NEWEST_CLUSTER_VERSION));
        if let Some(boot) = self.registered() {
            metadata.insert(REGISTERED_KEY, MetadataValue::from(boot.0));
        }
    }

    /// Reads the identity of a peer, and checks that it names another node of this cluster. `is_other` returns the name of that node if
    /// the peer's certificate does not include it.
    pub(crate) fn identify(
        &self,
        metadata: &MetadataMap,
        is_other: impl Fn(NodeId) -> Option<String>,
    ) -> Result<PeerIdentity, PeerRefusal> {
        let shown = read(metadata)?;
        if shown.cluster_id != self.cluster_id {
            return Err(PeerRefusal::Cluster { theirs: shown.cluster_id, ours: self.cluster_id });
        }
        if shown.node == self.node {
            return Err(PeerRefusal::Self_);
        }
        if let Some(name) = is_other(shown.node) {
            return Err(PeerRefusal::Certificate { node: shown.node, name });
        }
        Ok(shown)
    }

    /// Compares a peer with the process that was accepted for its node. `logged` is that node's highest boot in the log.
    pub(crate) fn recognise(&self, peer: &PeerIdentity, logged: Boot) -> Recognition {
        self.known(peer.node).processes.recognise(peer.process, logged, *self.trust.lock())
    }

    /// Whether this node believes the `sender` of a refusal that calls its disk stale. `logged` is the sender's highest boot in the log.
    pub(crate) fn believes(&self, sender: &PeerIdentity, logged: Boot) -> bool {
        self.known(sender.node).processes.believes_claim_of_stale_disk(
            sender.process,
            logged,
            *self.trust.lock(),
        )
    }

    /// Refuses this process from now on.
    pub(crate) fn disbelieve(&self, peer: &PeerIdentity) {
        self.known.lock().entry(peer.node).or_default().processes.disbelieved =
            Some(peer.process.incarnation);
    }

    /// Takes this process for its node from now on.
    pub(crate) fn accept(&self, peer: &PeerIdentity) {
        let mut known = self.known.lock();
        let known = known.entry(peer.node).or_default();
        known.processes.accept(peer.process);
        known.cluster_version = Some(peer.release.cluster_version);
    }
}

pub(super) fn read(metadata: &MetadataMap) -> Result<PeerIdentity, PeerRefusal> {
    let text = |key| metadata.get(key).and_then(|value| value.to_str().ok()).ok_or(PeerRefusal::Unreadable);
    let number = |key| text(key)?.parse::<u64>().map_err(|_| PeerRefusal::Unreadable);
    let protocol = number(PROTOCOL_KEY)?;
    if protocol != PROTOCOL {
        return Err(PeerRefusal::Protocol(protocol));
    }
    Ok(PeerIdentity {
        cluster_id: u128::from_str_radix(text(CLUSTER_KEY)?, 16).map_err(|_| PeerRefusal::Unreadable)?,
        node: NodeId(number(NODE_KEY)?),
        process: Process {
            boot: Boot(number(BOOT_KEY)?),
            incarnation: number(INCARNATION_KEY)?,
            registered: number(REGISTERED_KEY).ok().map(Boot),
        },
        release: Release::reported(
            text(RELEASE_KEY)?,
            text(CLUSTER_VERSION_KEY)?.parse().map_err(|_| PeerRefusal::Unreadable)?,
        ),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(cluster: u128, node: u64, boot: u64, incarnation: u64) -> MetadataMap {
        PeerCheck::new(cluster, NodeId(node), Boot(boot), incarnation)
            .request(NodeId(1), ())
            .metadata()
            .clone()
    }

    fn itself(_: NodeId) -> Option<String> {
        None
    }

    #[test]
    fn peers_of_other_clusters_or_protocols_are_refused() {
        let control = PeerCheck::new(7, NodeId(1), Boot(1), 1);
        assert_eq!(
            control.identify(&shown(8, 2, 1, 5), itself),
            Err(PeerRefusal::Cluster { theirs: 8, ours: 7 })
        );
        assert_eq!(control.identify(&shown(7, 1, 1, 5), itself), Err(PeerRefusal::Self_));
        assert_eq!(control.identify(&MetadataMap::new(), itself), Err(PeerRefusal::Unreadable));
        let mut other = shown(7, 2, 1, 5);
        other.insert(PROTOCOL_KEY, MetadataValue::from(99));
        assert_eq!(control.identify(&other, itself), Err(PeerRefusal::Protocol(99)));
    }

    #[test]
    fn call_is_taken_only_by_its_callee_and_without_one_only_until_behaviour_9() {
        let named = shown(7, 2, 1, 5);
        for in_force in [8, 9] {
            assert!(check_callee(&named, NodeId(1), in_force).is_ok());
            let refusal = check_callee(&named, NodeId(3), in_force).unwrap_err();
            assert_eq!(refusal.code(), Code::PermissionDenied, "which makes the caller connect anew");
        }
        let mut unnamed = named;
        unnamed.remove(CALLEE_KEY);
        assert!(check_callee(&unnamed, NodeId(1), 8).is_ok());
        assert!(check_callee(&unnamed, NodeId(1), 9).is_err());
    }

    #[test]
    fn impostor_with_a_wrong_certificate_is_rejected() {
        let control = PeerCheck::new(7, NodeId(1), Boot(1), 1);
        let refusal = control.identify(&shown(7, 2, 9, 51), |_| Some("node-2".to_owned())).unwrap_err();
        assert_eq!(
            refusal.to_string(),
            "the peer claims to be node 2, node-2, and its certificate is another's"
        );
    }

    #[test]
    fn calls_say_that_a_node_is_registered_and_where_it_is_only_once_that_is_set() {
        let peer = PeerCheck::new(7, NodeId(2), Boot(1), 1);
        let said = || {
            let metadata = peer.request(NodeId(1), ()).metadata().clone();
            (read(&metadata).unwrap().process.registered, named_address(&metadata).map(str::to_owned))
        };
        assert_eq!(said(), (None, None));
        peer.set_registered(Boot(1), Trust::None);
        peer.set_address("b:2884");
        assert_eq!(said(), (Some(Boot(1)), Some("b:2884".to_owned())));
    }

    #[test]
    fn refused_node_learns_the_boot_or_the_original_that_speaks_against_it() {
        let removed = PeerRefusal::StaleBoot { node: NodeId(2), shown: Boot(6), known: Boot::REMOVED };
        assert_eq!(removed.to_string(), "node 2 was removed from this cluster");
        assert_eq!(known_boot(&Status::from(removed)), Some(Boot::REMOVED));
        let copy = Status::from(PeerRefusal::Copy { node: NodeId(2), original: "b:2884".to_owned() });
        assert_eq!((original(&copy), known_boot(&copy)), (Some("b:2884"), None));
    }

    #[test]
    fn a_node_that_does_not_know_the_cluster_version_in_force_is_told_which_release_to_install() {
        let control = PeerCheck::new(7, NodeId(1), Boot(1), 1);
        let mut last_release = shown(7, 2, 1, 50);
        last_release.insert(RELEASE_KEY, MetadataValue::from_static("0.8.0"));
        last_release.insert(CLUSTER_VERSION_KEY, MetadataValue::from(8));
        let old = control.identify(&last_release, itself).expect("a member");
        control.accept(&old);
        assert_eq!(control.cluster_version_of(NodeId(2)), Some(8));
        assert_eq!(
            old.check_cluster_version(9).unwrap_err().to_string(),
            "this cluster has behaviour 9, node 2 runs 0.8.0 and knows 8: install 0.9.0 or newer on it"
        );
        let new = control.identify(&shown(7, 3, 1, 50), itself).expect("a member");
        assert!(new.check_cluster_version(NEWEST_CLUSTER_VERSION).is_ok());
    }

    #[test]
    fn peer_older_than_the_last_release_is_rejected_but_not_told_to_stop() {
        let peer = |version, knows| PeerIdentity {
            release: Release::reported(version, knows),
            ..read(&shown(7, 2, 1, 50)).unwrap()
        };
        for in_force in 1..=7 {
            assert!(peer("0.8.0", 8).check_cluster_version(in_force).is_ok(), "nothing new is in force");
            let status = Status::from(peer("0.7.0", 7).check_cluster_version(in_force).unwrap_err());
            assert!(status.message().starts_with("node 2 runs 0.7.0, which cannot run beside"), "{status}");
            assert!(!status.metadata().contains_key(NEEDED_CLUSTER_VERSION_KEY));
        }
    }

    /// Imitates the rejection that a peer with the next release will send.
    #[test]
    fn a_node_recognises_that_its_release_is_too_old() {
        let mut status = Status::permission_denied("");
        assert!(outdated(&status).is_none());
        status
            .metadata_mut()
            .insert(NEEDED_CLUSTER_VERSION_KEY, MetadataValue::from(NEWEST_CLUSTER_VERSION + 1));
        status.metadata_mut().insert(NEEDED_RELEASE_KEY, MetadataValue::from_static("9.9.0"));
        let told = outdated(&status).expect("too old").to_string();
        assert!(told.contains("install 9.9.0 or newer on this node"), "{told}");
    }
}
