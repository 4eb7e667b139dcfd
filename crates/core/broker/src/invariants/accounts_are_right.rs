//! No internal inconsistency was found ([`Faults`](crate::Faults)).

use alloc::string::ToString;

use super::{Invariant, Violation, require};
use crate::Broker;

pub(super) const INVARIANT: Invariant = Invariant { id: "accounts-are-right", check };

fn check(broker: &Broker) -> Result<(), Violation> {
    let faults = broker.faults();
    require(faults.is_empty(), INVARIANT.id, || faults.to_string())
}
