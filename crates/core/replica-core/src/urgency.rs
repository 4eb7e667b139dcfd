//! How long a command may wait for others, to share a log entry with them.
//!
//! An entry costs a sync and several wake-ups on every node, far more than a command in it. So it is made only when somebody waits for it.
//! Nobody waits for a subscriber's last acknowledgement while half of its window is free. A takeover, a stop and an operator's question ask
//! for an entry.
//!
//! Group commit (`group_commit.rs`) lets urgent commands pass: those of a publisher that waits for its answers, of a half-full window, of
//! workers, and all that belong to no message.

use core::time::Duration;

/// How long a node holds an [unawaited](Urgency::Unawaited) command at most, before it sends it to the leader.
pub const UNAWAITED_AT_NODE: Duration = Duration::from_millis(10);

/// How long the leader holds an unawaited command at most. With the node's time and a commit, that is below 0.1 s. If the client's node leads
/// and dies meanwhile, the client gets a QoS 1 message or a PUBREL again.
pub(crate) const UNAWAITED_AT_LEADER: Duration = Duration::from_millis(80);

/// Who waits for a command. It only decides when the command is proposed: no answer leaves before its commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Urgency {
    /// Nobody waits, as for a subscriber's last acknowledgement. The command rides with the next entry.
    Unawaited,
    /// A client waits for the answer, but goes on meanwhile. Group commit may delay the command.
    Ordinary,
    /// A client or an operator cannot go on without it.
    Urgent,
}
