//! What a tenant loses when it is removed, and what links still hold of it then, or when its name is used again.

use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;

use quartet_packet::TopicFilter;

use crate::broker::Broker;
use crate::forecast::intent::Intent;
use crate::forecast::links::{dead_letter_overflow, unread_queues};
use crate::forecast::loss::{Cause, Loser, MessageLoss};
use crate::forecast::source::{ForecastSource, each_session};
use crate::forecast::stock::Stock;
use crate::forecast::touched::Touched;
use crate::receivers::session::Session;
use crate::values::amount::Amount;
use crate::values::digest::length;
use crate::values::message::Message;
use crate::values::receiver::{QueueName, SessionSlot};
use crate::values::settings::WhenQueueFull;
use crate::values::tenant::TenantId;
use crate::values::tenant::namespace::Namespace;

pub(super) fn forecast(intent: &Intent, source: &impl ForecastSource, found: &mut dyn FnMut(MessageLoss)) {
    for id in &intent.removed_tenants {
        deleted(source, *id).into_iter().for_each(&mut *found);
    }
    let removed = source.read(|broker| {
        BTreeSet::from_iter(
            intent
                .removed_tenants
                .iter()
                .filter_map(|id| Some(broker.registry.tenants.get(*id)?.name.clone())),
        )
    });
    let added = source.read(|broker| {
        let names = intent.tenants.iter().map(|edit| &edit.name);
        let is_successor = |name: &str| {
            broker.registry.tenants.named(name).is_none() && broker.remembers_removed_tenant(name)
        };
        BTreeSet::from_iter(names.filter(|name| is_successor(name)).cloned())
    });
    if removed.is_empty() && added.is_empty() {
        return;
    }
    for link in source.read(|broker| Vec::from_iter(broker.inspect().links().map(|view| view.slot))) {
        let names = source.read(|broker| {
            let mut names = BTreeSet::from_iter(removed.iter().chain(&added).map(Box::as_ref));
            names.retain(|name| broker.may_hold_messages_of(link, name));
            names
        });
        let dead_letters = source.read(|broker| broker.ledger().dead_letters_of(link));
        let mut unread = Amount::default();
        for slot in source.read(|broker| unread_queues(broker, link)) {
            for loss in left_in_queue(source, slot, &names) {
                unread.messages += loss.messages;
                unread.bytes +=
                    source.read(|broker| broker.ledger().size_charged_to(QueueName::Session(slot)).bytes);
                found(loss);
            }
        }
        if let Some(slot) = dead_letters {
            left_in_queue(source, slot, &names).into_iter().for_each(&mut *found);
        }
        if names.iter().any(|name| added.contains(*name)) {
            source.read(|broker| kept_from_successor(broker, link, unread)).into_iter().for_each(&mut *found);
        }
    }
}

impl Intent {
    /// A shared subscription outside the tenants in which messages of a removed tenant may wait. Any later member would get them, since
    /// nothing there remembers whose they were.
    pub fn shared_queue_of_removed_tenant(&self, source: &impl ForecastSource) -> Option<TopicFilter> {
        let names = source.read(|broker| {
            let tenants = self.removed_tenants.iter().filter_map(|id| broker.registry.tenants.get(*id));
            let guarded = tenants.filter(|_| broker.access().list.guards_tenants());
            BTreeSet::from_iter(guarded.map(|tenant| tenant.name.clone()))
        });
        if names.is_empty() {
            return None;
        }
        let suspects = source.read(|broker| {
            let groups = &broker.receivers.groups;
            let outside = groups.iter().filter(|(id, group)| {
                group.has_messages()
                    && !group.abandoned
                    && groups.tenant_of(*id).is_none()
                    && names.iter().any(|name| Namespace(name).may_match(group.filter.pattern()))
            });
            Vec::from_iter(outside.map(|(id, group)| (id, group.filter.clone())))
        });
        let judge = |_: &_, _: &_, message: &Arc<Message>| {
            let Namespace(name) = Namespace::of_topic(message.topic.as_str())?;
            names.contains(name).then_some(Cause::Removed)
        };
        for (id, filter) in suspects {
            let stock = source.read(|broker| Some(Stock::of_group(id, broker.receivers.groups.get(id)?)));
            if stock
                .is_some_and(|stock| stock.count(source, Cause::Removed, judge).any(|loss| loss.messages > 0))
            {
                return Some(filter);
            }
        }
        None
    }
}

/// What it costs if the `unread` messages of removed tenants become dead letters. Only the link's runner knows which of them do.
fn kept_from_successor(broker: &Broker, link: SessionSlot, unread: Amount) -> Option<MessageLoss> {
    let (overflow, when_full) = dead_letter_overflow(broker, link, unread)?;
    let cause = if when_full == WhenQueueFull::Keep { Cause::NoRoomAside } else { Cause::CrowdedOut };
    Some(MessageLoss { cause, messages: overflow.messages.min(unread.messages), ..overflow })
}

/// Everything that the tenant stores, with the messages in flight to its clients and its incoming side queues.
fn deleted(source: &impl ForecastSource, id: TenantId) -> Option<MessageLoss> {
    let slots = Touched { tenants: [id].into(), ..Touched::default() }.slots(source);
    let unconfirmed = |_: &Broker, _, session: &Session| {
        let sent = session
            .outbound
            .inflight()
            .values()
            .filter(|sent| !sent.is_job() && sent.step.delivery().is_some());
        Some(length(sent.count()))
    };
    let sent: u64 = each_session(source, &slots, unconfirmed).sum();
    source.read(|broker| {
        let tenant = broker.registry.tenants.get(id)?;
        let used = broker.tenant_use(tenant);
        let sides = broker.receivers.incoming_side_queues(&tenant.name);
        let aside: u64 = sides
            .iter()
            .filter_map(|name| broker.inspect().link(name))
            .map(|side| side.queued + side.inflight)
            .sum();
        let messages = used.stored_messages + used.retained_messages + used.dead_letters + aside + sent;
        // A client may have what it has not confirmed.
        Some(MessageLoss {
            is_exact: sent == 0,
            ..MessageLoss::new(Loser::Tenant(tenant.name.clone()), Cause::Removed, messages)
        })
    })
}

/// Counts the messages of these tenants in one of a link's queues.
fn left_in_queue(
    source: &impl ForecastSource,
    slot: SessionSlot,
    names: &BTreeSet<&str>,
) -> Vec<MessageLoss> {
    if names.is_empty() {
        return Vec::new();
    }
    let judge = |_: &_, _: &_, message: &Arc<Message>| {
        let Namespace(name) = Namespace::of_topic(message.topic.as_str())?;
        names.contains(name).then_some(Cause::LeftInLink)
    };
    let stock = source.read(|broker| {
        let session = broker.receivers.sessions.get(slot)?;
        let is_of_another = session.link_and_tenant().is_some_and(|(_, tenant)| !names.contains(tenant));
        (!is_of_another).then(|| Stock::of(broker, slot, session))
    });
    stock.into_iter().flat_map(|stock| stock.count(source, Cause::LeftInLink, judge)).collect()
}
