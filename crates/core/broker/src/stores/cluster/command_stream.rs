//! Applies each node's proposals exactly once, and in order.
//!
//! After a timeout, a node does not know whether its proposal was committed. Proposing it again may duplicate it, and not doing so may
//! lose it. So a node numbers its proposals from 1 in each *boot* (one run of the node), and resends those that it does not see applied.
//! The *cursor* is the last number applied, and decides which command is accepted next:
//!
//! ```text
//!            NodeUp above the highest boot known: cursor 0
//!   unknown ──────────────────────────────────────────────► alive(boot, cursor)
//!                                                             │        │ number = cursor + 1: Next, cursor moves
//!   ended(boot) ◄── NodeDown of that boot ────────────────────┤        │ number ≤ cursor:     Repeated
//!      │            or NodeUp of a higher one (ends it)       │        │ number > cursor + 1: Gap
//!      │                                                      │
//!      └── NodeUp above it ───────────────────────────────────► alive(higher boot, cursor 0)
//!
//!   any of them ── the node leaves the membership ──► ended(the highest possible boot)
//! ```
//!
//! Commands of an unknown, ended or older boot are ignored: only `NodeUp` starts a boot. The highest boot of each node is kept for ever.

use alloc::collections::BTreeMap;

use crate::mutant;
use crate::values::connection_id::{Boot, CommandNumber, NodeId, Origin};
use crate::values::mutants::Mutants;

/// The result of checking a command's sequence number. The command is applied only on [`Admission::Next`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Admission {
    /// The command has the expected number, and the cursor has advanced: apply it.
    Next,
    /// The command was applied before: skip it.
    Repeated,
    /// An earlier command is missing: skip this command and the following ones of its node. The node will resend them.
    Gap,
    /// The boot (run of a node) that proposed the command is unknown or has ended: skip the command.
    NotAlive,
}

/// The newest boot (run) of one node, and how many of its commands have been applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct CommandStream {
    /// The highest known boot number of the node. It never decreases and is never forgotten.
    pub boot: Boot,
    /// Whether `boot` is still running.
    pub alive: bool,
    /// The number of the last command of `boot` that was applied; 0 if none was.
    pub cursor: CommandNumber,
    /// Whether the node has reported, during `boot`, that its free disk space is below the reserve.
    pub short_of_disk: bool,
}

/// The result of a NodeUp.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NodeUpOutcome {
    /// The `NodeUp` was late or repeated, and changed nothing.
    Stale,
    /// The node's new boot (run) is registered, and its commands are accepted from now on.
    Alive {
        /// The node's previous boot, if it was still alive and this command has ended it.
        ended: Option<Origin>,
    },
}

/// Tracks the last applied proposal of each node. Entries are never deleted, not even for removed nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ProposalCursors {
    by_node: BTreeMap<NodeId, CommandStream>,
    /// Whether any live node is short of disk space. Derived from `by_node`.
    short_of_disk: bool,
}

impl ProposalCursors {
    /// Checks a command's sequence number, and advances the node's cursor if it is the expected one.
    pub(crate) fn admit(&mut self, origin: Origin, number: CommandNumber, mutants: Mutants) -> Admission {
        let Some(stream) =
            self.by_node.get_mut(&origin.node).filter(|stream| stream.alive && stream.boot == origin.boot)
        else {
            let forgotten = mutant!(mutants, BootsForgotten) && !self.by_node.contains_key(&origin.node);
            if mutant!(mutants, BootsIgnored) || forgotten {
                let (boot, alive, cursor) = (origin.boot, true, number);
                self.by_node.insert(origin.node, CommandStream { boot, alive, cursor, short_of_disk: false });
                return Admission::Next;
            }
            return Admission::NotAlive;
        };
        if number <= stream.cursor {
            return mutant!(mutants, RepeatsAccepted, right = Admission::Repeated, wrong = Admission::Next);
        }
        if number.0 - stream.cursor.0 > 1 && !mutant!(mutants, GapsAccepted) {
            return Admission::Gap;
        }
        stream.cursor = number;
        Admission::Next
    }

    /// Applies a `NodeUp`: registers the node's new boot (run), and resets its cursor to 0.
    pub(crate) fn begin(&mut self, origin: Origin, mutants: Mutants) -> NodeUpOutcome {
        let before = self.by_node.get(&origin.node).copied();
        let reopened = |stream: CommandStream| {
            mutant!(mutants, BootsReopened) && stream.boot == origin.boot && !stream.alive
        };
        if before.is_some_and(|stream| stream.boot >= origin.boot && !reopened(stream)) {
            return NodeUpOutcome::Stale;
        }
        let fresh =
            CommandStream { boot: origin.boot, alive: true, cursor: CommandNumber(0), short_of_disk: false };
        self.by_node.insert(origin.node, fresh);
        self.update_short_of_disk();
        let ended = before
            .filter(|stream| stream.alive && !mutant!(mutants, EarlierBootsKept))
            .map(|stream| Origin { node: origin.node, boot: stream.boot });
        NodeUpOutcome::Alive { ended }
    }

    /// Applies a `NodeDown`. Returns true if the boot (run of a node) in `origin` was alive until now.
    pub(crate) fn end(&mut self, origin: Origin, mutants: Mutants) -> bool {
        let ended = match self.by_node.get_mut(&origin.node) {
            Some(stream) if stream.alive && stream.boot == origin.boot => {
                stream.alive = false;
                if mutant!(mutants, BootsForgotten) {
                    self.by_node.remove(&origin.node);
                }
                true
            }
            Some(_) | None => false,
        };
        self.update_short_of_disk();
        ended
    }

    /// Records whether a node is short of disk space. A report from a boot (run) that has ended is ignored.
    pub(crate) fn report_disk(&mut self, origin: Origin, short: bool) {
        if let Some(stream) = self.by_node.get_mut(&origin.node)
            && stream.alive
            && stream.boot == origin.boot
        {
            stream.short_of_disk = short;
        }
        self.update_short_of_disk();
    }

    /// Whether a live node is short of disk.
    pub(crate) fn short_of_disk(&self) -> bool {
        self.short_of_disk
    }

    fn update_short_of_disk(&mut self) {
        self.short_of_disk = self.by_node.values().any(|stream| stream.alive && stream.short_of_disk);
    }

    /// Rejects all future commands of a removed node. Returns the boot (run) that this ends, if the node was alive.
    pub(crate) fn remove(&mut self, node: NodeId) -> Option<Boot> {
        let removed = CommandStream {
            boot: Boot::REMOVED,
            alive: false,
            cursor: CommandNumber(0),
            short_of_disk: false,
        };
        let before = self.by_node.insert(node, removed);
        self.update_short_of_disk();
        before.filter(|stream| stream.alive).map(|stream| stream.boot)
    }

    pub(crate) fn alive(&self, origin: Origin) -> bool {
        self.get(origin.node).is_some_and(|stream| stream.alive && stream.boot == origin.boot)
    }

    pub(crate) fn get(&self, node: NodeId) -> Option<CommandStream> {
        self.by_node.get(&node).copied()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (NodeId, CommandStream)> {
        self.by_node.iter().map(|(node, stream)| (*node, *stream))
    }

    /// Restores a node's cursor from the stored state. Returns false if the node already had one.
    pub(crate) fn restore(&mut self, node: NodeId, stream: CommandStream) -> bool {
        let new = self.by_node.insert(node, stream).is_none();
        self.update_short_of_disk();
        new
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NONE: fn() -> Mutants = Mutants::default;

    fn origin(boot: u64) -> Origin {
        Origin { node: NodeId(1), boot: Boot(boot) }
    }

    #[test]
    fn command_numbers_are_admitted_once_and_in_order() {
        let mut cursors = ProposalCursors::default();
        assert_eq!(cursors.begin(origin(1), NONE()), NodeUpOutcome::Alive { ended: None });
        let mut admit = |number| cursors.admit(origin(1), CommandNumber(number), NONE());
        assert_eq!(admit(0), Admission::Repeated);
        assert_eq!(admit(2), Admission::Gap);
        assert_eq!(admit(1), Admission::Next);
        assert_eq!(admit(1), Admission::Repeated);
        assert_eq!(admit(3), Admission::Gap);
        assert_eq!(admit(2), Admission::Next);
        assert_eq!(admit(u64::MAX), Admission::Gap);
    }

    #[test]
    fn commands_of_unknown_ended_or_older_boots_are_rejected() {
        let mut cursors = ProposalCursors::default();
        let number = CommandNumber(1);
        assert_eq!(cursors.admit(origin(1), number, NONE()), Admission::NotAlive);
        assert!(!cursors.end(origin(1), NONE()), "an unknown boot does not end");
        cursors.begin(origin(5), NONE());
        assert_eq!(cursors.admit(origin(4), number, NONE()), Admission::NotAlive);
        assert_eq!(cursors.admit(origin(6), number, NONE()), Admission::NotAlive);
        assert!(!cursors.end(origin(4), NONE()) && !cursors.end(origin(6), NONE()));
        assert!(cursors.end(origin(5), NONE()) && !cursors.end(origin(5), NONE()), "once");
        assert_eq!(cursors.admit(origin(5), number, NONE()), Admission::NotAlive);
        assert_eq!(cursors.begin(origin(5), NONE()), NodeUpOutcome::Stale, "never reopened");
        assert_eq!(cursors.begin(origin(6), NONE()), NodeUpOutcome::Alive { ended: None });
    }

    #[test]
    fn newer_boot_ends_the_previous_boot_and_restarts_numbering_at_1() {
        let mut cursors = ProposalCursors::default();
        cursors.begin(origin(1), NONE());
        cursors.admit(origin(1), CommandNumber(1), NONE());
        let ended = Some(origin(1));
        assert_eq!(cursors.begin(origin(3), NONE()), NodeUpOutcome::Alive { ended });
        assert_eq!(cursors.begin(origin(2), NONE()), NodeUpOutcome::Stale, "late");
        assert_eq!(cursors.begin(origin(3), NONE()), NodeUpOutcome::Stale, "repeated");
        assert_eq!(cursors.admit(origin(3), CommandNumber(2), NONE()), Admission::Gap);
        assert_eq!(cursors.admit(origin(3), CommandNumber(1), NONE()), Admission::Next);
    }
}
