//! Keep alive: a client that sends nothing for one and a half times the interval is disconnected [MQTT-3.1.2-22].
//!
//! Every received byte counts, because a large packet on a slow link may take longer than that. Sent bytes do not count. The alarm is not
//! moved for every packet: when it comes, it is set again to the present deadline.

use core::time::Duration;

use crate::{Connection, MonotonicTime};

/// The time of the last byte, and the longest silence allowed.
#[derive(Debug)]
pub(crate) struct KeepAlive {
    /// One and a half times the interval; `None` if keep alive is off.
    silence: Option<Duration>,
    last: MonotonicTime,
}

impl KeepAlive {
    /// Starts with CONNACK.
    pub(crate) fn new(seconds: u16, now: MonotonicTime) -> Self {
        let silence = (seconds != 0).then(|| Duration::from_millis(u64::from(seconds).saturating_mul(1500)));
        Self { silence, last: now }
    }

    /// Bytes have come.
    pub(crate) fn restart(&mut self, now: MonotonicTime) {
        self.last = now;
    }

    /// When the client counts as dead.
    pub(crate) fn deadline(&self) -> Option<MonotonicTime> {
        self.silence.map(|silence| self.last.plus(silence))
    }
}

impl Connection {
    /// The Keep Alive in force; 0 if it is off.
    #[must_use]
    pub fn keep_alive_seconds(&self) -> u64 {
        let interval = self.keep_alive.silence.and_then(|silence| silence.saturating_mul(2).checked_div(3));
        interval.unwrap_or_default().as_secs()
    }
}
