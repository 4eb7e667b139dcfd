//! Writes one log line for each new leader.

use crate::formed::{Formed, Leadership};

/// Remembers the term whose leader was logged last. A term has at most one leader.
#[derive(Default)]
pub(super) struct LeaderLog(Option<u64>);

impl LeaderLog {
    pub(super) fn follow(&mut self, formed: &Formed) {
        // Log a leader only after hearing from it. After a restart, Raft names the leader of its stored vote, which may be long gone.
        if self.0 == Some(formed.leadership.borrow().term) || formed.led().is_none() {
            return;
        }
        let Leadership { term, leader, own } = Leadership::of(&formed.raft);
        // A node that joins hears the leader before it learns the names of the members.
        if let Some((_, leader)) = leader.filter(|(_, leader)| !leader.name.is_empty())
            && self.0.replace(term) != Some(term)
        {
            tracing::info!(
                term,
                "{}{} is the leader now",
                leader.name,
                if own { " (this node)" } else { "" }
            );
        }
    }
}
