//! Simulates how commands travel from a node to the leader, and from the leader into the log.
//!
//! ```text
//!   member ── stream ──► the leader's member ── batch ──► log
//!             in order; it breaks,               lost, late, repeated and reordered:
//!             or loses a message unnoticed       worse than any Raft
//! ```

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;
use quartet_broker::{ClusterCommand, Command, LogIndex, NodeId};
use quartet_replica_core::{Input, Proposals, StreamId};

use crate::cluster::{Cluster, index_of};
use crate::entry::{Proposal, SimulatedEntry, commands_of};
use crate::finding::Finding;
use crate::log::node_id;

/// The maximum number of batches in flight to the log; beyond it, the oldest is lost. It is high enough that some batches arrive very late.
const FLIGHTS: usize = 48;

/// The maximum number of messages in flight on a node's stream to its leader. It is low, so that streams are often full.
const STREAM_MESSAGES: usize = 4;

/// The ordered stream on which a node sends its commands to the leader.
pub(crate) struct ProposalStream {
    id: StreamId,
    leader: NodeId,
    /// Whether the leader has accepted this stream.
    is_accepted: bool,
    messages: VecDeque<Proposals>,
}

/// A batch on its way to the log.
#[derive(Clone)]
pub(crate) struct Flight {
    /// The index and term of the leader that awaits the batch's outcome. `None` for an injected duplicate.
    proposer: Option<(usize, u64)>,
    batch: Bytes,
}

/// A committed entry that its leader has not applied yet.
pub(crate) struct AwaitedEntry {
    pub(crate) index: u64,
    pub(crate) term: u64,
}

impl ProposalStream {
    pub(crate) fn room(&self) -> usize {
        STREAM_MESSAGES - self.messages.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.messages.is_empty()
    }

    pub(crate) fn send(&mut self, proposals: Proposals) {
        self.messages.push_back(proposals);
    }
}

impl Cluster {
    /// Submits a cluster command at a random running node. Does nothing if no node runs.
    pub(crate) fn propose_anywhere(&mut self, command: &ClusterCommand) -> Result<(), Finding> {
        let running: Vec<usize> =
            (0..self.nodes.len()).filter(|at| self.nodes[*at].running().is_some()).collect();
        let Some(at) = self.random.pick(&running).copied() else { return Ok(()) };
        self.tell(at, Input::Cluster(command))
    }

    pub(crate) fn open_stream(&mut self, at: usize, leader: NodeId) {
        let id = StreamId { node: node_id(at), number: self.next_number() };
        if let Some(process) = &mut self.nodes[at].process {
            process.stream =
                Some(ProposalStream { id, leader, is_accepted: false, messages: VecDeque::new() });
        }
    }

    pub(crate) fn end_streams_to(&mut self, leader: NodeId) {
        for process in self.nodes.iter_mut().filter_map(|node| node.process.as_mut()) {
            process
                .inbox
                .extend(process.stream.take_if(|stream| stream.leader == leader).map(|_| Input::StreamBroke));
        }
    }

    /// Drops the oldest message on the stream from node `at` to its leader. With `is_noticed`, the stream also breaks and the node is
    /// notified.
    pub(crate) fn stream_fails(&mut self, at: usize, is_noticed: bool) {
        let Some(process) = &mut self.nodes[at].process else { return };
        self.trace.note(self.step, &("stream fails", at, is_noticed));
        process.stream.iter_mut().for_each(|stream| drop(stream.messages.pop_front()));
        process.inbox.extend(process.stream.take_if(|_| is_noticed).map(|_| Input::StreamBroke));
    }

    /// Delivers up to `most` messages from the stream of node `at` to its leader, then runs one round of the leader's loop.
    pub(crate) fn stream_delivers(&mut self, at: usize, most: usize) -> Result<(), Finding> {
        let Some(stream) = self.nodes[at].process.as_ref().and_then(|process| process.stream.as_ref()) else {
            return Ok(());
        };
        let (id, leader) = (stream.id, index_of(stream.leader));
        if stream.is_empty() || self.nodes[leader].paused || self.is_cut(at, leader) {
            return Ok(());
        }
        if !stream.is_accepted {
            self.tell(leader, Input::PeerOpened(id))?;
        }
        if self.nodes[leader].running().and_then(|process| process.member.has_capacity(id)).is_none() {
            self.stream_fails(at, true);
            return Ok(());
        }
        let Some(stream) = self.nodes[at].process.as_mut().and_then(|process| process.stream.as_mut()) else {
            return Ok(());
        };
        stream.is_accepted = true;
        let messages: Vec<Proposals> = stream.messages.drain(..most.min(stream.messages.len())).collect();
        messages.into_iter().try_for_each(|message| self.tell(leader, Input::PeerSent(id, message)))?;
        self.node_turns(leader)
    }

    pub(crate) fn launch(&mut self, leader: usize, term: u64, batch: Bytes) {
        if self.flights.len() == FLIGHTS {
            self.lose_flight(0);
        }
        self.flights.push(Flight { proposer: Some((leader, term)), batch });
    }

    /// Drops the in-flight batch at index `at`, and reports the failure to the leader that proposed it.
    pub(crate) fn lose_flight(&mut self, at: usize) {
        let Flight { proposer, batch } = self.flights.remove(at);
        self.trace.note(self.step, &("lost", batch));
        if let Some((leader, term)) = proposer
            && let Some(process) = &mut self.nodes[leader].process
        {
            process.inbox.push(Input::EntryDone { term, is_refused: true });
        }
    }

    /// Appends the in-flight batch at index `at` to the log. A duplicate may stay in flight.
    pub(crate) fn land_flight(&mut self, at: usize) -> Result<(), Finding> {
        let Flight { proposer, batch } = self.flights[at].clone();
        let leader = match proposer.filter(|_| self.raft.is_some()) {
            Some((leader, _)) if self.nodes[leader].paused => return Ok(()),
            Some((leader, term)) => {
                (self.leader_known_to(leader) == (term, Some(node_id(leader)))).then_some(leader)
            }
            None => self.pick_leader(),
        };
        let Some(leader) = leader else {
            self.lose_flight(at);
            return Ok(());
        };
        self.flights.remove(at);
        if self.random.chance(self.options.repeated) {
            self.flights.push(Flight { proposer: None, batch: batch.clone() });
        }
        let poisoned = self.random.chance(self.options.poisoned).then(|| self.poison(&batch)).flatten();
        let (proposal, term) = (Proposal { batch, poisoned }, proposer.map(|(_, term)| term));
        self.trace.note(self.step, &("appends", leader, &proposal));
        if let Some(raft) = &mut self.raft {
            raft.servers[leader].propose(proposal, term);
            return self.run_server(leader, Duration::ZERO);
        }
        let index = self.log.last().0 + 1;
        if let Some((leader, term)) = proposer {
            self.nodes[leader]
                .process
                .iter_mut()
                .for_each(|process| process.appended.push_back(AwaitedEntry { index, term }));
        }
        self.commit(SimulatedEntry { index: LogIndex(index), proposal: Some(proposal), removed: Vec::new() })
    }

    /// Picks a random connection command of the batch, to be skipped as if it had made `apply` panic. Returns its index in the batch.
    fn poison(&mut self, batch: &Bytes) -> Option<u32> {
        self.history.discarded_wills.clear();
        let commands = (0..).zip(commands_of(batch));
        let positions: Vec<u32> = commands
            .filter(|(_, command)| matches!(command, Command::Connection(_)))
            .map(|(at, _)| at)
            .collect();
        self.random.pick(&positions).copied()
    }

    /// Queues `Input::EntryDone` for each entry that node `at` appended as leader and has now applied.
    pub(crate) fn end_entries(&mut self, at: usize) {
        let Some(process) = &mut self.nodes[at].process else { return };
        while let Some(entry) = process.appended.pop_front_if(|entry| entry.index <= process.broker.index().0)
        {
            process.inbox.push(Input::EntryDone { term: entry.term, is_refused: false });
        }
    }
}
