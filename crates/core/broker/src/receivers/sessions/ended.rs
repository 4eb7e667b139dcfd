//! Remembers the log index of the last CONNECT of clients whose session has ended. An older CONNECT that a slow node
//! has delayed can then be rejected.
//!
//! The table is bounded. The clients that connected longest ago are forgotten first. The *horizon* is the highest log index that was
//! forgotten. A CONNECT of an unknown client is accepted only if its node read it at or after the horizon.

use alloc::collections::{BTreeMap, BTreeSet};
use core::mem;

use quartet_packet::Utf8String;

use crate::values::digest::{DigestHasher, DigestKind, length};
use crate::values::faults::{FaultKind, Faults};
use crate::values::timestamp::LogIndex;

/// The log index of the last CONNECT of each client whose session has ended.
#[derive(Clone, Debug, Default)]
pub(crate) struct EndedSessions {
    last_connect: BTreeMap<Utf8String, LogIndex>,
    by_index: BTreeSet<(LogIndex, Utf8String)>,
    horizon: LogIndex,
    digest: u64,
    /// The clients that changed since the last checkpoint, with their new value. `None` means that the client was removed.
    changed: BTreeMap<Utf8String, Option<LogIndex>>,
    pub(crate) faults: Faults,
}

/// Equality ignores which changes still have to be written to a checkpoint.
impl PartialEq for EndedSessions {
    fn eq(&self, other: &Self) -> bool {
        let Self { last_connect, by_index: _, horizon, digest: _, changed: _, faults: _ } = self;
        *last_connect == other.last_connect && *horizon == other.horizon
    }
}

impl Eq for EndedSessions {}

impl EndedSessions {
    pub(crate) fn with_horizon(horizon: LogIndex) -> Self {
        Self { horizon, ..Self::default() }
    }

    /// Whether a delayed CONNECT must be rejected, because the client may have connected again after log index
    /// `read_at`. Only for clients without a session.
    pub(crate) fn supersedes(&self, client_id: &[u8], read_at: LogIndex) -> bool {
        match self.last_connect.get(client_id) {
            Some(last_connect) => *last_connect > read_at,
            None => read_at < self.horizon,
        }
    }

    /// Remembers the last CONNECT of a client whose session has ended.
    pub(crate) fn remember(&mut self, client_id: Utf8String, last_connect: LogIndex) {
        self.remove(client_id.as_bytes());
        self.digest ^= digest_part(&client_id, last_connect);
        self.by_index.insert((last_connect, client_id.clone()));
        self.changed.insert(client_id.clone(), Some(last_connect));
        self.last_connect.insert(client_id, last_connect);
    }

    /// Restores a client from its row.
    pub(crate) fn restore(&mut self, client_id: Utf8String, last_connect: LogIndex) {
        self.remember(client_id, last_connect);
        self.changed.clear();
    }

    /// Number of clients with unwritten changes.
    pub(crate) fn changed(&self) -> usize {
        self.changed.len()
    }

    /// Returns the changes since the last checkpoint, and treats them as written from now on.
    pub(crate) fn take_changed(&mut self) -> BTreeMap<Utf8String, Option<LogIndex>> {
        mem::take(&mut self.changed)
    }

    /// Forgets a client. This is safe when the client has a new session, because a session records its last CONNECT itself.
    pub(crate) fn remove(&mut self, client_id: &[u8]) {
        if let Some((client_id, last_connect)) = self.last_connect.remove_entry(client_id) {
            self.digest ^= digest_part(&client_id, last_connect);
            self.changed.insert(client_id.clone(), None);
            let indexed = self.by_index.remove(&(last_connect, client_id));
            self.faults.require(indexed, FaultKind::Index);
        }
    }

    /// Forgets the client that connected longest ago, if more than `max` are remembered. Returns whether a client was forgotten.
    pub(crate) fn forget_beyond(&mut self, max: u32) -> bool {
        if length(self.last_connect.len()) <= u64::from(max) {
            return false;
        }
        if let Some((last_connect, client_id)) =
            self.faults.expect(self.by_index.pop_first(), FaultKind::Index)
        {
            self.horizon = self.horizon.max(last_connect);
            self.digest ^= digest_part(&client_id, last_connect);
            self.faults.expect(self.last_connect.remove(&client_id), FaultKind::Index);
            self.changed.insert(client_id, None);
        }
        true
    }

    pub(crate) fn len(&self) -> usize {
        self.last_connect.len()
    }

    pub(crate) fn horizon(&self) -> LogIndex {
        self.horizon
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&Utf8String, LogIndex)> {
        self.last_connect.iter().map(|(client_id, last_connect)| (client_id, *last_connect))
    }

    /// Whether `by_index` is consistent with `last_connect`.
    pub(crate) fn is_indexed(&self) -> bool {
        let indexed =
            |(client_id, at): (&Utf8String, LogIndex)| self.by_index.contains(&(at, client_id.clone()));
        self.by_index.len() == self.last_connect.len() && self.iter().all(indexed)
    }

    pub(crate) fn digest(&self) -> u64 {
        self.digest
    }

    pub(crate) fn recompute_digest(&self) -> u64 {
        let elements = self.iter();
        elements.fold(0, |digest, (client_id, last_connect)| digest ^ digest_part(client_id, last_connect))
    }
}

fn digest_part(client_id: &Utf8String, last_connect: LogIndex) -> u64 {
    DigestHasher::new(DigestKind::EndedSession).bytes(client_id.as_bytes()).word(last_connect.0).finish()
}
