//! UNSUBSCRIBE: after its UNSUBACK nothing new is queued [MQTT-3.10.4-2]; deliveries that have begun continue [MQTT-3.10.4-3].

use alloc::vec::Vec;

use quartet_packet::{PacketId, ReasonCode, TopicFilter, Utf8String};

use crate::broker::Broker;
use crate::values::connection_id::ConnectionId;
use crate::values::effect::effects::Effects;
use crate::values::effect::{Effect, RouteChange, ServerPacket, send};
use crate::values::faults::FaultKind;
use crate::values::old_rule::OldRule;
use crate::values::receiver::SessionSlot;

/// Filters to remove from a session.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Unsubscribe {
    /// The client's connection.
    pub connection: ConnectionId,
    /// The client's session, from CONNACK.
    pub session: SessionSlot,
    /// The client's packet identifier, for the UNSUBACK.
    pub packet_id: PacketId,
    /// The filters, compared character by character [MQTT-3.10.4-1]. They may be invalid.
    pub filters: Vec<Utf8String>,
}

impl Unsubscribe {
    pub(crate) fn apply(self, broker: &mut Broker, effects: &mut Effects) {
        if !broker.check_owner(self.connection, self.session) {
            return;
        }
        broker.receivers.note_non_qos2_packet_id(self.session, self.packet_id, false, &broker.cluster);
        let mut codes = Vec::with_capacity(self.filters.len());
        let mut ended = false;
        let mut removed = Vec::new();
        for filter in &self.filters {
            let had_replay =
                broker.remove_subscription(self.session, filter.as_bytes(), effects).or_else(|| {
                    let meant = broker
                        .receivers
                        .collector_filters_for(&broker.cluster, self.session, filter.as_str())
                        .into_iter();
                    meant
                        .filter_map(|filter| {
                            broker.remove_subscription(self.session, filter.as_bytes(), effects)
                        })
                        .reduce(|one, other| one | other)
                });
            let Some(had_replay) = had_replay else {
                let is_invalid = !OldRule::BeforeInvalidFilterCode.holds_at(broker.cluster_version())
                    && !is_filter(filter);
                codes.push(match is_invalid {
                    true => ReasonCode::TopicFilterInvalid,
                    false => ReasonCode::NoSubscriptionExisted,
                });
                continue;
            };
            ended |= had_replay;
            removed.extend(broker.cluster.has_events().then(|| filter.clone()));
            codes.push(ReasonCode::Success);
        }
        let packet = ServerPacket::UnsubAck(self.packet_id, codes);
        effects.push(send(self.connection, packet));
        if ended {
            // Unsubscribing has cancelled a replay of retained or stream messages, so send the messages that were queued behind it.
            broker.pump(self.session, effects);
        }
        broker.filters_event("unsubscribed", self.session, &removed, effects);
    }
}

impl Broker {
    /// Removes one filter from a session. Returns `None` if the session does not have it. Otherwise returns whether this cancelled a replay
    /// of retained or stream messages.
    pub(crate) fn remove_subscription(
        &mut self,
        slot: SessionSlot,
        filter: &[u8],
        effects: &mut Effects,
    ) -> Option<bool> {
        let filter = self.receivers.sessions.unsubscribe(slot, filter)?;
        let removed = self.receivers.subscriptions.remove(&filter, slot);
        self.counts.faults.require(removed, FaultKind::Subscription);
        let had_replay = self.receivers.sessions.change(slot, |session| session.outbound.end_replay(&filter));
        if had_replay == Some(true)
            && self.receivers.sessions.get(slot).is_some_and(|session| !session.outbound.replays_retained())
        {
            self.set_qos0_hold(slot, false, effects);
        }
        if filter.is_shared() {
            self.shared_groups().settle_group(&filter);
        }
        effects.push(Effect::Route(RouteChange::Unsubscribed { session: slot, filter }));
        had_replay
    }
}

/// Whether the text is a valid filter.
fn is_filter(text: &Utf8String) -> bool {
    text.disallowed().is_none() && TopicFilter::from_bytes(text.bytes().clone()).is_ok()
}
