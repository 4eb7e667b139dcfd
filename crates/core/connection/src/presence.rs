//! Guards against stale CONNECTs: a CONNECT may take over a session only if its client was certainly still connected after the session's
//! previous CONNECT.
//!
//! A CONNECT that was stuck on a slow node must not take over a session that has long continued elsewhere, and bring an old PUBLISH with
//! it. So it carries a log index that this node had applied while the client was certainly connected ([`Connect::read_at`]). It is rejected
//! if another CONNECT of the client was applied after that index. For an open socket, the index is taken at the last read. For a socket
//! that the client has already closed, it is the last index applied before the client connected.

use alloc::vec::Vec;

use quartet_broker::{Connect, ConnectionCommand, LogIndex, mutant};

use crate::phase::Phase;
use crate::{Connection, DisconnectReason, Output};

/// The maximum number of retries of a CONNECT that another CONNECT has superseded. Two clients with the same id could otherwise supersede
/// each other for ever, and each attempt costs a log entry.
const MAX_RETRIES: u8 = 3;

/// Tracks when a client connected and whether it is still there, to decide whether its CONNECT is stale.
#[derive(Debug, Default)]
pub(crate) struct Presence {
    /// A log index that this node had applied before the client connected.
    arrived_after: LogIndex,
    /// Whether the client closed its socket before CONNACK. The bytes that it had sent are still in the buffer.
    has_left: bool,
    tries: u8,
}

impl Connection {
    /// Records a log index that this node had applied before the client connected.
    pub fn set_applied_index_at_arrival(&mut self, entry: LogIndex) {
        self.presence.arrived_after = entry;
    }

    /// Records that the client has closed its socket before CONNACK. The bytes that it sent earlier are still processed after CONNACK.
    pub fn note_client_left(&mut self) {
        self.presence.has_left = true;
    }

    /// Whether the client closed the connection before its CONNACK. That may have been long ago, so its QoS 0 messages must go through the
    /// log, where the broker decides whether they are stale.
    #[must_use]
    pub fn has_client_left_before_connack(&self) -> bool {
        self.presence.has_left
    }

    /// Returns the log index for a CONNECT's staleness check: `applied` while the socket is open, or the index from before the client
    /// connected if it has left.
    pub(crate) fn index_for_staleness_check(&self, applied: LogIndex) -> LogIndex {
        let has_left = self.presence.has_left && !mutant!(self.config.mutants, PeerCloseIgnored);
        if has_left { self.presence.arrived_after } else { applied }
    }

    /// Withdraws the CONNECT proposal from `outputs` if the client has already closed and sent nothing else, because nobody needs the
    /// CONNACK.
    pub(crate) fn end_if_client_left_after_connect(&mut self, outputs: &mut Vec<Output>) {
        let is_connect =
            |output: &mut Output| matches!(output, Output::Propose(ConnectionCommand::Connect(_)));
        if self.presence.has_left && outputs.pop_if(is_connect).is_some() {
            self.phase = Phase::Deferred;
            self.end(DisconnectReason::PeerClosed, outputs);
        }
    }

    /// Begins a retry of a CONNECT that was superseded: another CONNECT with the same client id, on any node, was applied after this
    /// one was read. The connection then waits as after [`ConnectDeferred`](crate::Input::ConnectDeferred). Returns false if no retry
    /// is allowed.
    ///
    /// A retry must be harmless even if the client is gone. So the client must have sent nothing after CONNECT, and the CONNECT must not
    /// discard a persistent session (`may_propose_connect` checks that).
    pub fn try_begin_connect_retry(&mut self, has_sent_more: bool) -> bool {
        let is_harmless =
            !self.presence.has_left && !has_sent_more || mutant!(self.config.mutants, AlwaysTriedAgain);
        let tries_again =
            matches!(self.phase, Phase::AwaitConnAck) && self.presence.tries < MAX_RETRIES && is_harmless;
        if tries_again {
            self.presence.tries += 1;
            self.phase = Phase::Deferred;
        }
        tries_again
    }

    /// Whether a postponed CONNECT may still be proposed. A retry may not if its Clean Start would discard a persistent session.
    #[must_use]
    pub fn may_propose_connect(&self, connect: &Connect, has_lasting_session: impl FnOnce() -> bool) -> bool {
        let is_retry = self.presence.tries > 0 && !mutant!(self.config.mutants, AlwaysTriedAgain);
        !(is_retry && connect.clean_start && has_lasting_session())
    }

    /// Refreshes `read_at` of a postponed CONNECT. `applied` is the log index at which its socket was last checked.
    pub fn refresh_connect_read_at(&self, connect: &mut Connect, applied: LogIndex) {
        connect.read_at = connect.read_at.max(self.index_for_staleness_check(applied));
    }
}
