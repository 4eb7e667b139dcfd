//! When a link waits for its target, before it asks whose fault a failure is (`fault.rs`).
//!
//! A target that says "later" is believed. So is one that is *flaky*: other messages have got the same answer, and then succeeded. The batch
//! is then sent again unchanged until the link's patience is spent. That happens once for an outage. A *place* of the target, a topic or a
//! URL, whose messages fail while others succeed is *sick*, and is not waited for.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::time::Duration;

use crate::{Hint, Rejection};

/// The wait for a target that may be flaky: some eight tries, which one bad server of two passes.
const GRACE: Duration = Duration::from_secs(10);

/// A target is flaky after so many recoveries from one answer. A single one may be the end of an outage.
const RECOVERIES: u32 = 2;

/// It is steady again after so many successes in a row.
const STEADY: u32 = 100;

/// What was learnt about the target holds for the link's patience, and at least this long.
const SHORTEST_MEMORY: Duration = Duration::from_secs(600);

/// A place stays sick for this long while no message of its topic succeeds. Some devices report once a day.
const LONGEST_SICKNESS: Duration = Duration::from_hours(48);

/// Most sick places, and most of their topics, at about 50 bytes each. Further ones get all tries.
const MOST_SICK: usize = 65_536;

/// The pause between two tries doubles from the first to the second.
const PAUSES: RangeInclusive<Duration> = Duration::from_millis(50)..=Duration::from_secs(10);

/// What follows a failure.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// Send the batch again after this pause. The text is for the status.
    Wait(Duration, String),
    /// Find out whose fault it is.
    Search,
    /// The same for messages that were waited for: that has been their repetitions.
    SearchNow,
    /// The same without pauses, or a sick place would fill the link.
    SearchQuickly,
}

/// The failures of a target over time. All times count from the start of the runner.
#[derive(Clone, Debug, Default)]
pub(crate) struct Patience {
    /// With zero the link never waits.
    pub(crate) limit: Duration,
    pub(crate) now: Duration,
    /// When the present run of failures began, and its length.
    failing: Option<(Duration, u32)>,
    /// Until when the patience is spent, and the grace.
    spent: Duration,
    grace_spent: Duration,
    /// The last position that has had its wait.
    waited: u64,
    /// Whether a message was at fault since then. If none was, the outage was only long.
    has_blamed: bool,
    /// The batches that have failed since the last recovery, by their first position. The link's window bounds them.
    failed: BTreeMap<u64, FailedBatch>,
    /// For each code: the number of recoveries, and the time of the last.
    recoveries: BTreeMap<u16, (u32, Duration)>,
    successes: u32,
    /// For each place and code: the messages that were at fault, and the time of the last.
    sick: BTreeMap<(u64, u16), (u32, Duration)>,
    /// The topics of those messages, until one of theirs succeeds.
    sick_topics: BTreeSet<u64>,
    /// The number of times that the target has said "later".
    pub(crate) postponements: u64,
}

#[derive(Clone, Debug)]
struct FailedBatch {
    last: u64,
    code: u16,
    /// The topic and the place of its first message.
    topic: u64,
    place: u64,
}

impl Patience {
    fn memory(&self) -> Duration {
        self.limit.max(SHORTEST_MEMORY)
    }

    /// A count, unless it was too old at the time `at`.
    fn recent(&self, count: Option<&(u32, Duration)>, at: Duration) -> u32 {
        count.filter(|(_, last)| at < *last + self.memory()).map_or(0, |(count, _)| *count)
    }

    /// The messages of a place that were at fault with this code.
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

    /// The target has rejected the batch with these positions, and these hashes of topics.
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

    /// The target has taken the batch with these positions.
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

    /// The message at this position is at fault.
    pub(crate) fn blamed(&mut self, position: u64) {
        (self.failing, self.has_blamed) = (None, true);
        let Some(FailedBatch { code, topic, place, .. }) = self.failed.remove(&position) else { return };
        let faults = self.faults(topic, place, code);
        // A place is sick only when the whole patience was in vain.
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

    /// All messages up to this position are done.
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
    fn a_device_that_reports_seldom_is_waited_for_again_only_after_a_success() {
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
