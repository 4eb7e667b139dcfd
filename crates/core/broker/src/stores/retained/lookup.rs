//! Finds the retained topics that match a filter, and skips ranges of topics that cannot match.
//!
//! ```text
//!   filter  a/+/x      topics  a/1/w  a/1/x  a/1/y/1 … a/1/y/900000  a/2/x  b
//!                              └────►▲match └──── one skip ─────────►▲match └► done
//! ```
//!
//! A search proceeds in *steps*, and resumes from a *position*: a short byte string that stays valid when messages are set or deleted. Each
//! step examines the first topic at or after the position. That topic either matches, or shows where the next possible match begins. So a
//! search costs a few steps per match, and one or two per distinct level under a `+`. Other topics cost nothing.

use alloc::vec::Vec;
use core::ops::Bound::{Included, Unbounded};

use crate::stores::retained::{RetainedMessage, RetainedMessages, SEPARATOR, last_level_hash};

/// Appending this byte to a topic's key skips the topic and all its subtopics, because it sorts just after the level [`SEPARATOR`].
const AFTER: u8 = SEPARATOR + 1;

/// The position after all topics that begin with `$`. A filter that begins with a wildcard must skip them ([MQTT-4.7.2-1]).
const AFTER_DOLLAR: u8 = b'$' + 1;

/// The maximum number of consecutive topics that one call scans. A new look-up in the map costs about as much as scanning ten topics.
const MAX_SCAN: usize = 128;

/// The result of one step of a search for retained messages.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum LookupStep<'a> {
    /// A topic matches. The search continues at `next`.
    Match {
        /// The message.
        retained: &'a RetainedMessage,
        /// The key in the ordered topic map from which to search for the next match.
        next: Vec<u8>,
    },
    /// No match yet. The search continues at this key of the ordered topic map, because no topic before it can match.
    SkipTo(Vec<u8>),
    /// There are no more matches.
    Done,
}

impl RetainedMessages {
    /// Does one step of a search for retained messages: compares `filter` with the first topic that sorts at or after `from`. An empty
    /// `from` starts the search. `filter` must have no `$share` prefix.
    pub(crate) fn step(&self, filter: &[u8], from: &[u8]) -> LookupStep<'_> {
        if from.is_empty() {
            // Skip straight to the filter's levels before its first wildcard. This needs no look-up in the map.
            let start = literal_prefix(filter);
            if !start.is_empty() {
                return LookupStep::SkipTo(start);
            }
        }
        let mut after = self.by_topic.range::<[u8], _>((Included(from), Unbounded));
        let Some((key, retained)) = after.next() else {
            return LookupStep::Done;
        };
        match compare(filter, key) {
            Compared::Matches => {
                // Continue at the smallest key that sorts after this topic, which is the topic with an empty level appended.
                let mut next = Vec::with_capacity(key.len() + 1);
                next.extend_from_slice(key);
                next.push(SEPARATOR);
                LookupStep::Match { retained, next }
            }
            Compared::SkipTo(to) => LookupStep::SkipTo(to),
            Compared::Done => LookupStep::Done,
        }
    }

    /// Advances a search for retained messages like [`step`](Self::step), but scans past up to [`MAX_SCAN`] topics that do not match. When
    /// a `+` covers many devices with few topics each, scanning is cheaper than one look-up per device.
    pub(crate) fn stride(&self, filter: &[u8], from: &[u8]) -> LookupStep<'_> {
        let from = match self.step(filter, from) {
            LookupStep::SkipTo(to) if !from.is_empty() => to,
            other @ (LookupStep::Match { .. } | LookupStep::SkipTo(_) | LookupStep::Done) => return other,
        };
        let mut last = &from[..];
        for (key, _) in self.by_topic.range::<[u8], _>((Included(last), Unbounded)).take(MAX_SCAN) {
            last = key;
            if may_match(filter, key) {
                break;
            }
        }
        self.step(filter, last)
    }

    /// Advances a search for retained messages. For a filter such as `devices/+/command`, an index limits the scan to topics with the same
    /// last level. A filter that ends in a wildcard falls back to [`stride`](Self::stride).
    pub(crate) fn seek(&self, filter: &[u8], from: &[u8]) -> LookupStep<'_> {
        if matches!(filter.last(), Some(b'+' | b'#')) {
            return self.stride(filter, from);
        }
        let from = match self.step(filter, from) {
            LookupStep::SkipTo(to) if !from.is_empty() => to,
            other @ (LookupStep::Match { .. } | LookupStep::SkipTo(_) | LookupStep::Done) => return other,
        };
        let wanted = last_level_hash(filter, b'/');
        let keys = self.by_last_level.range((wanted, from.into())..).take_while(|(hash, _)| *hash == wanted);
        let found = keys.enumerate().find(|(passed, (_, key))| *passed == MAX_SCAN || may_match(filter, key));
        found.map_or(LookupStep::Done, |(_, (_, key))| self.step(filter, key))
    }
}

/// Returns the filter's levels before its first wildcard, as a key of the topic map. No match can sort before that key.
fn literal_prefix(filter: &[u8]) -> Vec<u8> {
    let mut start = Vec::new();
    for (depth, level) in filter.split(|byte| *byte == b'/').enumerate() {
        if matches!(level, b"+" | b"#") {
            break;
        }
        if depth > 0 {
            start.push(SEPARATOR);
        }
        start.extend_from_slice(level);
    }
    start
}

/// A quick pre-check that is true for every matching key. It may also accept keys that are too short or begin with `$`, which [`compare`]
/// then rejects.
fn may_match(filter: &[u8], key: &[u8]) -> bool {
    let mut key = key.iter().copied().peekable();
    for wanted in filter {
        match wanted {
            b'#' => return true,
            b'+' => while key.next_if(|byte| *byte != SEPARATOR).is_some() {},
            b'/' if key.next().is_none_or(|byte| byte == SEPARATOR) => {}
            b'/' => return false,
            byte if key.next() == Some(*byte) => {}
            _ => return false,
        }
    }
    key.next().is_none()
}

enum Compared {
    Matches,
    SkipTo(Vec<u8>),
    Done,
}

/// Matches a filter against a topic's key, level by level. On a mismatch, returns where the next match could be in the ordered map. That is
/// always after this key, so the search makes progress.
fn compare(filter: &[u8], key: &[u8]) -> Compared {
    let dollar = key.first() == Some(&b'$');
    let mut levels = filter.split(|byte| *byte == b'/').enumerate();
    // `at` is the offset of the key's next level. `last_plus` is the end offset of the level that the latest `+` matched.
    let mut at = 0_usize;
    let mut last_plus: Option<usize> = None;
    let mut ended = false;
    for (depth, wanted) in levels.by_ref() {
        if depth == 0 && dollar && matches!(wanted, b"+" | b"#") {
            return Compared::SkipTo(Vec::from([AFTER_DOLLAR]));
        }
        if wanted == b"#" {
            // `#` matches all remaining levels, or none: `a/#` also matches `a`.
            return Compared::Matches;
        }
        if ended {
            // The topic has fewer levels than the filter, so continue with its subtopics.
            let mut to = Vec::from(key);
            to.push(SEPARATOR);
            if wanted != b"+" {
                to.extend_from_slice(wanted);
            }
            return Compared::SkipTo(to);
        }
        let rest = &key[at..];
        let end = rest.iter().position(|byte| *byte == SEPARATOR).map_or(key.len(), |length| at + length);
        let level = &key[at..end];
        if wanted == b"+" {
            last_plus = Some(end);
        } else if level < wanted {
            let mut to = Vec::from(&key[..at]);
            to.extend_from_slice(wanted);
            return Compared::SkipTo(to);
        } else if level > wanted {
            return skip_subtree(key, last_plus);
        }
        ended = end == key.len();
        at = end + 1;
    }
    if ended { Compared::Matches } else { skip_subtree(key, last_plus) }
}

/// After a mismatch, skips all remaining topics under the level that the last `+` matched. Without a `+` the search is finished.
fn skip_subtree(key: &[u8], last_plus: Option<usize>) -> Compared {
    match last_plus {
        Some(end) => {
            let mut to = Vec::from(&key[..end]);
            to.push(AFTER);
            Compared::SkipTo(to)
        }
        None => Compared::Done,
    }
}

#[cfg(test)]
mod tests {
    use alloc::string::String;

    use proptest::prelude::*;
    use quartet_packet::{QoS, Topic, TopicFilter, matches};

    use super::*;
    use crate::values::message::MessageHandle;
    use crate::values::timestamp::Timestamp;

    fn level(wild: bool) -> impl Strategy<Value = String> {
        // These levels include prefixes of each other, bytes that sort around `/` and `$`, and the empty level.
        let levels = ["", "a", "a!", "ab", "b", "$x", "!", "\u{1}", "~", "+"];
        let choices: usize = if wild { 10 } else { 9 };
        (0..choices).prop_map(move |choice| levels[choice].into())
    }

    prop_compose! {
        fn topic()(levels in prop::collection::vec(level(false), 1..5)) -> String {
            levels.join("/")
        }
    }

    prop_compose! {
        fn filter()(levels in prop::collection::vec(level(true), 1..5), multi: bool) -> String {
            let path = levels.join("/");
            if multi && levels.len() == 1 { "#".into() }
            else if multi { path + "/#" }
            else { path }
        }
    }

    fn retained(handle: u64, expires_at: Option<u64>) -> RetainedMessage {
        let expires_at = expires_at.map(Timestamp);
        let qos = QoS::AtLeastOnce;
        RetainedMessage {
            handle: MessageHandle(handle),
            qos,
            expires_at,
            size: 3,
            number: handle,
            publisher: 0,
            user: 0,
            set_at: None,
        }
    }

    /// Returns the handles that match and the number of steps taken. Asserts that all three search methods find the same messages.
    fn walk(messages: &RetainedMessages, filter: &str) -> (Vec<u64>, usize) {
        let by_steps = walk_by(|from| messages.step(filter.as_bytes(), from));
        assert_eq!(walk_by(|from| messages.stride(filter.as_bytes(), from)).0, by_steps.0);
        assert_eq!(walk_by(|from| messages.seek(filter.as_bytes(), from)).0, by_steps.0);
        by_steps
    }

    #[test]
    fn wildcard_search_over_1000_devices_needs_few_lookups() {
        let mut messages = RetainedMessages::default();
        let topics =
            (0..1000).map(|device| alloc::format!("dev/{device}/state")).chain(["dev/500/to/me".into()]);
        for (handle, topic) in (0..).zip(topics) {
            messages.set(&topic.as_str().try_into().expect("a topic"), retained(handle, None));
        }
        assert!(walk_by(|from| messages.seek(b"dev/+/to/nobody", from)).1 <= 2);
        let (found, strides) = walk_by(|from| messages.stride(b"dev/+/to/me", from));
        assert!(found == [1000] && strides < 12, "{found:?} in {strides}");
    }

    fn walk_by<'a>(step: impl Fn(&[u8]) -> LookupStep<'a>) -> (Vec<u64>, usize) {
        let (mut found, mut steps, mut from) = (Vec::new(), 0, Vec::new());
        loop {
            steps += 1;
            match step(&from) {
                LookupStep::Match { retained, next } => {
                    found.push(retained.handle.0);
                    assert!(next > from, "a walk goes forward");
                    from = next;
                }
                LookupStep::SkipTo(to) => {
                    assert!(to > from, "a walk goes forward");
                    from = to;
                }
                LookupStep::Done => return (found, steps),
            }
        }
    }

    proptest! {
        /// After any sequence of sets and deletes, a search finds the same messages as a plain matcher (MQTT section 4.7), each once.
        #[test]
        fn retained_search_finds_the_same_topics_as_matching_each_topic(
            changes in prop::collection::vec((topic(), 0_u8..4), 1..80),
            filters in prop::collection::vec(filter(), 1..20),
        ) {
            let mut messages = RetainedMessages::default();
            let mut plain = alloc::collections::BTreeMap::new();
            for (handle, (topic, change)) in (1..).zip(changes) {
                let Ok(topic) = Topic::try_from(topic.as_str()) else { continue };
                if change == 0 {
                    prop_assert_eq!(messages.remove(&topic).map(|handle| handle.0), plain.remove(&topic));
                } else {
                    let replaced = messages.set(&topic, retained(handle, (change == 1).then_some(handle)));
                    prop_assert_eq!(replaced.map(|handle| handle.0), plain.insert(topic, handle));
                }
            }
            prop_assert_eq!(messages.len(), plain.len());
            prop_assert_eq!(messages.digest(), messages.recompute_digest());
            prop_assert_eq!((messages.bytes(), messages.system_bytes()), messages.recompute_bytes());
            for filter in filters {
                let Ok(parsed) = TopicFilter::try_from(filter.as_str()) else { continue };
                let (mut found, _) = walk(&messages, &filter);
                found.sort_unstable();
                let expected = plain.iter().filter(|(topic, _)| matches(&parsed, topic));
                let mut expected: Vec<u64> = expected.map(|(_, handle)| *handle).collect();
                expected.sort_unstable();
                prop_assert_eq!(found, expected, "{}", filter);
            }
            while messages.expire(Timestamp(1_000)).is_some() {}
            prop_assert!(messages.first_deadline().is_none());
            for (topic, handle) in messages.iter() {
                prop_assert!(handle.expires_at.is_none(), "{}", topic);
            }
        }
    }

    #[test]
    fn search_skips_subtrees_that_cannot_match() {
        let mut messages = RetainedMessages::default();
        let mut handle = 0;
        let mut set = |topic: &str| {
            handle += 1;
            messages.set(&Topic::try_from(topic).expect("a topic"), retained(handle, None));
        };
        for building in 0..10 {
            for sensor in 0..1000 {
                set(&alloc::format!("{building}/{sensor}/value"));
            }
        }
        set("5/last");
        for (filter, matches, max_steps) in [
            ("5/17/value", 1, 4),
            ("5/+", 1, 2004),
            ("+/17/value", 10, 40),
            ("5/#", 1001, 1004),
            ("+/last", 1, 40),
            ("6/17/#", 1, 4),
            ("nothing/#", 0, 3),
            ("+/nothing/+", 0, 40),
            ("#", 10_001, 10_003),
        ] {
            let (found, steps) = walk(&messages, filter);
            assert_eq!(found.len(), matches, "{filter}");
            assert!(steps <= max_steps, "{filter}: {steps} steps");
        }
    }
}
