//! Decides how far the window opens for a reader that sends no PUBREC.
//!
//! Such a reader either collects a batch, or is busy, and the two look alike. A busy one will confirm all that it finds, and lose it at a
//! restart. So the window opens at once only to twice the batch that the reader has just shown, and beyond that slowly.
//!
//! The batch is measured in *rounds*. A round ends with the first PUBREC for a message that was sent in it. That message's batch was
//! unanswered as a whole, so the most unanswered messages of the round are enough for this reader.

use core::num::NonZeroU16;

/// Any silence opens the window this far. A session need not remember a smaller batch.
const SMALLEST: u32 = 40;

/// The milliseconds of silence for each further doubling. A pause below a minute then puts 80 messages at risk, and a new reader gets its
/// first batch of a thousand after 150 s.
pub(super) const SLOW_DOUBLING: u64 = 30_000;

#[derive(Debug)]
pub(super) struct Batch {
    /// The window for the start of a silence.
    opening: u32,
    /// The last batch, or the largest window of a silence since then. A fast reader also has many unanswered messages, but needs no batch.
    at_most: u32,
    /// The sequence number of the last packet before this round.
    round_after: u64,
    most_unanswered: u32,
    /// What the session has, or is about to get.
    remembered: u32,
    is_reported: bool,
}

impl Batch {
    /// The `remembered` batch is not doubled. Else a program that pauses at each start would double its window with each restart.
    pub(super) fn new(remembered: u16) -> Self {
        let remembered = SMALLEST.max(remembered.into());
        Self {
            opening: remembered,
            at_most: remembered,
            round_after: 0,
            most_unanswered: 0,
            remembered,
            is_reported: true,
        }
    }

    pub(super) fn opening(&self) -> u32 {
        self.opening
    }

    /// Returns the next window for a silent reader that has `unanswered` messages.
    pub(super) fn widen(&mut self, unanswered: u32) -> u32 {
        let window = if unanswered < self.opening { self.opening } else { 2 * unanswered };
        self.at_most = self.at_most.max(window);
        window
    }

    pub(super) fn published(&mut self, unanswered: u32) {
        self.most_unanswered = self.most_unanswered.max(unanswered);
    }

    /// Records the PUBREC for the packet with the sequence number `packet`. `last_sent` is the newest number.
    pub(super) fn received(&mut self, packet: u64, last_sent: u64) {
        if packet <= self.round_after {
            return;
        }
        self.at_most = self.at_most.min(core::mem::take(&mut self.most_unanswered));
        (self.opening, self.round_after) = (SMALLEST.max(2 * self.at_most), last_sent);
        // Each report changes the session's row, so a slightly smaller batch is not reported.
        let batch = self.at_most.max(SMALLEST);
        if batch > self.remembered || batch <= self.remembered / 2 {
            (self.remembered, self.is_reported) = (batch, false);
        }
    }

    /// The batch size that the session should remember from now on. `None` if it was reported already.
    pub(super) fn take_report(&mut self) -> Option<NonZeroU16> {
        if self.is_reported {
            return None;
        }
        self.is_reported = true;
        NonZeroU16::new(u16::try_from(self.remembered).ok()?)
    }
}
