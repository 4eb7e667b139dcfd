//! Detects a broker that closes every connection at the same point, so that another try does not help.
//!
//! Before MQTT 5.0 closing is a broker's only answer to a packet that is too large, a topic that is denied or a protocol
//! that it does not speak.

use std::time::Duration;

use super::{Error, Options};

/// If a connection ends within this time after a packet was sent, that packet is assumed to be the cause.
const SOON: Duration = Duration::from_secs(2);

/// The client gives up when this many connections in a row end right after it sent a packet. Fewer can be chance: a stopping node ends one
/// connection, and the next node may end another.
const MAXIMUM_CUT: u32 = 3;

/// The client gives up after this many unanswered CONNECTs in a row. The retries take about ten seconds in total, because a load balancer
/// also closes connections this way while none of its nodes is running.
const MAXIMUM_UNANSWERED: u32 = 8;

/// Counts consecutive connections that ended without any progress.
#[derive(Debug, Default)]
pub(super) struct RepeatedFailures {
    cut: u32,
    unanswered: u32,
}

impl RepeatedFailures {
    /// Records a lost connection. `after` is the time since the last packet was sent, and `answered` is whether the broker had sent
    /// anything after CONNACK. Returns the number of consecutive quick, unanswered losses once it reaches `MAXIMUM_CUT`.
    pub(super) fn lost(&mut self, after: Duration, answered: bool) -> Option<u32> {
        self.unanswered = 0;
        self.cut = if answered || after > SOON { 0 } else { self.cut + 1 };
        (self.cut >= MAXIMUM_CUT).then_some(self.cut)
    }

    /// Records a connection that was closed without CONNACK. `after` is the time since the attempt began. Returns the number of consecutive
    /// quick closes once it reaches `MAXIMUM_UNANSWERED`.
    pub(super) fn unanswered(&mut self, after: Duration) -> Option<u32> {
        self.unanswered = if after > SOON { 0 } else { self.unanswered + 1 };
        (self.unanswered >= MAXIMUM_UNANSWERED).then_some(self.unanswered)
    }

    /// How long to wait before the next connection. The first loss may be chance, so the client connects again at once.
    pub(super) fn wait(&self) -> Duration {
        Duration::from_secs(self.cut.saturating_sub(1).into())
    }
}

/// Builds the error for a broker that closed `times` connections without answering CONNECT.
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
    fn client_gives_up_only_after_three_quick_unanswered_connection_losses_in_a_row() {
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
    fn client_gives_up_only_at_the_limit_of_connects_closed_quickly_without_connack() {
        let mut failures = RepeatedFailures::default();
        let soon = Duration::from_millis(5);
        assert!((1..MAXIMUM_UNANSWERED).all(|_| failures.unanswered(soon).is_none()));
        assert!(failures.unanswered(soon).is_some());
        assert!(failures.unanswered(Duration::from_secs(5)).is_none(), "the broker took its time");
    }
}
