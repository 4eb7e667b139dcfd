//! Delays changes of readiness until they have lasted for a second.
//!
//! The replica reports at once when it falls behind or catches up, and refuses CONNECT meanwhile. If balancers followed each such moment,
//! they would move clients from node to node, and a burst that slows all nodes would leave them no node at all.

use std::time::{Duration, Instant};

use quartet_replica::Serving;

/// How long a change has to last: longer than a burst delays `apply`, and shorter than the interval of balancers.
const DELAY: Duration = Duration::from_secs(1);

/// The reported state, and the latest one.
#[derive(Clone, Copy, Debug)]
pub(super) struct SettledServing {
    reported: Serving,
    latest: Serving,
    since: Instant,
}

impl SettledServing {
    pub(super) fn new(serving: Serving, at: Instant) -> Self {
        Self { reported: serving, latest: serving, since: at }
    }

    /// The state changes.
    pub(super) fn change(&mut self, serving: Serving, at: Instant) {
        let reported = self.reported(at);
        // Another reason for the same answer does not begin the delay again.
        if serving.is_yes() != self.latest.is_yes() {
            self.since = at;
        }
        self.latest = serving;
        // A sickness has lasted already, and the clients that it closes must not come back here.
        // A promotion is no passing moment either.
        if serving.is_yes() == reported.is_yes()
            || reported == Serving::Standby
            || matches!(serving, Serving::Sick(_))
        {
            self.reported = serving;
        }
    }

    /// The state to report.
    pub(super) fn reported(&mut self, at: Instant) -> Serving {
        if at.saturating_duration_since(self.since) >= DELAY {
            self.reported = self.latest;
        }
        self.reported
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_changes_are_not_reported() {
        let start = Instant::now();
        let at = |tenths: u64| start + Duration::from_millis(100 * tenths);
        let mut settled = SettledServing::new(Serving::Forming, start);
        settled.change(Serving::NoLeader, at(1));
        assert_eq!(settled.reported(at(2)), Serving::NoLeader, "another reason is reported at once");
        settled.change(Serving::Yes, at(20));
        assert_eq!(settled.reported(at(29)), Serving::NoLeader);
        assert_eq!(settled.reported(at(30)), Serving::Yes);
        for turn in 0..10 {
            settled.change(Serving::Behind, at(40 + 10 * turn));
            settled.change(Serving::Yes, at(45 + 10 * turn));
            assert_eq!(settled.reported(at(49 + 10 * turn)), Serving::Yes, "half a second each");
        }
        settled.change(Serving::Behind, at(200));
        assert_eq!(settled.reported(at(210)), Serving::Behind, "also without a question in the meantime");
    }
}
