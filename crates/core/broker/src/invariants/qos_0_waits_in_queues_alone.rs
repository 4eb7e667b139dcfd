//! A QoS 0 message waits only in a session's own queue. It is never in flight, which would send it again, and never in a group, where a
//! connected consumer gets it at once or nobody does.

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
        let once =
            group.queue().qos0() > 0 || group.returned().any(|delivery| delivery.qos == QoS::AtMostOnce);
        let counted = group.queue().iter().any(QueueItem::is_qos0);
        require(!once && !counted, INVARIANT.id, || format!("{id:?} has a message at QoS 0"))?;
    }
    Ok(())
}
