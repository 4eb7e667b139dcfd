//! Decides whether the message or the target is at fault when a target rejects a message. The error alone does not tell: a missing
//! partition and a bad value can have the same code.
//!
//! A rejected message is at first only a *suspect*. It is at fault if a later message succeeds and the suspect then fails again. While all
//! messages fail, the target is at fault, and the messages wait.

use std::collections::BTreeMap;
use std::time::Duration;

use quartet_broker::{Mutants, mutant};

use crate::error::Stall;
use crate::{Refusal, RefusalReason};

/// The number of consecutive rejected messages after which a link first pauses, so that a broken target is not flooded.
const FIRST_PATIENCE: usize = 8;
/// How often `FIRST_PATIENCE` doubles, once per pause, up to 256 messages. If that many fail in a row, an operator has to skip messages.
const DOUBLINGS: u32 = 5;

/// A target's rejection of a message or a batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rejection {
    /// The target's answer.
    pub answer: String,
    /// The likely cause of the rejection.
    pub hint: Hint,
    /// Identifies the kind of error, like an HTTP status. With `None`, the link does not wait for the target to recover (`patience.rs`).
    pub code: Option<u16>,
    /// Whether the target says that it may take the message later.
    pub says_later: bool,
    /// A hash of the messages' destination at the target, such as a URL. `None` if their topic identifies the destination.
    pub place: Option<u64>,
}

/// The likely cause of a rejection. It decides how many tries and pauses a message gets, but never whose fault the failure is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Hint {
    /// The target has not answered for a long time.
    Silent,
    /// The target is almost certainly the cause: it is overloaded, denies access, or has closed the connection. The value is the wait that
    /// it asked for, or zero.
    Busy(Duration),
    /// The target is probably the cause, as with HTTP status 500.
    Target,
    /// The cause may be either the target or the message.
    Open,
    /// The message is probably the cause: a value does not fit its column, or the topic is denied. If no later message arrives to test the
    /// target, one such message becomes a dead letter anyway. That happens only once until a message succeeds.
    Message,
}

impl Hint {
    /// How often a batch is sent unchanged before its messages are tried separately.
    pub(crate) fn repetitions(self) -> u32 {
        match self {
            Self::Silent => 2,
            Self::Busy(_) => 6,
            Self::Target => 3,
            Self::Open | Self::Message => 0,
        }
    }

    /// The pause before the `nth` retry of a rejected message after a later message has succeeded. `None` if no tries are left.
    pub(crate) fn pause_before(self, nth: u32) -> Option<Duration> {
        let (tries, first) = match self {
            Self::Silent => (1, 0),
            Self::Busy(_) => (5, 100),
            Self::Target => (3, 100),
            Self::Open | Self::Message => (2, 5),
        };
        (nth < tries).then(|| Duration::from_millis(first << nth).max(self.wait()))
    }

    pub(crate) fn wait(self) -> Duration {
        if let Self::Busy(wait) = self { wait } else { Duration::ZERO }
    }

    /// Whether an outage is the usual cause.
    pub(crate) fn is_outage(self) -> bool {
        matches!(self, Self::Silent | Self::Busy(_))
    }
}

impl Rejection {
    /// A rejection with this hint.
    pub fn new(hint: Hint, answer: impl Into<String>) -> Self {
        Self { answer: answer.into(), hint, code: None, says_later: false, place: None }
    }

    /// A temporary rejection by a target that has no status codes, for example because of a lock, a deadlock or a lack of space.
    pub fn later(answer: impl Into<String>) -> Self {
        Self { code: Some(0), says_later: true, ..Self::new(Hint::Busy(Duration::ZERO), answer) }
    }

    pub(crate) fn into_refusal(self) -> Refusal {
        Refusal::new(RefusalReason::Refused, &self.answer)
    }
}

/// The rejected messages that may be at fault, by position. The window of the link's session bounds their number.
#[derive(Clone, Debug, Default)]
pub(crate) struct Suspects {
    waiting: BTreeMap<u64, Rejection>,
    /// The rejected messages after which a later message has succeeded. If they fail again, they become dead letters.
    on_last_try: BTreeMap<u64, Rejection>,
    /// How often the link has paused since a message last succeeded.
    pauses: u32,
    /// Whether `guess` has blamed a message without proof that the target works. The next success resets this.
    has_guessed: bool,
    pub(crate) mutants: Mutants,
}

impl Suspects {
    /// Records the rejection of a single message. Returns a refusal if that was its last try, so that it must become a dead letter.
    pub(crate) fn rejected(&mut self, position: u64, rejection: Rejection) -> Option<Refusal> {
        if self.on_last_try.remove(&position).is_some() || mutant!(self.mutants, BlamedAtFirstFailure) {
            return Some(rejection.into_refusal());
        }
        self.waiting.insert(position, rejection);
        None
    }

    /// Records that the message at `position` has succeeded. Returns whether earlier rejected messages now get their last try.
    pub(crate) fn succeeded(&mut self, position: u64) -> bool {
        (self.pauses, self.has_guessed) = (0, false);
        self.forget(position);
        if self.waiting.first_key_value().is_none_or(|(first, _)| *first > position) {
            return false;
        }
        let later = self.waiting.split_off(&position);
        self.on_last_try.extend(std::mem::replace(&mut self.waiting, later));
        true
    }

    /// Gives a rejected message its last tries, although no later message has shown that the target works.
    pub(crate) fn accuse(&mut self, position: u64, rejection: Rejection) {
        self.on_last_try.insert(position, rejection);
    }

    pub(crate) fn forget(&mut self, position: u64) {
        self.waiting.remove(&position);
        self.on_last_try.remove(&position);
    }

    /// Whether the message at `position` was rejected, and must not be resent until a later message succeeds.
    pub(crate) fn waits(&self, position: u64) -> bool {
        self.waiting.contains_key(&position)
    }

    pub(crate) fn has_last_try(&self, position: u64) -> bool {
        self.on_last_try.contains_key(&position)
    }

    /// The oldest rejected message that waits for a later message to succeed.
    pub(crate) fn first(&self) -> Option<(u64, &Rejection)> {
        self.waiting.first_key_value().map(|(position, rejection)| (*position, rejection))
    }

    pub(crate) fn len(&self) -> usize {
        self.waiting.len()
    }

    /// How many messages may fail in a row before the link pauses.
    pub(crate) fn patience(&self) -> usize {
        match self.first().map(|(_, rejection)| rejection.hint) {
            // Allow few tries here: each one runs into a time-out, or comes earlier than the target has asked.
            Some(hint) if hint == Hint::Silent || !hint.wait().is_zero() => 2 << self.pauses.min(1),
            Some(Hint::Busy(_)) => 2 << self.pauses.min(DOUBLINGS),
            _ => FIRST_PATIENCE << self.pauses.min(DOUBLINGS),
        }
    }

    /// Called when no later message has arrived to test the target. Removes and returns the only rejected message, if [its
    /// hint](Hint::Message) lets it become a dead letter anyway.
    pub(crate) fn guess(&mut self) -> Option<(u64, Rejection)> {
        let is_alone =
            self.len() == 1 && self.first().is_some_and(|(_, rejection)| rejection.hint == Hint::Message);
        if !is_alone || std::mem::replace(&mut self.has_guessed, true) {
            return None;
        }
        self.waiting.pop_first()
    }

    /// Blames the target for now: forgets all rejections, so that the messages are tried again in order.
    pub(crate) fn pause(&mut self) {
        self.pauses += u32::from(!self.waiting.is_empty());
        self.waiting.clear();
        self.on_last_try.clear();
    }

    /// Describes why the link is stalled. `None` if no rejected message is waiting.
    pub(crate) fn explain(&self) -> Option<Stall> {
        let (position, rejection) = self.first()?;
        let answer = rejection.answer.clone();
        Some(match self.len() {
            1 => Stall::OneSuspect { answer, position },
            count => Stall::AllFail { answer, position, count },
        })
    }
}
