//! Counts the packets and bytes of all connections without contention.
//!
//! Connections count on all threads at once. So there are several shards, each in its own cache line. A connection always uses the same
//! shard, and a reader adds them up.

use std::array;
use std::sync::atomic::{AtomicU64, Ordering};

use quartet_connection::ConnectionTraffic;

/// The number of shards: a power of two, and about the number of threads that count concurrently.
const SHARDS: usize = 16;

/// The number of counters in a shard: one for each field of [`ConnectionTraffic`].
const COUNTS: usize = 8;

#[derive(Debug, Default)]
#[repr(align(64))]
struct Shard([AtomicU64; COUNTS]);

#[derive(Debug)]
pub struct TrafficShards([Shard; SHARDS]);

impl Default for TrafficShards {
    fn default() -> Self {
        Self(array::from_fn(|_| Shard::default()))
    }
}

impl TrafficShards {
    /// Adds a connection's traffic to the shard that its serial number selects.
    pub fn add(&self, serial: u64, traffic: ConnectionTraffic) {
        // The remainder fits any usize.
        let shard = usize::try_from(serial % SHARDS as u64).unwrap_or_default();
        for (count, more) in self.0[shard].0.iter().zip(values(traffic)).filter(|(_, more)| *more > 0) {
            count.fetch_add(more, Ordering::Relaxed);
        }
    }

    pub fn sum(&self) -> ConnectionTraffic {
        let [
            packets_received,
            packets_sent,
            publishes_received,
            publishes_sent,
            payload_received,
            payload_sent,
            connects,
            duplicates,
        ] = array::from_fn(|at| self.0.iter().map(|shard| shard.0[at].load(Ordering::Relaxed)).sum());
        ConnectionTraffic {
            packets_received,
            packets_sent,
            publishes_received,
            publishes_sent,
            payload_received,
            payload_sent,
            connects,
            duplicates,
        }
    }
}

fn values(traffic: ConnectionTraffic) -> [u64; COUNTS] {
    let ConnectionTraffic {
        packets_received,
        packets_sent,
        publishes_received,
        publishes_sent,
        payload_received,
        payload_sent,
        connects,
        duplicates,
    } = traffic;
    [
        packets_received,
        packets_sent,
        publishes_received,
        publishes_sent,
        payload_received,
        payload_sent,
        connects,
        duplicates,
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sum_includes_the_traffic_of_all_shards() {
        let shards = TrafficShards::default();
        for serial in 0..40 {
            let traffic = ConnectionTraffic {
                packets_received: 1,
                payload_sent: serial,
                ..ConnectionTraffic::default()
            };
            shards.add(serial, traffic);
        }
        let expected =
            ConnectionTraffic { packets_received: 40, payload_sent: 780, ..ConnectionTraffic::default() };
        assert_eq!(shards.sum(), expected);
    }
}
