//! Invariant: the incrementally updated digest of the state equals the digest computed from scratch.

use alloc::format;

use crate::broker::Broker;
use crate::invariants::{Invariant, Violation, require};

pub(super) const INVARIANT: Invariant = Invariant { id: "digest-is-true", check };

fn check(broker: &Broker) -> Result<(), Violation> {
    let (kept, computed) = (broker.digest(), broker.recompute_digest());
    require(kept == computed, INVARIANT.id, || format!("kept {kept:016x}, computed {computed:016x}"))
}
