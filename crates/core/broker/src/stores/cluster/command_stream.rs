//! The numbered stream of a node's proposals, and the boots that it belongs to.
//!
//! A timeout does not tell whether a proposal was committed: proposing again without a number may duplicate it, not proposing again may
//! lose it. So a node numbers its proposals from 1 in each boot and repeats those that it does not see applied. The cursor decides what
//! counts:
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
//! Commands of an unknown, ended or older boot are ignored: an unknown boot never counts as a new one. The highest boot of each node is
//! kept for ever.

use alloc::collections::BTreeMap;

use crate::mutant;
use crate::values::connection_id::{Boot, CommandNumber, NodeId, Origin};
use crate::values::mutants::Mutants;

/// The cursor's answer for a numbered command. Only [`Admission::Next`] is applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Admission {
    /// The next one: the cursor has moved, apply it.
    Next,
    /// The command was applied before: skip it.
    Repeated,
    /// An earlier command is missing: skip the rest of the segment. Its node will send it again.
    Gap,
    /// The command's boot is unknown or has ended: skip it.
    NotAlive,
}

/// The stream of one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct CommandStream {
    /// The highest known boot. It never goes down and is never forgotten.
    pub boot: Boot,
    /// Whether that boot is alive.
    pub alive: bool,
    /// The last applied number of that boot.
    pub cursor: CommandNumber,
    /// Whether that boot reported that its disk has less free space than the reserve.
    pub short_of_disk: bool,
}

/// The result of a NodeUp.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NodeUpOutcome {
    /// The `NodeUp` was late or repeated, and changed nothing.
    Stale,
    /// The boot is alive now.
    Alive {
        /// The node's previous boot, if it was still alive and this command has ended it.
        ended: Option<Origin>,
    },
}

/// How far the proposals of each node are applied. Each node id that was ever given keeps its entry.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ProposalCursors {
    by_node: BTreeMap<NodeId, CommandStream>,
    /// Derived: whether a live node is short of disk.
    short_of_disk: bool,
}

impl ProposalCursors {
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

    /// Applies a NodeUp: boot and cursor change together.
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
        self.look_at_disks();
        let ended = before
            .filter(|stream| stream.alive && !mutant!(mutants, EarlierBootsKept))
            .map(|stream| Origin { node: origin.node, boot: stream.boot });
        NodeUpOutcome::Alive { ended }
    }

    /// Applies a NodeDown; true if that boot was alive.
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
        self.look_at_disks();
        ended
    }

    /// Applies a live boot's report about its disk.
    pub(crate) fn report_disk(&mut self, origin: Origin, short: bool) {
        if let Some(stream) = self.by_node.get_mut(&origin.node)
            && stream.alive
            && stream.boot == origin.boot
        {
            stream.short_of_disk = short;
        }
        self.look_at_disks();
    }

    /// Whether a live node is short of disk.
    pub(crate) fn short_of_disk(&self) -> bool {
        self.short_of_disk
    }

    fn look_at_disks(&mut self) {
        self.short_of_disk = self.by_node.values().any(|stream| stream.alive && stream.short_of_disk);
    }

    /// Closes a node's stream for ever; returns its boot if it was alive.
    pub(crate) fn remove(&mut self, node: NodeId) -> Option<Boot> {
        let removed = CommandStream {
            boot: Boot::REMOVED,
            alive: false,
            cursor: CommandNumber(0),
            short_of_disk: false,
        };
        let before = self.by_node.insert(node, removed);
        self.look_at_disks();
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

    /// Restores a stream; false if the node has one already.
    pub(crate) fn restore(&mut self, node: NodeId, stream: CommandStream) -> bool {
        let new = self.by_node.insert(node, stream).is_none();
        self.look_at_disks();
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
    fn numbers_are_taken_once_and_in_order() {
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
    fn unknown_ended_and_older_boots_are_not_alive() {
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
    fn a_higher_boot_ends_the_earlier_one_and_starts_at_1() {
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
