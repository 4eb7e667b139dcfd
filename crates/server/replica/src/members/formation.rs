//! Forms a new cluster, exactly once.
//!
//! ```text
//!   pristine ── Format ──► formatted ── first entry ──► initialised
//!                (identity durable)      (membership)
//!
//!   first seed:  Hello to all ─► all empty, or formatted for the same cluster and not initialised?
//!                └─ no, or a seed does not answer: ask again    └─ yes: format its own disk, Format to all, initialise Raft
//!   others:      wait for Format, then follow
//! ```
//!
//! A node with an empty disk must never form a cluster if one exists, so the first seed needs an answer of every seed. A cluster may
//! have members beyond its seeds, so the first seed also waits for their calls (`replica-core/own_disk.rs`). It may stop at any step and
//! continue after a restart: the cluster id is on the disks that were formatted. A restart never changes the membership.
//!
//! A new cluster starts with the newest cluster version that all of its seeds know.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use quartet_broker::Capability;
use quartet_host::thread::spawn_blocking;
use quartet_raft_log::{Identity, MemberRecord};
use quartet_replica_core::own_disk::{Evidence, Permission};
use quartet_replica_core::restores::UnusedRestore;
use quartet_replica_core::sites::fence::Greeting;
use quartet_replica_core::sites::{Lineage, layout};
use tokio::sync::watch;
use tonic::Request;

use super::{fence, first_rules};
use crate::config::{Config, Seed};
use crate::disk::data_directory::{self, Disk};
use crate::disk::judge::DiskJudge;
use crate::disk::{backup, blocking, fenced};
use crate::formed::Formed;
use crate::peers::connect::client;
use crate::peers::hello::{ANSWER, ask};
use crate::peers::release::Release;
use crate::peers::strangers::RETURNS_KEY;
use crate::peers::{proto, wire};
use crate::proposing::gates::Gates;
use crate::shared_key::CLOSED_NOTE;
use crate::shutdown::Shutdown;
use crate::state::roster::Roster;

/// The pause between two rounds of calls to the seeds. It begins short and grows, since seeds that start together answer within moments.
const FIRST_PAUSE: Duration = Duration::from_millis(5);
const LONGEST_PAUSE: Duration = Duration::from_millis(250);

/// The Raft id of the first seed.
const FIRST: u64 = 1;

/// The interval between log lines that say what cluster formation is waiting for.
const SAY: Duration = Duration::from_secs(5);

/// This node's part in forming a cluster.
pub(crate) struct Formation {
    pub(crate) config: Arc<Config>,
    pub(crate) shutdown: Shutdown,
    gates: Arc<Gates>,
    /// The running parts, from the start of Raft until the stop.
    pub(crate) formed: watch::Sender<Option<Arc<Formed>>>,
    identity: watch::Sender<Option<Identity>>,
    /// Whether the disk has belonged to a running cluster. It answers Hello before Raft starts, and after Raft has stopped.
    lived: AtomicBool,
    /// The cluster's `Lineage` (id and ancestry) from this node's checkpoint. It is used to answer Hello until Raft runs.
    lineage: Option<Lineage>,
    /// The data directory has the data of an earlier cluster.
    has_left_a_cluster: bool,
    pub(crate) incarnation: u64,
    disk_judge: DiskJudge,
    /// Allows one Format at a time.
    formatting: tokio::sync::Mutex<()>,
    said: Mutex<Option<tokio::time::Instant>>,
}

/// The members and the cluster version of a new cluster.
pub(crate) struct InitialCluster {
    pub(crate) members: BTreeMap<u64, MemberRecord>,
    /// The newest cluster version that all members know.
    pub(crate) cluster_version: u16,
}

/// What a node learns with its identity, because the beginning of the log does not say it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Terms {
    /// A seed names an ACL, and no client is served until that is in force.
    pub(crate) access_list: bool,
    /// The cluster admits nobody without proof.
    pub(crate) is_port_closed: bool,
    /// The note of `first_rules.rs`; empty if the node has none to keep.
    pub(crate) first_rules: Bytes,
}

impl Terms {
    /// They are written together with the identity, so that no crash leaves a member without them.
    fn slots(&self) -> Vec<(u8, Vec<u8>)> {
        let mut slots = Vec::new();
        if self.is_port_closed {
            slots.push((data_directory::PORT_CLOSED_SLOT, CLOSED_NOTE.to_vec()));
        }
        if !self.first_rules.is_empty() {
            slots.push((data_directory::FIRST_RULES_SLOT, self.first_rules.to_vec()));
        }
        slots
    }
}

/// The combined state of the seeds.
#[derive(Debug, PartialEq, Eq)]
enum SeedsState {
    /// All seeds are empty or formatted with this cluster id; `None` if none has an id yet.
    Ready(Option<u128>),
    /// A cluster exists already.
    Living(u128),
    /// The seeds were formatted for different clusters.
    Mixed,
}

impl Formation {
    /// Creates the formation state. `disk` is this node's formatted disk, or `None` if the disk is empty.
    pub(crate) fn new(
        config: Arc<Config>,
        shutdown: Shutdown,
        gates: Arc<Gates>,
        disk_judge: DiskJudge,
        disk: Option<&Disk>,
    ) -> Self {
        let identity = watch::Sender::new(disk.map(|disk| disk.identity.clone()));
        let lived = AtomicBool::new(disk.is_some_and(|disk| !disk.log.is_pristine()));
        let (formed, formatting, said) = Default::default();
        let lineage = disk.map(|disk| Roster::of(&disk.applier).lineage(disk.identity.cluster_id));
        let (has_left_a_cluster, incarnation) = (fenced::has_left_a_cluster(&config), rand::random());
        Self {
            config,
            shutdown,
            gates,
            formed,
            identity,
            lived,
            lineage,
            has_left_a_cluster,
            incarnation,
            disk_judge,
            formatting,
            said,
        }
    }

    pub(crate) fn formed(&self) -> Option<Arc<Formed>> {
        self.formed.borrow().clone()
    }

    /// Takes the running parts for the stop. Hello still says that the cluster exists, or an empty first seed would form it again.
    pub(crate) fn take_formed(&self) -> Option<Arc<Formed>> {
        self.lived.fetch_or(self.is_initialised(), Ordering::Release);
        self.formed.send_replace(None)
    }

    fn is_initialised(&self) -> bool {
        // In this order, because `take_formed` may run between the two reads.
        self.formed().is_some_and(|formed| !formed.log.is_pristine()) || self.lived.load(Ordering::Acquire)
    }

    /// The answer to a member's call before Raft runs.
    pub(crate) fn refuse_call(&self) -> tonic::Status {
        let mut status = tonic::Status::unavailable("this node does not belong to a cluster yet");
        if self.identity.borrow().is_none() {
            self.disk_judge.learn(Evidence::CalledAsMember);
            if self.has_left_a_cluster {
                status.metadata_mut().insert(RETURNS_KEY, 1.into());
            }
        }
        status
    }

    pub(crate) fn hello(&self, caller: &str) -> proto::HelloResponse {
        use proto::hello_response::State;
        let identity = self.identity.borrow().clone();
        let own = Release::own();
        let state = match &identity {
            None => State::Pristine,
            Some(_) if self.is_initialised() => State::Initialised,
            Some(_) => State::Formatted,
        };
        let greeting = match self.formed() {
            Some(formed) => Some(fence::own_greeting(&formed, &self.gates)),
            None => self.lineage.clone().map(|lineage| Greeting { lineage, ..Greeting::default() }),
        };
        let free_id = self.formed().and_then(|formed| formed.view.roster.read().free_id(caller));
        let free_member = self.formed().and_then(|formed| formed.peers.member(free_id?));
        proto::HelloResponse {
            state: state.into(),
            placement: Some(wire::put_placement(&self.config.placement)),
            greeting: greeting.map(wire::put_greeting),
            free_id: free_id.map_or(0, |node| node.0),
            free_address: free_member.map(|member| member.peer_address).unwrap_or_default(),
            incarnation: self.incarnation,
            registered_boot: self
                .formed()
                .and_then(|formed| formed.peers.peer_check.registered())
                .map_or(0, |boot| boot.0),
            name: self.config.name.clone(),
            cluster_id: identity
                .as_ref()
                .map(|identity| cluster_bytes(identity.cluster_id))
                .unwrap_or_default(),
            node_id: identity.map(|identity| identity.node_id).unwrap_or_default(),
            client_address: self.config.client_address.clone(),
            release: own.version,
            cluster_version: own.cluster_version.into(),
            access_list: self.config.access_list,
            unused_restore: self.gates.unused_restore.lock().map(
                |UnusedRestore { backup_made, is_auxiliary, gives_way }| proto::UnusedRestore {
                    backup_made,
                    gives_way,
                    is_auxiliary,
                },
            ),
            is_called: self.disk_judge.permission_to_found() == Permission::No,
            missing_key: String::new(),
        }
    }

    /// Formats this node's disk with `identity`, or succeeds if it already has that identity. Durable when this returns. It completes even
    /// if the caller gives up: otherwise the disk could have an identity that this process does not know.
    pub(crate) async fn format(self: &Arc<Self>, identity: Identity, terms: Terms) -> Result<(), String> {
        if terms.access_list {
            self.gates.await_first();
        }
        let formation = Arc::clone(self);
        let formatted = tokio::spawn(async move { formation.write_identity(identity, &terms).await });
        formatted.await.map_err(|error| error.to_string())?
    }

    async fn write_identity(&self, identity: Identity, terms: &Terms) -> Result<(), String> {
        let _alone = self.formatting.lock().await;
        if identity.name != self.config.name {
            return Err(format!(
                "this node is {:?}, not {:?}: give all nodes the same seeds",
                self.config.name, identity.name
            ));
        }
        let known = self.identity.borrow().clone();
        if let Some(known) = known {
            let same = (known.cluster_id, known.node_id) == (identity.cluster_id, identity.node_id);
            return if same { Ok(()) } else { Err(format!("this disk belongs to {known}")) };
        }
        let dir = data_directory::log_dir(&self.config);
        let written = identity.clone();
        let slots = terms.slots();
        let formatted =
            spawn_blocking(move || quartet_raft_log::format_with_slots(&dir, &written, &slots)).await;
        formatted.map_err(|error| error.to_string())?.map_err(|error| error.to_string())?;
        tracing::info!(
            "the empty data directory now belongs to {} of cluster {:032x}",
            identity.name,
            identity.cluster_id
        );
        self.identity.send_replace(Some(identity));
        Ok(())
    }

    /// Waits until this node has an identity. The first seed gives one to every seed.
    pub(crate) async fn formatted(self: &Arc<Self>) -> Identity {
        let mut identity = self.identity.subscribe();
        let lead = async {
            // A node that has left a cluster must not form a new one: all its seeds may be nodes of the replaced site, and so all be empty.
            if is_first(&self.config) && !self.has_left_a_cluster {
                self.make_ready().await;
                std::future::pending().await
            } else {
                self.wait_and_say().await
            }
        };
        let told = async {
            loop {
                let known = identity.borrow_and_update().clone();
                if let Some(known) = known {
                    return known;
                }
                // Never an error: the sender is in `self`.
                identity.changed().await.ok();
            }
        };
        tokio::select! {
            known = told => known,
            never = lead => never,
        }
    }

    /// On the first seed with an empty log: prepares all other seeds, and returns the members of the new cluster. `None` if a cluster
    /// exists already.
    pub(crate) async fn initial_cluster(self: &Arc<Self>) -> Option<InitialCluster> {
        // A first seed with a higher id has replaced a lost one, so the cluster exists.
        let first = self.identity.borrow().as_ref().is_some_and(|identity| identity.node_id == FIRST);
        if !first || !is_first(&self.config) {
            return None;
        }
        let mut answers = self.make_ready().await?;
        self.wait_until_seeds_run_raft().await;
        let cluster_version = self.first_cluster_version(&answers);
        answers.insert(0, self.hello(&self.config.name));
        let mut members = BTreeMap::new();
        for ((seed, answer), node) in self.config.seeds.iter().zip(answers).zip(1_u64..) {
            let Seed { name, peer_address, client_address } = seed.clone();
            let member = MemberRecord { name, peer_address, client_address, ..MemberRecord::default() };
            let member = layout::with_placement(
                member,
                answer.placement.map(wire::placement).unwrap_or_default(),
                node == FIRST,
                &members,
            );
            members.insert(node, member);
        }
        Some(InitialCluster { members, cluster_version })
    }

    /// A seed that is still opening its disk would miss the first election, and the next one begins only after a time-out.
    async fn wait_until_seeds_run_raft(&self) {
        // No round is cancelled, because a seed logs a call that breaks off as one without the shared key.
        let until = tokio::time::Instant::now() + LONGEST_PAUSE;
        while tokio::time::Instant::now() < until
            && self.ask_all().await.0.iter().any(|answer| answer.greeting.is_none())
        {
            tokio::time::sleep(FIRST_PAUSE).await;
        }
    }

    /// The newest cluster version that all seeds know.
    fn first_cluster_version(&self, others: &[proto::HelloResponse]) -> u16 {
        others
            .iter()
            .map(|answer| answer.release().cluster_version)
            .fold(self.config.first_cluster_version, u16::min)
    }

    /// Tries until all seeds have an identity of this cluster. Returns the answers of the others, in their order; `None` if the cluster
    /// exists already and this node belongs to it, or if the replica has failed.
    async fn make_ready(self: &Arc<Self>) -> Option<Vec<proto::HelloResponse>> {
        let mut pause = FIRST_PAUSE;
        loop {
            let own = self.identity.borrow().as_ref().map(|own| own.cluster_id);
            let (answers, silent) = self.ask_all().await;
            if answers.iter().any(|answer| answer.is_called) {
                self.disk_judge.learn(Evidence::CalledAsMember);
            }
            let may_found = self.disk_judge.permission_to_found();
            match seeds_state(&answers, own) {
                // One answer is enough: the other seeds may be lost for good.
                SeedsState::Living(cluster_id) if own == Some(cluster_id) => return None,
                SeedsState::Living(cluster_id) => self.say_lost(cluster_id),
                SeedsState::Ready(_) | SeedsState::Mixed if !silent.is_empty() => {
                    self.say(&format!("waiting for seeds that do not answer: {}", silent.join(", ")));
                }
                SeedsState::Ready(None) if may_found == Permission::No => self.say_called(),
                SeedsState::Ready(None) if may_found == Permission::NotYet => {}
                SeedsState::Ready(None) if self.fails_for_first_state().await => return None,
                SeedsState::Ready(cluster_id) => match self.format_all(cluster_id, &answers).await {
                    Ok(()) => return Some(answers),
                    Err(why) => self.say(&why),
                },
                SeedsState::Mixed => {
                    self.say("the seeds were formatted for different clusters: empty the wrong ones");
                }
            }
            tokio::time::sleep(pause).await;
            pause = LONGEST_PAUSE.min(pause * 3 / 2);
        }
    }

    /// Fails the replica and returns true if an imported state is waiting to be restored. A node that is rebuilt from its peers does not
    /// get here.
    async fn fails_for_first_state(&self) -> bool {
        let config = self.config.clone();
        let checked = blocking(move || backup::check_none_waits(&config)).await;
        checked.flatten().map_err(|error| self.shutdown.fail(error)).is_err()
    }

    /// Logs what a node with an empty disk waits for, unless it is the first seed.
    async fn wait_and_say(&self) -> Identity {
        let listed = self.config.seeds.iter().any(|seed| seed.name == self.config.name);
        loop {
            tokio::time::sleep(SAY).await;
            if self.has_left_a_cluster {
                self.say(
                    "this node has left its old cluster, and waits until the leader of the new one calls it",
                );
            } else if listed && let Some(cluster_id) = self.living().await {
                self.say_lost(cluster_id);
            } else if self.disk_judge.permission_to_found() == Permission::No {
                self.say_called();
            } else if listed {
                let first = self.config.seeds.first().map(|seed| seed.name.as_str()).unwrap_or_default();
                self.say(&format!("this node's disk is empty: waiting for {first} to form the cluster"));
            } else {
                self.say(&format!(
                    "this node's disk is empty: it waits to be added to a cluster, by: quartet cluster add {} ADDRESS",
                    self.config.name
                ));
            }
        }
    }

    /// The cluster that the other seeds belong to, if one of them reports it.
    async fn living(&self) -> Option<u128> {
        let (answers, _silent) = self.ask_all().await;
        match seeds_state(&answers, None) {
            SeedsState::Living(cluster_id) => Some(cluster_id),
            SeedsState::Ready(_) | SeedsState::Mixed => None,
        }
    }

    /// Sends Hello to all other seeds. Returns the answers and the names of the silent seeds.
    async fn ask_all(&self) -> (Vec<proto::HelloResponse>, Vec<String>) {
        let asked = self.others().map(|(_, seed)| async move {
            let at = format!("{} at {}", seed.name, seed.peer_address);
            match ask(&self.config, &seed.name, &seed.peer_address).await {
                Ok(answer) if answer.name == seed.name => Ok(answer),
                // The address may temporarily belong to another node, or to this one. Its answer does not count for this seed.
                Ok(answer) => Err(format!("{at}, where {:?} answers", answer.name)),
                Err(_) => Err(at),
            }
        });
        let (mut answers, mut silent) = (Vec::new(), Vec::new());
        for answer in futures::future::join_all(asked).await {
            match answer {
                Ok(answer) => answers.push(answer),
                Err(name) => silent.push(name),
            }
        }
        (answers, silent)
    }

    /// Gives every seed its identity, this node first, so that the cluster id is found again after a restart.
    async fn format_all(
        self: &Arc<Self>,
        cluster_id: Option<u128>,
        answers: &[proto::HelloResponse],
    ) -> Result<(), String> {
        if let Some(old) = answers.iter().find(|answer| answer.release().is_too_old()) {
            let what = old.release().too_old_on(&old.name);
            return Err(format!("no cluster is formed: {what}; install the same release on all seeds"));
        }
        let access_list = self.config.access_list || answers.iter().any(|answer| answer.access_list);
        let cluster_id = cluster_id.unwrap_or_else(rand::random);
        let own = Identity { cluster_id, node_id: FIRST, name: self.config.name.clone() };
        let cluster_version = self.first_cluster_version(answers);
        let is_port_closed = Capability::SafeDefaults.is_in(cluster_version);
        self.format(own, Terms { access_list, is_port_closed, first_rules: Bytes::new() }).await?;
        let first_rules = first_rules::note_for_others(&self.config, cluster_version);
        let terms = Terms { access_list, is_port_closed, first_rules };
        let terms = &terms;
        let formats = self.others().map(|(node_id, seed)| async move {
            let identity = Identity { cluster_id, node_id, name: seed.name.clone() };
            send_format(&self.config, &seed.peer_address, &identity, terms.clone()).await
        });
        futures::future::join_all(formats).await.into_iter().collect()
    }

    /// All seeds except for this node, with their Raft ids.
    fn others(&self) -> impl Iterator<Item = (u64, &Seed)> {
        let config = &self.config;
        (1..).zip(&config.seeds).filter(move |(_, seed)| seed.name != config.name)
    }

    fn say_lost(&self, cluster_id: u128) {
        let name = &self.config.name;
        self.say(&format!(
            "cluster {cluster_id:032x} exists and this node's disk is empty, so no new cluster is formed; a new node, or one after a \
             recovery, waits for: quartet cluster add {name} ADDRESS; otherwise mount this node's disk, or give it a new node id by: \
             quartet cluster replace {name}"
        ));
    }

    fn say_called(&self) {
        let Config { name, placement, .. } = &*self.config;
        let standby = if placement.site.is_empty() {
            ""
        } else {
            "; if only a standby is left, run quartet site promote there"
        };
        self.say(&format!(
            "a node of an existing cluster takes this node or another empty seed for its member, so no new cluster is formed; mount \
             the disk, or run at a member of that cluster: quartet cluster replace {name}{standby}; to begin empty, stop all nodes of \
             that cluster and restart the seeds"
        ));
    }

    pub(crate) fn is_formatted(&self) -> bool {
        self.identity.borrow().is_some()
    }

    fn say(&self, what: &str) {
        let now = tokio::time::Instant::now();
        let mut said = self.said.lock();
        if said.is_none_or(|said| now.duration_since(said) >= SAY) {
            *said = Some(now);
            tracing::warn!("{what}");
        }
    }
}

/// Gives the node at an address its identity, which is durable when this returns.
pub(crate) async fn send_format(
    config: &Config,
    address: &str,
    identity: &Identity,
    terms: Terms,
) -> Result<(), String> {
    let Terms { access_list, is_port_closed, first_rules } = terms;
    let Identity { cluster_id, node_id, name } = identity;
    let request = proto::FormatRequest {
        cluster_id: cluster_bytes(*cluster_id),
        node_id: *node_id,
        name: name.clone(),
        access_list,
        is_port_closed,
        first_rules,
    };
    let format = async {
        let mut client = client(config, name, address)?;
        client.format(Request::new(request)).await
    };
    match tokio::time::timeout(ANSWER, format).await {
        Ok(Ok(_)) => Ok(()),
        Ok(Err(status)) => Err(format!("{name} refuses its identity: {}", status.message())),
        Err(_) => Err(format!("{name} does not answer")),
    }
}

fn is_first(config: &Config) -> bool {
    config.seeds.first().is_some_and(|seed| seed.name == config.name)
}

fn cluster_bytes(cluster_id: u128) -> Bytes {
    Bytes::copy_from_slice(&cluster_id.to_be_bytes())
}

/// Combines the answers of the other seeds with this node's cluster id. The result `Ready` is valid only if all seeds have answered.
fn seeds_state(answers: &[proto::HelloResponse], own: Option<u128>) -> SeedsState {
    use proto::hello_response::State;
    let cluster_of = |answer: &proto::HelloResponse| {
        <[u8; 16]>::try_from(&answer.cluster_id[..]).map(u128::from_be_bytes).unwrap_or_default()
    };
    if let Some(living) = answers.iter().find(|answer| answer.state() == State::Initialised) {
        return SeedsState::Living(cluster_of(living));
    }
    let formatted = answers.iter().filter(|answer| answer.state() == State::Formatted);
    let clusters: BTreeSet<u128> = formatted.map(cluster_of).chain(own).collect();
    match clusters.len() {
        0 => SeedsState::Ready(None),
        1 => SeedsState::Ready(clusters.first().copied()),
        _ => SeedsState::Mixed,
    }
}

#[cfg(test)]
mod tests {
    use openraft::storage::RaftLogStorage;
    use proto::hello_response::State;
    use quartet_raft_log::Vote;

    use super::*;
    use crate::view::View;

    /// A node must report its existing cluster even before Raft runs. Otherwise a first seed with an empty disk that asks then would form a
    /// new cluster.
    #[tokio::test]
    async fn hello_reports_an_existing_cluster_before_raft_starts() {
        let dir = tempfile::tempdir().expect("a directory");
        let config = Config::new("a", dir.path(), Vec::new());
        let identity = Identity { cluster_id: 7, node_id: 4, name: "a".to_owned() };
        quartet_raft_log::format(&data_directory::log_dir(&config), &identity).expect("formatted");
        let open =
            || data_directory::open(&config, &Arc::default()).expect("it opens").expect("it has an identity");
        let state = |disk: &Disk| {
            let (shutdown, gates) = (Shutdown::new(Arc::new(View::new())), Arc::new(Gates::new(false)));
            Formation::new(Arc::new(config.clone()), shutdown, gates, DiskJudge::new(), Some(disk))
                .hello("")
                .state()
        };
        let mut disk = open();
        assert_eq!(state(&disk), State::Formatted);
        disk.log.save_vote(&Vote::new(1, 4)).await.expect("a vote");
        drop(disk);
        assert_eq!(state(&open()), State::Initialised);
    }

    fn answer(state: State, cluster_id: u128) -> proto::HelloResponse {
        proto::HelloResponse {
            state: state.into(),
            cluster_id: cluster_bytes(cluster_id),
            ..Default::default()
        }
    }

    #[test]
    fn a_cluster_is_formed_only_if_all_seeds_agree() {
        let pristine = || answer(State::Pristine, 0);
        assert_eq!(seeds_state(&[pristine(), pristine()], None), SeedsState::Ready(None));
        assert_eq!(seeds_state(&[], None), SeedsState::Ready(None), "a cluster of one");
        assert_eq!(
            seeds_state(&[pristine(), answer(State::Formatted, 7)], None),
            SeedsState::Ready(Some(7)),
            "goes on half-way"
        );
        assert_eq!(seeds_state(&[pristine()], Some(7)), SeedsState::Ready(Some(7)));
        assert_eq!(seeds_state(&[answer(State::Formatted, 7)], Some(8)), SeedsState::Mixed);
        assert_eq!(seeds_state(&[pristine(), answer(State::Initialised, 7)], None), SeedsState::Living(7));
    }
}
