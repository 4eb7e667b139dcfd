//! One node partly fails, through a one-way firewall, a slow or full disk, or a wrong clock. A healthy majority remains, so the cluster
//! must keep serving clients, which `watcher.rs` checks.

use std::time::Duration;

use rand::RngExt;
use rand::rngs::StdRng;

use super::{Draw, FaultContext, Nemesis};
use crate::brokers::BrokerAction;
use crate::cluster::{Ailment, WireState};

/// The duration of the fault, in milliseconds. It exceeds the time that `watcher.rs` lets a client wait, so that a stall is detected.
const LENGTH: std::ops::Range<u64> = 14_000..20_000;

pub(super) const DRAWS: [Draw; 5] = [
    |nodes, rng| sick(Sickness::CannotCall, nodes, rng),
    |nodes, rng| sick(Sickness::CannotBeCalled, nodes, rng),
    |nodes, rng| sick(Sickness::Machine(Ailment::SlowDisk(rng.random_range(200..8000))), nodes, rng),
    |nodes, rng| sick(Sickness::Machine(Ailment::FreeDisk(rng.random_range(0..500) << 20)), nodes, rng),
    |nodes, rng| sick(Sickness::Machine(Ailment::ClockAhead(rng.random_range(1..10_000) * 3600)), nodes, rng),
];

#[derive(Clone, Copy)]
enum Sickness {
    CannotCall,
    CannotBeCalled,
    Machine(Ailment),
}

struct SickNode {
    node: usize,
    sickness: Sickness,
    lasts: Duration,
}

fn sick(sickness: Sickness, nodes: usize, rng: &mut StdRng) -> Box<dyn Nemesis> {
    Box::new(SickNode {
        node: rng.random_range(0..nodes),
        sickness,
        lasts: Duration::from_millis(rng.random_range(LENGTH)),
    })
}

impl Nemesis for SickNode {
    fn kind(&self) -> &'static str {
        "sick"
    }

    fn said(&self) -> String {
        let what = match self.sickness {
            Sickness::CannotCall => "cannot call the others".to_owned(),
            Sickness::CannotBeCalled => "cannot be called by the others".to_owned(),
            Sickness::Machine(Ailment::SlowDisk(milliseconds)) => {
                format!("takes {milliseconds} ms for each sync")
            }
            Sickness::Machine(Ailment::FreeDisk(bytes)) => format!("has {} MiB of disk left", bytes >> 20),
            Sickness::Machine(Ailment::ClockAhead(seconds)) => {
                format!("has its clock {} h ahead", seconds / 3600)
            }
        };
        format!("node {} {what} for {:.1} s", self.node + 1, self.lasts.as_secs_f64())
    }

    fn inflict<'a>(&'a mut self, context: &'a FaultContext) -> BrokerAction<'a> {
        Box::pin(async move {
            let Some((local, wires)) = context.brokers.local().zip(context.brokers.wires()) else {
                return Ok(());
            };
            let state = |node| if node == self.node { WireState::NoCalls } else { WireState::Open };
            match self.sickness {
                Sickness::CannotCall => wires.set(|from, _| state(from)),
                Sickness::CannotBeCalled => wires.set(|_, to| state(to)),
                Sickness::Machine(ailment) => local.ail(self.node, ailment)?,
            }
            Ok(())
        })
    }

    fn lasts(&self) -> Duration {
        self.lasts
    }

    fn undo<'a>(&'a mut self, context: &'a FaultContext) -> BrokerAction<'a> {
        Box::pin(async move {
            let Some((local, wires)) = context.brokers.local().zip(context.brokers.wires()) else {
                return Ok(());
            };
            wires.heal();
            Ailment::NONE.into_iter().try_for_each(|ailment| local.ail(self.node, ailment))
        })
    }
}
