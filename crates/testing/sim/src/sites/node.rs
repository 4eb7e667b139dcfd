//! A machine in the simulation of sites, with its disk and its process. The process mirrors the steps of `replica/members/fence.rs`.

use std::rc::Rc;
use std::time::Duration;

use quartet_broker::{ClusterCommand, ForkDecision, NoteSite, Timestamp};
use quartet_replica_core::sites::fence::{ELECTION_WAIT, Greeting, Meeting, Verdict, meet};
use quartet_replica_core::sites::promotion::Founder;
use quartet_replica_core::sites::rejoin::{self, JoinMethod, LostPart};
use quartet_replica_core::sites::{Lineage, MemberRecord, Members, Placement, layout};

use super::log::{Cluster, State};
use super::{Checked, World, require};

/// The data directory of one node in one cluster.
#[derive(Clone, Copy)]
pub(super) struct Disk {
    pub(super) cluster: usize,
    pub(super) id: u64,
    /// The index of the last log entry on this disk. `None` until the node has received its first snapshot.
    pub(super) reached: Option<u64>,
    /// The log on this disk holds only the entries after this index.
    pub(super) log_after: u64,
}

impl Disk {
    /// The log index of the initial state on all nodes.
    pub(super) const FIRST: u64 = 100;
}

pub(super) struct Machine {
    name: String,
    pub(super) placement: Placement,
    /// Machines on the same side of the network reach each other.
    pub(super) side: usize,
    pub(super) disk: Option<Disk>,
    pub(super) aside: Vec<Disk>,
    pub(super) fenced_by: Option<Lineage>,
    pub(super) process: Option<Process>,
}

#[derive(Default)]
pub(super) struct Process {
    pub(super) is_open: bool,
    date_at_start: Timestamp,
    has_met_successor: bool,
    first_met: Option<u64>,
    /// The replies from nodes of other clusters that are not handled yet: the sender's index, its greeting, and the unused node id that its
    /// cluster has for this node. `None` between two rounds of queries.
    answers: Option<Vec<(usize, Greeting, Option<u64>)>>,
    is_kept_closed: bool,
    pub(super) task: Option<Task>,
}

/// An action that a process has decided on and not yet performed. A crash cancels it.
pub(super) enum Task {
    Propose(ForkDecision),
    TakeOver(String),
    Swap(Lineage, Option<Disk>),
}

impl Machine {
    pub(super) fn new(at: usize, placement: Placement) -> Self {
        let disk = Disk { cluster: 0, id: at as u64 + 1, reached: Some(Disk::FIRST), log_after: Disk::FIRST };
        Self {
            name: at.to_string(),
            placement,
            side: 0,
            disk: Some(disk),
            aside: Vec::new(),
            fenced_by: None,
            process: Some(Process::default()),
        }
    }

    pub(super) fn as_member(&self, others: &Members) -> MemberRecord {
        layout::with_placement(
            MemberRecord { name: self.name.clone(), ..MemberRecord::default() },
            self.placement.clone(),
            false,
            others,
        )
    }

    /// Records that the disk has caught up to `index`. An empty disk gets a snapshot, so it has no log entries up to that index.
    pub(super) fn receive(&mut self, index: u64) {
        if let Some(disk) = &mut self.disk
            && disk.reached.replace(index).is_none()
        {
            disk.log_after = index;
        }
    }
}

impl World {
    pub(super) fn reaches(&self, from: usize, to: usize) -> bool {
        let [from, to] = [from, to].map(|at| &self.machines[at]);
        from.process.is_some() && to.process.is_some() && from.side == to.side
    }

    pub(super) fn cluster_of(&self, at: usize) -> Option<usize> {
        self.machines[at].disk.map(|disk| disk.cluster)
    }

    pub(super) fn state_of(&self, at: usize) -> Option<&Rc<State>> {
        let disk = self.machines[at].disk?;
        self.clusters[disk.cluster].log.get(&disk.reached?)
    }

    pub(super) fn is_replaced(&self, at: usize) -> bool {
        self.machines[at].process.as_ref().is_some_and(|process| process.has_met_successor)
            || self.state_of(at).is_some_and(|state| state.lineage.standing.decision == ForkDecision::Yielded)
    }

    /// Whether the node is in service, either for clients or as a standby: it is open and has a leader.
    pub(super) fn serves(&self, at: usize) -> bool {
        self.greeting(at).is_some_and(|own| own.has_leader && own.is_open)
    }

    pub(super) fn greeting(&self, at: usize) -> Option<Greeting> {
        let (&Process { is_open, date_at_start, .. }, leader) =
            (self.machines[at].process.as_ref()?, self.leader_of(at).filter(|_| !self.is_replaced(at)));
        Some(Greeting {
            lineage: self.state_of(at)?.lineage.clone(),
            has_leader: leader.is_some(),
            leads: leader == Some(at),
            is_open,
            date_at_start,
        })
    }

    pub(super) fn crash(&mut self, at: usize) {
        if self.machines[at].process.take().is_some() {
            self.add_to_trace(at, "ends");
        }
        for cluster in self.clusters.iter_mut().filter(|cluster| cluster.leader == Some(at)) {
            (cluster.leader, cluster.serves_since) = (None, None);
        }
    }

    pub(super) fn start(&mut self, at: usize) {
        if self.machines[at].process.is_none() && self.machines[at].fenced_by.is_none() {
            let date_at_start = self.state_of(at).map(|state| state.broker.date()).unwrap_or_default();
            self.machines[at].process = Some(Process { date_at_start, ..Process::default() });
            self.add_to_trace(at, "starts");
        }
    }

    /// Lets machine `at` ask all reachable nodes of other clusters for their greeting, as if every machine were one of its seed addresses.
    pub(super) fn ask_others(&mut self, at: usize) {
        let is_stranger = |other: &usize| {
            self.reaches(at, *other)
                && self.cluster_of(*other) != self.cluster_of(at)
                && self.state_of(at).is_some()
        };
        let free_id = |other| {
            self.state_of(other).and_then(|state| state.id_of(at).filter(|node| state.is_free(*node)))
        };
        let answers = Vec::from_iter(
            self.machine_indexes()
                .filter(is_stranger)
                .filter_map(|other| Some((other, self.greeting(other)?, free_id(other)))),
        );
        if let Some(process) = self.machines[at].process.as_mut().filter(|process| process.answers.is_none())
        {
            process.first_met = process.first_met.or(Some(self.now)).filter(|_| !answers.is_empty());
            (process.answers, process.is_kept_closed) = (Some(answers), false);
        }
    }

    /// Advances the process of machine `at`: performs its pending task, or handles one reply from another cluster.
    pub(super) fn work(&mut self, at: usize) -> Checked {
        let Some(process) = &mut self.machines[at].process else { return Ok(()) };
        match (process.task.take(), &mut process.answers) {
            (Some(Task::Propose(resolve)), _) => {
                let is_committed =
                    self.commit(at, |state| state.apply(ClusterCommand::NoteSite(NoteSite::Decide(resolve))));
                self.add_to_trace(at, format!("proposes {resolve:?}; committed: {is_committed}"));
            }
            (Some(Task::TakeOver(site)), _) => self.fork(at, Some(&site)),
            (Some(Task::Swap(successor, copy)), _) => self.leave(at, &successor, copy),
            (None, Some(answers)) if !answers.is_empty() => {
                let (from, other, free_id) = answers.swap_remove(self.random.below(answers.len()));
                return self.meet(at, from, &other, free_id);
            }
            (None, answers) => process.is_open |= answers.take().is_some() && !process.is_kept_closed,
        }
        Ok(())
    }

    fn meet(&mut self, at: usize, from: usize, other: &Greeting, free_id: Option<u64>) -> Checked {
        let Some((own, cluster)) = self.greeting(at).zip(self.cluster_of(at)) else { return Ok(()) };
        let source = self.machines[from].disk.filter(|disk| {
            self.reaches(at, from)
                && disk.cluster as u128 == other.lineage.cluster_id
                && disk.reached.is_some()
        });
        let Machine { process: Some(process), placement, fenced_by, .. } = &mut self.machines[at] else {
            return Ok(());
        };
        let has_waited =
            process.first_met.is_some_and(|since| Duration::from_millis(self.now - since) >= ELECTION_WAIT);
        let verdict = meet(&own, other, Meeting { site: &placement.site, has_waited, mutants: self.mutants });
        process.is_kept_closed |= verdict != Verdict::Continue;
        match verdict {
            Verdict::Continue | Verdict::Wait => {}
            Verdict::Decide(resolve) => process.task = Some(Task::Propose(resolve)),
            Verdict::Follow => {
                process.has_met_successor |= other.lineage.replaces(&own.lineage);
                let copy = source.zip(free_id).map(|(disk, id)| Disk {
                    id,
                    log_after: disk.reached.unwrap_or(0),
                    ..disk
                });
                process.task = match rejoin::join_method(other, free_id.is_some(), self.mutants) {
                    Some(JoinMethod::Copy) => copy.map(|copy| Task::Swap(other.lineage.clone(), Some(copy))),
                    Some(JoinMethod::SetAside) => Some(Task::Swap(other.lineage.clone(), None)),
                    None => None,
                };
                // If the operator has promoted this node's site, the old cluster loses the node through the operator's own command.
                self.weakened
                    .extend((other.lineage.promoted_site() == Some(&placement.site)).then_some(cluster));
            }
            Verdict::Stop => self.crash(at),
            Verdict::Fence => {
                *fenced_by = Some(other.lineage.clone());
                self.check_fence()?;
                self.add_to_trace(at, format!("is fenced by cluster {}", other.lineage.cluster_id));
                self.crash(at);
            }
        }
        self.check_copies(at, free_id.is_some())
    }

    /// Checks that a node does not give up its data without a new copy while the successor cluster still waits for it (`is_awaited`).
    fn check_copies(&self, at: usize, is_awaited: bool) -> Checked {
        let gives_up =
            matches!(self.machines[at].process, Some(Process { task: Some(Task::Swap(_, None)), .. }));
        require(!(gives_up && is_awaited), "a copy is given up before its successor is durable")
    }

    fn check_fence(&self) -> Checked {
        let [main, promoted] = &self.clusters[..] else { return Ok(()) };
        let is_unused = promoted.last().lineage.promoted_site().is_some()
            && self.acknowledged.iter().all(|(cluster, ..)| *cluster == 0);
        require(
            !is_unused || main.serves_since.is_none_or(|since| since > promoted.founded),
            "an unused promotion stops a main site that has gone on",
        )
    }

    /// Creates a new cluster from the data of machine `at`: a promotion of `promoted_site`, or a recovery if that is `None`. The machine's
    /// clock is up to 3 seconds off.
    pub(super) fn fork(&mut self, at: usize, promoted_site: Option<&str>) {
        let Some((old, mut state)) =
            self.machines[at].disk.zip(self.state_of(at).map(|state| State::clone(state)))
        else {
            return;
        };
        self.crash(at);
        let (cluster, index, machine) = (self.clusters.len(), state.broker.index().0, &mut self.machines[at]);
        let fenced_by = machine.fenced_by.take().map_or(0, |by| by.standing.rank);
        let founder = Founder {
            cluster_id: old.cluster as u128,
            node: old.id,
            name: &machine.name,
            last: (1, index),
            promoted_site,
            fenced_by,
        };
        let members = founder.found(
            &mut state.broker,
            state.members,
            Timestamp(self.now - 3000 + self.random.below(6000) as u64),
        );
        let Some((&id, own)) = members.first_key_value() else { return };
        let lineage = Lineage {
            cluster_id: cluster as u128,
            standing: state.broker.sites().standing,
            predecessors: own.predecessors.clone(),
        };
        machine.aside.extend(machine.disk.replace(Disk {
            cluster,
            id,
            reached: Some(index),
            log_after: index,
        }));
        self.weakened.extend(self.clusters[old.cluster].last().has_vote(old.id).then_some(old.cluster));
        self.add_to_trace(
            at,
            format!(
                "makes cluster {cluster} of entry {index} of {}, for {promoted_site:?}: {:?}",
                old.cluster, lineage.standing
            ),
        );
        self.clusters
            .push(Cluster::of(State { lineage, members, voters: vec![[id].into()], ..state }, self.now));
        self.start(at);
    }

    /// Moves machine `at` to the successor cluster: sets its old data aside, saves the messages that the successor lacks, and restarts it
    /// with `copy` or an empty disk.
    pub(super) fn leave(&mut self, at: usize, successor: &Lineage, copy: Option<Disk>) {
        let parts =
            self.state_of(at).map(|state| rejoin::lost_parts(&state.lineage, successor, self.mutants));
        let machine = &mut self.machines[at];
        machine.aside.extend(std::mem::replace(&mut machine.disk, copy));
        machine.fenced_by = None;
        parts.into_iter().flatten().for_each(|part| self.save(at, &part));
        self.add_to_trace(
            at,
            format!("leaves for cluster {}; with a copy: {}", successor.cluster_id, copy.is_some()),
        );
        self.crash(at);
        self.start(at);
    }

    fn save(&mut self, at: usize, LostPart { after, until }: &LostPart) {
        let cluster = after.cluster_id as usize;
        let disk = self.machines[at]
            .aside
            .iter()
            .filter(|disk| disk.cluster == cluster)
            .max_by_key(|disk| disk.reached);
        let [from, end] = disk
            .map_or([0; 2], |disk| [disk.log_after, disk.reached.unwrap_or(0)])
            .map(|index| index.max(after.index));
        self.gaps.extend([after.index + 1..=from, end + 1..=until.unwrap_or(0)].map(|gap| (cluster, gap)));
        let messages =
            self.clusters[cluster].log.range(from + 1..end + 1).flat_map(|(_, state)| &state.published);
        self.saved.extend(messages.map(|message| (message.payload.clone(), message.clone())));
    }
}
