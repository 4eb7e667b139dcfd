//! The replicated state for disaster recovery: the rank of this cluster among its forks, and the lag of standby nodes.
//!
//! A *fork* is a new cluster that starts from the state of another, by a restore, a recovery or the promotion of a standby site. If both
//! clusters run, their *ranks* decide which one continues.

use alloc::collections::BTreeMap;

use crate::stores::cluster::value_dates::ValueDates;
use crate::values::connection_id::NodeId;
use crate::values::digest::{DigestHasher, DigestKind};
use crate::values::timestamp::{LogIndex, Timestamp};

/// The state for disaster recovery. It is empty if the cluster was never restored, recovered or promoted, and no standby lags.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SiteState {
    /// The precedence of this cluster over others that descend from the same state.
    pub standing: Standing,
    /// Decides which retained and delayed messages may be replaced by messages rescued from the old cluster. `None` if this cluster was
    /// never forked (restored, recovered or promoted).
    pub values: Option<ValueDates>,
    /// The standby nodes that lag behind the leader. Each member has at most one entry.
    pub gaps: BTreeMap<NodeId, StandbyGap>,
}

/// The precedence of a cluster among its forks (clusters that descend from the same state). Only `decision` changes, and only once.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Standing {
    /// The date of the fork in milliseconds, raised if needed to exceed the ranks of all ancestors. 0 if the cluster was never forked.
    pub rank: u64,
    /// The rank of the newest ancestor cluster that had decided to stay. This state descends from what clients did there.
    pub inherited: u64,
    /// Whether this cluster may still step down in favour of the cluster that it was forked from.
    pub decision: ForkDecision,
}

/// Whether a promoted cluster continues, or yields (steps down) to a lower-ranked cluster that turns out to be still running.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum ForkDecision {
    /// The cluster continues, and never yields to a lower rank.
    #[default]
    Stays,
    /// The cluster was promoted, but no client or operator has used it yet. So it can still yield without losing anything.
    Undecided,
    /// The cluster has stepped down, and accepts no clients and no changes.
    Yielded,
}

/// How far a standby node lags behind the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct StandbyGap {
    /// The last log entry that the standby has.
    pub reached: LogIndex,
    /// The replicated time of the first entry that the standby lacks.
    pub since: Timestamp,
}

impl Standing {
    /// The rank that this cluster asserts: it replaces every cluster of a lower rank. Unless it has decided to stay, it asserts only its
    /// ancestor's rank.
    #[must_use]
    pub fn claim(self) -> u64 {
        if self.decision == ForkDecision::Stays { self.rank } else { self.inherited }
    }
}

impl ForkDecision {
    /// The number that encodes this value on disk and between nodes.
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
    /// The digest is 0 for the default state, so that older releases get the same digest.
    pub(crate) fn digest(&self) -> u64 {
        if *self == Self::default() {
            return 0;
        }
        let Standing { rank, inherited, decision } = self.standing;
        let mixer =
            DigestHasher::new(DigestKind::Sites).word(rank).word(inherited).word(decision.number().into());
        let mixer = self.values.iter().fold(mixer, |mixer, values| values.mix(mixer));
        self.gaps
            .iter()
            .fold(mixer, |mixer, (node, gap)| mixer.word(node.0).word(gap.reached.0).word(gap.since.0))
            .finish()
    }
}
