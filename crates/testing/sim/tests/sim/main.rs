//! The tests of the simulation and the model check. A planted bug belongs to one value, so all of them can share a process.
//!
//! Without the feature `mutants` five modules would plant nothing in the product's code. `scripts/test-simulation.sh` runs them.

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
