//! When a CONNECT may take over a session: only if its client was surely there after the last one.
//!
//! A CONNECT that is stuck on a slow node must not take over a session that has long continued elsewhere, and bring an old PUBLISH with it.
//! So it carries the index of an entry that was applied here while the client was surely connected ([`Connect::read_at`]), and is refused
//! if another CONNECT of the client was applied after that index. For an open socket this is the index at the last read. For a client that
//! has closed already it is the last entry before it connected.

use alloc::vec::Vec;

use quartet_broker::{Connect, ConnectionCommand, LogIndex, mutant};

use crate::phase::Phase;
use crate::{Connection, DisconnectReason, Output};

/// How often a superseded CONNECT is proposed again. Two clients with the same id supersede each other for ever, and each attempt is a log
/// entry.
const TRIES: u8 = 3;

/// What is known of a client before its CONNACK.
#[derive(Debug, Default)]
pub(crate) struct Presence {
    /// An entry that was applied here before the client connected.
    arrived_after: LogIndex,
    /// The client has closed. What it had sent is in the buffer.
    has_left: bool,
    tries: u8,
}

impl Connection {
    /// Notes an entry that this node had applied before the client connected.
    pub fn set_arrived_after(&mut self, entry: LogIndex) {
        self.presence.arrived_after = entry;
    }

    /// Notes that the client has closed before its CONNACK, behind bytes that are still to be handled. They count after CONNACK.
    pub fn set_left(&mut self) {
        self.presence.has_left = true;
    }

    /// Whether the client closed the connection before its CONNACK. It may have done so long ago, so its QoS 0 messages take the log, which
    /// decides whether they still count.
    #[must_use]
    pub fn has_left(&self) -> bool {
        self.presence.has_left
    }

    /// The index for a CONNECT whose socket was seen after the entry `applied`.
    pub(crate) fn read_at(&self, applied: LogIndex) -> LogIndex {
        let has_left = self.presence.has_left && !mutant!(self.config.mutants, PeerCloseIgnored);
        if has_left { self.presence.arrived_after } else { applied }
    }

    /// Takes back the CONNECT of a client that has closed and sent nothing else: nobody needs an answer.
    pub(crate) fn drop_lone_connect(&mut self, outputs: &mut Vec<Output>) {
        let is_connect =
            |output: &mut Output| matches!(output, Output::Propose(ConnectionCommand::Connect(_)));
        if self.presence.has_left && outputs.pop_if(is_connect).is_some() {
            self.phase = Phase::Deferred;
            self.end(DisconnectReason::PeerClosed, outputs);
        }
    }

    /// Another CONNECT of this client id was applied after this one was read: an earlier one of the same client, or a later one on another
    /// node. Returns whether this one is held back for another try, as after [`ConnectDeferred`](crate::Input::ConnectDeferred).
    ///
    /// That must be harmless even for a client that is gone: nothing was sent behind CONNECT, and it ends no lasting session.
    pub fn tries_connect_again(&mut self, has_sent_more: bool) -> bool {
        let is_harmless =
            !self.presence.has_left && !has_sent_more || mutant!(self.config.mutants, AlwaysTriedAgain);
        let tries_again =
            matches!(self.phase, Phase::AwaitConnAck) && self.presence.tries < TRIES && is_harmless;
        if tries_again {
            self.presence.tries += 1;
            self.phase = Phase::Deferred;
        }
        tries_again
    }

    /// Brings a CONNECT up to date that was held back. The socket was last seen after the entry `applied`. Returns false if it counts as
    /// superseded, and must not be proposed.
    pub fn renew_connect(
        &self,
        connect: &mut Connect,
        applied: LogIndex,
        has_lasting_session: impl FnOnce() -> bool,
    ) -> bool {
        if self.presence.tries > 0
            && connect.clean_start
            && !mutant!(self.config.mutants, AlwaysTriedAgain)
            && has_lasting_session()
        {
            return false;
        }
        connect.read_at = connect.read_at.max(self.read_at(applied));
        true
    }
}
