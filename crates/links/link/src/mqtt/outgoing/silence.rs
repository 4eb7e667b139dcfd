//! Messages that the other broker leaves unanswered while it answers pings. Quartet says in CONNACK that it holds them until it has room.
//! Any other broker may have discarded them, as AWS IoT does above its rate, so the link slows down and sends them again.

use std::time::Duration;

use quartet_broker::AckKind;
use quartet_packet::Packet;

use super::{Outgoing, Sent};
use crate::Record;
use crate::error::BridgeError;
use crate::mqtt::BridgeOutput;
use crate::mqtt::pace::{Objection, PAUSE};
use crate::mqtt::publish::publish_of;

/// The first wait for an answer. It doubles with each resend, so that a broker which is only slow gets few duplicates.
const FIRST_WAIT: Duration = Duration::from_secs(9);
const DOUBLINGS: u32 = 5;

impl Outgoing {
    pub(in crate::mqtt) fn note_ping(&mut self) {
        self.transit.note_ping();
        self.pinged = self.unanswered().map(Record::position).min().unwrap_or(0);
    }

    pub(in crate::mqtt) fn note_ping_answered(&mut self) {
        self.transit.note_ping_answered();
        if !self.transit.has_open_ping() {
            self.read = self.pinged;
        }
    }

    /// The oldest unanswered message, if the broker has read it and has no room for it.
    pub(in crate::mqtt) fn held(&self) -> Option<&Record> {
        let (position, packet_id, _) = self.awaited()?;
        let is_held = position == self.read && self.received < position;
        self.open.get(&packet_id)?.record().filter(|_| is_held)
    }

    pub(in crate::mqtt) fn held_tenant(&self) -> Option<&str> {
        self.held().filter(|_| self.plan.spares_other_tenants && self.plan.version.is_v5())?.tenant()
    }

    pub(in crate::mqtt) fn spare_other_tenants(&mut self, queued: &[Record]) -> Result<(), BridgeError> {
        // A broker that makes the link wait although it has asked for refusals would do so again.
        let Some(tenant) = self.held_tenant().filter(|_| !self.history.asks_for_refusals) else {
            return Ok(());
        };
        if self.unanswered().chain(&self.waiting).chain(queued).all(|record| record.tenant() == Some(tenant))
        {
            return Ok(());
        }
        let tenant = tenant.to_owned();
        self.history.full_tenants.insert(tenant.clone(), Duration::ZERO);
        self.history.asks_for_refusals = true;
        Err(BridgeError::RemoteFullForTenant { tenant })
    }

    /// Whether the broker has answered a ping that followed the oldest unanswered message.
    pub(in crate::mqtt) fn has_read_oldest(&self) -> bool {
        self.unanswered().map(Record::position).min() == Some(self.read)
    }

    /// Slows down and sends the unanswered messages again, if they are overdue. MQTT 5.0 allows that only on a new connection
    /// [MQTT-4.4.0-1].
    pub(in crate::mqtt) fn resend_if_overdue(&mut self) -> Result<(), BridgeError> {
        if self.terms.holds_messages || !self.has_read_oldest() || !self.resends.is_empty() {
            return Ok(());
        }
        let (now, wait) = (self.history.now, FIRST_WAIT * (1 << self.history.silences));
        let publishes = self.open.values().filter(|handshake| handshake.awaits != AckKind::PubComp);
        let mut late = Vec::from_iter(publishes.filter_map(|handshake| handshake.sent.as_ref()));
        late.retain(|sent| sent.at + PAUSE <= now);
        late.sort_by_key(|sent| sent.record.position());
        let Some(oldest) = late.first().filter(|oldest| oldest.at + wait <= now) else { return Ok(()) };
        self.history.silences = (self.history.silences + 1).min(DOUBLINGS);
        let is_standstill = self.waiting.is_empty() && self.held().is_some();
        let objection = if is_standstill { Objection::Standstill } else { Objection::Silence };
        self.history.pace.slow_down(now, self.history.pace.round(), objection);
        if self.plan.version.is_v5() {
            return Err(BridgeError::Ignored { position: oldest.record.position(), seconds: wait.as_secs() });
        }
        self.resends = late.iter().map(|sent| sent.record.delivery.packet_id).collect();
        Ok(())
    }

    pub(super) fn resend(&mut self, output: &mut BridgeOutput) {
        while self.paced_until().is_none()
            && !output.is_full()
            && let Some(packet_id) = self.resends.pop_front()
        {
            let Some(record) = self.open.get(&packet_id).and_then(|handshake| handshake.record()) else {
                continue;
            };
            let Ok(Some(publish)) = publish_of(&self.plan, &self.shape, record) else { continue };
            output.send(Packet::Publish(self.within_terms(publish, record)));
            self.history.pace.note_sent(self.history.now, self.plan.rate);
            if let Some(sent) = self.open.get_mut(&packet_id).and_then(|handshake| handshake.sent.as_mut()) {
                (sent.at, sent.round, sent.is_resend) = (self.history.now, self.history.pace.round(), true);
            }
        }
    }

    /// A quick answer to a resend shows that the broker had discarded the message, and is not just slow.
    pub(super) fn note_time_to_answer(&mut self, sent: &Sent) {
        if sent.is_resend && self.history.now < sent.at + PAUSE {
            self.history.silences = 0;
        }
    }
}
