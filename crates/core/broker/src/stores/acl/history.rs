//! The ACLs that were in force before, so that an operator can bring one back.

use alloc::sync::Arc;

use crate::values::digest::{DigestHasher, text_digest};
use crate::values::timestamp::{LogIndex, Timestamp};

/// The most lists, and their most bytes. Every node holds them in memory, and writes them with each new list.
const MAXIMUM_LISTS: usize = 32;
const MAXIMUM_BYTES: usize = 4 << 20;

/// A list that was in force.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EarlierAccess {
    /// The ACL's text.
    pub text: Arc<str>,
    /// The entry that loaded the ACL.
    pub loaded_at: LogIndex,
    /// The date at which the ACL was replaced.
    pub until: Timestamp,
    /// The [`text_digest`].
    pub digest: u64,
}

/// The newest first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AccessHistory(pub Arc<[EarlierAccess]>);

impl EarlierAccess {
    /// Computes the digest.
    #[must_use]
    pub fn new(text: Arc<str>, loaded_at: LogIndex, until: Timestamp) -> Self {
        Self { digest: text_digest(&text), text, loaded_at, until }
    }
}

impl AccessHistory {
    pub(crate) fn add(&mut self, newest: EarlierAccess) {
        let mut bytes = 0;
        let fits = |list: &EarlierAccess| {
            bytes += list.text.len();
            bytes <= MAXIMUM_BYTES
        };
        self.0 =
            [newest].into_iter().chain(self.0.iter().cloned()).take(MAXIMUM_LISTS).take_while(fits).collect();
    }

    /// Adds nothing if the history is empty, so that older releases get the same digest.
    pub(crate) fn mix(&self, mixer: DigestHasher) -> DigestHasher {
        self.0
            .iter()
            .fold(mixer, |mixer, list| mixer.word(list.digest).word(list.loaded_at.0).word(list.until.0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_lists_are_forgotten() {
        for (bytes, kept) in [(1, MAXIMUM_LISTS), (1 << 20, 4)] {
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
