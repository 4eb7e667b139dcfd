//! Orders a client's last commands before its new CONNECT. If the client's session belongs to a connection on another node, that node is
//! asked to *drain* the connection: to read and propose everything that the client has sent there.
//!
//! ```text
//!   this node                                node of the old connection
//!   CONNECT read ── Finish(connection) ────► its socket is read to the end, all commands proposed
//!                ◄── index ───────────────── … and applied there
//!   applied up to index ─► CONNECT proposed
//! ```
//!
//! Waiting for the old connection only improves the order of the client's packets, and safety does not depend on it. So the CONNECT
//! proceeds if the other node does not answer in time.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::time::Duration;

use quartet_broker::{CommandNumber, ConnectionId, LogIndex, NodeId};

use crate::{Moment, Output};

/// How long a CONNECT waits, per attempt, for the last packets of the client's old connection on another node to be applied. It allows for
/// many commits of a busy cluster, and bounds how many waits can pile up.
pub const DRAIN_TIMEOUT: Duration = Duration::from_millis(1800);

/// If a node does not answer a request to finish a client's old connection, it is not asked again for this long. Otherwise the CONNECT of
/// every client that fails over from that node would have to wait.
const SILENT_BACKOFF: Duration = Duration::from_secs(2);

/// A peer that has answered `Busy` is alive but slow, so requests to finish a client's old connection there are retried for this long even
/// if they time out. By default, a leader waits equally long before it declares a silent node down.
const BUSY_GRACE: Duration = Duration::from_secs(10);

/// Identifies one wait for the last packets of a client's old connection, during a session takeover between nodes. A later wait has a
/// higher number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Ticket(pub u64);

/// The result of asking a peer to read and apply the last packets of a reconnecting client's old connection (see
/// [`DrainConnection`](crate::Input::DrainConnection)).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PeerAnswer {
    /// All commands of the connection are in the log up to this entry.
    Applied(LogIndex),
    /// Some commands of the connection are still queued at the peer.
    Busy,
    /// The peer cannot be reached.
    Failed,
    /// The request was sent, but timed out.
    Late,
}

/// What a session takeover between nodes is waiting for. The client's new node awaits the old node's answer, and then the log entry that it
/// names. The old node awaits the end of the socket, and then the applying of its last command.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Awaited {
    Peer(NodeId),
    Entry(u64),
    Socket,
    Command(u64),
}

/// Delays a session takeover until the last packets of the client's old connection on another node are applied. Tracks the waits on both
/// sides: as the client's new node, and as its old one.
#[derive(Debug, Default)]
pub(crate) struct TakeoverDrain {
    /// The open waits with their deadlines. A higher ticket never has an earlier deadline, so the first wait expires first.
    waits: BTreeMap<Ticket, (Moment, Awaited)>,
    by_awaited: BTreeSet<(Awaited, Ticket)>,
    /// When each node last failed to answer. The map is bounded by the number of members.
    silent: BTreeMap<NodeId, Moment>,
    /// When each node last answered [`PeerAnswer::Busy`]. For a while after that, a timeout means that the node is slow rather than dead.
    busy: BTreeMap<NodeId, Moment>,
}

impl TakeoverDrain {
    /// On the client's new node: asks the node of its old connection, `owner`, to drain that. A node that has just failed to answer is not
    /// asked.
    pub(crate) fn ask_old_node_to_drain(
        &mut self,
        now: Moment,
        ticket: Ticket,
        owner: ConnectionId,
        outputs: &mut Vec<Output>,
    ) {
        if self.silent.get(&owner.node).is_some_and(|since| now - *since < SILENT_BACKOFF) {
            return outputs.push(Output::WaitOver { ticket, is_complete: false });
        }
        self.insert_wait(ticket, now + DRAIN_TIMEOUT, Awaited::Peer(owner.node));
        outputs.push(Output::AskPeer(ticket, owner));
    }

    /// On the client's new node: handles the old node's answer.
    pub(crate) fn handle_answer(
        &mut self,
        now: Moment,
        ticket: Ticket,
        answer: PeerAnswer,
        outputs: &mut Vec<Output>,
    ) {
        let Some((until, Awaited::Peer(node))) = self.remove_wait(ticket) else { return };
        match answer {
            // The peer also answers with its index when its own wait times out, so a late answer proves nothing.
            PeerAnswer::Applied(index) if now < until => {
                self.silent.remove(&node);
                return self.insert_wait(ticket, until, Awaited::Entry(index.0));
            }
            PeerAnswer::Failed => {
                self.silent.insert(node, now);
            }
            PeerAnswer::Applied(_) | PeerAnswer::Late => {
                return outputs.push(self.handle_peer_timeout(now, ticket, node));
            }
            PeerAnswer::Busy => {
                self.busy.insert(node, now);
                return outputs.push(Output::AskAgain(ticket));
            }
        }
        outputs.push(Output::WaitOver { ticket, is_complete: false });
    }

    /// On the client's old node: begins to read the connection `serial` to its end.
    pub(crate) fn drain_local_connection(
        &mut self,
        now: Moment,
        ticket: Ticket,
        serial: u64,
        outputs: &mut Vec<Output>,
    ) {
        self.insert_wait(ticket, now + DRAIN_TIMEOUT, Awaited::Socket);
        outputs.push(Output::ReadToEnd(ticket, serial));
    }

    /// Called when a client's old socket has been read to its end. The session takeover now waits until this node's commands up to `last`
    /// are applied.
    pub(crate) fn note_socket_drained(&mut self, ticket: Ticket, last: CommandNumber) {
        if let Some((until, _)) = self.remove_wait(ticket) {
            self.insert_wait(ticket, until, Awaited::Command(last.0));
        }
    }

    /// Lets the session takeovers proceed whose awaited entry or command is now applied. `cursor` is the sequence number of this node's
    /// last applied command. `None` means that the node was declared down, so no command is worth waiting for.
    pub(crate) fn complete_applied_waits(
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
                self.remove_wait(ticket);
                outputs.push(Output::WaitOver { ticket, is_complete: true });
            }
        }
    }

    pub(crate) fn next_deadline(&self) -> Option<Moment> {
        self.waits.first_key_value().map(|(_, (until, _))| *until)
    }

    /// Ends the waits that have timed out.
    pub(crate) fn expire_waits(&mut self, now: Moment, outputs: &mut Vec<Output>) {
        while let Some((&ticket, &(until, awaited))) = self.waits.first_key_value()
            && until <= now
        {
            self.remove_wait(ticket);
            outputs.push(match awaited {
                Awaited::Peer(node) => self.handle_peer_timeout(now, ticket, node),
                Awaited::Entry(_) | Awaited::Socket | Awaited::Command(_) => {
                    Output::WaitOver { ticket, is_complete: false }
                }
            });
        }
    }

    /// Returns what follows if `node` has not answered in time: it is asked again if it is only busy, and otherwise counts as silent.
    fn handle_peer_timeout(&mut self, now: Moment, ticket: Ticket, node: NodeId) -> Output {
        if self.busy.get(&node).is_some_and(|reported| now - *reported < BUSY_GRACE) {
            return Output::AskAgain(ticket);
        }
        self.silent.insert(node, now);
        Output::WaitOver { ticket, is_complete: false }
    }

    fn insert_wait(&mut self, ticket: Ticket, until: Moment, awaited: Awaited) {
        self.waits.insert(ticket, (until, awaited));
        self.by_awaited.insert((awaited, ticket));
    }

    fn remove_wait(&mut self, ticket: Ticket) -> Option<(Moment, Awaited)> {
        let (until, awaited) = self.waits.remove(&ticket)?;
        self.by_awaited.remove(&(awaited, ticket));
        Some((until, awaited))
    }
}
