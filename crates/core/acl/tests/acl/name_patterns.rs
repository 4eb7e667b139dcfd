//! Tests that a Mosquitto pattern with `%u` or `%c` decides like the same pattern with the user name and client id written out.

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::RngSeed;
use quartet_acl::{AccessList, Action, Subject, Substitution};
use quartet_packet::{Topic, TopicFilter};

const ACCESSES: [&str; 4] = ["read", "write", "readwrite", "deny"];
const PATTERN_LEVELS: [&str; 9] = ["a", "ab", "", "+", "%u", "%c", "a%c", "%u%c", "$%u"];
const NAMES: [&str; 6] = ["a", "b", "a/b", "/", "b/", "$a"];
const TOPIC_LEVELS: [&str; 6] = ["a", "b", "ab", "aa", "", "$a"];
const FILTER_LEVELS: [&str; 7] = ["a", "b", "ab", "", "$a", "+", "+"];

/// Generates topic filters of up to three of these levels, optionally followed by `#`.
fn filter(levels: &'static [&'static str]) -> impl Strategy<Value = String> {
    (vec(select(levels), 0..=3), any::<bool>())
        .prop_map(|(mut levels, multi)| {
            levels.extend(multi.then_some("#"));
            levels.join("/")
        })
        .prop_filter("empty", |text| !text.is_empty())
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 2000, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn pattern_with_placeholders_decides_like_pattern_with_names_written_out(
        patterns in vec((select(&ACCESSES[..]), filter(&PATTERN_LEVELS)), 1..6),
        user in select(&NAMES[..]),
        client_id in select(&NAMES[..]),
        topics in vec(vec(select(&TOPIC_LEVELS[..]), 1..=4), 40),
        filters in vec(filter(&FILTER_LEVELS), 20),
    ) {
        let text: String = patterns.iter().map(|(access, filter)| format!("pattern {access} {filter}\n")).collect();
        let named = AccessList::parse(&text).expect("a list");
        let plain = AccessList::parse(&text.replace("%u", user).replace("%c", client_id)).expect("a list");
        let subject = Subject::new(user, client_id);
        for topic in topics.iter().filter_map(|levels| Topic::try_from(levels.join("/").as_str()).ok()) {
            for action in [Action::Publish, Action::Receive] {
                prop_assert_eq!(named.decide(subject, action, &topic), plain.decide(subject, action, &topic), "{} {}", action, topic);
            }
        }
        for filter in filters.iter().flat_map(|filter| [filter.clone(), format!("$share/g/{filter}")]) {
            let filter = TopicFilter::try_from(filter.as_str()).expect("a filter");
            prop_assert_eq!(named.decide_filter(subject, &filter).allowed, plain.decide_filter(subject, &filter).allowed, "{}", filter);
        }
    }
}

#[test]
fn substitution_of_older_releases_replaces_only_whole_topic_levels() {
    let list = AccessList::parse("pattern write in/%u-x\npattern write whole/%u/x\n").expect("a list");
    let earlier = list.with(Substitution::WholeLevels).expect("it decides otherwise");
    for (user, topic, now, before) in [
        ("ann", "in/ann-x", true, false),
        ("ann", "in/%u-x", false, true),
        ("ann", "whole/ann/x", true, true),
        ("a/b", "whole/a/b/x", true, false),
    ] {
        let (subject, topic) = (Subject::new(user, "c"), Topic::try_from(topic).expect("a topic"));
        let allows = |list: &AccessList| list.decide(subject, Action::Publish, &topic).allowed;
        assert_eq!((allows(&list), allows(&earlier)), (now, before), "{topic}");
    }
    assert!(list.with(Substitution::Text).is_none() && earlier.with(Substitution::Text).is_some());
    for same in ["allow everyone all a/%u\n", "topic a/x%u\npattern a/#\n"] {
        assert!(AccessList::parse(same).expect("a list").with(Substitution::WholeLevels).is_none());
    }
}

/// With the client id substituted for each `%c`, this pattern would expand to two gigabytes.
#[test]
fn pattern_that_expands_beyond_the_maximum_topic_length_matches_nothing() {
    let list = AccessList::parse(&format!("pattern read {}\n", "%c".repeat(32_000))).expect("a list");
    let client_id = "c".repeat(65_535);
    let subject = Subject::new("", &client_id);
    assert!(!list.decide(subject, Action::Receive, &Topic::try_from(&*client_id).expect("a topic")).allowed);
    for filter in ["+", "#", "$share/g/+"] {
        assert!(!list.decide_filter(subject, &TopicFilter::try_from(filter).expect("a filter")).allowed);
    }
}
