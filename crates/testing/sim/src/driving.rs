//! Drives each simulated node's [`Member`](quartet_replica_core::Member), the replication state machine: gives it inputs and performs its
//! outputs, as the crate `replica` does in a real node.

use std::time::Duration;

use quartet_broker::{Boot, LogIndex, NodeId, Timestamp};
use quartet_replica_core::{Failure, Input, MemberReport, Output, Report, Vitals};

use crate::backlog::Source;
use crate::cluster::{Cluster, index_of};
use crate::finding::Finding;
use crate::log::node_id;

/// The probability, in percent, that the slow node proposes nothing in one round of its loop.
const SLOW: usize = 97;

/// One year in milliseconds.
const YEAR: u64 = 365 * 24 * 3_600_000;

impl Cluster {
    /// Passes an input to the replication state machine (`Member`) of node `at`, and performs the outputs.
    pub(crate) fn tell(&mut self, at: usize, input: Input<'_>) -> Result<(), Finding> {
        let Some(process) = self.nodes[at].running() else { return Ok(()) };
        let mut outputs = Vec::new();
        process.member.handle(process.moment(self.now), input, &mut outputs);
        self.carry_out(at, outputs)
    }

    /// Runs one round of the event loop of node `at`.
    pub(crate) fn node_turns(&mut self, at: usize) -> Result<(), Finding> {
        let (term, leader) = self.leader_known_to(at);
        let Some(process) = self.nodes[at].running() else { return Ok(()) };
        let is_slow = process.serving() && self.options.slow == Some(at) && self.random.chance(SLOW);
        let mut inputs = std::mem::take(&mut process.inbox);
        if std::mem::replace(&mut process.led_by, (term, leader)) != (term, leader) {
            // Skew the wall clock by up to 2 seconds, because the clocks of real nodes differ.
            inputs.push(Input::Leader {
                term,
                leader,
                wall: Timestamp(self.now - self.random.below(2000) as u64),
            });
        }
        inputs.into_iter().try_for_each(|input| self.tell(at, input))?;
        if !is_slow {
            let finished = self.read_for_peers(at)?;
            let parcels =
                self.nodes[at].running().map(|process| process.outbox.take_parcels()).unwrap_or_default();
            parcels
                .into_iter()
                .map(Input::Commands)
                .chain(finished.into_iter().map(Input::WasRead))
                .try_for_each(|input| self.tell(at, input))?;
        }
        self.store_boot(at)?;
        self.continue_upgrade(at)?;
        let Some(process) = self.nodes[at].running() else { return Ok(()) };
        let now = process.moment(self.now);
        if process.member.check_due() <= now {
            self.exchange_vitals(at)?;
            self.tell(at, Input::Check(&self.report(at)))?;
        }
        let Some(process) = self.nodes[at].running() else { return Ok(()) };
        let room = process.stream.as_ref().map_or(0, |stream| stream.room());
        if process.member.due().is_some_and(|due| due <= now) || room > 0 && process.member.has_unsent() {
            self.tell(at, Input::Turn { free_slots: room })?;
        }
        Ok(())
    }

    /// A node applies up to `most` entries.
    pub(crate) fn node_applies(&mut self, at: usize, most: usize) -> Result<(), Finding> {
        for _ in 0..most {
            let Some(next) = self.nodes[at].running().map(|process| LogIndex(process.applied().0 + 1)) else {
                break;
            };
            let Some(entry) = self.log.get(next).filter(|_| next <= self.committed(at)) else { break };
            let (raft, count) = (self.raft.as_ref(), self.nodes.len());
            let voters = || {
                raft.map_or_else(
                    || (0..count).map(node_id).collect(),
                    |raft| raft.membership().voter_ids().map(NodeId).collect(),
                )
            };
            self.trace.note(self.step, &("applies", at, next));
            let outputs = self.nodes[at].apply(self.now, entry, &voters, &mut self.sockets)?;
            self.carry_out(at, outputs)?;
            self.end_entries(at);
        }
        Ok(())
    }

    #[deny(clippy::wildcard_enum_match_arm)]
    pub(crate) fn carry_out(&mut self, at: usize, outputs: Vec<Output>) -> Result<(), Finding> {
        for output in outputs {
            let node = &mut self.nodes[at];
            let Some(process) = &mut node.process else { break };
            self.trace.aside(self.step, &(at, &output));
            match output {
                Output::OpenStream(leader) => self.open_stream(at, leader),
                Output::CloseStream => process.stream = None,
                Output::Send(proposals) => {
                    process.stream.iter_mut().for_each(|stream| stream.send(proposals.clone()))
                }
                Output::EndPeerStreams => self.end_streams_to(node_id(at)),
                Output::Append { term, batch, .. } => {
                    if self.has_broadcasts {
                        crate::broadcasts::check_entry(&batch)?;
                    }
                    self.launch(at, term, batch);
                }
                Output::Free(cost) => {
                    _ = process.outbox.free_fan_out_and_pack_waiting(cost, process.moment(self.now))
                }
                Output::HandOver(to, _) => self.ideal_leader = (self.ideal_leader.0 + 1, Some(to)),
                Output::Live(origin) => process.outbox.set_live_boot(origin, process.moment(self.now)),
                Output::NextBoot => process.next_boot = Some(Boot(node.boot.0 + 1)),
                Output::Serving(serving) => process.is_serving = serving.is_yes(),
                Output::CloseAll(reason) => {
                    process.close_all(reason, &mut self.sockets)?;
                    self.forget_disconnects(node_id(at));
                }
                Output::Checkpoint => self.begin_checkpoint(at)?,
                Output::ReadBacklog(read) => {
                    let found = read
                        .read_from(&mut Source(&process.messages, &node.checkpoint))
                        .expect("a piece decodes");
                    process.inbox.push(Input::BacklogRead(found));
                }
                Output::Purge(upto) => self.purge(at, upto)?,
                Output::AskPeer(ticket, connection) => self.ask_peer(at, ticket, connection),
                Output::ReadToEnd(ticket, serial) => process.finishing.push((ticket, serial)),
                Output::AskAgain(ticket) => self.end_wait(at, ticket, false),
                Output::WaitOver { ticket, is_complete } => self.end_wait(at, ticket, is_complete),
                Output::Fail(Failure::Removed) => self.stop_node(at, false),
                Output::Fail(failure) => {
                    return Err(Finding::new("no node has to stop", format!("node {at}: {failure:?}")));
                }
                // Simulated messages arrive at once or not at all, so no line is slow.
                Output::CompareLines { .. } => {}
                Output::Upgrade => self.begin_upgrade(at),
                Output::Notice(_) => {}
            }
        }
        Ok(())
    }

    fn store_boot(&mut self, at: usize) -> Result<(), Finding> {
        let Some(process) = self.nodes[at].running() else { return Ok(()) };
        let is_stored = |boot: &mut Boot| {
            self.random.chance(self.options.stores_boot)
                && self.raft.as_ref().is_none_or(|raft| raft.servers[at].has_boot(*boot))
        };
        let Some(boot) = process.next_boot.take_if(is_stored) else { return Ok(()) };
        self.nodes[at].boot = boot;
        self.tell(at, Input::BootStored(boot))
    }

    /// The wall clock of node `at`. The third node's clock is a year ahead, to check that one wrong clock does no harm. It is
    /// right if only the members are reported, because it may be the last of them.
    fn wall_clock(&self, at: usize) -> Timestamp {
        Timestamp(self.now + if at == 2 && !self.reports_only_members() { YEAR } else { 0 })
    }

    /// Simulates a heartbeat in each direction between node `at` and its leader. Then checks that no wrong clock has moved the replicated
    /// date.
    fn exchange_vitals(&mut self, at: usize) -> Result<(), Finding> {
        let leader = self
            .leader_known_to(at)
            .1
            .map(index_of)
            .filter(|leader| *leader != at && !self.is_cut(at, *leader));
        for (from, to) in leader.into_iter().flat_map(|leader| [(leader, at), (at, leader)]) {
            let wall = self.wall_clock(from);
            let Some(vitals) =
                self.nodes[from].running().map(|process| process.member.vitals_for(node_id(to)))
            else {
                break;
            };
            self.tell(to, Input::Heard(node_id(from), Vitals { wall, ..vitals }))?;
        }
        match self.log.tip().date().0 {
            date if date > self.now + YEAR / 1000 => Err(Finding::new(
                "one wrong clock changes nothing",
                format!("the date is {date} at {}", self.now),
            )),
            _ => Ok(()),
        }
    }

    fn report(&self, at: usize) -> Report {
        let silent = |node: NodeId| {
            let heard = self.nodes[at].process.as_ref()?.heard.get(&node).copied();
            (node == node_id(at))
                .then_some(self.now)
                .or(heard)
                .map(|heard| Duration::from_millis(self.now - heard))
        };
        let member = |node| MemberReport {
            node,
            is_voter: true,
            rank: Default::default(),
            silent: silent(node),
            cluster_version: Some(self.supported_version()),
        };
        let (leader, raft) = (self.leader_known_to(at).1, self.raft.as_ref());
        let ends = raft
            .map(|raft| raft.servers[at].machine())
            .map(|machine| (machine.disk.log.written().purged, machine.disk.log.written().last()));
        Report {
            since_leader_contact: leader.and_then(silent),
            committed: self.committed(at),
            wall: self.wall_clock(at),
            last: ends.map_or(self.log.last(), |(_, last)| LogIndex(last.map_or(0, |last| last.index))),
            checkpoint: raft.map(|raft| LogIndex(raft.checkpoint_of(at))),
            purged: LogIndex(ends.and_then(|(purged, _)| purged).map_or(0, |purged| purged.index)),
            members: self
                .nodes
                .iter()
                .filter(|_| leader == Some(node_id(at)))
                .filter(|node| !self.reports_only_members() || self.is_member(node.id))
                .map(|node| member(node.id))
                .collect(),
            // No log is kept for followers, so that snapshots are frequent.
            ..Report::default()
        }
    }
}
