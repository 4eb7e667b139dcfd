//! Tells a publisher over HTTP who gets its message.

use alloc::vec::Vec;

use quartet_packet::{QoS, Topic};

use crate::broker::Broker;
use crate::gate::fan_out::FanOut;
use crate::gate::fan_out::matching::matching;
use crate::receivers::routes::MessageCopy;
use crate::values::receiver::SessionSlot;
use crate::values::timestamp::LogIndex;

impl FanOut {
    /// Counts each session once. A shared subscription, a stream, a work queue and a link count as one. An offline client that misses the
    /// message at QoS 0 does not count.
    pub(crate) fn receiver_count(&self, broker: &Broker) -> u32 {
        let matched = &self.matched;
        let mut count = matched.groups.len() + matched.streams.len();
        for copies in matched.sessions.chunk_by(|one, other| one.0 == other.0) {
            let takes_copy = |(slot, copy, _): &(_, MessageCopy, _)| {
                let Some(session) = broker.receivers.sessions.get(*slot) else { return false };
                broker.cluster.live(session).is_some()
                    || session.outbound.delivery_qos(self.qos, copy.qos) > QoS::AtMostOnce
                    || broker.cluster.settings.queue_qos0_messages && session.session_expiry > 0
            };
            count += usize::from(copies.iter().any(takes_copy));
        }
        u32::try_from(count).unwrap_or(u32::MAX)
    }
}

impl Broker {
    /// The receivers of a message on `topic`, each with its last CONNECT, if all of them are offline clients. If two calls give the same
    /// list, none of these clients was sent anything in between.
    #[must_use]
    pub fn offline_receivers(&self, topic: &Topic, qos: QoS) -> Option<Vec<(SessionSlot, LogIndex)>> {
        let matched = matching(self, topic, qos, None, None);
        if matched.has_link || !matched.groups.is_empty() {
            return None;
        }
        let mut offline = Vec::new();
        for (slot, ..) in &matched.sessions {
            let session = self.receivers.sessions.get(*slot)?;
            if self.cluster.live(session).is_some() {
                return None;
            }
            offline.push((*slot, session.last_connect));
        }
        offline.dedup();
        Some(offline)
    }
}
