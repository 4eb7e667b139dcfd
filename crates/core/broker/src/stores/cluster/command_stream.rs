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
//! A node must announce each new incarnation with `NodeUp`. Commands from an unknown, ended or older incarnation are ignored. For that
//! purpose, each node's highest incarnation number is kept for ever.

use alloc::collections::BTreeMap;

use crate::mutant;
use crate::values::connection_id::{Boot, CommandNumber, NodeId, Origin};
use crate::values::mutants::Mutants;

/// The result of checking a command's sequence number. The command is applied only on [`Admission::Next`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Admission {
    /// The command is the next one expected from its node, and its number is now used up: apply it.
    Next,
    /// The command was applied before: skip it.
    Repeated,
    /// An earlier command is missing: skip this command and the following ones of its node. The node will resend them.
    Gap,
    /// The command comes from a node incarnation that is unknown, has restarted or was declared down: skip it.
    NotAlive,
}

/// How many commands of a node's newest incarnation have been applied. This keeps a resent proposal from being applied twice.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct CommandStream {
    /// The node's highest known incarnation number, which rises with each restart. It is never forgotten, so late commands are recognised.
    pub boot: Boot,
    /// Whether this incarnation of the node is still up. Once it is declared down, its commands are ignored.
    pub alive: bool,
    /// The sequence number of the last command that was applied from this incarnation of the node; 0 if none was.
    pub cursor: CommandNumber,
    /// Whether this incarnation of the node has reported that its free disk space is below the configured reserve.
    pub short_of_disk: bool,
}

/// The result of a `NodeUp`, the command with which a node announces that it has started or rejoined.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NodeUpOutcome {
    /// The `NodeUp` was late or repeated, and changed nothing.
    Stale,
    /// The node's new incarnation is registered, and its commands are accepted from now on.
    Alive {
        /// The node's previous incarnation, if it had not been declared down yet. Its client connections now count as lost.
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
    /// Checks that a command is the next in its node's sequence, and if so records it as applied. This filters out resent proposals.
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

    /// Applies a `NodeUp`: registers a new incarnation of the node, whose commands are numbered from 1 again.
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

    /// Applies a `NodeDown`: later commands from this incarnation of the node are ignored. Returns true if it was up until now.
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

    /// Records whether a node is short of disk space. A late report from an ended incarnation of the node is ignored.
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

    /// Rejects all future commands of a node that was removed from the cluster. Returns its incarnation number if it was still up.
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

    /// Loads a node's last applied command number from the stored state. Returns false if the node was loaded before.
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
    fn commands_of_a_node_are_accepted_only_once_and_in_sequence() {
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
    fn commands_from_unknown_or_ended_node_incarnations_are_rejected() {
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
    fn node_restart_ends_the_previous_incarnation_and_numbers_commands_from_1() {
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
