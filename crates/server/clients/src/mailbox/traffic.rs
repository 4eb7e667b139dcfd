//! [`TrafficCounters`]: the messages and bytes of one connection, for operators.

use std::sync::atomic::{AtomicU64, Ordering};

use quartet_admin::sessions::Traffic;
use quartet_connection::ConnectionTraffic;

/// Only the connection's task writes them, so an addition needs no locked instruction.
#[derive(Debug, Default)]
pub(crate) struct TrafficCounters([AtomicU64; 4]);

impl TrafficCounters {
    pub(crate) fn add(&self, more: &ConnectionTraffic) {
        let amounts =
            [more.publishes_received, more.payload_received, more.publishes_sent, more.payload_sent];
        for (counter, amount) in self.0.iter().zip(amounts) {
            if amount > 0 {
                counter.store(counter.load(Ordering::Relaxed) + amount, Ordering::Relaxed);
            }
        }
    }

    pub(crate) fn read(&self) -> Traffic {
        let [messages_in, bytes_in, messages_out, bytes_out] =
            self.0.each_ref().map(|counter| counter.load(Ordering::Relaxed));
        Traffic { messages_in, bytes_in, messages_out, bytes_out }
    }
}
