//! The messages between servers (Raft, Figure 2 and §7).

use core::fmt;
use std::sync::Arc;

use crate::raft::{LogEntry, Position, StateImage, Term};

/// One message.
#[derive(Clone)]
pub(crate) struct RaftMessage {
    pub(crate) term: Term,
    pub(crate) body: RaftMessageBody,
}

/// Requests and answers.
#[derive(Clone, Debug)]
pub(crate) enum RaftMessageBody {
    /// RequestVote, with the end of the candidate's log.
    RequestVote { last: Position },
    /// Whether the candidate gets the vote.
    Vote { granted: bool },
    /// Raft's AppendEntries.
    Append { prev: Position, entries: Vec<LogEntry>, commit: u64 },
    /// The follower's log matches the leader's up to here, and is on disk.
    Appended { matched: u64 },
    /// The follower does not have the entry before. Its log ends here or earlier.
    IsRefused { last: u64 },
    /// InstallSnapshot with the leader's whole checkpoint.
    Install { checkpoint: Arc<StateImage> },
}

/// Shows entries and states by their positions only.
impl fmt::Debug for RaftMessage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "T{} ", self.term.0)?;
        match &self.body {
            RaftMessageBody::RequestVote { last } => write!(f, "RequestVote({}.{})", last.term.0, last.index),
            RaftMessageBody::Vote { granted } => write!(f, "Vote({granted})"),
            RaftMessageBody::Append { prev, entries, commit } => {
                let count = entries.len();
                write!(f, "Append({}.{} +{count}, commit {commit})", prev.term.0, prev.index)
            }
            RaftMessageBody::Appended { matched } => write!(f, "Appended({matched})"),
            RaftMessageBody::IsRefused { last } => write!(f, "IsRefused({last})"),
            RaftMessageBody::Install { checkpoint } => {
                write!(f, "Install({}.{})", checkpoint.position.term.0, checkpoint.position.index)
            }
        }
    }
}
