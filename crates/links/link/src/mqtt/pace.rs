//! How fast a link sends to another broker. It has no limit until the broker objects. Then it halves its rate, stays near that for a
//! while, and speeds up ever faster: a lasting limit is seldom exceeded, and a passing one costs little.

use std::time::Duration;

/// How long nothing is sent after the broker has objected. Cloud brokers count by the second.
pub(super) const PAUSE: Duration = Duration::from_secs(1);

/// Messages a second. Above the highest rate, the limit is forgotten.
const LOWEST_RATE: f64 = 0.5;
const HIGHEST_RATE: f64 = 1e6;

/// A sender that wakes late may make up for this much.
const SLACK: Duration = Duration::from_millis(5);

/// The seconds of answered sending in which the rate doubles: after a refusal; after silence, which takes long to notice; and at a
/// broker that was only full or halted.
const DOUBLING_AFTER_REFUSAL: f64 = 10.0;
const DOUBLING_AFTER_SILENCE: f64 = 60.0;
const DOUBLING_AFTER_FULL: f64 = 1.0;

/// How the broker has objected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Objection {
    Refusal,
    Silence,
    /// Silence towards all messages, while the link had no more to send. That is more likely a pause of the broker than a limit.
    Standstill,
}

/// All times are measured from the runner's start.
#[derive(Clone, Debug, Default)]
pub(super) struct Pace {
    limit: Option<Limit>,
    next_at: Duration,
    /// The number of objections. Messages that were sent before the last one cause no further.
    round: u32,
    /// Whether no message has been answered since the last objection.
    is_probing: bool,
    /// The start of the last second with answers, their number, and that of the second before.
    second: (Duration, u32, u32),
    answered_at: Duration,
}

#[derive(Clone, Copy, Debug)]
struct Limit {
    first_rate: f64,
    doubling: f64,
    /// The seconds since then in which messages were answered.
    earned: f64,
}

impl Pace {
    /// The rate that the broker's objections allow.
    pub(super) fn rate(&self) -> Option<f64> {
        self.limit.map(|limit| limit.first_rate * (limit.earned / limit.doubling).powi(3).exp2())
    }

    pub(super) fn next_at(&self) -> Duration {
        self.next_at
    }

    pub(super) fn round(&self) -> u32 {
        self.round
    }

    pub(super) fn is_probing(&self) -> bool {
        self.is_probing
    }

    /// `ceiling` is the operator's limit.
    pub(super) fn note_sent(&mut self, now: Duration, ceiling: Option<u32>) {
        if let Some(rate) = self.rate().into_iter().chain(ceiling.map(f64::from)).reduce(f64::min) {
            self.next_at = self.next_at.max(now.saturating_sub(SLACK)) + Duration::from_secs_f64(1.0 / rate);
        }
    }

    /// Counts an answer that is no objection, to a message of this round.
    pub(super) fn note_answer(&mut self, now: Duration, round: u32) {
        let (start, count, before) = self.second;
        self.second = match now.saturating_sub(start).as_secs() {
            0 => (start, count.saturating_add(1), before),
            1 => (now, 1, count),
            _ => (now, 1, 0),
        };
        let gap = now.saturating_sub(std::mem::replace(&mut self.answered_at, now));
        if round == self.round
            && let Some(limit) = &mut self.limit
        {
            self.is_probing = false;
            limit.earned += gap.as_secs_f64().min(1.0);
            if self.rate() > Some(HIGHEST_RATE) {
                self.limit = None;
            }
        }
    }

    /// Slows down for an objection to a message of this round.
    pub(super) fn slow_down(&mut self, now: Duration, round: u32, objection: Objection) {
        if round != self.round {
            return;
        }
        let (_, count, before) = self.second;
        let rate = self.rate().unwrap_or(HIGHEST_RATE).min(count.max(before).into());
        self.limit = Some(match self.limit {
            // The pause would have let one message through a limit of rate.
            Some(limit) if self.is_probing => Limit { doubling: DOUBLING_AFTER_FULL, ..limit },
            _ => Limit {
                first_rate: (rate / 2.0).max(LOWEST_RATE),
                doubling: match objection {
                    Objection::Refusal => DOUBLING_AFTER_REFUSAL,
                    Objection::Silence => DOUBLING_AFTER_SILENCE,
                    Objection::Standstill => DOUBLING_AFTER_FULL,
                },
                earned: 0.0,
            },
        });
        self.round = self.round.wrapping_add(1);
        self.is_probing = true;
        self.next_at = if objection == Objection::Refusal { now + PAUSE } else { now };
    }

    /// Forgets the objections, because they had another cause than the rate.
    pub(super) fn lift_limit(&mut self) {
        (self.limit, self.is_probing) = (None, false);
    }
}
