//! How much longer an answer may take, because bytes are ahead of it on a slow line. Buffers on the way hide how far they have come.

use std::time::Duration;

/// Bytes a second. On a slower line, a large message is taken for a dead connection.
const SLOWEST_LINE: u64 = 2 << 10;

/// The bytes that are on their way since the last answered ping.
#[derive(Debug, Default)]
pub struct Transit {
    open_pings: u32,
    /// The largest packet that was written before the open pings, and the largest since.
    largest_before: usize,
    largest_since: usize,
    /// The bytes that were read since no ping was open.
    read: usize,
}

impl Transit {
    /// Notes a packet that was given to the socket.
    pub fn note_written(&mut self, packet_size: usize) {
        self.largest_since = self.largest_since.max(packet_size);
    }

    /// Notes bytes that have come from the socket.
    pub fn note_read(&mut self, bytes: usize) {
        if self.has_open_ping() {
            self.read = self.read.saturating_add(bytes);
        }
    }

    pub(super) fn note_ping(&mut self) {
        self.open_pings += 1;
        self.largest_before = self.largest_before.max(std::mem::take(&mut self.largest_since));
    }

    pub(super) fn note_ping_answered(&mut self) {
        self.open_pings = self.open_pings.saturating_sub(1);
        if self.open_pings == 0 {
            (self.largest_before, self.read) = (0, 0);
        }
    }

    pub(super) fn has_open_ping(&self) -> bool {
        self.open_pings > 0
    }

    /// For how long the broker may have nothing to say, since it has not got a whole packet.
    #[must_use]
    pub fn time_to_send(&self) -> Duration {
        time_for(self.largest_before)
    }

    /// The same for one answer, which may also stand behind what the broker sends.
    #[must_use]
    pub fn time_to_answer(&self) -> Duration {
        time_for(self.largest_before.saturating_add(self.read))
    }
}

fn time_for(bytes: usize) -> Duration {
    Duration::from_secs(bytes as u64 / SLOWEST_LINE)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_earn_time_only_until_a_ping_behind_them_is_answered() {
        let times =
            |transit: &Transit| [transit.time_to_send(), transit.time_to_answer()].map(|time| time.as_secs());
        let mut transit = Transit::default();
        transit.note_written(200 << 10);
        transit.note_read(1 << 20);
        transit.note_ping();
        transit.note_written(100);
        transit.note_ping();
        transit.note_read(20 << 10);
        transit.note_ping_answered();
        assert_eq!(times(&transit), [100, 110]);
        transit.note_ping_answered();
        transit.note_ping();
        assert_eq!(times(&transit), [0, 0]);
    }
}
