//! The operator in the simulation of sites. It issues random, often mistaken commands, and follows whatever advice the status and the
//! nodes' logs give.

use quartet_admin::members::{self, Health};
use quartet_admin::nodes::Role;
use quartet_replica_core::sites::promotion::{Candidate, choose};
use quartet_replica_core::sites::{Lineage, layout, rejoin};

use super::node::Task;
use super::{Checked, World, require};

/// The number of clusters at which the operator stops making mistakes. A limit is needed because a cluster remembers only 16 predecessors.
const CLUSTERS: usize = 5;

impl World {
    pub(super) fn make_mistake(&mut self, at: usize) -> Checked {
        match self.random.below(20) {
            _ if self.clusters.len() >= CLUSTERS => {}
            0 if !self.machines[at].placement.is_witness => self.fork(at, None),
            1..4 => self.rejoin(at),
            _ => return self.promote(at, &self.machines[at].placement.site.clone()),
        }
        Ok(())
    }

    /// Simulates `quartet site promote --accept-loss` for `site`, sent to node `asked`, with `--without` for each node that does not
    /// answer.
    pub(super) fn promote(&mut self, asked: usize, site: &str) -> Checked {
        let status = self.status(asked);
        let nodes = || {
            status
                .iter()
                .filter_map(|member| Some((member.name.parse::<usize>().ok()?, member.status.as_ref().ok()?)))
        };
        if members::roster(&status).iter().all(|member| member.site != site || member.witness) {
            return Ok(());
        }
        if !matches!(Health::of(&status), Health::NoQuorum { .. }) && !members::is_replaced(&status) {
            nodes()
                .filter(|(_, node)| node.role() == Role::Leader)
                .for_each(|(leader, _)| self.switch_over(leader, site));
            return Ok(());
        }
        let candidates = nodes().filter(|(_, node)| node.applied > 0).map(|(at, node)| {
            (
                (at, node.last_log),
                Candidate { last: (1, node.last_log), is_wanted: self.machines[at].placement.site == site },
            )
        });
        let Some((at, last)) = choose(candidates, self.mutants) else { return Ok(()) };
        if self.greeting(at).is_some_and(|own| !own.has_leader)
            && let Some(process) = &mut self.machines[at].process
        {
            process.task = Some(Task::TakeOver(site.to_owned()));
        }
        require(nodes().all(|(_, node)| node.last_log <= last), "a promotion passes over a newer log")
    }

    fn switch_over(&mut self, leader: usize, site: &str) {
        let Some((cluster, state)) = self.cluster_of(leader).zip(self.state_of(leader)) else { return };
        if state
            .members
            .iter()
            .any(|(node, member)| member.placement.site == site && self.is_ready(leader, cluster, *node))
        {
            self.add_to_trace(leader, format!("switches over to {site}"));
            self.commit(leader, |state| layout::promote(&mut state.members, site, state.broker.mutants()));
        }
    }

    /// Stops the node, runs `quartet site rejoin`, and starts it.
    fn rejoin(&mut self, at: usize) {
        self.crash(at);
        let near = self.machine_indexes().filter(|other| {
            self.machines[*other].side == self.machines[at].side && !self.is_replaced(*other)
        });
        let answers = Vec::from_iter(near.filter_map(|other| self.greeting(other)));
        let successor = match self.state_of(at) {
            Some(state) => {
                rejoin::successor(&state.lineage, &answers).or(self.machines[at].fenced_by.as_ref()).cloned()
            }
            None => Some(Lineage::default()),
        };
        if let Some((successor, disk)) = successor.zip(self.machines[at].disk) {
            self.weakened
                .extend(self.clusters[disk.cluster].last().has_vote(disk.id).then_some(disk.cluster));
            self.leave(at, &successor, None);
        }
        self.start(at);
    }

    /// Follows the advice in the log output of a node that is not a member of the serving cluster, or refuses to start. Returns true if
    /// there was nothing to do.
    pub(super) fn read_log_of(&mut self, at: usize) -> bool {
        let lacks_it = |leader: &usize| {
            self.leader_of(*leader) == Some(*leader)
                && self.serves(*leader)
                && self.state_of(*leader).is_some_and(|state| state.id_of(at).is_none())
        };
        match (self.machine_indexes().find(lacks_it), self.machines[at].disk) {
            (None, _) if self.machines[at].fenced_by.is_none() => return true,
            (Some(leader), None) => {
                let member = self.state_of(leader).map(|state| self.machines[at].as_member(&state.members));
                self.commit(leader, |state| member.into_iter().for_each(|member| state.add(member)));
            }
            _ => self.rejoin(at),
        }
        false
    }

    /// Reads the status from node `asked` and follows its advice. Advice that may lose data is the last resort. Returns whether the status
    /// was healthy.
    pub(super) fn follow_advice(&mut self, asked: usize) -> Result<bool, String> {
        let status = self.status(asked);
        let health = Health::of(&status);
        let advice = members::advice(&status, &health);
        self.add_to_trace(asked, format!("says {}: {advice:?}", health.sentence()));
        let named = |verb: &'static str| {
            advice.iter().filter_map(move |line| line.strip_prefix(verb)?.get(..1)?.parse::<usize>().ok())
        };
        let before = self.trace.len();
        named("start ").for_each(|at| self.start(at));
        let (has_started, disks) =
            (self.trace.len() > before, self.machines.iter().flat_map(|machine| machine.disk).count());
        named("stop ").for_each(|at| self.rejoin(at));
        let is_stuck = !has_started && disks == self.machines.iter().flat_map(|machine| machine.disk).count();
        match advice.last().filter(|_| is_stuck) {
            Some(line) if line.ends_with("site promote --help") => {
                let site = self.random.pick(members::roster(&status)).filter(|member| !member.witness);
                self.promote(asked, site.map_or("east", |member| &member.site))?;
            }
            Some(line) if line.ends_with("cluster recover --help") => self.recover_newest(),
            _ => {}
        }
        Ok(matches!(health, Health::Healthy { .. }))
    }

    /// Recovers the cluster from the disk with the highest log index. If all disks are empty, data that was set aside is moved back first.
    pub(super) fn recover_newest(&mut self) {
        if self.machine_indexes().all(|at| self.state_of(at).is_none()) {
            self.machines[0].disk =
                self.machines[0].aside.iter().copied().rfind(|disk| disk.reached.is_some());
        }
        self.machine_indexes()
            .max_by_key(|at| self.machines[*at].disk.and_then(|disk| disk.reached))
            .into_iter()
            .for_each(|at| self.fork(at, None));
    }
}
