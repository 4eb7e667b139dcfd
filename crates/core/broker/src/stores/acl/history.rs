//! Earlier versions of the ACL, kept so that an operator can roll back.

use alloc::sync::Arc;

use crate::values::digest::{DigestHasher, text_digest};
use crate::values::timestamp::{LogIndex, Timestamp};

/// The maximum number of earlier ACLs, and their maximum total size. Every node holds them in memory, and rewrites them with each new
/// ACL.
const MAX_LISTS: usize = 32;
const MAX_BYTES: usize = 4 << 20;

/// An ACL that has been replaced.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EarlierAccess {
    /// The ACL's text.
    pub text: Arc<str>,
    /// The index of the log entry that loaded the ACL.
    pub loaded_at: LogIndex,
    /// The date at which the ACL was replaced.
    pub until: Timestamp,
    /// The [`text_digest`] of `text`.
    pub digest: u64,
}

/// The earlier ACLs, newest first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AccessHistory(pub Arc<[EarlierAccess]>);

impl EarlierAccess {
    /// Creates a history entry, and computes the digest of its text.
    #[must_use]
    pub fn new(text: Arc<str>, loaded_at: LogIndex, until: Timestamp) -> Self {
        Self { digest: text_digest(&text), text, loaded_at, until }
    }
}

impl AccessHistory {
    /// Adds the ACL that was just replaced, and drops the oldest ones that exceed the limits.
    pub(crate) fn add(&mut self, newest: EarlierAccess) {
        let mut bytes = 0;
        let fits = |list: &EarlierAccess| {
            bytes += list.text.len();
            bytes <= MAX_BYTES
        };
        self.0 =
            [newest].into_iter().chain(self.0.iter().cloned()).take(MAX_LISTS).take_while(fits).collect();
    }

    /// Hashes the history. An empty history adds nothing, so that older releases get the same digest.
    pub(crate) fn add_to_digest(&self, mixer: DigestHasher) -> DigestHasher {
        self.0.iter().fold(mixer, |mixer, EarlierAccess { text: _, loaded_at, until, digest }| {
            mixer.word(*digest).word(loaded_at.0).word(until.0)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn history_drops_the_oldest_acls_above_its_count_or_byte_limit() {
        for (bytes, kept) in [(1, MAX_LISTS), (1 << 20, 4)] {
            let (mut history, list) = (
                AccessHistory::default(),
                EarlierAccess::new("#".repeat(bytes).into(), LogIndex(0), Timestamp(0)),
            );
            (1..=40)
                .for_each(|entry| history.add(EarlierAccess { loaded_at: LogIndex(entry), ..list.clone() }));
            assert_eq!((history.0.len(), history.0[0].loaded_at), (kept, LogIndex(40)));
        }
    }
}
