//! Invariant: a message of a shared subscription either waits in the group's queue or is in flight to exactly one consumer. So no second
//! consumer gets the message during the first consumer's handshake ([MQTT-4.8.2-5]).

use alloc::collections::BTreeMap;
use alloc::format;

use crate::broker::Broker;
use crate::invariants::{Invariant, Violation, require};
use crate::receivers::queue::QueueItem;

pub(super) const INVARIANT: Invariant = Invariant { id: "shared-messages-have-one-place", check };

fn check(broker: &Broker) -> Result<(), Violation> {
    let mut locations = BTreeMap::new();
    for (id, group) in broker.receivers.groups.iter() {
        let queued = group.queue().iter().filter_map(QueueItem::delivery);
        for delivery in queued.chain(group.returned()) {
            let other = locations.insert((id, delivery.handle), None);
            require(other.is_none(), INVARIANT.id, || {
                format!("{:?} waits twice in {id:?}", delivery.handle)
            })?;
        }
    }
    for (slot, session) in broker.receivers.sessions.iter() {
        for message in session.outbound.inflight().values() {
            let Some((from, delivery)) = message.from.zip(message.step.delivery()) else {
                require(message.from.is_none(), INVARIANT.id, || {
                    format!("{slot:?} has received {message:?}, which is no group's any more")
                })?;
                continue;
            };
            let other = locations.insert((from.group, delivery.handle), Some(slot));
            require(other.is_none(), INVARIANT.id, || {
                format!("{:?} of {from:?} is in flight to {slot:?} and at {other:?}", delivery.handle)
            })?;
            require(delivery.qos <= from.qos, INVARIANT.id, || {
                format!("{delivery:?} is more than {from:?}")
            })?;
        }
    }
    Ok(())
}
