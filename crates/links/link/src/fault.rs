//! What a target's rejection says. It decides the pauses and the number of tries, but not who is at fault: a missing partition and a bad
//! value can have the same code. `search.rs` finds that out.

use std::time::Duration;

use crate::{Refusal, RefusalReason};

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
    /// Whether time ran out, so that a smaller batch may pass.
    pub is_timeout: bool,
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
    /// How often a batch is sent before it is divided, and a message before the next may overtake it.
    pub(crate) fn tries(self) -> u32 {
        match self {
            Self::Silent => 2,
            Self::Busy(_) => 6,
            Self::Target => 3,
            Self::Open | Self::Message => 1,
        }
    }

    /// How often a message is tried after a later one has succeeded.
    pub(crate) fn last_tries(self) -> u32 {
        if self == Self::Silent { 1 } else { self.tries().max(2) }
    }

    /// The pause after the `nth` of the last tries.
    pub(crate) fn pause_after(self, nth: u32) -> Duration {
        let unit = match self {
            Self::Busy(_) => 50,
            Self::Target => 100,
            Self::Silent | Self::Open | Self::Message => 5,
        };
        Duration::from_millis(unit << nth)
    }

    /// Whether a further try runs into a time-out, or comes earlier than the target has asked.
    pub(crate) fn is_costly(self) -> bool {
        self == Self::Silent || !self.wait().is_zero()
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
        Self { answer: answer.into(), hint, code: None, says_later: false, is_timeout: false, place: None }
    }

    /// A temporary rejection by a target that has no status codes, for example because of a lock, a deadlock or a lack of space.
    pub fn later(answer: impl Into<String>) -> Self {
        Self { code: Some(0), says_later: true, ..Self::new(Hint::Busy(Duration::ZERO), answer) }
    }

    /// Whether an HTTP server may have done the request all the same: no answer came, or only a gateway's.
    pub(crate) fn leaves_outcome_open(&self) -> bool {
        self.is_timeout || matches!(self.code, None | Some(0 | 502))
    }

    pub(crate) fn into_refusal(self) -> Refusal {
        Refusal::new(RefusalReason::Refused, &self.answer)
    }
}
