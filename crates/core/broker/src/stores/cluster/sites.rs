//! The replicated state for disaster recovery: whether this cluster prevails over other copies of itself, and how far standby nodes lag.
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
    /// Decides which cluster keeps running if a restore or a site failover has left two copies of this cluster alive.
    pub standing: Standing,
    /// Keeps messages that are rescued from the replaced cluster from overwriting newer retained or delayed messages. `None` if this
    /// cluster never went through a restore, a recovery or a failover to a standby site.
    pub values: Option<ValueDates>,
    /// The standby nodes that lag behind the leader. Each member has at most one entry.
    pub gaps: BTreeMap<NodeId, StandbyGap>,
}

/// Decides which cluster keeps running if a restore or a site failover has left several copies of one cluster alive. Only `decision`
/// changes, and only once.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Standing {
    /// The cluster's priority over other copies of itself. It is the date of its restore or site failover in milliseconds, raised if needed
    /// to exceed the ranks of the clusters that it descends from. 0 for an original cluster.
    pub rank: u64,
    /// The priority of the newest ancestor cluster whose takeover was final. This state descends from what clients did there, so this
    /// cluster competes with that priority until its own takeover is final.
    pub inherited: u64,
    /// Whether this cluster's takeover is final, or it may still step down if the cluster that it replaced turns out to be alive.
    pub decision: ForkDecision,
}

/// Whether a standby site that has taken over keeps running, or steps down because the cluster that it replaced is still alive.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum ForkDecision {
    /// The cluster keeps running, even if a cluster that it has replaced comes back.
    #[default]
    Stays,
    /// A standby site has taken over, but no client or operator has used it yet. If the old cluster comes back, this one can still step
    /// down without losing anything.
    Undecided,
    /// The cluster has stepped down, and accepts no clients and no changes.
    Yielded,
}

/// How far a standby node lags behind the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct StandbyGap {
    /// The last log entry that the standby has.
    pub reached: LogIndex,
    /// The timestamp of the first log entry that the standby lacks.
    pub since: Timestamp,
}

impl Standing {
    /// The priority with which this cluster competes against other copies of itself: it replaces every copy with a lower rank. Unless its
    /// own takeover is final, it uses the rank of its ancestor.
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
    /// This value's part of the hash by which replicas compare their states. It is 0 for the default state, to match older releases.
    pub(crate) fn digest(&self) -> u64 {
        let Self { standing, values, gaps } = self;
        if *self == Self::default() {
            return 0;
        }
        let Standing { rank, inherited, decision } = *standing;
        let mixer =
            DigestHasher::new(DigestKind::Sites).word(rank).word(inherited).word(decision.number().into());
        let mixer = values.iter().fold(mixer, |mixer, values| values.add_to_digest(mixer));
        gaps.iter()
            .fold(mixer, |mixer, (node, StandbyGap { reached, since })| {
                mixer.word(node.0).word(reached.0).word(since.0)
            })
            .finish()
    }
}
