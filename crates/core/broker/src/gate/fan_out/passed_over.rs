//! The offline subscribers of crowds that get nothing of a message, since it is at QoS 0 for them (`subscriptions/crowds.rs`).

use alloc::boxed::Box;
use alloc::vec::Vec;

use quartet_packet::QoS;

use crate::broker::Broker;
use crate::receivers::routes::MatchedSubscriptions;
use crate::receivers::subscriptions::crowds;
use crate::receivers::subscriptions::crowds::CrowdId;
use crate::values::capability::Capability;
use crate::values::digest::length;
use crate::values::receiver::SessionSlot;
use crate::values::undelivered::Undelivered;

#[derive(Default)]
pub(super) struct PassedOver {
    crowds: Vec<CrowdId>,
    /// The number of the subscriptions that are passed over.
    copies: usize,
    /// The sessions among them that another filter leads to, once for each crowd. They are judged like any other.
    excepted: Vec<SessionSlot>,
}

impl PassedOver {
    /// Adds the offline members of these crowds to `found`, apart from those that a message with this QoS passes over.
    pub(super) fn of(
        broker: &Broker,
        matched: &[CrowdId],
        qos: QoS,
        found: &mut MatchedSubscriptions,
    ) -> Option<Box<Self>> {
        let (crowds, mut passed_over) = (&broker.receivers.subscriptions.crowds, Self::default());
        let passes = broker.cluster.has(Capability::Crowds) && !broker.cluster.settings.queue_qos0_messages;
        let mut all_passed = Vec::new();
        for id in matched.iter().copied() {
            let (passed, visited) =
                if passes { crowds.split(id, qos) } else { (&[][..], crowds.offline(id)) };
            found.extend(visited.iter().flatten().map(|(slot, subscription)| (*slot, *subscription)));
            passed_over.crowds.extend((!passed.is_empty()).then_some(id));
            passed_over.copies += crowds::count(passed);
            all_passed.extend(passed);
        }
        if all_passed.is_empty() {
            return None;
        }
        let mut offline =
            Vec::from_iter(found.iter().map(|(slot, _)| *slot).filter(|slot| crowds.is_offline(*slot)));
        offline.sort();
        offline.dedup();
        for slot in offline {
            for subscription in all_passed.iter().filter_map(|members| members.get(&slot)) {
                found.push((slot, *subscription));
                passed_over.excepted.push(slot);
            }
        }
        Some(Box::new(passed_over))
    }

    /// Counts the copies for the cluster and for their filters.
    pub(super) fn count(self, qos: QoS, broker: &mut Broker) {
        self.crowds.into_iter().for_each(|id| broker.receivers.subscriptions.crowds.miss(id, qos));
        let (copies, counters) = (length(self.copies - self.excepted.len()), &mut broker.counts.counters);
        counters.unsent += copies;
        counters.accounts.matched += copies;
        counters.accounts.undelivered.add(Undelivered::AwayAtQos0, copies);
        for slot in self.excepted {
            broker.receivers.sessions.change(slot, |session| session.missed_before += 1);
        }
    }
}
