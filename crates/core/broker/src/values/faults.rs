//! Internal inconsistencies, such as a counter that would go below zero or a reference to a missing message.
//!
//! Only a bug can cause them. `apply` continues, the same on every node, and counts the fault. The node reports the counts to its operator
//! and asks for a bug report; tests fail on any fault ([`invariants`](crate::invariants)).
//!
//! Faults are not part of the replicated state: they are in no digest and no row, and `apply` never depends on them.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::fmt;
use core::panic::Location;

use crate::values::collections::lazy_box::LazyBox;

/// The kind of an inconsistency.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum FaultKind {
    /// A message is released more often than it was referred to.
    Message,
    /// A session is missing.
    Session,
    /// A packet identifier towards a client is missing, or used twice.
    Identifier,
    /// A queue lacks an item.
    Queue,
    /// A shared subscription lacks its group or the consumer that was chosen.
    Group,
    /// A session and the tree of subscriptions do not have the same filters.
    Subscription,
    /// An index does not match its content.
    Index,
    /// A connection got more answers than it waited for.
    Answer,
    /// A connection got a packet that is not possible there, or that cannot be written.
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

/// An inconsistency and the place in the source that found it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Fault {
    /// The kind.
    pub kind: FaultKind,
    /// Where the fault was found.
    pub at: &'static Location<'static>,
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} at {}:{}", self.kind.name(), self.at.file(), self.at.line())
    }
}

/// Faults and their counts: at most one entry for each check in the source.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Faults {
    found: LazyBox<BTreeMap<Fault, u64>>,
}

impl Faults {
    /// Counts a fault at the caller's place.
    #[cold]
    #[track_caller]
    pub fn count(&mut self, kind: FaultKind) {
        *self.found.entry(Fault { kind, at: Location::caller() }).or_default() += 1;
    }

    /// Returns `found`, which must be there; counts a fault if it is not.
    #[track_caller]
    pub fn expect<T>(&mut self, found: Option<T>, kind: FaultKind) -> Option<T> {
        if found.is_none() {
            self.count(kind);
        }
        found
    }

    /// Counts a fault unless `holds`.
    #[track_caller]
    pub fn require(&mut self, holds: bool, kind: FaultKind) {
        if !holds {
            self.count(kind);
        }
    }

    /// Subtracts one from a counter. At 0 it stays 0, and that is counted.
    #[track_caller]
    pub fn decrease(&mut self, counter: &mut u32, kind: FaultKind) {
        match counter.checked_sub(1) {
            Some(less) => *counter = less,
            None => self.count(kind),
        }
    }

    /// Whether there are none.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.found.is_empty()
    }

    /// Each with its count.
    pub fn iter(&self) -> impl Iterator<Item = (Fault, u64)> {
        self.found.iter().map(|(fault, count)| (*fault, *count))
    }

    /// Adds the faults of `others`; returns those that are new.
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
        for (place, (fault, count)) in self.iter().enumerate() {
            let separator = if place == 0 { "" } else { ", " };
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
    fn a_counter_stays_at_0_and_that_is_counted() {
        let (mut faults, mut counter) = (Faults::default(), 1);
        faults.decrease(&mut counter, FaultKind::Answer);
        assert!(counter == 0 && faults.is_empty());
        for _ in 0..2 {
            faults.decrease(&mut counter, FaultKind::Answer);
        }
        assert_eq!((counter, faults.of(FaultKind::Answer), faults.of(FaultKind::Packet)), (0, 2, 0));
        let mut all = Faults::default();
        assert_eq!(all.add(&faults).len(), 1, "one place found it");
        assert_eq!(all.add(&faults.take()), []);
        assert!(faults.is_empty() && all.of(FaultKind::Answer) == 4);
        let told = all.to_string();
        assert!(told.starts_with("answer at ") && told.contains("faults.rs:"), "{told}");
    }
}
