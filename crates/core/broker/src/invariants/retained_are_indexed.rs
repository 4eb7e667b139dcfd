//! Invariant: the expiry index and the byte totals match the retained messages. Each retained message has a unique sequence number, which
//! is lower than the next number to be allocated.

use alloc::collections::BTreeSet;
use alloc::format;

use crate::broker::Broker;
use crate::invariants::{Invariant, Violation, require};

pub(super) const INVARIANT: Invariant = Invariant { id: "retained-are-indexed", check };

fn check(broker: &Broker) -> Result<(), Violation> {
    let retained = &broker.store.retained;
    let expiring = retained.iter().filter_map(|(topic, message)| Some((message.expires_at?, topic)));
    let expiring: BTreeSet<_> = expiring.collect();
    let indexed: BTreeSet<_> = retained.deadlines().collect();
    require(expiring == indexed, INVARIANT.id, || format!("{expiring:?} expire, indexed {indexed:?}"))?;
    let (kept, summed) = ((retained.bytes(), retained.system_bytes()), retained.recompute_bytes());
    require(kept == summed, INVARIANT.id, || format!("{kept:?} bytes kept, {summed:?} summed"))?;
    let mut numbers = BTreeSet::new();
    for (topic, message) in retained.iter() {
        let fresh = numbers.insert(message.number) && message.number < retained.next_number();
        require(fresh, INVARIANT.id, || format!("{topic}: {message:?}, next {}", retained.next_number()))?;
    }
    Ok(())
}
