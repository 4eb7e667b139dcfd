//! Decides how long a link waits for a failing target to recover, before it looks for a bad message (`search.rs`).
//!
//! The link waits if the target reports a temporary error, or is *flaky*: other messages have got the same error and then succeeded. The
//! batch is resent unchanged for up to the link's *patience* (`--patience`), once per outage. A destination at the target (a *place*: a
//! topic or a URL) whose messages fail while others succeed is *sick*, and the link does not wait for it.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::time::Duration;

use quartet_broker::SEARCH_WINDOW;

use crate::{Hint, Rejection};

/// How long a batch is retried if the target is not yet known to be flaky. That gives about eight tries, enough if one of two servers is
/// bad.
const GRACE: Duration = Duration::from_secs(10);

/// A target counts as flaky after it has recovered this many times from the same error code. A single recovery may be the end of an outage.
const RECOVERIES: u32 = 2;

/// A target no longer counts as flaky after this many successes in a row.
const STEADY: u32 = 100;

/// The minimum time for which a target's failures and recoveries are remembered. A longer `--patience` extends it.
const SHORTEST_MEMORY: Duration = Duration::from_secs(600);

/// How long a failing destination (a topic or URL) is remembered while no message of its topic succeeds. Some devices report only once a
/// day.
const LONGEST_SICKNESS: Duration = Duration::from_hours(48);

/// Maximum number of failing destinations, and of their topics, that are remembered, at about 50 bytes each. Messages for further
/// destinations get all the usual tries.
const MOST_SICK: usize = 65_536;

/// The pause between two tries doubles from the start of this range up to its end.
const PAUSES: RangeInclusive<Duration> = Duration::from_millis(50)..=Duration::from_secs(10);

/// What the link does after the target has rejected a batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// Send the batch again after this pause. The text explains the wait in the link's status.
    Wait(Duration, String),
    /// Find out whether a message or the target is at fault.
    Search,
    /// Search for a bad message without first repeating the batch, because the link has already waited and retried.
    SearchNow,
    /// Search for a bad message without the long pauses. Otherwise a destination that keeps failing would fill the link's queue.
    SearchQuickly,
}

/// The failures of a target over time. All times count from the start of the runner.
#[derive(Clone, Debug, Default)]
pub(crate) struct Patience {
    /// The longest wait for a failing target (`--patience`). With zero the link never waits.
    pub(crate) limit: Duration,
    pub(crate) now: Duration,
    /// When the current run of failures began, and the number of tries in it.
    failing: Option<(Duration, u32)>,
    /// After a wait of the full `limit` has run out, no other is granted until this time. `grace_spent` does the same for the short wait
    /// `GRACE`.
    spent: Duration,
    grace_spent: Duration,
    /// The last position of the latest batch whose wait has run out.
    waited: u64,
    /// Whether a message was found at fault since the full wait ran out. If none was, the cause was only a long outage.
    has_blamed: bool,
    /// The batches that have failed since the last recovery, by their first position. At most `SEARCH_WINDOW` are kept.
    failed: BTreeMap<u64, FailedBatch>,
    /// For each error code: how often a batch has succeeded after that error, and when it last did.
    recoveries: BTreeMap<u16, (u32, Duration)>,
    successes: u32,
    /// For each destination hash and error code: how many messages were found at fault, and when the last one was.
    sick: BTreeMap<(u64, u16), (u32, Duration)>,
    /// The topic hashes of the messages counted in `sick`. A topic is removed when one of its messages succeeds.
    sick_topics: BTreeSet<u64>,
    /// How often the target has reported a temporary error.
    pub(crate) postponements: u64,
}

#[derive(Clone, Debug)]
struct FailedBatch {
    last: u64,
    code: u16,
    /// The hash of the topic of the batch's first message. `place` is the hash of that message's destination.
    topic: u64,
    place: u64,
}

impl Patience {
    fn memory(&self) -> Duration {
        self.limit.max(SHORTEST_MEMORY)
    }

    /// Returns the count of a `(count, last update)` pair, or 0 if the update is older than `memory()` at the time `at`.
    fn recent(&self, count: Option<&(u32, Duration)>, at: Duration) -> u32 {
        count.filter(|(_, last)| at < *last + self.memory()).map_or(0, |(count, _)| *count)
    }

    /// How many messages for the destination `place` were recently found at fault with this error code.
    fn faults(&self, topic: u64, place: u64, code: u16) -> u32 {
        let memory = self.memory().max(if self.sick_topics.contains(&topic) {
            LONGEST_SICKNESS
        } else {
            Duration::ZERO
        });
        self.sick
            .get(&(place, code))
            .filter(|(_, last)| self.now < *last + memory)
            .map_or(0, |(count, _)| *count)
    }

    /// Records that the target has rejected a batch, and decides whether to wait or to search for a bad message. `topics` are the hashes of
    /// the batch's topics.
    pub(crate) fn rejected(
        &mut self,
        positions: RangeInclusive<u64>,
        topics: &[u64],
        rejection: &Rejection,
    ) -> Verdict {
        let (&Rejection { hint, code, says_later, .. }, (first, last)) = (rejection, positions.into_inner());
        let Some((code, topic)) =
            code.zip(topics.first().copied()).filter(|_| !self.limit.is_zero() && hint != Hint::Message)
        else {
            return Verdict::Search;
        };
        let place = |topic| rejection.place.unwrap_or(topic);
        if self.failed.len() >= SEARCH_WINDOW.into() {
            self.failed.pop_last();
        }
        self.failed.insert(first, FailedBatch { last, code, topic, place: place(topic) });
        (self.successes, self.postponements) = (0, self.postponements + u64::from(says_later));
        match topics.iter().map(|topic| self.faults(*topic, place(*topic), code)).max() {
            Some(2..) => return Verdict::SearchQuickly,
            Some(1) => return Verdict::SearchNow,
            _ if first <= self.waited && self.now < self.spent => return Verdict::SearchNow,
            Some(0) | None => {}
        }
        let (since, tries) = self.failing.unwrap_or((self.now, 0));
        let is_flaky = self.recent(self.recoveries.get(&code), since) >= RECOVERIES;
        let is_believed = (says_later || is_flaky) && self.now >= self.spent;
        let has_grace =
            first > self.waited && (is_flaky || (hint == Hint::Target && self.now >= self.grace_spent));
        if !is_believed && !has_grace {
            return Verdict::Search;
        }
        self.failing = Some((since, tries + 1));
        let longest = if is_believed { self.limit } else { self.limit.min(GRACE) };
        if self.now >= since + longest {
            (self.waited, self.grace_spent) = (last, self.now + self.memory());
            if is_believed {
                (self.spent, self.has_blamed) = (self.grace_spent, false);
                return Verdict::SearchNow;
            }
            return Verdict::Search;
        }
        // Flaky targets get more tries in the same time.
        let doublings = if is_flaky && !says_later { tries / 2 } else { tries };
        let pause = PAUSES
            .start()
            .saturating_mul(2_u32.saturating_pow(doublings))
            .min(*PAUSES.end())
            .min(since + longest - self.now);
        let why = match (says_later, is_flaky) {
            (true, _) => "the target says \"later\"",
            (false, true) => "the target is flaky",
            (false, false) => "the target may be flaky",
        };
        let asked = if hint.wait().is_zero() { "" } else { ", and as long as its Retry-After asks" };
        let text = format!(
            "{}; {why}, so the messages wait in their order, for up to {}{asked}",
            rejection.answer,
            humantime::format_duration(longest)
        );
        Verdict::Wait(pause.max(hint.wait()), text)
    }

    /// Records that the target has accepted the batch with these positions.
    pub(crate) fn succeeded(&mut self, positions: RangeInclusive<u64>, topics: impl Iterator<Item = u64>) {
        if !self.sick_topics.is_empty() {
            topics.for_each(|topic| _ = self.sick_topics.remove(&topic));
        }
        (self.failing, self.successes) = (None, self.successes.saturating_add(1));
        if let Some(FailedBatch { last, code, place, .. }) = self.failed.remove(positions.start())
            && positions.contains(&last)
        {
            self.failed.clear();
            self.sick.remove(&(place, code));
            self.recoveries.insert(
                code,
                (self.recent(self.recoveries.get(&code), self.now).saturating_add(1), self.now),
            );
        } else if self.successes >= STEADY {
            self.recoveries.clear();
        }
    }

    /// Records that the message at `position`, and not the target, has caused a failure.
    pub(crate) fn blamed(&mut self, position: u64) {
        (self.failing, self.has_blamed) = (None, true);
        let Some(FailedBatch { code, topic, place, .. }) = self.failed.remove(&position) else { return };
        let faults = self.faults(topic, place, code);
        // Mark a destination as failing only after the link has waited for the full `limit` without success.
        if faults == 0 && self.now >= self.spent {
            return;
        }
        if faults == 0 && self.sick.len() >= MOST_SICK {
            let (now, memory) = (self.now, self.memory().max(LONGEST_SICKNESS));
            self.sick.retain(|_, (_, last)| now < *last + memory);
        }
        if self.sick_topics.len() >= MOST_SICK {
            self.sick_topics.pop_first();
        }
        self.sick_topics.insert(topic);
        if faults > 0 || self.sick.len() < MOST_SICK {
            self.sick.insert((place, code), (faults.saturating_add(1), self.now));
        }
    }

    /// Ends the run of failures, because its messages have left the link's queue.
    pub(crate) fn end_run(&mut self) {
        self.failing = None;
    }

    /// Forgets the failed batches up to position `until`, because all those messages are done.
    pub(crate) fn passed(&mut self, until: u64) {
        self.failed.retain(|first, _| *first > until);
        if until >= self.waited && !self.has_blamed {
            (self.spent, self.grace_spent) = Default::default();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn link_does_not_wait_again_for_a_failing_topic_until_one_of_its_messages_succeeds() {
        let mut patience = Patience { limit: Duration::from_mins(15), ..Patience::default() };
        let waits = |patience: &mut Patience, position, minute| {
            patience.now = Duration::from_mins(minute);
            matches!(
                patience.rejected(position..=position, &[7], &Rejection::later("busy")),
                Verdict::Wait(..)
            )
        };
        assert!(waits(&mut patience, 1, 0) && !waits(&mut patience, 1, 15));
        patience.blamed(1);
        assert!(!waits(&mut patience, 2, 600));
        patience.blamed(2);
        patience.succeeded(3..=3, [7].into_iter());
        assert!(waits(&mut patience, 4, 700));
    }
}
