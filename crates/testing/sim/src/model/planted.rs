//! The bounds within which the model check finds each planted bug. They are small, so that a breadth-first search can find the shortest
//! counterexample.

use quartet_broker::Mutant;
use quartet_packet::QoS;

use crate::model::Bounds;
use crate::planted_bug::PlantedBug;

/// Returns the bounds within which the model check finds this planted bug. `None` if the model does not cover the bug.
#[must_use]
pub fn bounds_for(planted: PlantedBug) -> Option<Bounds> {
    let none = Bounds {
        messages: 1,
        window: 1,
        qos: QoS::ExactlyOnce,
        publisher_cuts: 0,
        subscriber_cuts: 0,
        restarts: 0,
        downs: 0,
        snapshots: 0,
        eager: false,
        returns: 0,
        repeats: 0,
    };
    match planted.shipped()? {
        Mutant::InflightNotResent => Some(Bounds { subscriber_cuts: 1, ..none }),
        Mutant::HeldIdentifierRouted => Some(Bounds { publisher_cuts: 1, ..none }),
        Mutant::RepeatsAccepted => Some(Bounds { repeats: 1, ..none }),
        Mutant::GapsAccepted => Some(Bounds { repeats: 1, messages: 2, ..none }),
        Mutant::NoFencing => Some(Bounds { messages: 2, publisher_cuts: 1, ..none }),
        Mutant::BootsIgnored => Some(Bounds { downs: 1, repeats: 2, ..none }),
        Mutant::BootsForgotten | Mutant::BootsReopened => Some(Bounds { downs: 1, repeats: 1, ..none }),
        Mutant::NoReadAt => Some(Bounds { publisher_cuts: 1, eager: true, ..none }),
        // The model runs only the broker core. The remaining planted bugs are covered by the simulation.
        _ => None,
    }
}

/// The bounds within which an application notices a planted bug, where [`bounds_for`] only shows a client that waits for ever.
#[must_use]
pub fn bounds_for_harm(planted: PlantedBug) -> Option<Bounds> {
    let bounds = bounds_for(planted)?;
    Some(match planted {
        // The second message overtakes the first, which is sent again.
        PlantedBug::Shipped(Mutant::GapsAccepted) => Bounds { window: 2, publisher_cuts: 1, ..bounds },
        _ => bounds,
    })
}
