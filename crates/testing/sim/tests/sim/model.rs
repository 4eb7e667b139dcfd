//! Runs the model check within small bounds, mostly with one kind of fault at a time, and finds the shortest counterexample for each
//! planted bug.
//!
//! `MODEL.md` has the command for larger bounds, and their results.

use quartet_packet::QoS;
use quartet_sim::PlantedBug;
use quartet_sim::model::{Bounds, HandshakeModel, bounds_for, check, counterexample};

const NONE: Bounds = Bounds {
    messages: 2,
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

#[test]
fn model_check_finds_no_violation_within_small_bounds() {
    let one = Bounds { messages: 1, ..NONE };
    let all = [
        Bounds { publisher_cuts: 1, ..NONE },
        Bounds { subscriber_cuts: 1, ..NONE },
        Bounds { downs: 1, ..NONE },
        Bounds { publisher_cuts: 1, eager: true, ..one },
        Bounds { restarts: 1, ..one },
        Bounds { snapshots: 1, ..one },
        Bounds { publisher_cuts: 1, qos: QoS::AtLeastOnce, ..NONE },
        Bounds { publisher_cuts: 1, window: 2, ..NONE },
        Bounds { returns: 1, ..NONE },
        Bounds { returns: 1, publisher_cuts: 1, ..one },
    ];
    // The long tests add larger bounds, which take some minutes.
    let larger = [
        Bounds { restarts: 1, ..NONE },
        Bounds { snapshots: 1, ..NONE },
        Bounds { messages: 3, window: 2, publisher_cuts: 1, eager: true, ..NONE },
        Bounds { publisher_cuts: 2, eager: true, ..one },
    ];
    let is_long = std::env::var_os("QUARTET_LONG").is_some();
    for bounds in all.into_iter().chain(larger.into_iter().filter(|_| is_long)) {
        match check(bounds, 2, 0) {
            Ok(counts) => {
                assert!(counts.complete, "{bounds:?}: {counts:?}");
                eprintln!(
                    "{bounds:?}: {} states, {} deep, {:.1?}",
                    counts.states, counts.depth, counts.elapsed
                );
            }
            Err(found) => panic!("{bounds:?}: {}\n{}", found.property, found.steps.join("\n")),
        }
    }
}

#[test]
fn model_check_finds_a_counterexample_for_every_planted_bug_it_covers() {
    for planted in PlantedBug::all() {
        let Some(bounds) = bounds_for(planted) else { continue };
        match counterexample(HandshakeModel::new(bounds, Some(planted)), 0) {
            (Some(found), _) => eprintln!("{planted}: {} in {} steps", found.property, found.steps.len()),
            (None, counts) => panic!("{planted} was not found within {bounds:?}: {counts:?}"),
        }
    }
}
