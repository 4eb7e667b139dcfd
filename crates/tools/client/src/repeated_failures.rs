//! Detects a broker that closes every connection at the same point, so that another try does not help.
//!
//! Before MQTT 5.0 closing is a broker's only answer to a packet that is too large, a topic that is denied or a protocol
//! that it does not speak.

use std::time::Duration;

use super::{Error, Options};

/// A connection that ends so soon after the last packet was sent ended because of that packet.
const SOON: Duration = Duration::from_secs(2);

/// This many connections in a row that end right after a packet are an error. A node that stops causes one, the next node perhaps another.
const MAXIMUM_CUT: u32 = 3;

/// This many unanswered CONNECTs in a row are an error. The waits between them take ten seconds together: a balancer without a
/// running node behind it closes connections like this.
const MAXIMUM_UNANSWERED: u32 = 8;

/// Counts the last connections that ended without any progress.
#[derive(Debug, Default)]
pub(super) struct RepeatedFailures {
    cut: u32,
    unanswered: u32,
}

impl RepeatedFailures {
    /// Counts a connection that was lost this long after the last packet to the broker; `answered`: the broker had sent
    /// something. Returns the number of such connections if it is too high.
    pub(super) fn lost(&mut self, after: Duration, answered: bool) -> Option<u32> {
        self.unanswered = 0;
        self.cut = if answered || after > SOON { 0 } else { self.cut + 1 };
        (self.cut >= MAXIMUM_CUT).then_some(self.cut)
    }

    /// Counts a connection that was closed this long after CONNECT, without CONNACK.
    pub(super) fn unanswered(&mut self, after: Duration) -> Option<u32> {
        self.unanswered = if after > SOON { 0 } else { self.unanswered + 1 };
        (self.unanswered >= MAXIMUM_UNANSWERED).then_some(self.unanswered)
    }

    /// How long to wait before the next connection. The first loss may be chance, so the client connects again at once.
    pub(super) fn wait(&self) -> Duration {
        Duration::from_secs(self.cut.saturating_sub(1).into())
    }
}

/// The error after so many unanswered CONNECTs.
pub(super) fn unanswered(options: &Options, times: u32) -> Error {
    Error::Cut {
        address: options.address(),
        times,
        what: "CONNECT".to_owned(),
        hint: "; is it an MQTT port? TLS needs --cafile, and a WebSocket needs --ws",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_losses_in_a_row_at_the_same_point_are_an_error() {
        let (soon, later) = (Duration::from_millis(5), Duration::from_secs(3));
        let mut failures = RepeatedFailures::default();
        for (after, answered, error) in [
            (soon, false, false),
            (soon, false, false),
            (soon, true, false),
            (soon, false, false),
            (later, false, false),
            (soon, false, false),
            (soon, false, false),
            (soon, false, true),
        ] {
            assert_eq!(failures.lost(after, answered).is_some(), error);
        }
    }

    #[test]
    fn some_connects_may_stay_unanswered() {
        let mut failures = RepeatedFailures::default();
        let soon = Duration::from_millis(5);
        assert!((1..MAXIMUM_UNANSWERED).all(|_| failures.unanswered(soon).is_none()));
        assert!(failures.unanswered(soon).is_some());
        assert!(failures.unanswered(Duration::from_secs(5)).is_none(), "the broker took its time");
    }
}
