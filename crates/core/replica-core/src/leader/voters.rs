//! The leader uses the voters' health data to decide which unhealthy nodes may stop serving clients, and whether to transfer the
//! leadership. Times are in *beats* of one second by default (see `Config::beat`).
//!
//! `Voters` keeps the last `Vitals` of each voter. `can_spare` answers the first question. For the second, `decide_hand_over_by_health`
//! looks for a successor if this leader does badly, and `decide_hand_over_by_rank` if another voter is preferred.

use alloc::vec::Vec;
use core::time::Duration;

use quartet_broker::NodeId;

use crate::serving::sickness::{MAX_DELAY_BEATS, SLOW_FACTOR, Sickness, Since};
use crate::{Moment, Output, Vitals};

/// A follower whose proposals have stalled for this many beats (seconds, by default) is taken to be unable to reach the leader. The value
/// is below [`MAX_DELAY_BEATS`], so that a faulty leader steps down before its followers disconnect their clients.
const UNREACHABLE_BEATS: u32 = MAX_DELAY_BEATS - 2;

/// After this many beats (seconds, by default), a new leader assumes that it has heard from every running voter.
const ALL_HEARD_BEATS: u32 = 2;

/// The beats (seconds, by default) between two attempts to transfer the leadership. Attempts are rare because each blocks commits.
const RETRY_BEATS: u32 = 30;

/// The same for a stuck leader, which commits nothing anyway. Its request to the successor can be lost on the lines that make it stuck.
const STUCK_RETRY_BEATS: u32 = 5;

/// After its entries were last seen on their way, a leader is not stuck for this many beats. The delays that the nodes report need that
/// long to fall.
const SENDING_BEATS: u32 = 2;

/// A node in the preferred site gets the leadership after it has been healthy for this many beats (seconds, by default).
const STABLE_BEATS: u32 = 5;

/// A voter's priority for becoming the leader. The highest priority sorts first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum LeadRank {
    /// The node is in the site where the operator wants the leader to be.
    Preferred,
    /// The node has normal priority: it is neither in the site preferred for the leader, nor a witness (a voter that serves no clients).
    #[default]
    Usual,
    /// The node is a witness, which serves no clients. It leads only until another voter has caught up with its log.
    Witness,
}

/// Why a leader transfers the leadership to another node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HandOverReason {
    /// The proposals of a majority of the voters do not reach the leader.
    Unreachable,
    /// Heartbeats pass, but no majority gets its commands applied. The next leader may lack the last entries, and must not wait for them.
    Stuck,
    /// The leader applies the log far later than a follower.
    Slow,
    /// The leader has stopped serving clients because it is unhealthy.
    Sick,
    /// The leader is short of disk, and stays in service only because it misses a voter. Another leader may reach that voter.
    Full,
    /// Another node has a higher priority for leading ([`LeadRank`]), for example because it is in the preferred site.
    Outranked,
}

/// What a leader knows of its own health.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct LeaderHealth {
    pub(crate) vitals: Vitals,
    /// How long a committed entry has been waiting to be applied.
    pub(crate) unapplied: Duration,
    /// Why the leader has left service.
    pub(crate) sickness: Option<Sickness>,
    /// Whether it is short of disk, in service or not.
    pub(crate) is_full: bool,
}

/// The leader's view of the voters' health, for one term.
#[derive(Debug, Default)]
pub(crate) struct Voters {
    all: Vec<(NodeId, Option<Vitals>)>,
    ranks: Vec<(NodeId, LeadRank)>,
    outranked: Since,
    has_waited_for_all: bool,
    term: Since,
    transfer: Since,
    /// Since when a majority is served, and whether that has ever lasted for longer than a stuck leader can hide.
    served: Since,
    has_served: bool,
    /// Until when this leader counts as slow rather than stuck.
    is_sending_until: Moment,
    next_attempt: Moment,
    /// The successor of the last attempt, which has not taken over.
    asked: Option<NodeId>,
}

impl Voters {
    pub(crate) fn update_vitals(&mut self, now: Moment, beat: Duration, all: Vec<(NodeId, Option<Vitals>)>) {
        self.has_waited_for_all =
            self.term.update(true, now) >= Some(beat * ALL_HEARD_BEATS) || all.len() == 1;
        self.all = all;
    }

    /// Whether a voter is silent, although it has had the time to answer this leader.
    fn has_silent_voter(&self) -> bool {
        self.has_waited_for_all && self.all.iter().any(|(_, vitals)| vitals.is_none())
    }

    pub(crate) fn set_ranks(&mut self, ranks: Vec<(NodeId, LeadRank)>) {
        self.ranks = ranks;
    }

    fn lead_rank_of(&self, node: NodeId) -> LeadRank {
        self.ranks.iter().find(|(other, _)| *other == node).map(|(_, rank)| *rank).unwrap_or_default()
    }

    /// Returns a leadership transfer if a voter with a higher priority ([`LeadRank`]) has been healthy for some time. A leader that is a
    /// witness (a voter that serves no clients) skips that wait.
    pub(crate) fn decide_hand_over_by_rank(
        &mut self,
        now: Moment,
        beat: Duration,
        leader: NodeId,
    ) -> Option<Output> {
        let healthy = self.heard_voters_except(leader).filter(|(_, vitals)| {
            vitals.is_healthy && !vitals.declines_lead && vitals.lag.max(vitals.stall) < beat
        });
        let better = healthy
            .map(|(node, vitals)| (self.lead_rank_of(node), vitals.lag, node))
            .min()
            .filter(|(rank, ..)| *rank < self.lead_rank_of(leader));
        let wait =
            if self.lead_rank_of(leader) == LeadRank::Witness { Duration::ZERO } else { beat * STABLE_BEATS };
        // Wait for fresh reports from all voters, because older health data may come from a previous leader that has since died.
        let is_due = self.outranked.update(better.is_some(), now) >= Some(wait)
            && self.has_waited_for_all
            && self.next_attempt <= now;
        if !is_due {
            return None;
        }
        let (.., to) = better?;
        self.next_attempt = now + beat * RETRY_BEATS;
        Some(Output::HandOver(to, HandOverReason::Outranked))
    }

    /// Whether the healthy voters form a majority without `node`, so that it may stop serving when it is short of disk or memory. `None`
    /// while this leader is too new to know.
    pub(crate) fn can_spare(&self, node: NodeId) -> Option<bool> {
        let is_spared =
            self.is_majority(self.heard_voters_except(node).filter(|(_, vitals)| vitals.is_healthy).count());
        if is_spared || self.has_waited_for_all { Some(is_spared) } else { None }
    }

    pub(crate) fn has_waited_for_voter_reports(&self) -> bool {
        self.has_waited_for_all
    }

    /// Returns a leadership transfer if this leader is unreachable, sick or far slower than a follower.
    pub(crate) fn decide_hand_over_by_health(
        &mut self,
        now: Moment,
        beat: Duration,
        leader: NodeId,
        health: LeaderHealth,
    ) -> Option<Output> {
        let local = health.vitals;
        let serves = self.serves_majority(local, beat * MAX_DELAY_BEATS);
        self.has_served |= self.served.update(serves, now) >= Some(beat * (MAX_DELAY_BEATS + 1));
        let mut transfer = self.successor_if_unfit(beat, leader, health);
        if self.is_sending_large_entries(beat, leader, local) {
            self.is_sending_until = now + beat * SENDING_BEATS;
        }
        if transfer.is_none() && now >= self.is_sending_until {
            transfer = self.successor_if_stuck(beat, leader, local).map(|to| (to, HandOverReason::Stuck));
        }
        let is_due = self.transfer.update(transfer.is_some(), now) >= Some(beat) && self.next_attempt <= now;
        if !is_due {
            return None;
        }
        let (to, reason) = transfer?;
        let pause = if reason == HandOverReason::Stuck { STUCK_RETRY_BEATS } else { RETRY_BEATS };
        self.next_attempt = now + beat * pause;
        self.asked = Some(to);
        Some(Output::HandOver(to, reason))
    }

    /// The best other voter, with the reason why it should take over from this leader. `None` if there is no such reason.
    fn successor_if_unfit(
        &self,
        beat: Duration,
        leader: NodeId,
        health: LeaderHealth,
    ) -> Option<(NodeId, HandOverReason)> {
        let LeaderHealth { vitals: local, unapplied, sickness, is_full } = health;
        let (to, best) = self.heard_voters_except(leader).min_by_key(|(node, vitals)| {
            (
                !vitals.is_healthy,
                vitals.declines_lead,
                vitals.lag >= beat,
                self.lead_rank_of(*node),
                vitals.lag,
            )
        })?;
        let cannot_reach_leader = |vitals: &Vitals| {
            vitals.stall
                >= (beat * UNREACHABLE_BEATS).max(local.lag.max(local.stall).max(vitals.lag) * SLOW_FACTOR)
        };
        if self.is_majority(
            self.heard_voters_except(leader).filter(|(_, vitals)| cannot_reach_leader(vitals)).count(),
        ) {
            return Some((to, HandOverReason::Unreachable));
        }
        if !best.is_healthy {
            return None;
        }
        // This node's delays may have been the fault of the leader before it, which must then not get the leadership back.
        let is_sick = sickness
            .is_some_and(|why| !(best.declines_lead && matches!(why, Sickness::Slow | Sickness::CutOff)));
        if is_sick {
            Some((to, HandOverReason::Sick))
        } else if is_full && self.has_silent_voter() {
            Some((to, HandOverReason::Full))
        } else if unapplied >= (beat * MAX_DELAY_BEATS).max(best.lag * SLOW_FACTOR) {
            Some((to, HandOverReason::Slow))
        } else {
            None
        }
    }

    /// Whether this leader waits for entries whose bytes are arriving at a majority.
    fn is_sending_large_entries(&self, beat: Duration, leader: NodeId, local: Vitals) -> bool {
        let receiving = self.heard_voters_except(leader).filter(|(_, vitals)| vitals.arriving > 0).count();
        local.lag >= beat && self.is_majority(receiving + 1)
    }

    /// A voter that might do better, if this leader serves no majority. That happens when its lines lose only large packets, for example.
    /// A node that has failed as leader gets a second try only from a leader that has done better. So if all lines are bad, the leaders
    /// stop changing.
    fn successor_if_stuck(&self, beat: Duration, leader: NodeId, local: Vitals) -> Option<NodeId> {
        let limit = beat * MAX_DELAY_BEATS;
        let is_stuck = self.health_and_client_delay_per_voter(local).any(|(_, delay)| delay >= limit)
            && !self.serves_majority(local, limit);
        // A leader whose disk hangs can make every follower lag. So lag does not count if a majority may have disks that work. That
        // includes a silent voter, which the next leader may reach.
        let syncs = |vitals: &Vitals| vitals.syncing_for.is_some_and(|time| time < beat / 2);
        let may_sync = self.all.iter().filter(|(_, vitals)| vitals.as_ref().is_none_or(syncs));
        let hangs_alone = local.syncing_for >= Some(limit) && self.is_majority(may_sync.count());
        // A silent voter may be cut off only from this leader, and elect the next. If it is dead, the election is in vain. So only a leader
        // that has served tries that, and does not again after its re-election.
        let voting =
            if self.has_served { self.all.len() - 1 } else { self.heard_voters_except(leader).count() };
        let may_elect = hangs_alone || self.is_majority(voting);
        // The delays that a new leader finds are the fault of the one before it.
        if !is_stuck || !may_elect || !self.has_waited_for_all {
            return None;
        }
        // Such a voter applies what it gets, so its own disk and processor are not the cause.
        let fit = || {
            self.heard_voters_except(leader)
                .filter(|(_, vitals)| vitals.lag < beat || (hangs_alone && syncs(vitals)))
        };
        // A voter in quarantine has no clients, and so shows nothing about the lines. But it is a better choice than one that has failed.
        let is_idle = |vitals: &Vitals| !vitals.is_healthy && vitals.stall < beat;
        if !hangs_alone && fit().all(|(_, vitals)| is_idle(&vitals)) {
            return None;
        }
        fit()
            .filter(|(_, vitals)| self.has_served || !vitals.declines_lead)
            .min_by_key(|(node, vitals)| {
                (vitals.declines_lead, self.asked == Some(*node), is_idle(vitals), self.lead_rank_of(*node))
            })
            .map(|(node, _)| node)
    }

    /// For each voter that is heard: whether it is healthy, and how long its clients wait.
    fn health_and_client_delay_per_voter(&self, local: Vitals) -> impl Iterator<Item = (bool, Duration)> {
        let heard = self.all.iter().filter_map(|(_, vitals)| vitals.as_ref());
        heard.map(move |vitals| (vitals.is_healthy, vitals.lag.max(vitals.stall).max(local.lag)))
    }

    fn serves_majority(&self, local: Vitals, within: Duration) -> bool {
        self.is_majority(
            self.health_and_client_delay_per_voter(local)
                .filter(|(is_healthy, delay)| *is_healthy && *delay < within)
                .count(),
        )
    }

    fn heard_voters_except(&self, node: NodeId) -> impl Iterator<Item = (NodeId, Vitals)> {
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
        Some(Vitals { lag: BEAT * lag, stall: BEAT * stall, is_healthy: true, ..Vitals::default() })
    }

    /// Lets node 0 lead voters with the given health data for ten seconds. Returns its state and the leadership transfers that it
    /// requested.
    fn lead(all: &[Option<Vitals>]) -> (Voters, Vec<Output>) {
        let (mut voters, local) = (Voters::default(), all[0].expect("the leader has vitals"));
        let outputs = Vec::from_iter((0..10).map(|second| Moment(BEAT * second)).filter_map(|now| {
            voters.update_vitals(now, BEAT, (0..).map(NodeId).zip(all.iter().copied()).collect());
            voters.decide_hand_over_by_health(
                now,
                BEAT,
                NodeId(0),
                LeaderHealth {
                    vitals: local,
                    unapplied: local.lag,
                    sickness: (!local.is_healthy).then_some(Sickness::Slow),
                    is_full: false,
                },
            )
        }));
        (voters, outputs)
    }

    #[test]
    fn leader_transfers_leadership_once_and_only_if_it_is_at_fault() {
        let to = |node, why| [Output::HandOver(NodeId(node), why)];
        assert_eq!(lead(&[fit(0, 0), fit(0, 3), fit(0, 3)]).1, to(1, HandOverReason::Unreachable));
        assert_eq!(lead(&[fit(5, 5), fit(2, 5), fit(0, 5)]).1, to(2, HandOverReason::Slow));
        assert_eq!(lead(&[Some(Vitals::default()), None, fit(0, 0)]).1, to(2, HandOverReason::Sick));
        assert_eq!(lead(&[fit(0, 0), fit(0, 9), fit(0, 0)]).1, [], "one follower is cut off");
        assert_eq!(lead(&[fit(0, 0), fit(0, 9), None]).1, [], "that follower could not win an election");
        assert_eq!(lead(&[fit(5, 5); 3]).1, [], "all are slow");
    }

    #[test]
    fn leader_that_serves_no_majority_gives_way_to_a_voter_that_has_not_failed_yet() {
        let successor = |all: [Option<Vitals>; 3]| {
            let before_first_attempt = Voters { asked: None, ..lead(&all).0 };
            before_first_attempt.successor_if_stuck(BEAT, NodeId(0), all[0]?).map(|node| node.0)
        };
        let failed = fit(0, 0).map(|vitals| Vitals { declines_lead: true, ..vitals });
        assert_eq!(successor([fit(5, 0), failed, fit(0, 0)]), Some(2), "its entries reach nobody");
        assert_eq!(
            successor([fit(0, 0), fit(5, 0), fit(0, 5)]),
            Some(2),
            "each follower fails in one direction"
        );
        assert_eq!(successor([fit(5, 0), failed, failed]), None);
        let in_quarantine = Some(Vitals::default());
        assert_eq!(successor([fit(5, 0), failed, in_quarantine]), Some(2));
        assert_eq!(successor([fit(5, 0), in_quarantine, fit(0, 0)]), Some(2));
        assert_eq!(successor([fit(0, 0), in_quarantine, fit(5, 5)]), None, "both followers are slow");
        let syncing =
            |beats: u32| fit(5, 5).map(|vitals| Vitals { syncing_for: Some(BEAT * beats), ..vitals });
        assert_eq!(successor([syncing(5), syncing(0), syncing(0)]), Some(1), "only its own disk hangs");
        assert_eq!(successor([syncing(5), None, syncing(0)]), Some(2), "the other two may reach each other");
        assert_eq!(successor([syncing(5), syncing(0), syncing(5)]), None, "no election could end");
        assert_eq!(successor([syncing(5), syncing(0), fit(5, 5)]), None, "an older release does not say");
        assert_eq!(successor([fit(5, 0), None, fit(0, 0)]), None, "one voter cannot be elected");
        assert_eq!(successor([fit(0, 0), fit(5, 5), fit(0, 0)]), None, "a majority is served");
    }

    #[test]
    fn new_leader_is_not_stuck_by_the_delays_that_it_inherits() {
        let mut voters = Voters::default();
        for (second, lag) in (0..).zip([7, 5, 4, 3]) {
            let (now, local) = (Moment(BEAT * second), fit(lag, 0));
            voters.update_vitals(now, BEAT, (0..).map(NodeId).zip([local, fit(0, 0), fit(0, 0)]).collect());
            let health = LeaderHealth { vitals: local.unwrap_or_default(), ..LeaderHealth::default() };
            assert_eq!(voters.decide_hand_over_by_health(now, BEAT, NodeId(0), health), None);
        }
    }

    #[test]
    fn only_a_leader_that_has_served_gives_way_to_a_voter_that_has_failed() {
        let failed = fit(0, 0).map(|vitals| Vitals { declines_lead: true, ..vitals });
        let gives_way = |stuck_from: u32| !attempts(stuck_from..30, [failed, failed]).is_empty();
        assert_eq!([0, 1, 2].map(gives_way), [false, false, true]);
    }

    /// When and to whom node 0 gives way if its entries reach nobody in the seconds `stuck`.
    fn attempts(stuck: core::ops::Range<u32>, followers: [Option<Vitals>; 2]) -> Vec<(u32, Output)> {
        let mut voters = Voters::default();
        Vec::from_iter((0..stuck.end).filter_map(|second| {
            let (now, local) = (Moment(BEAT * second), fit(second.saturating_sub(stuck.start), 0));
            voters.update_vitals(
                now,
                BEAT,
                (0..).map(NodeId).zip([local].into_iter().chain(followers)).collect(),
            );
            let health = LeaderHealth { vitals: local?, ..LeaderHealth::default() };
            Some((second, voters.decide_hand_over_by_health(now, BEAT, NodeId(0), health)?))
        }))
    }

    #[test]
    fn stuck_leader_soon_asks_again_and_counts_on_a_silent_voter() {
        let to = |node| Output::HandOver(NodeId(node), HandOverReason::Stuck);
        assert_eq!(attempts(10..25, [fit(0, 0), fit(0, 0)]), [(15, to(1)), (20, to(2))]);
        assert_eq!(attempts(10..25, [None, fit(0, 0)]), [(15, to(2)), (20, to(2))]);
    }

    #[test]
    fn leader_is_not_stuck_while_its_entries_arrive_at_a_majority() {
        let receiving = fit(0, 0).map(|vitals| Vitals { arriving: 1, ..vitals });
        assert_eq!(attempts(10..60, [receiving, fit(0, 0)]), []);
        assert_ne!(
            lead(&[fit(0, 0), fit(5, 0), receiving.map(|vitals| Vitals { stall: BEAT * 5, ..vitals })]).1,
            []
        );
    }

    #[test]
    fn node_is_dispensable_only_if_the_other_healthy_voters_form_a_majority() {
        let (voters, _) = lead(&[fit(0, 0), fit(0, 0), Some(Vitals::default())]);
        assert_eq!([0, 1, 2].map(|node| voters.can_spare(NodeId(node))), [false, false, true].map(Some));
        assert_eq!(lead(&[fit(0, 0), None, fit(0, 0)]).0.can_spare(NodeId(2)), Some(false));
    }

    /// Returns the second at which node 1 transfers the leadership to node 2, or `None` if it does not within a minute.
    fn hands_over_at(local: LeadRank, other: LeadRank, vitals: Vitals) -> Option<u32> {
        let (mut voters, beat) = (Voters::default(), Duration::from_secs(1));
        voters.set_ranks([(NodeId(1), local), (NodeId(2), other)].into());
        (0..60).find(|second| {
            let now = Moment::START + beat * *second;
            voters.update_vitals(now, beat, [(NodeId(1), None), (NodeId(2), Some(vitals))].into());
            voters.decide_hand_over_by_rank(now, beat, NodeId(1)).is_some()
        })
    }

    #[test]
    fn leadership_moves_to_a_higher_priority_voter_only_if_that_voter_is_healthy() {
        use LeadRank::{Preferred, Usual, Witness};
        let healthy = Vitals { is_healthy: true, ..Vitals::default() };
        assert_eq!(hands_over_at(Witness, Usual, healthy), Some(ALL_HEARD_BEATS));
        assert_eq!(hands_over_at(Usual, Preferred, healthy), Some(STABLE_BEATS));
        assert_eq!(hands_over_at(Usual, Usual, healthy), None);
        for unhealthy in [
            Vitals::default(),
            Vitals { declines_lead: true, ..healthy },
            Vitals { lag: Duration::from_secs(2), ..healthy },
        ] {
            assert_eq!(hands_over_at(Witness, Preferred, unhealthy), None);
        }
    }
}
