//! Finds out who is at fault when a link's target rejects messages: single messages, which then become dead letters, or the target itself.
//!
//! A message that is rejected alone is only a *suspect*. It is at fault if a later message succeeds, and it then fails again. While all
//! messages fail, they wait, and the link searches for one that succeeds. It does so in *rounds*, with a pause between them:
//!
//! ```text
//!   the first suspect ──► a few other suspects, in turn ──► messages that were never tried
//! ```
//!
//! Each round goes on where the last one has ended. So a good message is reached after a fixed number of tries for each bad one, and a
//! broken target is not flooded. The state is a few positions, however many messages fail.
//!
//! To test its target, a link can read messages behind its window. A webhook may keep those, so their positions are reserved first.

use std::ops::Range;

use quartet_broker::{Mutants, mutant};
use serde::{Deserialize, Serialize};

use crate::error::Stall;
use crate::{Hint, Refusal, Rejection};

/// The most suspects that one round tries again. They are the whole load on a target that stays broken.
const MOST_AGAIN: usize = 64;

/// The most suspects that a single success during an apparent outage can cost.
const FEW: u64 = 3;

/// If the target is probably at fault, a single success costs fewer suspects than this.
const MANY: u64 = 32;

/// How far a search has come. A link stores this, so that another node can go on.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SearchMark {
    /// The open messages up to this position are suspects.
    tried: u64,
    /// The suspects after `start` are the next to be tried again. At `end` that begins anew.
    again: Range<u64>,
    /// The ids of the messages from behind the window that the target has taken. Taken again, one would set the search back.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) taken_ahead: Vec<String>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Search {
    pub(crate) mark: SearchMark,
    /// The suspects before this position have seen a later success, and get their last tries.
    proven: u64,
    /// The suspects before this position have seen an earlier success too.
    proven_before: u64,
    round: Round,
    /// The number of rounds since a message last succeeded.
    rounds: u32,
    /// Whether the search has come to the end of the link's window since a message last succeeded.
    pub(crate) has_run_out: bool,
    /// Whether `blame_only_suspect` has blamed a message since one last succeeded.
    has_guessed: bool,
    pub(crate) mutants: Mutants,
}

#[derive(Clone, Debug, Default)]
struct Round {
    first: Option<(u64, Rejection)>,
    /// The round goes on with the first open message after this position.
    cursor: u64,
    /// The number of rejected messages.
    messages: usize,
    /// The number of failed steps. A database judges a whole batch in one.
    steps: usize,
}

impl Search {
    /// Records the rejection of a single message. Returns a refusal if that was its last try. Otherwise
    /// [`advance_round_after_failure`](Self::advance_round_after_failure) must follow.
    pub(crate) fn note_rejection(&mut self, position: u64, rejection: Rejection) -> Option<Refusal> {
        if self.is_on_last_try(position) || mutant!(self.mutants, BlamedAtFirstFailure) {
            return Some(rejection.into_refusal());
        }
        self.round.first.get_or_insert((position, rejection));
        self.round.messages += 1;
        self.advance_round_past(position);
        None
    }

    /// Moves a running round past this position.
    pub(crate) fn advance_round_past(&mut self, position: u64) {
        if self.round.first.is_some() {
            self.round.cursor = self.round.cursor.max(position);
            self.mark.tried = self.mark.tried.max(position);
        }
    }

    /// Counts a try that has left a suspect, and moves on to the next part of the round.
    pub(crate) fn advance_round_after_failure(&mut self) {
        let share = self.suspect_retries_per_round();
        let SearchMark { tried, again, .. } = &mut self.mark;
        let Round { cursor, steps, .. } = &mut self.round;
        if *steps == 0 && again.is_empty() {
            *again = *cursor..*tried;
        }
        if *steps <= share {
            again.start = again.start.max(*cursor);
            *cursor = if *steps == share { *tried } else { again.start };
        }
        *steps += 1;
    }

    /// Records a success. Earlier suspects get their last tries. Later ones are no suspects any more, since the target has changed.
    /// Only a few keep the last tries that they have earned.
    pub(crate) fn note_success(&mut self, position: u64) {
        let position = if self.proven <= position + FEW { position.max(self.proven) } else { position };
        *self = Self {
            mark: SearchMark {
                tried: self.mark.tried.min(position.saturating_sub(1)),
                ..SearchMark::default()
            },
            proven: position,
            proven_before: self.proven_before.min(position),
            mutants: self.mutants,
            ..Self::default()
        };
    }

    /// Makes the suspect at `position` wait for a second success, unless it has seen two. `open` has the positions of the open messages.
    /// `has_later` says whether a message after a position can give that success.
    pub(crate) fn require_second_success_if_unsure(
        &mut self,
        position: u64,
        hint: Hint,
        open: impl Iterator<Item = u64>,
        has_later: impl FnOnce(u64) -> bool,
    ) {
        let suspects = open.take_while(|open| *open < self.proven).take(MANY as usize).count() as u64;
        let needs_second = match hint {
            Hint::Message => false,
            Hint::Silent | Hint::Busy(_) => suspects > FEW || has_later(self.proven),
            Hint::Target if suspects == MANY => true,
            Hint::Target | Hint::Open => suspects > FEW && has_later(self.proven),
        };
        if position >= self.proven_before && needs_second {
            self.proven_before = std::mem::take(&mut self.proven);
        }
    }

    /// Begins the round anew if its first suspect is among the messages that `is_gone` names.
    pub(crate) fn restart_round_if_first_suspect_gone(&mut self, is_gone: impl FnOnce(u64) -> bool) {
        if self.round.first.as_ref().is_some_and(|(first, _)| is_gone(*first)) {
            self.round = Round::default();
        }
    }

    /// The next message to try is the first open one after this position.
    pub(crate) fn round_resumes_after(&self) -> u64 {
        self.round.cursor
    }

    /// Whether the open message at `position` has been rejected alone.
    pub(crate) fn is_suspect(&self, position: u64) -> bool {
        position <= self.mark.tried
    }

    pub(crate) fn last_suspect_position(&self) -> u64 {
        self.mark.tried
    }

    pub(crate) fn is_on_last_try(&self, position: u64) -> bool {
        self.is_suspect(position) && position < self.proven
    }

    pub(crate) fn is_round_over(&self) -> bool {
        self.round.steps >= self.steps_per_round()
    }

    /// The number of steps in this round. Rounds grow, but stay short where the error suggests an outage.
    fn steps_per_round(&self) -> usize {
        match self.round.first.as_ref().map(|(_, rejection)| rejection.hint) {
            Some(hint) if hint.is_costly() => 3,
            Some(Hint::Busy(_)) => 4 << self.rounds.min(4),
            _ => 8 << self.rounds.min(9),
        }
    }

    fn suspect_retries_per_round(&self) -> usize {
        (self.steps_per_round() / 4).clamp(1, MOST_AGAIN)
    }

    /// Called when no later message is at hand. If [its hint](Hint::Message) allows that, the only suspect gets its last tries anyway, and
    /// is returned.
    pub(crate) fn blame_only_suspect(&mut self) -> Option<(u64, Rejection)> {
        self.has_run_out |= !self.is_round_over();
        if self.round.steps <= self.suspect_retries_per_round() {
            self.mark.again = 0..0;
        }
        let (position, rejection) = self.round.first.clone()?;
        let is_alone = self.round.messages == 1 && rejection.hint == Hint::Message;
        if !is_alone || self.has_guessed {
            return None;
        }
        self.has_guessed = true;
        self.proven = position + 1;
        self.round = Round::default();
        Some((position, rejection))
    }

    /// Ends the round like [`end_round`](Self::end_round), in a side queue whose link has meanwhile carried another tenant's message. That
    /// counts as a later success, unless the error points at an outage, or at this tenant's own URL.
    pub(crate) fn end_round_after_other_tenant_succeeded(&mut self) {
        let counts = self.round.first.as_ref().is_some_and(|(_, rejection)| match rejection.hint {
            Hint::Open | Hint::Message => !rejection.says_later,
            Hint::Target => rejection.place.is_none(),
            Hint::Silent | Hint::Busy(_) => false,
        });
        self.end_round();
        if counts {
            self.note_success(self.mark.tried + 1);
        }
    }

    /// Blames the target for now. The next round begins with the first suspect.
    pub(crate) fn end_round(&mut self) {
        if self.round.first.is_some() {
            self.rounds += 1;
        }
        self.round = Round::default();
        self.proven = 0;
    }

    /// Describes why the link is stalled. `None` if no message has failed in this round.
    pub(crate) fn stall_reason(&self) -> Option<Stall> {
        let (position, Rejection { answer, .. }) = self.round.first.clone()?;
        Some(match self.round.messages {
            1 => Stall::OneSuspect { answer, position },
            count => Stall::AllFail { answer, position, count },
        })
    }
}
