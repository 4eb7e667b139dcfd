//! Invariant: the subscription trie contains exactly the filters of all sessions, and correctly records which sessions are offline.

use alloc::collections::BTreeMap;
use alloc::format;

use crate::broker::Broker;
use crate::invariants::{Invariant, Violation, require};

pub(super) const INVARIANT: Invariant = Invariant { id: "subscriptions-mirror-sessions", check };

fn check(broker: &Broker) -> Result<(), Violation> {
    let mut listed = BTreeMap::new();
    for (slot, session) in broker.receivers.sessions.iter() {
        require(
            broker.receivers.subscriptions.crowds.is_offline(slot) == session.is_offline(),
            INVARIANT.id,
            || format!("the trie is wrong about whether {slot:?} is offline"),
        )?;
        for (filter, subscription) in session.filters.iter() {
            listed.insert((filter.as_bytes().to_vec(), slot), *subscription);
        }
    }
    let mut held = BTreeMap::new();
    broker.receivers.subscriptions.for_each(|filter, slot, subscription| {
        held.insert((filter.to_vec(), slot), *subscription);
    });
    require(listed == held && held.len() == broker.receivers.subscriptions.len(), INVARIANT.id, || {
        format!("{} listed, {} in the trie", listed.len(), held.len())
    })
}
