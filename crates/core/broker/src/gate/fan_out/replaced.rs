//! Sends a retained message that is about to be replaced or deleted to the QoS 0 subscribers whose replay has not reached it yet.
//!
//! The replay would skip its topic, so a list of the retained messages would miss whatever changes while it is made. At QoS 1 and 2 the
//! window may have no room, and the subscriber gets only the new message.

use alloc::vec::Vec;

use quartet_packet::{QoS, Topic, matches};

use crate::broker::Broker;
use crate::gate::fan_out::matching::Matched;
use crate::gate::fan_out::{FanOut, Retention};
use crate::receivers::session::Session;
use crate::stores::retained::{self, RetainedMessage};
use crate::values::effect::effects::Effects;
use crate::values::effect::{ServerPacket, send};
use crate::values::old_rule::OldRule;

/// The most replays of one session that are looked at, which bounds the cost of a copy. Later ones get only the new message.
const MOST_REPLAYS: usize = 64;

impl FanOut {
    /// Call it before the new message is delivered.
    pub(super) fn send_replaced(&self, broker: &mut Broker, effects: &mut Effects) {
        let (Retention::Deleted(topic) | Retention::Set { topic, .. }) = &self.retention else { return };
        if broker.receivers.sessions.indexes().totals().replays == 0
            || broker.cluster.replays(OldRule::BeforeRetainedFirst)
        {
            return;
        }
        let Some(old) = broker.store.retained.get(topic).filter(|old| !old.expired(broker.cluster.time))
        else {
            return;
        };
        let (Matched { sessions, .. }, mut sent) = (&self.matched, 0);
        for copies in sessions.chunk_by(|one, next| one.0 == next.0) {
            let Some(session) = broker.receivers.sessions.get(copies[0].0) else { continue };
            let Some(to) = broker.cluster.live(session) else { continue };
            for packet in owed_packets(broker, session, topic, old) {
                effects.push(send(to, packet));
                sent += 1;
            }
        }
        broker.queues().count_matched(sent);
        broker.queues().count_delivered(sent);
    }
}

/// The QoS 0 packets in which the session's running replays would have sent `old`.
fn owed_packets(
    broker: &Broker,
    session: &Session,
    topic: &Topic,
    old: &RetainedMessage,
) -> Vec<ServerPacket> {
    let (outbound, mut packets) = (&session.outbound, Vec::new());
    for (filter, replay) in outbound.replays().of_retained().take(MOST_REPLAYS) {
        let Some(subscription) = session.filters.get(filter) else { continue };
        let is_owed = replay.position <= outbound.front_position()
            && old.number < replay.below
            && outbound.delivery_qos(old.qos, subscription.options.qos) == QoS::AtMostOnce
            && matches(filter, topic)
            && retained::is_ahead(topic, &replay.from)
            && !old.is_excluded_by_no_local(subscription, broker.cluster.seed, &session.client_id);
        if is_owed {
            let identifiers = subscription.identifier.iter().map(|id| id.get()).collect();
            packets.push(old.delivery(QoS::AtMostOnce, identifiers).replayed_at_qos0(broker.cluster.time));
        }
    }
    packets
}
