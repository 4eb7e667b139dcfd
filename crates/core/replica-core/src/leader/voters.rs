//! What a leader concludes from the vitals of the voters: whom the cluster can spare, and whether another node should lead.

use alloc::vec::Vec;
use core::time::Duration;

use quartet_broker::NodeId;

use crate::serving::sickness::{FAR_SLOWER, LATE, Since};
use crate::{Moment, Output, Vitals};

/// A follower cannot reach its leader after a stall of so many beats. That is before it would leave service.
const UNREACHED: u32 = LATE - 2;

/// A new leader has heard all voters that run after so many beats.
const ALL_HEARD: u32 = 2;

/// The beats between two attempts to hand over. Nothing is committed during an attempt.
const AGAIN: u32 = 30;

/// Why a leader hands over.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HandOverReason {
    /// The proposals of a majority do not reach it.
    Unreached,
    /// It applies the log far later than a follower.
    Slow,
    /// It has left service.
    Sick,
}

/// The voters during one term.
#[derive(Debug, Default)]
pub(crate) struct Voters {
    all: Vec<(NodeId, Option<Vitals>)>,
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
        let best = self.without(leader).min_by_key(|(_, vitals)| (!vitals.is_fit, vitals.lag));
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
}
