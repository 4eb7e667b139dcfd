//! What the state knows of its own beginning as a fork, and of standbys that are behind.

use alloc::collections::BTreeMap;

use crate::stores::cluster::value_dates::ValueDates;
use crate::values::connection_id::NodeId;
use crate::values::digest::{DigestHasher, DigestKind};
use crate::values::timestamp::{LogIndex, Timestamp};

/// It is empty in a cluster that was never forked and whose standbys keep up.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SiteState {
    /// How this cluster stands among its relatives.
    pub standing: Standing,
    /// Tells which values a saved message may replace; `None` without a fork.
    pub values: Option<ValueDates>,
    /// The standbys that are behind. Each member has at most one entry.
    pub gaps: BTreeMap<NodeId, StandbyGap>,
}

/// How a cluster stands among those that have the same origin. Only its `resolve` changes, and only once.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Standing {
    /// The date of the fork, or more: it is above the ranks of all that it was forked from. It is 0 without a fork.
    pub rank: u64,
    /// The rank of the newest ancestor that stays. This state has what clients did there.
    pub inherited: u64,
    /// Whether it may still yield.
    pub resolve: Resolve,
}

/// Whether a cluster gives way to one of a lower rank.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Resolve {
    /// It never does.
    #[default]
    Stays,
    /// It is promoted, and nobody has used it.
    Undecided,
    /// It has given way, and accepts no client and no change.
    Yielded,
}

/// What a standby lacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct StandbyGap {
    /// Its last entry.
    pub reached: LogIndex,
    /// The replicated time of the next one.
    pub since: Timestamp,
}

impl Standing {
    /// Each cluster of a lower rank is replaced by this one.
    #[must_use]
    pub fn claim(self) -> u64 {
        if self.resolve == Resolve::Stays { self.rank } else { self.inherited }
    }
}

impl Resolve {
    /// Its number on disk and between nodes.
    #[must_use]
    pub fn number(self) -> u8 {
        match self {
            Self::Stays => 0,
            Self::Undecided => 1,
            Self::Yielded => 2,
        }
    }

    /// The inverse of [`number`](Self::number).
    #[must_use]
    pub fn of_number(number: u8) -> Option<Self> {
        [Self::Stays, Self::Undecided, Self::Yielded].into_iter().find(|one| one.number() == number)
    }
}

impl SiteState {
    /// 0 while it is empty, so that older releases get the same digest.
    pub(crate) fn digest(&self) -> u64 {
        if *self == Self::default() {
            return 0;
        }
        let Standing { rank, inherited, resolve } = self.standing;
        let mixer =
            DigestHasher::new(DigestKind::Sites).word(rank).word(inherited).word(resolve.number().into());
        let mixer = self.values.iter().fold(mixer, |mixer, values| values.mix(mixer));
        self.gaps
            .iter()
            .fold(mixer, |mixer, (node, gap)| mixer.word(node.0).word(gap.reached.0).word(gap.since.0))
            .finish()
    }
}
