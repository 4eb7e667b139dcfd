//! Reading from a client whose output is backed up: it takes its bytes more slowly than they come.
//!
//! Such a client is still read, since its acknowledgements show that it works, and a message that it has acknowledged must not come again.
//! Reading pauses only where the client could make the node hold more and more for it. `in_flight.rs` bounds the answers that come through
//! the log. This file bounds the rest.

use crate::{Connection, Reading};

/// Most bytes of PINGRESP and AUTH packets that wait behind other output. A client that pings each second gets there after nine hours.
const DIRECT_ANSWERS: usize = 64 << 10;

/// Most acknowledgements beyond the packets that were written. Each may make the core send another message, which has to wait in memory.
/// A client that reconnects may acknowledge what it got before, up to the usual window.
const EARLY_ACKNOWLEDGEMENTS: i64 = 1024;

/// What a client's packets have added to its waiting output.
#[derive(Debug, Default)]
pub(crate) struct BackedUp {
    is_backed_up: bool,
    /// Bytes of the answers that were written without the log since the output last had room.
    direct_answers: usize,
    /// PUBLISH and PUBREL packets written, less the acknowledgements read.
    unacknowledged: i64,
    has_acknowledged: bool,
}

impl BackedUp {
    pub(crate) fn is_backed_up(&self) -> bool {
        self.is_backed_up
    }

    pub(crate) fn wrote_direct_answer(&mut self, bytes: usize) {
        if self.is_backed_up {
            self.direct_answers = self.direct_answers.saturating_add(bytes);
        }
    }

    /// A packet was written that the client has to acknowledge.
    pub(crate) fn wrote_request(&mut self) {
        self.unacknowledged += 1;
    }

    /// A PUBACK, PUBREC or PUBCOMP was read.
    pub(crate) fn read_acknowledgement(&mut self) {
        self.unacknowledged -= 1;
        self.has_acknowledged = true;
    }

    fn is_full(&self) -> bool {
        self.is_backed_up
            && (self.direct_answers >= DIRECT_ANSWERS || self.unacknowledged < -EARLY_ACKNOWLEDGEMENTS)
    }
}

impl Connection {
    /// Says whether so much output waits that the driver takes no more packets from the core.
    pub fn set_backed_up(&mut self, is_backed_up: bool) {
        self.backed_up.is_backed_up = is_backed_up;
        if !is_backed_up {
            self.backed_up.direct_answers = 0;
        }
    }

    /// Says that no packet of the core waits for this connection. Then early acknowledgements have cost nothing.
    pub fn set_caught_up(&mut self) {
        self.backed_up.unacknowledged = self.backed_up.unacknowledged.max(0);
    }

    /// Whether the client has acknowledged a message since the last call. That is progress, also while its socket takes no bytes.
    pub fn take_acknowledged(&mut self) -> bool {
        core::mem::take(&mut self.backed_up.has_acknowledged)
    }

    /// Applies these bounds to `reading`. They do not hold up another connection that waits for this one's input.
    pub(crate) fn unless_backed_up(&self, reading: Reading) -> Reading {
        if self.backed_up.is_full() && !self.is_awaited() { Reading::Paused } else { reading }
    }
}
