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

/// Messages a second that were received and sent, the oldest first.
#[derive(Debug, Default)]
pub struct RateHistory(Mutex<VecDeque<(Instant, [f64; 2])>>);

impl RateHistory {
    pub async fn watch(self: Arc<Self>, replica: Replica) {
        let mut before = None;
        loop {
            tick(INTERVAL).await;
            // The state of a node that catches up has the rates of another time. No lock is held while the state is read: `apply` has
            // the state's lock when it changes whether the node serves.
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

/// One of the state's [loads](Broker::message_loads).
pub(crate) fn per_second(load: u64) -> f64 {
    (load / 600_000) as f64 / 100.0
}

/// The rates between two totals. A moving average would show steady traffic as a minute of growth.
fn between((then, before): (Timestamp, [u64; 2]), (now, after): (Timestamp, [u64; 2])) -> Option<[f64; 2]> {
    (then < now).then(|| {
        std::array::from_fn(|way| {
            after[way].saturating_sub(before[way]) as f64 * 1000.0 / (now.0 - then.0) as f64
        })
    })
}
