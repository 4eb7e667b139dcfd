//! The queue of cluster commands (commands that belong to no connection) that wait to be proposed. They have no sequence number, and their
//! proposer retries until the state shows their effect. So the queue may drop duplicates, and drops its oldest command when it is full.
//!
//! ```text
//!   command                                                        when it is added again
//!   a current value (time, $SYS, settings, a node's report)        the newest replaces the older one, at the end of the queue
//!   the start or end of a boot                                     dropped if it equals the last such command of its node
//!   any other (an ACL, a removal, a digest)                        dropped if the same command is waiting
//! ```

use alloc::collections::VecDeque;

use bytes::{Bytes, BytesMut};
use quartet_broker::{ClusterCommand, NodeId, Origin};
use quartet_codec::command::{decode_cluster_command, encode_cluster_command, is_bulky};

/// The maximum number of cluster commands (commands that belong to no client connection) that wait to be proposed. Beyond it, the oldest is
/// dropped.
pub const CLUSTER_COMMANDS: usize = 1024;

/// Maximum bytes of waiting commands: several ACLs of maximum length.
const MAX_BYTES: usize = 8 << 20;

/// An encoded cluster command that waits to be proposed.
#[derive(Debug)]
pub(crate) struct QueuedCommand {
    subject: Subject,
    command: Bytes,
}

/// What a command is about, for deduplication: a newer command may replace a queued one about the same subject.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Subject {
    Time,
    Date,
    System,
    Settings,
    Counts(Origin),
    Disk(Origin),
    Capacity(Origin),
    Boots(NodeId),
    Digest,
    Other,
}

impl QueuedCommand {
    pub(crate) fn of(command: &ClusterCommand) -> Self {
        let mut bytes = BytesMut::new();
        encode_cluster_command(command, &mut bytes);
        Self::new(bytes.freeze())
    }

    /// Whether the command is periodic, so that even an idle cluster produces it: a `$SYS` update, a node's counters, or the hash of a
    /// node's state.
    pub(crate) fn is_periodic(&self) -> bool {
        matches!(self.subject, Subject::System | Subject::Counts(_) | Subject::Digest)
    }

    /// Classifies an encoded command, so that the queue can detect duplicates and outdated values. A command that this release does not
    /// know is passed on unchanged.
    pub(crate) fn new(command: Bytes) -> Self {
        if is_bulky(&command) {
            return Self { subject: Subject::Other, command };
        }
        let subject = match decode_cluster_command(command.clone()) {
            Ok(ClusterCommand::AdvanceTime(_)) => Subject::Time,
            Ok(ClusterCommand::VoteDigest(_)) => Subject::Digest,
            Ok(ClusterCommand::SetDate(_)) => Subject::Date,
            Ok(ClusterCommand::PublishSystem(_)) => Subject::System,
            Ok(ClusterCommand::Configure(_)) => Subject::Settings,
            Ok(ClusterCommand::ReportNode(report)) => Subject::Counts(report.origin),
            Ok(ClusterCommand::ReportDisk(report)) => Subject::Disk(report.origin),
            Ok(ClusterCommand::ReportRoom(report)) => Subject::Capacity(report.origin),
            Ok(ClusterCommand::NodeUp(up)) => Subject::Boots(up.origin.node),
            Ok(ClusterCommand::NodeDown(down)) => Subject::Boots(down.origin.node),
            Ok(
                ClusterCommand::Upgrade(_)
                | ClusterCommand::LoadAccess(_)
                | ClusterCommand::EndSession(_)
                | ClusterCommand::RemoveRetained(_)
                | ClusterCommand::ChangeLink(_)
                | ClusterCommand::TakeLink(_)
                | ClusterCommand::PublishOnce(_)
                | ClusterCommand::PublishBatch(_)
                | ClusterCommand::PublishSaved(_)
                | ClusterCommand::RetryLetters(_)
                | ClusterCommand::ClearLetters(_)
                | ClusterCommand::NoteSite(_)
                | ClusterCommand::ReportRefusal(_)
                | ClusterCommand::Refill(_)
                | ClusterCommand::History(_)
                | ClusterCommand::PublishDue(_)
                | ClusterCommand::CancelDelayed(_)
                | ClusterCommand::RaiseBudget(_)
                | ClusterCommand::SetQueueRule(_)
                | ClusterCommand::ChangeRegistry(_),
            )
            | Err(_) => Subject::Other,
        };
        Self { subject, command }
    }
}

#[derive(Debug, Default)]
pub(crate) struct ClusterQueue {
    waiting: VecDeque<QueuedCommand>,
    bytes: usize,
}

impl ClusterQueue {
    /// Adds a command, unless it is a duplicate.
    pub(crate) fn push(&mut self, new: QueuedCommand) {
        let same = |old: &&QueuedCommand| old.subject == new.subject;
        match new.subject {
            Subject::Other | Subject::Digest if self.waiting.iter().any(|old| old.command == new.command) => {
                return;
            }
            Subject::Boots(_)
                if self.waiting.iter().rfind(same).is_some_and(|last| last.command == new.command) =>
            {
                return;
            }
            Subject::Other | Subject::Digest | Subject::Boots(_) => {}
            Subject::Time
            | Subject::Date
            | Subject::System
            | Subject::Settings
            | Subject::Counts(_)
            | Subject::Disk(_)
            | Subject::Capacity(_) => {
                if let Some(at) = self.waiting.iter().position(|old| old.subject == new.subject) {
                    self.bytes -= self.waiting.remove(at).map_or(0, |old| old.command.len());
                }
            }
        }
        self.bytes += new.command.len();
        self.waiting.push_back(new);
        while self.waiting.len() > CLUSTER_COMMANDS || (self.bytes > MAX_BYTES && self.waiting.len() > 1) {
            self.pop(|_| true);
        }
    }

    /// Removes and returns the oldest command, if `fits` accepts it.
    pub(crate) fn pop(&mut self, fits: impl FnOnce(&[u8]) -> bool) -> Option<Bytes> {
        let command = self.waiting.pop_front_if(|oldest| fits(&oldest.command))?.command;
        self.bytes -= command.len();
        Some(command)
    }

    pub(crate) fn is_all_periodic(&self) -> bool {
        self.waiting.iter().all(QueuedCommand::is_periodic)
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use std::iter::from_fn;

    use quartet_broker::{
        AdvanceTime, Boot, Configure, LoadAccess, LogIndex, NodeDown, NodeUp, ReportDisk, Settings,
    };

    use super::*;

    fn remaining(commands: &[ClusterCommand]) -> Vec<ClusterCommand> {
        let mut queue = ClusterQueue::default();
        for command in commands {
            queue.push(QueuedCommand::of(command));
        }
        let remaining =
            from_fn(|| queue.pop(|_| true)).map(|bytes| decode_cluster_command(bytes).unwrap()).collect();
        assert_eq!((queue.bytes(), queue.is_empty()), (0, true));
        remaining
    }

    fn acl(text: &str) -> ClusterCommand {
        ClusterCommand::LoadAccess(LoadAccess { text: text.into(), replaces: LogIndex(7), from_file: false })
    }

    fn configure(maximum_sessions: u32) -> ClusterCommand {
        let settings = Settings { maximum_subscriptions: maximum_sessions, ..Settings::default() };
        ClusterCommand::Configure(Configure::new(settings, 4))
    }

    #[test]
    fn duplicate_cluster_command_is_queued_only_once() {
        let (one, other) = (acl("allow everyone all a"), acl("allow everyone all b"));
        assert_eq!(remaining(&[one.clone(), other.clone(), one.clone(), one.clone()]), [one, other]);
        let time = ClusterCommand::AdvanceTime(AdvanceTime);
        assert_eq!(remaining(&[time.clone(), time.clone()]), [time]);
    }

    #[test]
    fn newer_disk_report_or_settings_replace_the_queued_command_and_move_to_the_back() {
        let origin = Origin { node: NodeId(1), boot: Boot(1) };
        let disk = |short| ClusterCommand::ReportDisk(ReportDisk { origin, short });
        let commands = [configure(1), disk(true), acl("a"), disk(false), configure(2), configure(1)];
        assert_eq!(remaining(&commands), [acl("a"), disk(false), configure(1)]);
    }

    #[test]
    fn deduplication_keeps_the_order_of_node_up_and_node_down() {
        let origin = Origin { node: NodeId(1), boot: Boot(1) };
        let (up, down) =
            (ClusterCommand::NodeUp(NodeUp { origin }), ClusterCommand::NodeDown(NodeDown { origin }));
        let commands = [up.clone(), up.clone(), down.clone(), down.clone(), up.clone()];
        assert_eq!(remaining(&commands), [up.clone(), down, up]);
    }

    #[test]
    fn queue_over_its_byte_limit_drops_the_oldest_commands() {
        let acls: Vec<ClusterCommand> =
            (0..20).map(|n| acl(&format!("{n}{}", " ".repeat(1 << 20)))).collect();
        let newest = remaining(&acls);
        assert_eq!((newest.len(), newest.last()), (7, acls.last()));
        let huge = acl(&" ".repeat(2 * MAX_BYTES));
        assert_eq!(remaining(&[acl("a"), huge.clone()]), [huge], "a single command always fits");
    }
}
