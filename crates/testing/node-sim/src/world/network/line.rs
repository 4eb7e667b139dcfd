//! A line from one machine to another, and what it does to packets.

use std::time::Duration;

use crate::world::{now, random};

/// A packet is dropped if it would wait longer than this for the line, as in a router's queue.
const LONGEST_QUEUE: Duration = Duration::from_millis(300);

/// The most by which chance delays a packet, in microseconds.
const JITTER: u64 = 200;

/// The condition of a line in one direction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Line {
    /// The time that each packet takes.
    pub delay: Duration,
    /// The bandwidth.
    pub bytes_per_second: u64,
    /// Packets of more bytes are lost without a word, as with a wrong MTU.
    pub largest_packet: usize,
    /// The percentage of the packets that are lost.
    pub loss: u64,
}

impl Line {
    /// A gigabit in one data centre.
    pub const GOOD: Self = Self {
        delay: Duration::from_micros(100),
        bytes_per_second: 125_000_000,
        largest_packet: usize::MAX,
        loss: 0,
    };

    /// Nothing gets through.
    pub const CUT: Self = Self { loss: 100, ..Self::GOOD };

    /// A good line with this delay in milliseconds.
    pub const fn delayed(millis: u64) -> Self {
        Self { delay: Duration::from_millis(millis), ..Self::GOOD }
    }
}

impl Default for Line {
    fn default() -> Self {
        Self::GOOD
    }
}

/// A line with the packets on it.
#[derive(Default)]
pub(super) struct Wire {
    pub(super) line: Line,
    busy_until: Duration,
    last_arrival: Duration,
}

impl Wire {
    /// When a packet that is sent now arrives, or `None` if it is lost. Packets keep their order.
    pub(super) fn carry(&mut self, bytes: usize) -> Option<Duration> {
        let Line { delay, bytes_per_second, largest_packet, loss } = self.line;
        if bytes > largest_packet || self.busy_until > now() + LONGEST_QUEUE || random::chance(loss) {
            return None;
        }
        self.busy_until = self.busy_until.max(now())
            + Duration::from_nanos(bytes as u64 * 1_000_000_000 / bytes_per_second);
        self.last_arrival = self
            .last_arrival
            .max(self.busy_until + delay + Duration::from_micros(random::number(0..=JITTER)));
        Some(self.last_arrival)
    }
}
