//! Watches how long a client leaves its deliveries unacknowledged.
//!
//! If its session ends with its connection, the state hears of it after each `write_timeout`. The state closes the connection if its queue
//! keeps publishers waiting (`commands/blocking.rs` there).

use core::time::Duration;

use quartet_broker::{AckKind, Capability};
use quartet_packet::{PacketId, ReasonCode};

use crate::{Connection, MonotonicTime};

/// A client with a small window has no open delivery while its acknowledgement is committed. It has caught up only after a longer pause.
const CAUGHT_UP_AFTER: Duration = Duration::from_millis(100);

#[derive(Debug, Default)]
pub(crate) struct Lag {
    has_open_deliveries: bool,
    /// When the client last acknowledged something, or got a delivery with none open.
    heard_at: MonotonicTime,
    /// When its silence was last judged.
    judged_at: MonotonicTime,
    /// When it last had caught up, or was reported as behind.
    behind_since: MonotonicTime,
}

impl Lag {
    /// Since when the client has acknowledged none of its open deliveries.
    pub(crate) fn silent_since(&self) -> Option<MonotonicTime> {
        self.has_open_deliveries.then_some(self.heard_at)
    }

    /// Records a PUBLISH or PUBREL that the client has to acknowledge.
    pub(crate) fn note_request_written(&mut self, now: MonotonicTime) {
        if core::mem::replace(&mut self.has_open_deliveries, true) {
            return;
        }
        if self.heard_at.plus(CAUGHT_UP_AFTER) < now {
            self.behind_since = now;
        }
        self.heard_at = now;
    }
}

impl Connection {
    /// Records an acknowledgement, after which `has_open_deliveries` says whether more are due.
    pub(crate) fn note_client_heard(&mut self, now: MonotonicTime, has_open_deliveries: bool) {
        self.lag.has_open_deliveries = has_open_deliveries;
        self.lag.heard_at = now;
        if self.lag.behind_since.plus(self.config.write_timeout) <= now {
            self.lag.behind_since = now;
            self.report_lag(AckKind::Behind);
        }
    }

    pub(crate) fn deadline_of_lag(&self) -> Option<MonotonicTime> {
        let silent_since = self.lag.silent_since()?;
        self.asked_for_no_expiry()
            .then(|| silent_since.max(self.lag.judged_at).plus(self.config.write_timeout))
    }

    /// `is_heard` says whether all that the client has sent has been read.
    pub(crate) fn wake_lag(&mut self, now: MonotonicTime, is_heard: bool) {
        if self.deadline_of_lag().is_none_or(|deadline| now < deadline) {
            return;
        }
        self.lag.judged_at = now;
        if is_heard {
            self.report_lag(AckKind::Silent);
        }
    }

    fn report_lag(&mut self, kind: AckKind) {
        // A client whose own messages wait may acknowledge only when they are answered.
        let is_excused = self.held().is_some() && !self.waiting.was_freed_in_vain();
        if self.asked_for_no_expiry() && self.facts.has(Capability::WaitingLine) && !is_excused {
            self.acknowledgements.push(kind, PacketId::MIN, ReasonCode::Success);
        }
    }
}
