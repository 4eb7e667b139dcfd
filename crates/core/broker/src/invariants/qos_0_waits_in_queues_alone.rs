//! Invariant: a QoS 0 message can only wait in the queue of a session. It is never in flight, because in-flight messages are resent. It
//! never waits in a shared subscription, which either sends it to a connected consumer at once or drops it.

use alloc::format;

use quartet_packet::QoS;

use crate::broker::Broker;
use crate::invariants::{Invariant, Violation, require};
use crate::receivers::queue::QueueItem;

pub(super) const INVARIANT: Invariant = Invariant { id: "qos-0-waits-in-queues-alone", check };

fn check(broker: &Broker) -> Result<(), Violation> {
    for (slot, session) in broker.receivers.sessions.iter() {
        let mut flights = session.outbound.inflight().values().filter_map(|message| message.step.delivery());
        let flight = flights.find(|delivery| delivery.qos == QoS::AtMostOnce);
        require(flight.is_none(), INVARIANT.id, || format!("{slot:?} has {flight:?} in flight"))?;
    }
    for (id, group) in broker.receivers.groups.iter() {
        let reports_qos0 =
            group.queue().qos0() > 0 || group.returned().any(|delivery| delivery.qos == QoS::AtMostOnce);
        let holds_qos0 = group.queue().iter().any(QueueItem::is_qos0);
        require(!reports_qos0 && !holds_qos0, INVARIANT.id, || format!("{id:?} has a message at QoS 0"))?;
    }
    Ok(())
}
