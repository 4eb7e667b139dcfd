//! The log and the leader of each cluster in the simulation of sites. In place of Raft, an entry is committed at once if a majority of each
//! voter set is reachable.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use bytes::Bytes;
use quartet_broker::{
    Boot, Broker, ClusterCommand, Effect, Effects, ForkDecision, KeyScope, LogIndex, Message, MessageId,
    Mutants, NodeId, NodeUp, Origin, PublishKey, PublishOnce, PublishSaved, PublishedBy, SavedMessage,
    SessionSlot, Settings, Timestamp,
};
use quartet_packet::QoS;
use quartet_replica_core::sites::layout::{self, SwitchStep};
use quartet_replica_core::sites::{Lineage, MemberRecord, Members};

use super::node::{Disk, Machine};
use super::{Checked, World, require};
use crate::direct::{apply_alone, connect, connection, message, subscribe_to_all};
use crate::log::fresh_broker;

/// The replicated state and the membership of a cluster after one log entry.
#[derive(Clone)]
pub(super) struct State {
    pub(super) broker: Broker,
    pub(super) lineage: Lineage,
    pub(super) members: Members,
    pub(super) voters: Vec<BTreeSet<u64>>,
    /// The messages queued for the simulation's only subscriber: each payload with its message id.
    pub(super) queued: BTreeMap<Bytes, Option<MessageId>>,
    /// The messages published by the log entry that produced this state.
    pub(super) published: Vec<Message>,
}

pub(super) struct Cluster {
    /// The state after each entry, by log index. The first is the state from which this cluster was created.
    pub(super) log: BTreeMap<u64, Rc<State>>,
    pub(super) leader: Option<usize>,
    /// The virtual time since which the current leader has been serving, in milliseconds. `None` if it does not serve yet.
    pub(super) serves_since: Option<u64>,
    pub(super) founded: u64,
}

impl State {
    pub(super) fn has_vote(&self, node: u64) -> bool {
        self.voters.iter().any(|set| set.contains(&node))
    }

    pub(super) fn id_of(&self, at: usize) -> Option<u64> {
        self.members.iter().find(|(_, member)| machine_of(member) == at).map(|(node, _)| *node)
    }

    pub(super) fn is_free(&self, node: u64) -> bool {
        self.broker.highest_boot(NodeId(node)).is_none() && !self.has_vote(node)
    }

    /// Adds a member under a new node id. An existing member with the same name is removed.
    pub(super) fn add(&mut self, member: MemberRecord) {
        let highest =
            self.broker.boots().map(|(origin, _)| origin.node.0).chain(self.members.keys().copied()).max();
        if let Some(old) = self.id_of(machine_of(&member)) {
            self.members.remove(&old);
            self.voters.iter_mut().for_each(|set| _ = set.remove(&old));
            self.broker.remove_node(NodeId(old), &mut Effects::of(None));
        }
        self.members.insert(highest.unwrap_or(0) + 1, member);
    }

    pub(super) fn apply(&mut self, command: ClusterCommand) {
        let mut effects = Effects::all();
        self.broker.apply(command, &mut effects);
        for effect in effects {
            if let Effect::Store { message, .. } = effect {
                self.queued.insert(message.payload.clone(), message.id);
                self.published.push(message);
            }
        }
    }
}

/// Returns the index of a member's machine. The member's name is that index.
pub(super) fn machine_of(member: &MemberRecord) -> usize {
    member.name.parse().unwrap_or_default()
}

fn boot(node: u64) -> ClusterCommand {
    ClusterCommand::NodeUp(NodeUp { origin: Origin { node: NodeId(node), boot: Boot(1) } })
}

impl Cluster {
    pub(super) fn of(state: State, founded: u64) -> Self {
        Self {
            log: [(state.broker.index().0, Rc::new(state))].into(),
            leader: None,
            serves_since: None,
            founded,
        }
    }

    pub(super) fn first(machines: &[Machine], mutants: Mutants) -> Self {
        let (mut broker, mut members) = (fresh_broker(&Settings::of_new_clusters()), Members::new());
        broker.set_mutants(mutants);
        for (node, machine) in (1..).zip(machines) {
            members.insert(node, machine.as_member(&members));
            apply_alone(&mut broker, boot(node));
        }
        for command in [connect(1, "books", &broker), subscribe_to_all((1, SessionSlot(0)), QoS::AtLeastOnce)]
        {
            apply_alone(&mut broker, command);
        }
        broker.begin_entry(LogIndex(Disk::FIRST), Timestamp(0));
        let voters =
            vec![members.iter().filter(|(_, member)| !member.stays_learner).map(|(node, _)| *node).collect()];
        Self::of(
            State {
                broker,
                lineage: Lineage::default(),
                members,
                voters,
                queued: BTreeMap::new(),
                published: Vec::new(),
            },
            0,
        )
    }

    pub(super) fn end(&self) -> u64 {
        self.log.last_key_value().map_or(0, |(index, _)| *index)
    }

    pub(super) fn last(&self) -> &Rc<State> {
        &self.log[&self.end()]
    }
}

impl World {
    /// The index of the machine that runs member `node` of `cluster`. `None` if there is none that machine `from` can reach.
    fn answering(&self, from: usize, cluster: usize, node: u64) -> Option<usize> {
        self.machine_indexes().find(|at| {
            self.reaches(from, *at)
                && self.machines[*at].disk.is_some_and(|disk| (disk.cluster, disk.id) == (cluster, node))
        })
    }

    fn has_majority(&self, at: usize, cluster: usize, voters: &[BTreeSet<u64>]) -> bool {
        voters.iter().all(|set| {
            2 * set.iter().filter_map(|node| self.answering(at, cluster, *node)).count() > set.len()
        })
    }

    /// The leader of the cluster of machine `at`, if `at` is a member and reaches it, and the leader reaches a majority.
    pub(super) fn leader_of(&self, at: usize) -> Option<usize> {
        let Disk { cluster, id, .. } = self.machines[at].disk?;
        let state = self.clusters[cluster].last();
        self.clusters[cluster].leader.filter(|leader| {
            self.reaches(at, *leader)
                && state.members.contains_key(&id)
                && self.has_majority(*leader, cluster, &state.voters)
        })
    }

    /// Proposes `change` as a log entry from machine `at`. Returns whether the entry was committed.
    pub(super) fn commit(&mut self, at: usize, change: impl FnOnce(&mut State)) -> bool {
        let Some((leader, cluster)) = self.leader_of(at).zip(self.cluster_of(at)) else { return false };
        let (mut state, index) =
            (State::clone(self.clusters[cluster].last()), self.clusters[cluster].end() + 1);
        state.published.clear();
        state.broker.begin_entry(LogIndex(index), Timestamp(self.now));
        change(&mut state);
        state.lineage.standing = state.broker.sites().standing;
        if !self.has_majority(leader, cluster, &state.voters) {
            return false;
        }
        let voters = state.voters.iter().chain(&self.clusters[cluster].last().voters).flatten();
        for voter in Vec::from_iter(voters.filter_map(|node| self.answering(leader, cluster, *node))) {
            self.machines[voter].receive(index);
        }
        self.clusters[cluster].log.insert(index, Rc::new(state));
        true
    }

    /// Runs one Raft step on machine `at`: it catches up, becomes the leader, or as leader advances a membership change.
    pub(super) fn replicate(&mut self, at: usize) {
        let Some(Disk { cluster, id, reached, .. }) = self.machines[at].disk else { return };
        let (state, end) = (Rc::clone(self.clusters[cluster].last()), self.clusters[cluster].end());
        match self.leader_of(at) {
            None if reached == Some(end)
                && state.has_vote(id)
                && self.has_majority(at, cluster, &state.voters) =>
            {
                self.lead(at, cluster)
            }
            None => {}
            Some(_) if state.broker.highest_boot(NodeId(id)).is_none() => {
                self.machines[at].receive(end);
                self.commit(at, |state| state.apply(boot(id)));
                self.add_to_trace(at, format!("boots in cluster {cluster}"));
            }
            Some(leader) if leader == at => self.complete_changes(at, cluster, id, &state),
            Some(_) => self.machines[at].receive(end),
        }
    }

    fn lead(&mut self, at: usize, cluster: usize) {
        (self.clusters[cluster].leader, self.clusters[cluster].serves_since) = (Some(at), None);
        self.add_to_trace(at, format!("leads cluster {cluster}"));
    }

    pub(super) fn is_ready(&self, leader: usize, cluster: usize, node: u64) -> bool {
        self.answering(leader, cluster, node).is_some() && !self.clusters[cluster].last().is_free(node)
    }

    fn complete_changes(&mut self, at: usize, cluster: usize, own: u64, state: &State) {
        if self.serves(at) {
            self.clusters[cluster].serves_since.get_or_insert(self.now);
        }
        let (voters, is_ready) = (&state.voters[0], |node| self.is_ready(at, cluster, node));
        let learner = state
            .members
            .iter()
            .find(|(node, member)| !member.stays_learner && !voters.contains(node) && is_ready(**node));
        let sets =
            match (state.voters.get(1), layout::next_step(&state.members, voters, own, is_ready), learner) {
                (Some(new), ..) => vec![new.clone()],
                (None, Some(SwitchStep::Vote(new)), _) => vec![voters.clone(), voters | &new],
                (None, Some(SwitchStep::Retire(old)), _) => vec![voters.clone(), voters - &old],
                (None, Some(SwitchStep::Lead(node)), _) => {
                    self.commit(at, |_| ());
                    return self.lead(machine_of(&state.members[&node]), cluster);
                }
                (None, Some(SwitchStep::Wait) | None, Some((node, _))) => {
                    vec![voters.clone(), voters | &[*node].into()]
                }
                (None, Some(SwitchStep::Wait) | None, None) => return self.welcome(at, cluster, state),
            };
        self.add_to_trace(at, format!("makes {sets:?} the voters"));
        let steps_down = sets.iter().all(|set| !set.contains(&own));
        if self.commit(at, |state| state.voters = sets) && steps_down {
            self.clusters[cluster].leader = None;
        }
    }

    /// Initialises the empty disks of reachable members. A member whose node id was used before gets a new id first.
    fn welcome(&mut self, leader: usize, cluster: usize, state: &State) {
        for (node, member) in &state.members {
            let at = machine_of(member);
            if self.reaches(leader, at) && self.machines[at].disk.is_none() {
                self.add_to_trace(at, format!("is welcomed by cluster {cluster}"));
                match state.is_free(*node) {
                    true => {
                        self.machines[at].disk =
                            Some(Disk { cluster, id: *node, reached: None, log_after: 0 })
                    }
                    false => _ = self.commit(leader, |state| state.add(member.clone())),
                }
            }
        }
    }

    /// Publishes a message through machine `at`, and checks that a cluster which has stepped down does not acknowledge it. The node may
    /// have admitted the client just before the cluster stepped down.
    pub(super) fn publish(&mut self, at: usize) -> Checked {
        let is_open = self.machines[at].process.as_ref().is_some_and(|process| process.is_open);
        let Some(cluster) = self.cluster_of(at).filter(|_| is_open) else { return Ok(()) };
        let message = Message {
            payload: u128::from(self.now).to_be_bytes().to_vec().into(),
            ..message(QoS::AtLeastOnce)
        };
        let command = PublishOnce {
            requester: connection(self.now),
            key: key_of(&message),
            content: 0,
            valid_until: Timestamp(u64::MAX),
            message,
            login: None,
            scope: KeyScope::Unkeyed,
        };
        if self.commit(at, |state| state.apply(ClusterCommand::PublishOnce(command)))
            && let Some(message) = self.clusters[cluster].last().published.first()
        {
            let index = self.clusters[cluster].end();
            self.acknowledged.push((cluster, index, message.clone()));
            self.add_to_trace(at, format!("acknowledges entry {index} of cluster {cluster}"));
            return require(
                self.clusters[cluster].last().lineage.standing.decision == ForkDecision::Stays,
                "a cluster acknowledges after it has yielded",
            );
        }
        Ok(())
    }

    pub(super) fn publish_saved(&mut self, cluster: usize) {
        let by = PublishedBy { saved_at: Some(Timestamp(0)), ..PublishedBy::default() };
        let line = |message: &Message| SavedMessage {
            position_hash: key_of(message),
            key: None,
            has_known_user: false,
            message: Message { published_by: Some(by.clone().into()), ..message.clone() },
        };
        let command = PublishSaved {
            requester: connection(0),
            valid_until: Timestamp(u64::MAX),
            messages: self.saved.values().map(line).collect(),
        };
        if let Some(leader) = self.clusters[cluster].leader {
            self.commit(leader, |state| state.apply(ClusterCommand::PublishSaved(command)));
        }
    }
}

fn key_of(message: &Message) -> PublishKey {
    PublishKey(message.payload[..].try_into().unwrap_or_default())
}
