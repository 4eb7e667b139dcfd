//! The tests of the simulation and the model check. A planted bug is set on one instance, not globally, so all tests can run in one
//! process.
//!
//! Six of the modules need the feature `mutants`, without which no bug can be planted in the production code. `scripts/test-simulation.sh`
//! runs them.

mod assertions;
#[cfg(feature = "mutants")]
mod fork;
#[cfg(feature = "mutants")]
mod model;
#[cfg(feature = "mutants")]
mod planted_bugs;
#[cfg(feature = "mutants")]
mod repetitions;
mod seeds;
#[cfg(feature = "mutants")]
mod sites;
mod snapshots;
#[cfg(feature = "mutants")]
mod standard;
