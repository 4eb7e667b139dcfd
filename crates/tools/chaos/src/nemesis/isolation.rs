//! Cuts one node off from the others with the user's `--isolate` command. It replaces the partition fault for brokers whose traffic does
//! not go through this program's proxies.

use std::time::Duration;

use rand::RngExt;
use rand::rngs::StdRng;

use super::{FaultContext, Nemesis, partition};
use crate::brokers::BrokerAction;

struct Isolation {
    node: usize,
    lasts: Duration,
}

pub(super) fn draw(nodes: usize, rng: &mut StdRng) -> Box<dyn Nemesis> {
    Box::new(Isolation { node: rng.random_range(0..nodes), lasts: partition::length(rng) })
}

impl Nemesis for Isolation {
    fn kind(&self) -> &'static str {
        "partition"
    }

    fn said(&self) -> String {
        format!("node {} cut off from all others for {:.1} s", self.node + 1, self.lasts.as_secs_f64())
    }

    fn inflict<'a>(&'a mut self, context: &'a FaultContext) -> BrokerAction<'a> {
        context.brokers.isolate(self.node)
    }

    fn lasts(&self) -> Duration {
        self.lasts
    }

    fn undo<'a>(&'a mut self, context: &'a FaultContext) -> BrokerAction<'a> {
        context.brokers.rejoin(self.node)
    }
}
