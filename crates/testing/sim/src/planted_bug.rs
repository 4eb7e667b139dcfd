//! Bugs that are planted on purpose. Each disables one safeguard, and a checker must detect the result.
//!
//! A simulation that reports no violation is meaningful only because it does find these planted bugs.

use core::fmt::{self, Display};

use quartet_broker::{HAS_MUTANTS, Mutant};

/// A deliberate bug that disables one safeguard, to test that the checkers notice.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PlantedBug {
    /// A bug in the production code. It needs the feature `mutants`.
    Shipped(Mutant),
    /// A bug in the simulated disk. It shows that the checkers would notice such a disk, and says nothing about the production code.
    StandIn(StandInBug),
}

/// A deliberate bug in the simulated disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StandInBug {
    /// The log reports an entry as synced before it is.
    AckBeforeFsync,
    /// A checkpoint is written in two pieces.
    CheckpointNotAtomic,
    /// A machine that lost its disk starts empty under its old id.
    EmptyUnderOldId,
}

/// The bugs of the simulated disk, each with the number of the invariant in crates/INVARIANTS.md that it breaks.
const STAND_IN: [(StandInBug, u8); 3] = [
    (StandInBug::AckBeforeFsync, 1),
    (StandInBug::CheckpointNotAtomic, 17),
    (StandInBug::EmptyUnderOldId, 17),
];

/// The mutants that the cluster simulation does not plant. The first two need the special clients of [`repetitions`](crate::repetitions),
/// and `AlikeContents` is a test aid rather than a bug.
const NOT_PLANTED: [Mutant; 3] = [Mutant::RepeatsByDoubt, Mutant::FreeWithoutOrder, Mutant::AlikeContents];

/// The numbers of the invariants about standby sites and falling back to an older state. The modules `sites` and `fork` simulate those
/// separately.
const OF_SITES: [u8; 2] = [34, 35];

impl PlantedBug {
    /// All bugs that this build can plant.
    pub fn all() -> impl Iterator<Item = Self> {
        Self::listed().map(|(bug, ..)| bug)
    }

    fn listed() -> impl Iterator<Item = (Self, &'static str, u8)> {
        let shipped = Mutant::ALL.iter().filter(|(mutant, _, invariant)| {
            HAS_MUTANTS
                && !OF_SITES.contains(invariant)
                && !Mutant::OF_REFERENCE_MODEL.contains(invariant)
                && !NOT_PLANTED.contains(mutant)
        });
        let shipped = shipped.map(|&(mutant, home, invariant)| (Self::Shipped(mutant), home, invariant));
        shipped.chain(STAND_IN.map(|(bug, invariant)| (Self::StandIn(bug), "stand-in for a disk", invariant)))
    }

    /// The crate that the bug is planted in, and the number of the invariant in crates/INVARIANTS.md that it breaks.
    #[must_use]
    pub fn place(self) -> (&'static str, u8) {
        Self::listed()
            .find(|(bug, ..)| *bug == self)
            .map_or(("", 0), |(_, home, invariant)| (home, invariant))
    }

    /// Whether the bug can only show in a run with openraft and simulated disks.
    #[must_use]
    pub fn under_the_log(self) -> bool {
        matches!(self, Self::StandIn(_) | Self::Shipped(Mutant::PurgeBeforeCheckpoint))
    }

    pub(crate) fn needs_link(self) -> bool {
        self.place().0 == "link" || self == Self::Shipped(Mutant::DeadLetterUnmarked)
    }

    pub(crate) fn needs_withdrawals(self) -> bool {
        self.place().1 == 23
    }

    pub(crate) fn needs_programs(self) -> bool {
        self.place().1 == 36
    }

    pub(crate) fn needs_limits(self) -> bool {
        self.place().1 == 39 || self == Self::Shipped(Mutant::DeferredOvertaken)
    }

    pub(crate) fn needs_broadcasts(self) -> bool {
        matches!(self, Self::Shipped(Mutant::StepsUncounted | Mutant::TurnOvertaken))
    }

    pub(crate) fn needs_collectors(self) -> bool {
        (24..=26).contains(&self.place().1)
    }

    pub(crate) fn is_in_broker(self) -> bool {
        self.place().0 == "broker"
    }

    pub(crate) fn shipped(self) -> Option<Mutant> {
        if let Self::Shipped(mutant) = self { Some(mutant) } else { None }
    }

    pub(crate) fn stand_in(self) -> Option<StandInBug> {
        if let Self::StandIn(bug) = self { Some(bug) } else { None }
    }
}

impl Display for PlantedBug {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Shipped(mutant) => write!(formatter, "{mutant:?}"),
            Self::StandIn(bug) => write!(formatter, "{bug:?}"),
        }
    }
}
