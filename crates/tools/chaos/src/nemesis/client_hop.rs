//! All clients cut their connections at the same time, several times, and connect to other nodes.

use std::time::Duration;

use rand::RngExt;
use rand::rngs::StdRng;

use super::{FaultContext, Nemesis};
use crate::brokers::BrokerAction;

/// How many times in a row all clients switch to another node.
const HOPS: std::ops::RangeInclusive<u32> = 1..=5;

/// The time between two switches of node, in milliseconds. It is too short for some clients to finish reconnecting.
const BETWEEN: std::ops::Range<u64> = 100..900;

struct ClientHop {
    hops: u32,
    between: Duration,
}

pub(super) fn draw(_nodes: usize, rng: &mut StdRng) -> Box<dyn Nemesis> {
    let between = Duration::from_millis(rng.random_range(BETWEEN));
    Box::new(ClientHop { hops: rng.random_range(HOPS), between })
}

impl Nemesis for ClientHop {
    fn kind(&self) -> &'static str {
        "client-hop"
    }

    fn said(&self) -> String {
        let times = match self.hops {
            1 => "once".to_owned(),
            times => format!("{times} times, every {:.1} s", self.between.as_secs_f64()),
        };
        format!("every client goes to another node, {times}")
    }

    fn inflict<'a>(&'a mut self, context: &'a FaultContext) -> BrokerAction<'a> {
        Box::pin(async move {
            for _ in 0..self.hops {
                context.run.hops.send_modify(|hops| *hops += 1);
                tokio::time::sleep(self.between).await;
            }
            Ok(())
        })
    }

    fn lasts(&self) -> Duration {
        Duration::ZERO
    }

    fn undo<'a>(&'a mut self, _world: &'a FaultContext) -> BrokerAction<'a> {
        Box::pin(async { Ok(()) })
    }
}
