//! The messages that come from the other broker: their way into the log, and the acknowledgements back.

use bytes::Bytes;
use quartet_broker::{
    AckKind, IDEMPOTENCY_KEY, MESSAGE_ID, Message, PublishMarks, PublishVerdict, ServerPacket,
};
use quartet_packet::{
    Packet, PacketId, PubAck, PubComp, PubRec, Publish, PublishProperties, PublishProperty, QoS, ReasonCode,
    Utf8String, matches,
};

use super::Bridge;
use crate::error::BridgeError;
use crate::mqtt::incoming::{UNWANTED, refusal_of};
use crate::mqtt::subscribing::is_extra_copy;
use crate::mqtt::{BridgeCommand, Findings, Incoming, Unkept};

impl Bridge {
    /// Handles a PUBLISH from the other broker. What cannot be published here becomes a dead letter.
    ///
    /// # Errors
    /// Why the connection must end.
    pub fn receive(&mut self, publish: Publish, findings: Findings) -> Result<(), BridgeError> {
        let is_extra = is_extra_copy(&publish);
        let Publish { topic, packet_id, dup, qos, retain, message_expiry, properties, payload, .. } = publish;
        let remote = topic.ok_or(BridgeError::TopicAlias)?;
        if self.full.is_some() {
            return Ok(());
        }
        // Before MQTT 5.0, some brokers resend on a timer. The answer to the original is also the answer to the resend.
        let bytes = findings.unread_bytes.unwrap_or(payload.len());
        if packet_id.is_some_and(|packet_id| self.received.insert(packet_id, bytes).is_some()) && dup {
            return Ok(());
        }
        let (properties, key) = self.take_key(properties, packet_id.filter(|_| qos == QoS::AtLeastOnce));
        let message = Message {
            topic: remote,
            qos,
            retain,
            message_expiry,
            properties,
            payload,
            published_by: None,
            id: None,
        };
        let judged =
            if is_extra { Some(dropped(message)) } else { self.judge(message, packet_id, bytes, findings) };
        let Some((message, verdict)) = judged else { return Ok(()) };
        let incoming = Incoming { packet_id, dup, message, verdict, key, marks: PublishMarks::default() };
        if let Some(packet_id) = packet_id {
            if !self.line.propose_or_hold(incoming, &mut self.output.commands) {
                self.received.remove(&packet_id);
            }
            return Ok(());
        }
        if retain && verdict == PublishVerdict::Admit {
            self.line.note_retained_qos0(&incoming.message.topic);
        }
        self.unanswered += 1;
        self.output.commands.push(BridgeCommand::Publish(incoming));
        Ok(())
    }

    /// Returns the message for the log, with its verdict. `None` if it has to stay at the other broker, which ends the connection.
    fn judge(
        &mut self,
        message: Message,
        packet_id: Option<PacketId>,
        bytes: usize,
        findings: Findings,
    ) -> Option<(Message, PublishVerdict)> {
        let plan = &self.outgoing.plan;
        // Check the topic again: a subscription may be wider than the configured filters, or left over from an earlier definition.
        if !plan.remote_filters.iter().any(|filter| matches(filter, &message.topic)) {
            return Some(dropped(message));
        }
        let unkept = packet_id.map(|packet_id| Unkept::new(packet_id, bytes));
        if self.skipped.take_if(|skipped| Some(*skipped) == unkept.map(Unkept::skipped)).is_some() {
            self.output.refused.push(format!("{:?}: an operator has skipped it", message.topic.as_str()));
            return Some(dropped(message));
        }
        if let Some(unkept) = unkept.filter(|_| findings.unread_bytes.is_some()) {
            self.full = Some(BridgeError::TooLargeToKeep { unkept });
            return None;
        }
        let (message, refused) = plan.judge(message, findings);
        let Some((code, why)) = refused else { return Some((message, PublishVerdict::Admit)) };
        let Some(packet_id) = packet_id else {
            // Nobody acknowledges QoS 0, and a flood of it must not fill the dead letters.
            self.output.refused.push(why);
            return Some(dropped(message));
        };
        self.refusals.insert(packet_id, why);
        Some((message, PublishVerdict::Refuse(code)))
    }

    /// Returns the properties without the id that the link has asked for, and the key for a resend under `packet_id`. The packet
    /// identifier is a part of it, because the publishers at the other broker may use equal keys.
    fn take_key(
        &self,
        mut properties: PublishProperties,
        packet_id: Option<PacketId>,
    ) -> (PublishProperties, Option<Utf8String>) {
        let has_ids = self.outgoing.plan.asks_for_ids && self.outgoing.terms.has_ids;
        let key = properties
            .last_user_property(if has_ids { MESSAGE_ID } else { IDEMPOTENCY_KEY })
            .filter(|key| !key.is_empty());
        if has_ids {
            let mut all = Vec::from_iter(properties.iter());
            all.pop_if(
                |last| matches!(last, PublishProperty::UserProperty(name, _) if name.as_str() == MESSAGE_ID),
            );
            properties = PublishProperties::new(all).unwrap_or(properties);
        }
        (properties, packet_id.zip(key).and_then(|(id, key)| format!("{id}:{key}").try_into().ok()))
    }

    /// Handles the local session's answer to a packet of the other broker, and forwards the acknowledgement.
    pub(super) fn answer(&mut self, answer: &ServerPacket) {
        let (packet, has_arrived) = match *answer {
            ServerPacket::PubAck(_, ReasonCode::QuotaExceeded)
            | ServerPacket::PubRec(_, ReasonCode::QuotaExceeded) => {
                self.full.get_or_insert(BridgeError::ClusterFull);
                (None, false)
            }
            ServerPacket::PubAck(id, ReasonCode::PacketTooLarge)
            | ServerPacket::PubRec(id, ReasonCode::PacketTooLarge) => {
                let unkept = Unkept::new(id, self.received.get(&id).copied().unwrap_or(0));
                self.full.get_or_insert(BridgeError::TooLargeToKeep { unkept });
                (None, false)
            }
            ServerPacket::PubAck(id, reason) => (Some(Packet::PubAck(PubAck::new(id))), !reason.is_error()),
            ServerPacket::PubRec(id, reason) => (Some(Packet::PubRec(PubRec::new(id))), !reason.is_error()),
            ServerPacket::PubComp(id, _) => {
                ((!self.forgotten.remove(&id)).then(|| Packet::PubComp(PubComp::new(id))), false)
            }
            ServerPacket::Routed => (None, true),
            ServerPacket::ConnAck { .. }
            | ServerPacket::Publish { .. }
            | ServerPacket::PubRel(..)
            | ServerPacket::FreeId(..)
            | ServerPacket::SubAck(..)
            | ServerPacket::UnsubAck(..)
            | ServerPacket::Replaying
            | ServerPacket::AwaitsRetained(_)
            | ServerPacket::WindowEmpty
            | ServerPacket::Held(_)
            | ServerPacket::Room(_)
            | ServerPacket::Deferred { .. }
            | ServerPacket::KeyNote(..)
            | ServerPacket::Linked(..)
            | ServerPacket::Published(..)
            | ServerPacket::BatchPublished(..)
            | ServerPacket::Retried(..)
            | ServerPacket::SavedPublished(..)
            | ServerPacket::Relayed(..) => return,
        };
        if let ServerPacket::PubAck(id, _) = answer {
            self.received.remove(id);
        }
        if let ServerPacket::PubAck(id, reason) | ServerPacket::PubRec(id, reason) = *answer {
            let denied = (reason == ReasonCode::NotAuthorized).then(|| refusal_of(reason).answer);
            let why = self.refusals.remove(&id).or(denied);
            self.output.refused.extend(why.filter(|_| packet.is_some()));
            self.output.has_acknowledged |= packet.is_some();
            self.line.note_answer();
        } else {
            self.unanswered -= 1;
        }
        self.answers += 1;
        self.output.carried += u64::from(has_arrived);
        self.output.packets.extend(packet);
    }

    pub(super) fn forget(&mut self, packet_id: PacketId) {
        self.forgotten.insert(packet_id);
        self.release(packet_id);
    }

    pub(super) fn release(&mut self, packet_id: PacketId) {
        self.received.remove(&packet_id);
        self.unanswered += 1;
        self.output.acknowledge(AckKind::PubRel, packet_id);
    }
}

/// A message that is only acknowledged.
fn dropped(message: Message) -> (Message, PublishVerdict) {
    (Message { payload: Bytes::new(), ..message }, UNWANTED)
}
