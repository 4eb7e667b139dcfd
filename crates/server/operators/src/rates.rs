//! The cluster's rates of messages in the last hour. They come from the replicated state, so they do not depend on which nodes still run.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use quartet_broker::{Broker, Timestamp};
use quartet_replica::{Replica, tick};

/// The sampling interval. It equals the default interval of the `$SYS` reports.
const INTERVAL: Duration = Duration::from_secs(10);

const KEPT: Duration = Duration::from_secs(3600);

/// Samples of the messages received and sent per second, oldest first.
#[derive(Debug, Default)]
pub struct RateHistory(Mutex<VecDeque<(Instant, [f64; 2])>>);

impl RateHistory {
    pub async fn watch(self: Arc<Self>, replica: Replica) {
        let mut before = None;
        loop {
            tick(INTERVAL).await;
            // Sample only while serving: a node that is catching up would see the rates of the past. Release the `serving` borrow before
            // reading the state, to avoid a deadlock: `apply` holds the state's lock when it updates `serving`.
            let serves = replica.serving().borrow().is_yes();
            let totals = serves.then(|| replica.read(Broker::message_totals)).flatten();
            let rates = std::mem::replace(&mut before, totals)
                .zip(totals)
                .and_then(|(before, now)| between(before, now));
            let mut samples = self.0.lock();
            while samples.pop_front_if(|(at, _)| at.elapsed() > KEPT).is_some() {}
            samples.extend(rates.map(|rates| (Instant::now(), rates)));
        }
    }

    pub(crate) fn samples(&self) -> Vec<(Instant, [f64; 2])> {
        self.0.lock().iter().copied().collect()
    }
}

/// Converts one of the state's moving averages, its [loads](Broker::message_loads), to messages per second.
pub(crate) fn per_second(load: u64) -> f64 {
    (load / 600_000) as f64 / 100.0
}

/// The messages received and sent per second between two samples of the totals. A moving average would show the start of steady traffic as
/// a minute-long ramp.
fn between((then, before): (Timestamp, [u64; 2]), (now, after): (Timestamp, [u64; 2])) -> Option<[f64; 2]> {
    (then < now).then(|| {
        std::array::from_fn(|way| {
            after[way].saturating_sub(before[way]) as f64 * 1000.0 / (now.0 - then.0) as f64
        })
    })
}
