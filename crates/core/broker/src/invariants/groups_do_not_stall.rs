//! Invariant: no message waits in a shared subscription while a connected consumer could take it, unless pending background work or a
//! pending refill from disk will deliver the message.

use alloc::format;

use quartet_packet::QoS;

use crate::broker::Broker;
use crate::invariants::{Invariant, Violation, require};
use crate::receivers::groups::consumers::ConsumerChoice;

pub(super) const INVARIANT: Invariant = Invariant { id: "groups-do-not-stall", check };

fn check(broker: &Broker) -> Result<(), Violation> {
    for (id, group) in
        broker.receivers.groups.iter().filter(|(_, group)| !group.abandoned && group.has_messages())
    {
        if let Some((ConsumerChoice::Begin(slot), _)) =
            broker.receivers.find_consumer(&broker.cluster, broker.rights(), id, QoS::AtLeastOnce)
        {
            let will_resume = broker
                .receivers
                .sessions
                .iter()
                .any(|(_, session)| session.unpumped && session.filters.get(&group.filter).is_some());
            // An ACL change may have just allowed this consumer to take the message. That is no stall, as long as background work has yet
            // to recheck this shared subscription.
            let awaits_recheck = broker.acl.recheck_from.is_some_and(|from| from <= id);
            let awaits_refill =
                group.front().is_none() && broker.receivers.groups.needing_refill().contains(&id);
            require(group.unpumped || awaits_refill || will_resume || awaits_recheck, INVARIANT.id, || {
                format!("{:?} wait in {}, and {slot:?} has a free slot", group.waiting(), group.filter)
            })?;
        }
    }
    Ok(())
}
