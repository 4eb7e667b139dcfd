//! Property tests that apply random commands in random order.
//!
//! After every entry, all invariants must hold, two replicas of the state must agree, and the routes and the message store must match the
//! state. Snapshots and checkpoints must load as the same state. Set `PROPTEST_CASES=10000` to run more cases.

mod registry;
mod steps;
mod tenants;
mod world;

use proptest::prelude::*;

use steps::step;
use tenants::step_with_tenants;
use world::World;

proptest! {
    #[test]
    fn random_commands_keep_all_invariants_after_every_log_entry(
        entries in prop::collection::vec(prop::collection::vec(step(), 1..4), 1..120),
        work_per_entry in 0_u32..6,
    ) {
        let mut world = World::new(work_per_entry);
        for entry in entries {
            world.entry(&entry)?;
        }
        world.drain()?;
    }

    #[test]
    fn random_commands_with_tenants_keep_all_invariants_after_every_log_entry(
        entries in prop::collection::vec(prop::collection::vec(step_with_tenants(), 1..4), 1..120),
        work_per_entry in 0_u32..6,
    ) {
        let mut world = World::new(work_per_entry);
        world.entry(&tenants::first_steps())?;
        for entry in entries {
            world.entry(&entry)?;
        }
        world.drain()?;
    }
}
