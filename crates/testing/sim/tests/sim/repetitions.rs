//! Tests that the broker recognises QoS 2 messages that a client resends after PUBREL, and never drops a new message as such a duplicate.
//! `MODEL.md` has the command for longer runs.

use quartet_sim::repetitions::{
    ClientKind, Cuts, IdentifierChoice, RepetitionRule, RepetitionTally, Resends, Restarts, SearchBounds,
    kinds, search, walk,
};

/// The number of random sessions for each kind of client. They take a few seconds in total.
const SEEDS: u64 = 8;

fn tallies(
    rule: RepetitionRule,
    cuts: Cuts,
    seeds: u64,
    wanted: fn(&ClientKind) -> bool,
) -> impl Iterator<Item = (ClientKind, u64, RepetitionTally)> {
    kinds().filter(wanted).flat_map(move |kind| {
        (1..=seeds).map(move |seed| {
            (kind, seed, walk(kind, seed, rule, cuts).unwrap_or_else(|fault| panic!("{fault}")))
        })
    })
}

#[test]
fn qos2_deduplication_recognises_resent_messages_and_drops_no_new_one() {
    let mut sum = RepetitionTally::default();
    for (kind, seed, tally) in tallies(RepetitionRule::Real, Cuts::AnyTime, SEEDS, ClientKind::is_safe) {
        assert_eq!(tally.lost, 0, "{kind:?}, seed {seed}: {tally:?}");
        sum.add(tally);
    }
    assert!(sum.cuts > 10_000 && sum.messages > sum.cuts, "{sum:?}");
    assert!(sum.recognised > 0 && sum.hidden < sum.met_held, "{sum:?}");
    eprintln!("{sum:?}");
}

#[test]
fn all_out_of_order_resends_are_deduplicated_for_a_client_that_never_restarts() {
    let go = |kind: &ClientKind| {
        (kind.choice, kind.resends, kind.restarts)
            == (IdentifierChoice::CountsUp, Resends::PublishInAnyOrder, Restarts::Never)
    };
    for (rule, recognises_all) in [(RepetitionRule::Real, true), (RepetitionRule::OfClusterVersion3, false)] {
        let mut sum = RepetitionTally::default();
        tallies(rule, Cuts::UnderSteadyLoad, 200, go).for_each(|(_, _, tally)| sum.add(tally));
        eprintln!("{rule:?}: {sum:?}");
        assert!(
            sum.repeated > 100 && (sum.recognised == sum.repeated) == recognises_all,
            "{rule:?}: {sum:?}"
        );
    }
}

#[test]
fn alternative_deduplication_rules_drop_new_messages() {
    let rules = [RepetitionRule::WithoutDup, RepetitionRule::OfClusterVersion3, RepetitionRule::InDoubt];
    for rule in rules.into_iter().filter(|rule| rule.is_possible()) {
        let mut tallies = tallies(rule, Cuts::AnyTime, 20, ClientKind::is_safe);
        assert!(tallies.any(|(_, _, tally)| tally.lost > 0), "{rule:?}");
    }
}

/// Explores every interleaving of a short session, with four messages and one lost connection.
#[test]
fn exhaustive_search_finds_no_new_message_dropped_as_a_duplicate() {
    let small =
        |kind: &ClientKind| kind.window == 2 && kind.is_safe() && kind.restarts <= Restarts::KeepsMessages;
    let kinds: Vec<_> = kinds()
        .filter(small)
        .filter(|kind| matches!(kind.resends, Resends::PubRel | Resends::Publish))
        .collect();
    let bounds = SearchBounds { messages: 4, cuts: 1, subscribes: 0 };
    match search(kinds, bounds, RepetitionRule::Real) {
        Ok(searched) => {
            assert!(searched.recognised > 0);
            eprintln!("{bounds:?}: {searched:?}");
        }
        Err(way) => panic!("{}", way.join("\n")),
    }
}

#[test]
fn clients_that_resend_without_dup_fare_as_in_0_6_0() {
    let of_rule = |rule| tallies(rule, Cuts::AnyTime, 2, |kind| kind.resends == Resends::PubRelWithoutDup);
    for (now, before) in of_rule(RepetitionRule::Real).zip(of_rule(RepetitionRule::OfClusterVersion6)) {
        assert_eq!(now, before);
    }
}
