//! Skips offline subscribers that would get a message at QoS 0, and counts their missed copies in bulk.
//!
//! Subscribers are skipped only for very popular filters. The subscribers of one such filter are called a *crowd*
//! (`receivers/subscriptions/crowds.rs`).

use alloc::boxed::Box;
use alloc::vec::Vec;

use quartet_packet::QoS;

use crate::broker::Broker;
use crate::receivers::routes::MatchedSubscriptions;
use crate::receivers::subscriptions::crowds;
use crate::receivers::subscriptions::crowds::CrowdId;
use crate::values::digest::length;
use crate::values::old_rule::OldRule;
use crate::values::receiver::SessionSlot;
use crate::values::undelivered::Undelivered;

/// The offline subscribers of very popular filters that would get a message at QoS 0. They miss it anyway, so the fan-out saves time by
/// counting them instead of visiting each.
#[derive(Default)]
pub(super) struct SkippedSubscribers {
    crowds: Vec<CrowdId>,
    /// The number of offline subscriptions that were skipped. It includes those whose session is visited anyway through another filter
    /// (`excepted`).
    copies: usize,
    /// The offline sessions that also match through another filter, so that they are handled individually and must not be counted in bulk
    /// too. A session appears once for each of its skipped subscriptions.
    excepted: Vec<SessionSlot>,
}

impl SkippedSubscribers {
    /// Splits the offline subscribers of the very popular filters in `matched`. Those for which the message may have to be queued are added
    /// to `found`. The others would get it at QoS 0 and so miss it; they are returned to be counted in bulk, or `None` if there are none.
    pub(super) fn of(
        broker: &Broker,
        matched: &[CrowdId],
        qos: QoS,
        found: &mut MatchedSubscriptions,
    ) -> Option<Box<Self>> {
        let (crowds, mut skipped) = (&broker.receivers.subscriptions.crowds, Self::default());
        let may_skip =
            !broker.cluster.replays(OldRule::BeforeCrowds) && !broker.cluster.settings.queue_qos0_messages;
        let mut all_skipped = Vec::new();
        for id in matched.iter().copied() {
            let (skipped_members, visited) =
                if may_skip { crowds.split(id, qos) } else { (&[][..], crowds.offline(id)) };
            found.extend(visited.iter().flatten().map(|(slot, subscription)| (*slot, *subscription)));
            skipped.crowds.extend((!skipped_members.is_empty()).then_some(id));
            skipped.copies += crowds::count(skipped_members);
            all_skipped.extend(skipped_members);
        }
        if all_skipped.is_empty() {
            return None;
        }
        let mut offline =
            Vec::from_iter(found.iter().map(|(slot, _)| *slot).filter(|slot| crowds.is_offline(*slot)));
        offline.sort();
        offline.dedup();
        for slot in offline {
            for subscription in all_skipped.iter().filter_map(|members| members.get(&slot)) {
                found.push((slot, *subscription));
                skipped.excepted.push(slot);
            }
        }
        Some(Box::new(skipped))
    }

    /// Adds the QoS 0 copies that these offline subscribers miss to the counts of undelivered messages, for the cluster and for each
    /// filter.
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
