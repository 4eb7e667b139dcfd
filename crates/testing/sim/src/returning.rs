//! Clients that disconnect and reconnect at once, or send everything in one write and close.
//!
//! ```text
//!   old connection   … DISCONNECT, closed ── read ─► proposed ─► applied here ──┐
//!   new connection   CONNECT ── which connection owns the session? ── waits ────┴─► proposed
//! ```
//! The real `Member` state machine implements the wait for the old connection. The loop that drives it here mirrors the node's
//! `connecting.rs`.

use quartet_broker::{ConnectionId, NodeId};
use quartet_replica_core::{Input, PeerAnswer, Ticket};

use crate::cluster::{Cluster, SOCKETS, index_of};
use crate::finding::Finding;
use crate::socket::{ClientPacket, SocketId};
use crate::wire::client_id;

impl Cluster {
    /// Lets a client send DISCONNECT, and reconnect before its node has read that packet. A client that is still waiting for CONNACK only
    /// disconnects.
    pub(crate) fn client_returns(&mut self, index: usize) {
        let client = &mut self.clients[index];
        let Some(id) = client.socket else { return };
        let Some(socket) = self.sockets.get(id).filter(|socket| socket.eager || client.connected) else {
            return;
        };
        while client.write(socket) {}
        let (returns, will) = (client.connected, client.will);
        client.offline();
        socket.up.push_back(ClientPacket::Disconnect);
        socket.down.clear();
        (socket.client_open, socket.end_arrived) = (false, true);
        let node = socket.node;
        // The DISCONNECT is certain to take effect only if the node is running and this connection still owns the session.
        let process = self.nodes[index_of(node)].running();
        let connection = process.and_then(|process| Some(process.connection_id(socket.serial?)));
        let owner = self.log.tip().inspect().owner_of(&client_id(index));
        let is_read = socket.node_open && connection.is_some() && owner == connection;
        self.trace.note(self.step, &("disconnects and returns", index, id));
        // A CONNECT whose close never arrives may be read at any time, and then takes over the session (see MODEL.md).
        let may_take_over = |other: &crate::socket::Socket| {
            other.client == index && other.node_open && !other.client_open && !other.end_arrived
        };
        let is_read = is_read && !self.sockets.all().iter().any(may_take_over);
        if !returns {
            return;
        }
        if let Some(will) = will.filter(|_| is_read) {
            self.history.discarded_wills.insert(will, node);
        }
        if self.sockets.len() < SOCKETS {
            let node = self.random.below(self.nodes.len());
            self.client_connects(index, node);
        }
    }

    /// Advances the CONNECT that is held back on this socket, if any: first waits for the last commands of the session's old connection,
    /// then proposes it. Returns whether it made progress.
    pub(crate) fn continue_connect(&mut self, id: SocketId) -> Result<bool, Finding> {
        let found = self.sockets.get(id).and_then(|socket| Some((index_of(socket.node), socket.serial?)));
        let ticket = Ticket(self.next_number());
        let Some((at, serial)) = found else { return Ok(false) };
        let Some(process) = self.nodes[at].running() else { return Ok(false) };
        let Some(held) = process.connections.get_mut(&serial).and_then(|connection| connection.held()) else {
            return Ok(false);
        };
        match process
            .broker
            .inspect()
            .owner_of(&held.connect.client_id)
            .filter(|owner| held.finished != Some(*owner))
        {
            None => process.propose_held(serial, &mut self.sockets),
            Some(owner) if owner.origin() != process.member.origin() => {
                (held.finished, held.ticket) = (Some(owner), Some(ticket));
                self.tell(at, Input::AwaitTakeoverDrain(ticket, owner)).map(|()| true)
            }
            Some(owner) => {
                let is_read = self.read_to_end(at, owner.serial)?;
                let connection =
                    self.nodes[at].running().and_then(|process| process.connections.get_mut(&serial));
                if let Some(held) = connection.and_then(|connection| connection.held()).filter(|_| is_read) {
                    held.finished = Some(owner);
                }
                Ok(is_read)
            }
        }
    }

    /// Reads all remaining packets of a connection. Returns false if that is unfinished, because the node has too many unapplied commands,
    /// a PUBLISH stays unread, or the connection's commands are still delayed in the outbox.
    fn read_to_end(&mut self, at: usize, serial: u64) -> Result<bool, Finding> {
        if let Some(socket) =
            self.nodes[at].running().and_then(|process| Some(process.connections.get(&serial)?.socket))
        {
            while self.node_reads(socket)? {}
        }
        Ok(self.nodes[at].running().is_none_or(|process| {
            let connection = process.connections.get(&serial);
            connection.is_none_or(|connection| process.has_room() && !connection.leaves_publish_unread())
                && process.outbox.waiting_bytes_of_connection(serial) == 0
        }))
    }

    /// Reads the remaining packets of the connections that other nodes want to take over. Returns the tickets of the requests whose
    /// connection is fully read.
    pub(crate) fn read_for_peers(&mut self, at: usize) -> Result<Vec<Ticket>, Finding> {
        let mut done = Vec::new();
        for (ticket, serial) in
            self.nodes[at].running().map(|process| std::mem::take(&mut process.finishing)).unwrap_or_default()
        {
            match (self.read_to_end(at, serial)?, self.nodes[at].running()) {
                (false, Some(process)) => process.finishing.push((ticket, serial)),
                _ => done.push(ticket),
            }
        }
        Ok(done)
    }

    /// Sends the request of node `at` to the node of `connection`, to propose that connection's remaining commands before a takeover.
    pub(crate) fn ask_peer(&mut self, at: usize, ticket: Ticket, connection: ConnectionId) {
        let there = Ticket(self.next_number());
        if let Some(peer) = &mut self.nodes[index_of(connection.node)].process {
            peer.callers.insert(there, (at, ticket));
            peer.inbox.push(Input::DrainConnection(there, connection));
        } else if let Some(process) = &mut self.nodes[at].process {
            process.inbox.push(Input::PeerAnswered(ticket, PeerAnswer::Failed));
        }
    }

    /// Ends the takeover wait with this ticket: answers the node that asked for it, or lets the local CONNECT continue.
    pub(crate) fn end_wait(&mut self, at: usize, ticket: Ticket, is_complete: bool) {
        let Some(process) = &mut self.nodes[at].process else { return };
        if let Some((caller, ticket)) = process.callers.remove(&ticket) {
            let answer =
                if is_complete { PeerAnswer::Applied(process.applied()) } else { PeerAnswer::Failed };
            self.nodes[caller]
                .process
                .iter_mut()
                .for_each(|caller| caller.inbox.push(Input::PeerAnswered(ticket, answer)));
        } else if let Some(owner) =
            process.connections.values_mut().find_map(|connection| connection.end_wait(ticket))
            && !is_complete
        {
            self.forget_disconnects(owner.node);
        }
    }

    /// Stops expecting that the DISCONNECTs sent to `node` discard their wills, because the node may have lost those packets.
    pub(crate) fn forget_disconnects(&mut self, node: NodeId) {
        self.history.discarded_wills.retain(|_, of| *of != node);
    }
}
