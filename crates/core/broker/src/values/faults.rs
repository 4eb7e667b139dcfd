//! Internal inconsistencies, such as a counter that would go below zero or a reference to a missing message.
//!
//! Only a bug can cause an internal inconsistency, or *fault*. The state machine counts it and continues, in the same way on every node.
//! The node reports the counts to its operator and asks for a bug report. Tests fail on any fault ([`invariants`](crate::invariants)).
//!
//! Faults are not part of the replicated state: they are neither hashed nor stored, and `apply` never depends on them.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::fmt;
use core::panic::Location;

use crate::values::collections::lazy_box::LazyBox;

/// The kind of an inconsistency.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum FaultKind {
    /// A message was released more often than it was referenced.
    Message,
    /// The state refers to a session that does not exist.
    Session,
    /// The packet identifier of an outgoing message is missing, or used twice.
    Identifier,
    /// A queue lacks an item that it should contain.
    Queue,
    /// The state of a shared subscription is missing, or the member that was chosen for a message is.
    Group,
    /// A session and the tree of subscriptions do not have the same filters.
    Subscription,
    /// An index does not match the data that it indexes.
    Index,
    /// A connection got more responses from the state machine than it had commands pending.
    Answer,
    /// A connection was given a packet that is invalid in its current state, or that cannot be encoded.
    Packet,
}

impl FaultKind {
    /// All kinds of fault.
    pub const ALL: [Self; 9] = [
        Self::Message,
        Self::Session,
        Self::Identifier,
        Self::Queue,
        Self::Group,
        Self::Subscription,
        Self::Index,
        Self::Answer,
        Self::Packet,
    ];

    /// The kind's label in the metrics.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Message => "message",
            Self::Session => "session",
            Self::Identifier => "identifier",
            Self::Queue => "queue",
            Self::Group => "group",
            Self::Subscription => "subscription",
            Self::Index => "index",
            Self::Answer => "answer",
            Self::Packet => "packet",
        }
    }
}

/// An internal inconsistency, and the source location that detected it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Fault {
    /// The kind of inconsistency.
    pub kind: FaultKind,
    /// The source location of the check that failed.
    pub at: &'static Location<'static>,
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} at {}:{}", self.kind.name(), self.at.file(), self.at.line())
    }
}

/// Counts the internal inconsistencies that were detected instead of panicking. There is at most one entry for each check in the source.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Faults {
    found: LazyBox<BTreeMap<Fault, u64>>,
}

impl Faults {
    /// Counts a fault at the caller's source location.
    #[cold]
    #[track_caller]
    pub fn count(&mut self, kind: FaultKind) {
        *self.found.entry(Fault { kind, at: Location::caller() }).or_default() += 1;
    }

    /// Returns `found` unchanged, and counts a fault if it is `None`.
    #[track_caller]
    pub fn expect<T>(&mut self, found: Option<T>, kind: FaultKind) -> Option<T> {
        if found.is_none() {
            self.count(kind);
        }
        found
    }

    /// Counts a fault if the condition `holds` is false.
    #[track_caller]
    pub fn require(&mut self, holds: bool, kind: FaultKind) {
        if !holds {
            self.count(kind);
        }
    }

    /// Decrements `counter`. If the counter is already 0, counts a fault instead.
    #[track_caller]
    pub fn decrease(&mut self, counter: &mut u32, kind: FaultKind) {
        match counter.checked_sub(1) {
            Some(less) => *counter = less,
            None => self.count(kind),
        }
    }

    /// Whether no fault has been counted.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.found.is_empty()
    }

    /// Iterates over the faults, each with the number of times it occurred.
    pub fn iter(&self) -> impl Iterator<Item = (Fault, u64)> {
        self.found.iter().map(|(fault, count)| (*fault, *count))
    }

    /// Adds the counts of `others`. Returns the faults that had not been seen before.
    pub fn add(&mut self, others: &Self) -> Vec<Fault> {
        let mut new = Vec::new();
        for (fault, count) in others.iter() {
            let known = self.found.entry(fault).or_default();
            if *known == 0 {
                new.push(fault);
            }
            *known += count;
        }
        new
    }

    /// The number of faults of this kind.
    #[must_use]
    pub fn of(&self, kind: FaultKind) -> u64 {
        self.iter().filter(|(fault, _)| fault.kind == kind).map(|(_, count)| count).sum()
    }

    /// Returns the faults and resets them.
    #[must_use]
    pub fn take(&mut self) -> Self {
        core::mem::take(self)
    }
}

impl fmt::Display for Faults {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, (fault, count)) in self.iter().enumerate() {
            let separator = if index == 0 { "" } else { ", " };
            write!(f, "{separator}{fault} ({count} times)")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use alloc::string::ToString;

    use super::*;

    #[test]
    fn decreasing_a_zero_counter_counts_a_fault_instead_of_underflowing() {
        let (mut faults, mut counter) = (Faults::default(), 1);
        faults.decrease(&mut counter, FaultKind::Answer);
        assert!(counter == 0 && faults.is_empty());
        for _ in 0..2 {
            faults.decrease(&mut counter, FaultKind::Answer);
        }
        assert_eq!((counter, faults.of(FaultKind::Answer), faults.of(FaultKind::Packet)), (0, 2, 0));
        let mut all = Faults::default();
        assert_eq!(all.add(&faults).len(), 1, "both faults have the same source location");
        assert_eq!(all.add(&faults.take()), []);
        assert!(faults.is_empty() && all.of(FaultKind::Answer) == 4);
        let text = all.to_string();
        assert!(text.starts_with("answer at ") && text.contains("faults.rs:"), "{text}");
    }
}
