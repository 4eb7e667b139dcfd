//! Whose fault it is when a target rejects a message. Its answer does not tell: a missing partition and a bad value can have one code.
//!
//! So a rejected message is only a *suspect*. It is at fault once a later message has succeeded, and it has failed again after that.
//! While all messages fail, the target is at fault, and they wait.

use std::collections::BTreeMap;
use std::time::Duration;

use quartet_broker::{Mutants, mutant};

use crate::error::Stall;
use crate::{Refusal, RefusalReason};

/// Suspects in a row after which a link pauses, so that a broken target is not flooded.
const FIRST_PATIENCE: usize = 8;
/// The patience doubles with each pause, up to 256. If so many fail in a row, an operator has to skip messages.
const DOUBLINGS: u32 = 5;

/// A target has not taken a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rejection {
    /// The target's answer.
    pub answer: String,
    /// What that suggests.
    pub hint: Hint,
    /// Equal for answers of one kind, as the status of HTTP is. Without it the link does not wait (`patience.rs`).
    pub code: Option<u16>,
    /// Whether the target says that it may take the message later.
    pub says_later: bool,
    /// A hash of where the messages were to go, if their topic does not tell.
    pub place: Option<u64>,
}

/// What an answer suggests. It decides how many tries and pauses a message gets, and never whose fault it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Hint {
    /// The target: it has given no answer for a long time.
    Silent,
    /// The target, almost for sure: it is overloaded, denies the link, or has ended the connection. It may have asked for a wait.
    Busy(Duration),
    /// Probably the target, as with the status 500 of HTTP.
    Target,
    /// Either the target or the message.
    Open,
    /// The message: a value does not fit its column, or the topic is denied. If no later message comes, one such message becomes a dead
    /// letter without a later success. The next one does not, until a message has succeeded.
    Message,
}

impl Hint {
    /// How often a batch is sent unchanged before its messages are tried apart.
    pub(crate) fn repetitions(self) -> u32 {
        match self {
            Self::Silent => 2,
            Self::Busy(_) => 6,
            Self::Target => 3,
            Self::Open | Self::Message => 0,
        }
    }

    /// The pause before the `nth` try of a message behind which another has succeeded; `None` if it has had all.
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

    /// A target without codes says "later": it has a lock, a deadlock or no room.
    pub fn later(answer: impl Into<String>) -> Self {
        Self { code: Some(0), says_later: true, ..Self::new(Hint::Busy(Duration::ZERO), answer) }
    }

    pub(crate) fn into_refusal(self) -> Refusal {
        Refusal::new(RefusalReason::Refused, &self.answer)
    }
}

/// The suspects, by position. The window of the link's session bounds them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Suspects {
    waiting: BTreeMap<u64, Rejection>,
    /// A later message has succeeded, so these get their last try.
    on_last_try: BTreeMap<u64, Rejection>,
    /// Pauses since the last success.
    pauses: u32,
    /// Whether a message became a dead letter without a later success since the last success.
    has_guessed: bool,
    pub(crate) mutants: Mutants,
}

impl Suspects {
    /// A message has failed alone. Returns the verdict if it is at fault.
    pub(crate) fn rejected(&mut self, position: u64, rejection: Rejection) -> Option<Refusal> {
        if self.on_last_try.remove(&position).is_some() || mutant!(self.mutants, BlamedAtFirstFailure) {
            return Some(rejection.into_refusal());
        }
        self.waiting.insert(position, rejection);
        None
    }

    /// A message has succeeded. Returns whether earlier ones get their last try now.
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

    /// Gives a message its last tries without a later success.
    pub(crate) fn accuse(&mut self, position: u64, rejection: Rejection) {
        self.on_last_try.insert(position, rejection);
    }

    pub(crate) fn forget(&mut self, position: u64) {
        self.waiting.remove(&position);
        self.on_last_try.remove(&position);
    }

    /// Whether this message waits for a later success, and must not be sent.
    pub(crate) fn waits(&self, position: u64) -> bool {
        self.waiting.contains_key(&position)
    }

    pub(crate) fn has_last_try(&self, position: u64) -> bool {
        self.on_last_try.contains_key(&position)
    }

    /// The first one that waits for a later success.
    pub(crate) fn first(&self) -> Option<(u64, &Rejection)> {
        self.waiting.first_key_value().map(|(position, rejection)| (*position, rejection))
    }

    pub(crate) fn len(&self) -> usize {
        self.waiting.len()
    }

    /// How many failures in a row are tried before a pause.
    pub(crate) fn patience(&self) -> usize {
        match self.first().map(|(_, rejection)| rejection.hint) {
            // Each try takes long, or comes earlier than the target has asked.
            Some(hint) if hint == Hint::Silent || !hint.wait().is_zero() => 2 << self.pauses.min(1),
            Some(Hint::Busy(_)) => 2 << self.pauses.min(DOUBLINGS),
            _ => FIRST_PATIENCE << self.pauses.min(DOUBLINGS),
        }
    }

    /// No later message has come. Returns the only suspect, if [its hint](Hint::Message) lets it become a dead letter.
    pub(crate) fn guess(&mut self) -> Option<(u64, Rejection)> {
        let is_alone =
            self.len() == 1 && self.first().is_some_and(|(_, rejection)| rejection.hint == Hint::Message);
        if !is_alone || std::mem::replace(&mut self.has_guessed, true) {
            return None;
        }
        self.waiting.pop_first()
    }

    /// The target is at fault for now. All messages are tried again, in their order.
    pub(crate) fn pause(&mut self) {
        self.pauses += u32::from(!self.waiting.is_empty());
        self.waiting.clear();
        self.on_last_try.clear();
    }

    /// Why the link stands still, if it has suspects.
    pub(crate) fn explain(&self) -> Option<Stall> {
        let (position, rejection) = self.first()?;
        let answer = rejection.answer.clone();
        Some(match self.len() {
            1 => Stall::OneSuspect { answer, position },
            count => Stall::AllFail { answer, position, count },
        })
    }
}
