//! No message waits in a group while a living consumer is free, unless left-over work or a refill will deliver it.

use alloc::format;

use quartet_packet::QoS;

use crate::broker::Broker;
use crate::invariants::{Invariant, Violation, require};
use crate::receivers::groups::consumers::ConsumerChoice;

pub(super) const INVARIANT: Invariant = Invariant { id: "groups-do-not-stall", check };

fn check(broker: &Broker) -> Result<(), Violation> {
    for (id, group) in broker.receivers.groups.iter().filter(|(_, group)| !group.abandoned && group.waits()) {
        if let Some((ConsumerChoice::Begin(slot), _)) =
            broker.receivers.find_consumer(&broker.cluster, broker.rights(), id, QoS::AtLeastOnce)
        {
            let goes_on = broker
                .receivers
                .sessions
                .iter()
                .any(|(_, session)| session.unpumped && session.filters.get(&group.filter).is_some());
            // This consumer may be allowed to take it only since the ACL changed.
            let is_looked_at = broker.acl.recheck_from.is_some_and(|from| from <= id);
            let is_refilled =
                group.front().is_none() && broker.receivers.groups.needing_refill().contains(&id);
            require(group.unpumped || is_refilled || goes_on || is_looked_at, INVARIANT.id, || {
                format!("{:?} wait in {}, and {slot:?} has a place", group.waiting(), group.filter)
            })?;
        }
    }
    Ok(())
}
