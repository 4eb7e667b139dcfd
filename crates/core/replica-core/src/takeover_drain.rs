//! Orders the last commands of a client before its new CONNECT. If its session belongs to a connection on another node, that node is asked
//! to read everything that the client has sent there.
//!
//! ```text
//!   this node                                node of the old connection
//!   CONNECT read ── Finish(connection) ────► its socket is read to the end, all commands proposed
//!                ◄── index ───────────────── … and applied there
//!   applied up to index ─► CONNECT proposed
//! ```
//! This only improves the order; safety does not depend on it. So there is no further wait for a node that does not answer in time, or
//! that does not know the call (release 0.2.0).

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::time::Duration;

use quartet_broker::{CommandNumber, ConnectionId, LogIndex, NodeId};

use crate::{Moment, Output};

/// The longest wait: many commits of a busy cluster. It also bounds the number of waits.
pub const DRAIN_TIMEOUT: Duration = Duration::from_millis(1800);

/// A node that did not answer is not asked again for this time: otherwise all clients that leave it would wait.
const SILENT: Duration = Duration::from_secs(2);

/// A node that has said that it is busy may answer late for this time. That is as long as a leader waits for a silent node by default.
const BUSY: Duration = Duration::from_secs(10);

/// Identifies a wait. A later wait has a higher number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Ticket(pub u64);

/// What a peer says to [`Finish`](crate::Input::Finish).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PeerAnswer {
    /// All commands of the connection are in the log up to this entry.
    Applied(LogIndex),
    /// Some of them still wait for their turn.
    Busy,
    /// The peer's release does not know the call.
    Unknown,
    /// The peer cannot be reached.
    Failed,
    /// The call was sent, and has no answer in time.
    Late,
}

/// What is waited for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Awaited {
    Peer(NodeId),
    Entry(u64),
    Socket,
    Command(u64),
}

/// This node's waits, both as the node that asks and as the node that is asked.
#[derive(Debug, Default)]
pub(crate) struct TakeoverDrain {
    /// The open waits with their deadlines, which rise with the tickets.
    waits: BTreeMap<Ticket, (Moment, Awaited)>,
    by_awaited: BTreeSet<(Awaited, Ticket)>,
    /// The nodes that did not answer, and since when. Each member has at most one entry.
    silent: BTreeMap<NodeId, Moment>,
    /// When each member last said that it is busy.
    busy: BTreeMap<NodeId, Moment>,
}

impl TakeoverDrain {
    pub(crate) fn ask(
        &mut self,
        now: Moment,
        ticket: Ticket,
        owner: ConnectionId,
        outputs: &mut Vec<Output>,
    ) {
        if self.silent.get(&owner.node).is_some_and(|since| now - *since < SILENT) {
            return outputs.push(Output::WaitOver { ticket, is_complete: false });
        }
        self.wait(ticket, now + DRAIN_TIMEOUT, Awaited::Peer(owner.node));
        outputs.push(Output::AskPeer(ticket, owner));
    }

    pub(crate) fn answered(
        &mut self,
        now: Moment,
        ticket: Ticket,
        answer: PeerAnswer,
        outputs: &mut Vec<Output>,
    ) {
        let Some((until, Awaited::Peer(node))) = self.remove(ticket) else { return };
        match answer {
            PeerAnswer::Applied(index) => {
                self.silent.remove(&node);
                return self.wait(ticket, until, Awaited::Entry(index.0));
            }
            PeerAnswer::Failed => self.silent.extend([(node, now)]),
            PeerAnswer::Late => return outputs.push(self.unanswered(now, ticket, node)),
            PeerAnswer::Busy => {
                self.busy.insert(node, now);
                return outputs.push(Output::AskAgain(ticket));
            }
            PeerAnswer::Unknown => {}
        }
        outputs.push(Output::WaitOver { ticket, is_complete: false });
    }

    pub(crate) fn finish(&mut self, now: Moment, ticket: Ticket, serial: u64, outputs: &mut Vec<Output>) {
        self.wait(ticket, now + DRAIN_TIMEOUT, Awaited::Socket);
        outputs.push(Output::ReadToEnd(ticket, serial));
    }

    /// All commands of the socket have numbers up to `last`.
    pub(crate) fn was_read(&mut self, ticket: Ticket, last: CommandNumber) {
        if let Some((until, _)) = self.remove(ticket) {
            self.wait(ticket, until, Awaited::Command(last.0));
        }
    }

    /// Ends the waits for entries up to `applied`, and for commands up to `cursor`: all of them if no boot is live.
    pub(crate) fn follow(
        &mut self,
        applied: LogIndex,
        cursor: Option<CommandNumber>,
        outputs: &mut Vec<Output>,
    ) {
        let cursor = cursor.map_or(u64::MAX, |cursor| cursor.0);
        for (from, to) in
            [(Awaited::Entry(0), Awaited::Entry(applied.0)), (Awaited::Command(0), Awaited::Command(cursor))]
        {
            while let Some(&(_, ticket)) =
                self.by_awaited.range((from, Ticket(0))..=(to, Ticket(u64::MAX))).next()
            {
                self.remove(ticket);
                outputs.push(Output::WaitOver { ticket, is_complete: true });
            }
        }
    }

    pub(crate) fn due(&self) -> Option<Moment> {
        self.waits.first_key_value().map(|(_, (until, _))| *until)
    }

    /// Gives up the waits whose time is over.
    pub(crate) fn turn(&mut self, now: Moment, outputs: &mut Vec<Output>) {
        while let Some((&ticket, &(until, awaited))) = self.waits.first_key_value()
            && until <= now
        {
            self.remove(ticket);
            outputs.push(match awaited {
                Awaited::Peer(node) => self.unanswered(now, ticket, node),
                _ => Output::WaitOver { ticket, is_complete: false },
            });
        }
    }

    fn unanswered(&mut self, now: Moment, ticket: Ticket, node: NodeId) -> Output {
        if self.busy.get(&node).is_some_and(|said| now - *said < BUSY) {
            return Output::AskAgain(ticket);
        }
        self.silent.insert(node, now);
        Output::WaitOver { ticket, is_complete: false }
    }

    fn wait(&mut self, ticket: Ticket, until: Moment, awaited: Awaited) {
        self.waits.insert(ticket, (until, awaited));
        self.by_awaited.insert((awaited, ticket));
    }

    fn remove(&mut self, ticket: Ticket) -> Option<(Moment, Awaited)> {
        let (until, awaited) = self.waits.remove(&ticket)?;
        self.by_awaited.remove(&(awaited, ticket));
        Some((until, awaited))
    }
}
