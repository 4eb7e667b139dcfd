//! Invariant: the groups (shared subscriptions) match the subscriptions of the sessions.
//!
//! - Each shared filter of a live session has exactly one group.
//! - The index of consumers matches the sessions.
//! - Groups that need background work are indexed: those without consumers (`abandoned`), and those that have to send (`unpumped`).
//! - The counts of waiting messages and bytes match the queues.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;

use crate::broker::Broker;
use crate::invariants::{Invariant, Violation, require};
use crate::receivers::groups::consumers::Consumers;
use crate::receivers::queue::QueueItem;
use crate::receivers::sessions::consumer_state;

pub(super) const INVARIANT: Invariant = Invariant { id: "groups-follow-members", check };

fn check(broker: &Broker) -> Result<(), Violation> {
    let mut consumers = Consumers::default();
    let mut filters = BTreeSet::new();
    for (slot, session) in broker.receivers.sessions.iter().filter(|(_, session)| !session.ending) {
        for (filter, subscription) in session.filters.shared() {
            consumers.join(filter, slot, subscription, consumer_state(session));
            filters.insert(filter);
        }
    }
    require(&consumers == broker.receivers.sessions.consumers(), INVARIANT.id, || {
        format!("members {consumers:?}, indexed {:?}", broker.receivers.sessions.consumers())
    })?;
    let mut living = BTreeMap::new();
    let (mut abandoned, mut unpumped) = (BTreeSet::new(), BTreeSet::new());
    let mut waiting = (0, 0);
    for (id, group) in broker.receivers.groups.iter() {
        if group.abandoned {
            abandoned.insert(id);
        } else {
            let other = living.insert(group.filter.clone(), id);
            require(other.is_none() && filters.contains(&group.filter), INVARIANT.id, || {
                format!("{} has {id:?} and {other:?}, or no members", group.filter)
            })?;
        }
        if group.unpumped {
            unpumped.insert(id);
        }
        let (messages, bytes) = group.waiting();
        waiting = (waiting.0 + messages, waiting.1 + bytes);
        let queued = group.queue().iter().filter_map(QueueItem::delivery);
        let on_disk = group.queue().on_disk();
        let sizes = queued.chain(group.returned()).map(|delivery| u64::from(delivery.size));
        let found = sizes
            .fold((on_disk.messages, on_disk.bytes), |(messages, bytes), size| (messages + 1, bytes + size));
        require(found == (messages, bytes), INVARIANT.id, || {
            format!("{id:?} counts {messages} of {bytes} bytes, holds {found:?}")
        })?;
        require(id < broker.receivers.groups.next(), INVARIANT.id, || format!("{id:?} was never given"))?;
    }
    let groups = &broker.receivers.groups;
    require(living.len() == filters.len() && &living == groups.filters(), INVARIANT.id, || {
        format!("groups {living:?}, indexed {:?}, filters {filters:?}", groups.filters())
    })?;
    require((&abandoned, &unpumped) == groups.marked() && waiting == groups.waiting(), INVARIANT.id, || {
        format!("abandoned {abandoned:?}, unpumped {unpumped:?}, waiting {waiting:?}: {:?}", groups.marked())
    })
}
