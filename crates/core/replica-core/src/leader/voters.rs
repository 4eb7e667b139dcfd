//! What a leader concludes from the vitals of the voters: whom the cluster can spare, and whether another node should lead.

use alloc::vec::Vec;
use core::time::Duration;

use quartet_broker::NodeId;

use crate::serving::sickness::{FAR_SLOWER, LATE, Since};
use crate::{Moment, Output, Vitals};

/// A follower cannot reach its leader after a stall of this many beats. That is before it would leave service.
const UNREACHED: u32 = LATE - 2;

/// A new leader has heard all voters that run after so many beats.
const ALL_HEARD: u32 = 2;

/// The beats between two attempts to hand over. Nothing is committed during an attempt.
const AGAIN: u32 = 30;

/// A node of the preferred site gets the leadership when it has been well for so many beats.
const SETTLED: u32 = 5;

/// Whether a voter should lead; the best comes first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum LeadRank {
    /// The node is in the preferred site.
    Preferred,
    /// The node is as good as any.
    #[default]
    Usual,
    /// The node leads only until another has its log.
    Witness,
}

/// Why a leader hands over.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HandOverReason {
    /// The proposals of a majority do not reach it.
    Unreached,
    /// The leader applies the log far later than a follower.
    Slow,
    /// The leader has left service.
    Sick,
    /// Another node has a better [`LeadRank`].
    Outranked,
}

/// The voters during one term.
#[derive(Debug, Default)]
pub(crate) struct Voters {
    all: Vec<(NodeId, Option<Vitals>)>,
    ranks: Vec<(NodeId, LeadRank)>,
    outranked: Since,
    has_heard_all: bool,
    term: Since,
    wish: Since,
    next_attempt: Moment,
}

impl Voters {
    pub(crate) fn follow(&mut self, now: Moment, beat: Duration, all: Vec<(NodeId, Option<Vitals>)>) {
        self.has_heard_all = self.term.follow(true, now) >= Some(beat * ALL_HEARD) || all.len() == 1;
        self.all = all;
    }

    pub(crate) fn set_ranks(&mut self, ranks: Vec<(NodeId, LeadRank)>) {
        self.ranks = ranks;
    }

    fn rank(&self, node: NodeId) -> LeadRank {
        self.ranks.iter().find(|(other, _)| *other == node).map(|(_, rank)| *rank).unwrap_or_default()
    }

    /// Hands over to a voter that is well and has a better rank. A witness does so at once.
    pub(crate) fn give_way(&mut self, now: Moment, beat: Duration, leader: NodeId) -> Option<Output> {
        let well = self.without(leader).filter(|(_, vitals)| {
            vitals.is_fit && !vitals.declines_lead && vitals.lag.max(vitals.stall) < beat
        });
        let better = well
            .map(|(node, vitals)| (self.rank(node), vitals.lag, node))
            .min()
            .filter(|(rank, ..)| *rank < self.rank(leader));
        let wait = if self.rank(leader) == LeadRank::Witness { Duration::ZERO } else { beat * SETTLED };
        // Until all are heard, the vitals may be those of a leader that has died.
        let is_due = self.outranked.follow(better.is_some(), now) >= Some(wait)
            && self.has_heard_all
            && self.next_attempt <= now;
        let (.., to) = better.filter(|_| is_due)?;
        self.next_attempt = now + beat * AGAIN;
        Some(Output::HandOver(to, HandOverReason::Outranked))
    }

    /// Whether a majority is fit without this node; `None` while that is not known.
    pub(crate) fn spare(&self, node: NodeId) -> Option<bool> {
        let is_spared = self.is_majority(self.without(node).filter(|(_, vitals)| vitals.is_fit).count());
        (is_spared || self.has_heard_all).then_some(is_spared)
    }

    pub(crate) fn has_heard_all(&self) -> bool {
        self.has_heard_all
    }

    /// `unapplied` is how long a committed entry has waited at this leader, which has the vitals `own`.
    pub(crate) fn hand_over(
        &mut self,
        now: Moment,
        beat: Duration,
        (leader, own): (NodeId, Vitals),
        unapplied: Duration,
        is_sick: bool,
    ) -> Option<Output> {
        let is_unreached = |vitals: &Vitals| {
            vitals.stall >= (beat * UNREACHED).max(own.lag.max(own.stall).max(vitals.lag) * FAR_SLOWER)
        };
        let best = self
            .without(leader)
            .min_by_key(|(node, vitals)| (!vitals.is_fit, vitals.lag >= beat, self.rank(*node), vitals.lag));
        let wish = best.and_then(|(to, best)| {
            Some(Output::HandOver(
                to,
                match () {
                    () if self.is_majority(
                        self.without(leader).filter(|(_, vitals)| is_unreached(vitals)).count(),
                    ) =>
                    {
                        HandOverReason::Unreached
                    }
                    () if best.is_fit && is_sick => HandOverReason::Sick,
                    () if best.is_fit && unapplied >= (beat * LATE).max(best.lag * FAR_SLOWER) => {
                        HandOverReason::Slow
                    }
                    () => return None,
                },
            ))
        });
        let is_due = self.wish.follow(wish.is_some(), now) >= Some(beat) && self.next_attempt <= now;
        wish.filter(|_| is_due).inspect(|_| self.next_attempt = now + beat * AGAIN)
    }

    fn without(&self, node: NodeId) -> impl Iterator<Item = (NodeId, Vitals)> {
        self.all
            .iter()
            .filter(move |(other, _)| *other != node)
            .filter_map(|(other, vitals)| Some((*other, (*vitals)?)))
    }

    fn is_majority(&self, count: usize) -> bool {
        2 * count > self.all.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BEAT: Duration = Duration::from_secs(1);

    fn fit(lag: u32, stall: u32) -> Option<Vitals> {
        Some(Vitals { lag: BEAT * lag, stall: BEAT * stall, is_fit: true, ..Vitals::default() })
    }

    /// Node 0 leads for ten seconds.
    fn lead(all: &[Option<Vitals>]) -> (Voters, Vec<Output>) {
        let (mut voters, own) = (Voters::default(), all[0].expect("its own"));
        let outputs = Vec::from_iter((0..10).map(|second| Moment(BEAT * second)).filter_map(|now| {
            voters.follow(now, BEAT, (0..).map(NodeId).zip(all.iter().copied()).collect());
            voters.hand_over(now, BEAT, (NodeId(0), own), own.lag, !own.is_fit)
        }));
        (voters, outputs)
    }

    #[test]
    fn a_leader_hands_over_once_if_it_is_the_cause() {
        let to = |node, why| [Output::HandOver(NodeId(node), why)];
        assert_eq!(lead(&[fit(0, 0), fit(0, 3), fit(0, 3)]).1, to(1, HandOverReason::Unreached));
        assert_eq!(lead(&[fit(5, 5), fit(2, 5), fit(0, 5)]).1, to(2, HandOverReason::Slow));
        assert_eq!(lead(&[Some(Vitals::default()), None, fit(0, 0)]).1, to(2, HandOverReason::Sick));
        assert_eq!(lead(&[fit(0, 0), fit(0, 9), fit(0, 0)]).1, [], "one follower is cut off");
        assert_eq!(lead(&[fit(0, 0), fit(0, 9), None]).1, [], "that follower could not win an election");
        assert_eq!(lead(&[fit(5, 5); 3]).1, [], "all are slow");
    }

    #[test]
    fn only_a_minority_is_spared() {
        let (voters, _) = lead(&[fit(0, 0), fit(0, 0), Some(Vitals::default())]);
        assert_eq!([0, 1, 2].map(|node| voters.spare(NodeId(node))), [false, false, true].map(Some));
        assert_eq!(lead(&[fit(0, 0), None, fit(0, 0)]).0.spare(NodeId(2)), Some(false));
    }

    /// The second at which node 1 hands over to node 2.
    fn gives_way_at(own: LeadRank, other: LeadRank, vitals: Vitals) -> Option<u32> {
        let (mut voters, beat) = (Voters::default(), Duration::from_secs(1));
        voters.set_ranks([(NodeId(1), own), (NodeId(2), other)].into());
        (0..60).find(|second| {
            let now = Moment::START + beat * *second;
            voters.follow(now, beat, [(NodeId(1), None), (NodeId(2), Some(vitals))].into());
            voters.give_way(now, beat, NodeId(1)).is_some()
        })
    }

    #[test]
    fn the_leadership_goes_to_a_better_rank_that_is_well() {
        use LeadRank::{Preferred, Usual, Witness};
        let well = Vitals { is_fit: true, ..Vitals::default() };
        assert_eq!(gives_way_at(Witness, Usual, well), Some(ALL_HEARD));
        assert_eq!(gives_way_at(Usual, Preferred, well), Some(SETTLED));
        assert_eq!(gives_way_at(Usual, Usual, well), None);
        for unwell in [
            Vitals::default(),
            Vitals { declines_lead: true, ..well },
            Vitals { lag: Duration::from_secs(2), ..well },
        ] {
            assert_eq!(gives_way_at(Witness, Preferred, unwell), None);
        }
    }
}
