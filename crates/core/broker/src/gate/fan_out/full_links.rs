//! A link can be full for one tenant alone. It then refuses that tenant's publishers, and drops the copies that have none.

use alloc::vec::Vec;

use quartet_packet::Topic;

use crate::broker::Broker;
use crate::gate::fan_out::FanOutRun;
use crate::gate::fan_out::matching::Matched;
use crate::values::limit::Limit;
use crate::values::receiver::{QueueName, ReceiverKind, SessionSlot};
use crate::values::tenant::TenantId;

/// A link, or its side queue, that holds all that it may for a tenant.
#[derive(Clone, Copy, Debug)]
pub(super) struct FullLink {
    pub(super) slot: SessionSlot,
    pub(super) tenant: Option<TenantId>,
    pub(super) limit: Limit,
}

impl FullLink {
    /// The links among these receivers that are full for the tenant of `topic`.
    pub(super) fn among(matched: &Matched, topic: &Topic, broker: &Broker) -> Vec<Self> {
        let (Some(tenant), ledger) = (broker.registry.tenants.of_topic(topic.as_str()), broker.ledger())
        else {
            return Vec::new();
        };
        let slots = matched.sessions.iter().map(|(slot, ..)| *slot);
        let links = slots.filter(|slot| ledger.kind(QueueName::Session(*slot)) == ReceiverKind::Link);
        links
            .filter_map(|slot| {
                Some(Self { slot, tenant: Some(tenant.id), limit: ledger.link_limit(slot, tenant)? })
            })
            .collect()
    }

    /// Lets the notice of the quota name the tenant.
    pub(super) fn note(self, broker: &mut Broker) {
        broker.counts.at_quotas.note(self.limit, self.tenant, broker.cluster.time);
    }
}

impl FanOutRun<'_> {
    /// Drops the copies for full links, unless their publisher could have been refused.
    #[cold]
    pub(super) fn leave_out_full_links(&mut self, matched: &mut Matched) {
        if self.admitted.is_some() || self.takes_reserve {
            return;
        }
        for full in &matched.full_links {
            matched.sessions.retain(|(slot, ..)| *slot != full.slot);
            self.broker.queues().count_matched(1);
            self.overflow(QueueName::Session(full.slot), full.limit);
            full.note(self.broker);
        }
    }
}
