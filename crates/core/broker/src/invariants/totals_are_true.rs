//! Invariant: the cluster-wide counters equal the sums over all sessions. The usage of each user equals the sum over the user's sessions
//! and retained messages.

use alloc::format;

use crate::broker::Broker;
use crate::invariants::{Invariant, Violation, require};
use crate::receivers::sessions::indexes::Totals;
use crate::stores::user_usage::{UserUsage, Users};
use crate::values::digest::length;

pub(super) const INVARIANT: Invariant = Invariant { id: "totals-are-true", check };

fn check(broker: &Broker) -> Result<(), Violation> {
    let mut sums = Totals::default();
    for (_, session) in broker.receivers.sessions.iter() {
        let outbound = &session.outbound;
        sums.queued += outbound.queue().len();
        sums.queued_bytes += outbound.queue().bytes();
        sums.ended_bytes += if session.ending { outbound.queue().bytes() } else { 0 };
        sums.on_disk.replace_part(Default::default(), outbound.queue().on_disk());
        sums.waiting += session.waiting();
        sums.inflight += length(outbound.inflight().len());
        sums.connected_inflight += session.connection.map_or(0, |_| length(outbound.inflight().len()));
        sums.unreleased += u64::from(session.inbound.len());
        sums.subscriptions += length(session.filters.len());
        sums.shared += length(session.filters.shared().count());
        sums.wills += u64::from(session.will.is_some());
        sums.read_ahead += outbound.read_ahead();
        sums.replays += length(outbound.replays().len());
    }
    let kept = broker.receivers.sessions.indexes().totals();
    require(sums == kept, INVARIANT.id, || format!("kept {kept:?}, summed {sums:?}"))?;
    let mut users = Users::default();
    for (_, session) in broker.receivers.sessions.iter().filter(|(_, session)| !session.ending) {
        let usage = UserUsage::of_session(session.outbound.queue().size(), session.connection.is_some());
        users.update(session.user, UserUsage::default(), usage);
    }
    let kept = broker.receivers.sessions.indexes().users();
    require(users == *kept, INVARIANT.id, || format!("users: kept {kept:?}, summed {users:?}"))?;
    let mut users = Users::default();
    for (_, retained) in broker.store.retained.iter() {
        let usage = UserUsage { retained: 1, retained_bytes: retained.size.into(), ..UserUsage::default() };
        users.update(retained.user, UserUsage::default(), usage);
    }
    let kept = broker.store.retained.users();
    require(users == *kept, INVARIANT.id, || format!("users: kept {kept:?}, retained {users:?}"))
}
