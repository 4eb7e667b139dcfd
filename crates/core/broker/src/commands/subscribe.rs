//! SUBSCRIBE. It goes through the same log as PUBLISH, so the client misses no message that is published after its SUBACK.
//!
//! The retained messages that were set before this command are replayed after the SUBACK (`receivers/session/replays.rs`). A shared filter
//! gets no retained messages. It makes the session a consumer of the filter's group, which is created for its first consumer.

mod collectors;

use alloc::vec::Vec;
use core::num::NonZeroU32;

use quartet_packet::{PacketId, QoS, ReasonCode, RetainHandling, SubscriptionOptions, TopicFilter};

use crate::broker::Broker;
use crate::mutant;
use crate::receivers::all::collector_filters::is_collector_filter;
use crate::receivers::session::Session;
use crate::receivers::session::filters::cost;
use crate::values::connection_id::ConnectionId;
use crate::values::digest::length;
use crate::values::effect::effects::Effects;
use crate::values::effect::{Effect, RouteChange, ServerPacket, send};
use crate::values::limit::Limit;
use crate::values::old_rule::OldRule;
use crate::values::receiver::SessionSlot;
use crate::values::subscription::Subscription;
use crate::values::tenant::{Quota, TenantId};

/// One filter of a SUBSCRIBE.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum FilterRequest {
    /// Subscribe to this filter with these options.
    Admit(TopicFilter, SubscriptionOptions),
    /// The client's node has rejected the filter as malformed, unavailable or not allowed. SUBACK carries this code.
    Refuse(ReasonCode),
}

/// Filters to add to a session.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Subscribe {
    /// The client's connection.
    pub connection: ConnectionId,
    /// The client's session, from CONNACK.
    pub session: SessionSlot,
    /// The client's packet identifier, for the SUBACK.
    pub packet_id: PacketId,
    /// Subscription Identifier, 1 to 268,435,455.
    pub subscription_identifier: Option<NonZeroU32>,
    /// The filters in the packet's order. If a filter appears twice, its last options apply.
    pub filters: Vec<FilterRequest>,
}

impl Subscribe {
    pub(crate) fn apply(self, broker: &mut Broker, effects: &mut Effects) {
        if !broker.check_owner(self.connection, self.session) {
            return;
        }
        broker.receivers.note_non_qos2_packet_id(self.session, self.packet_id, false, &broker.cluster);
        let mut codes = Vec::with_capacity(self.filters.len());
        // A session that joins a shared subscription may take messages that are already queued there.
        let mut pulls = false;
        let mut granted = Vec::new();
        for request in self.filters {
            codes.push(match request {
                FilterRequest::Refuse(code) => code,
                FilterRequest::Admit(filter, options) => {
                    pulls |= filter.is_shared();
                    let identifier = self.subscription_identifier;
                    let subscription = Subscription { options, identifier };
                    let code = subscribe(broker, self.session, &filter, subscription, effects);
                    if !code.is_error() && broker.cluster.has_events() {
                        granted.push(filter.as_utf8().clone());
                    }
                    code
                }
            });
        }
        let packet = ServerPacket::SubAck(self.packet_id, codes);
        effects.push(send(self.connection, packet));
        let session = broker.receivers.sessions.get(self.session);
        if pulls || session.is_some_and(|session| !session.outbound.replays().is_empty()) {
            broker.pump(self.session, effects);
        }
        broker.filters_event("subscribed", self.session, &granted, effects);
    }
}

/// The limit that adding `filter` to the session would exceed, if any.
fn limit(broker: &Broker, session: &Session, filter: &TopicFilter) -> Option<Limit> {
    let (filters, settings) = (&session.filters, &broker.cluster.settings);
    if filters.contains(filter) {
        return None;
    }
    if length(filters.len()) >= u64::from(settings.maximum_subscriptions)
        || filters.cost() + cost(filter) > settings.maximum_subscription_bytes
    {
        return Some(Limit::Subscriptions);
    }
    if filter.is_shared() && filters.shared_len() >= settings.maximum_shared_subscriptions {
        return Some(Limit::SharedSubscriptions);
    }
    broker.cluster.proposal_cursors.short_of_disk().then_some(Limit::DiskReserve)
}

/// The session's tenant, if its quota has no room for this filter.
fn full_tenant(broker: &Broker, session: &Session, filter: &TopicFilter) -> Option<TenantId> {
    let tenant = broker.registry.tenants.get(session.login.tenant?)?;
    let used = broker.receivers.sessions.indexes().tenants().counts(tenant.id).subscriptions;
    (used >= tenant.quota(Quota::Subscriptions)? && !session.filters.contains(filter)).then_some(tenant.id)
}

/// Adds one filter, if the ACL and the limits allow it. Returns the filter's reason code for the SUBACK.
pub(super) fn subscribe(
    broker: &mut Broker,
    slot: SessionSlot,
    filter: &TopicFilter,
    subscription: Subscription,
    effects: &mut Effects,
) -> ReasonCode {
    if broker
        .receivers
        .sessions
        .get(slot)
        .is_some_and(|session| broker.rights().crosses_tenants(session.client(), filter))
    {
        return ReasonCode::NotAuthorized;
    }
    let mut collecting = match broker
        .receivers
        .resolve_collector_filter(&broker.cluster, filter, subscription.options.qos)
        .transpose()
    {
        Ok(collecting) => collecting,
        Err(refusal) => return refusal,
    };

    if let Some(refusal) = broker.subscription_refusal(slot, filter) {
        return refusal;
    }
    let older_form = collecting.take_if(|_| {
        filter.is_shared()
            && !broker.cluster.replays(OldRule::BeforeQueueReplacesShare)
            && !mutant!(broker.cluster.mutants, ShareBesideQueue)
    });
    let (asked, filter) =
        (filter, collecting.as_ref().map_or_else(|| filter.detach(), |collecting| collecting.filter.clone()));
    let session = broker.receivers.sessions.get(slot);
    if let Some(limit) = session.and_then(|session| limit(broker, session, &filter)) {
        broker.counts.counters.reached.count(limit);
        return ReasonCode::QuotaExceeded;
    }
    if let Some(tenant) = session.and_then(|session| full_tenant(broker, session, &filter)) {
        broker.counts.counters.reached.count(Limit::Subscriptions);
        broker.counts.at_quotas.subscriptions += 1;
        broker.counts.at_quotas.note(Limit::Subscriptions, Some(tenant), broker.cluster.time);
        return ReasonCode::QuotaExceeded;
    }
    if let Some(older_form) = older_form {
        broker.remove_subscription(slot, older_form.filter.as_bytes(), effects);
    }
    if let Some(collecting) = collecting {
        // The session may have joined the shared subscription before a work queue replaced it. Remove that old subscription.
        if asked.is_shared() {
            broker.remove_subscription(slot, asked.as_bytes(), effects);
        }
        broker.add_collecting(slot, collecting, subscription, effects);
    } else {
        broker.add_subscription(slot, filter, subscription, effects);
    }
    match subscription.options.qos {
        QoS::AtMostOnce => ReasonCode::Success,
        QoS::AtLeastOnce => ReasonCode::GrantedQos1,
        QoS::ExactlyOnce => ReasonCode::GrantedQos2,
    }
}

impl Broker {
    /// Adds one filter, or replaces its options. No message is lost or duplicated during the replacement ([MQTT-3.8.4-3]).
    pub(crate) fn add_subscription(
        &mut self,
        slot: SessionSlot,
        filter: TopicFilter,
        subscription: Subscription,
        effects: &mut Effects,
    ) {
        let old = self.receivers.sessions.subscribe(slot, &filter, subscription);
        // The Retain Handling option decides whether retained messages are sent: [MQTT-3.3.1-9], [MQTT-3.3.1-10], [MQTT-3.3.1-11].
        let replays = match subscription.options.retain_handling {
            RetainHandling::Send => true,
            RetainHandling::SendIfNew => old.is_none(),
            RetainHandling::DoNotSend => false,
        };
        let has_retained = !(filter.is_shared()
            || !self.cluster.replays(OldRule::BeforeCollectors) && is_collector_filter(&filter));
        if replays && has_retained && self.store.retained.len() > 0 {
            let below = self.store.retained.next_number();
            let may_pass = old.is_none()
                && subscription.options.qos == QoS::AtMostOnce
                && !self.cluster.replays(OldRule::BeforeRetainedFirst);
            self.receivers.sessions.change(slot, |session| {
                if may_pass {
                    session.outbound.replay_at_qos0(filter.clone(), below);
                } else {
                    session.outbound.replay(filter.clone(), below);
                }
            });
            if old.is_none() {
                self.hold_live_qos0_behind_retained(slot, &filter, effects);
            }
        }
        self.receivers.subscriptions.insert(&filter, slot, subscription);
        if filter.is_shared() {
            self.receivers.groups.begin(&filter, self.registry.tenants.of_share(&filter));
            // A shared subscription queues messages only for members at QoS 1 or 2. Check it again, because its last such member may just
            // have changed to QoS 0.
            self.shared_groups().settle_group(&filter);
        }
        let session = slot;
        effects.push(Effect::Route(RouteChange::Subscribed { session, filter, subscription }));
    }
}
