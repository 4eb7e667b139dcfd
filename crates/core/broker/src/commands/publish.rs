//! Applies a PUBLISH. One log entry records the packet identifier, finds the subscribers, queues their copies and retains the message.
//!
//! `Publish::apply` has the steps. A message waits if there is no room for it (`publish/holding.rs`). A QoS 2 duplicate is only
//! acknowledged (`publish/duplicates.rs`). A new message passes its idempotency key (`publish/keys.rs`) and the gate, is answered, and goes
//! to its receivers. One that is denied is refused, or becomes a dead letter (`publish/denied.rs`).
//!
//! A QoS 2 message is routed here, once, and its identifier is held until PUBREL [MQTT-4.3.3-10]. So its payload goes through the log once,
//! and subscribers get it one commit earlier than with routing at PUBREL. The message is delivered even if its publisher never sends
//! PUBREL.
//!
//! A QoS 0 message usually bypasses the log. It comes here if it is retained, if a receiver queues it, or if an earlier message of its
//! connection is still going through the log and must not be overtaken.

mod compat;
mod denied;
mod duplicates;
mod holding;
mod keys;

use quartet_packet::{PacketId, QoS, ReasonCode};

use crate::broker::Broker;
use crate::commands::publish::holding::GoesOn;
use crate::commands::publish::keys::KeyVerdict;
use crate::gate::idempotency::Keyed;
use crate::gate::inbound::{Accepted, Authorized, Content, Publisher, Refusal};
use crate::gate::room::Room;
use crate::mutant;
use crate::receivers::session::deduplication::KnownMessage;
use crate::receivers::session::inbound::compat::repetitions::ContentHash;
use crate::values::connection_id::ConnectionId;
use crate::values::effect::effects::Effects;
use crate::values::effect::{ServerPacket, send};
use crate::values::limit::Limit;
use crate::values::old_rule::OldRule;
use crate::values::publish::{Publish, PublishVerdict};
use crate::values::receiver::SessionSlot;

impl Publish {
    pub(crate) fn apply(mut self, broker: &mut Broker, effects: &mut Effects) {
        if !broker.check_owner(self.connection, self.session) {
            return;
        }
        self.note_stale_alias(broker);
        let keyed = self.hash_key(broker);
        if let Some(GoesOn { room }) = self.hold_if_no_room(keyed, broker, effects) {
            self.answer_and_deliver(keyed, room, broker, effects);
        }
    }

    #[inline]
    fn answer_and_deliver(
        mut self,
        keyed: Option<Keyed>,
        room: Option<Room>,
        broker: &mut Broker,
        effects: &mut Effects,
    ) {
        let answer = Answer::for_publish(&self);
        let memory = match self.note_packet_id_and_detect_duplicate(keyed, broker) {
            Arrival::New(memory) => memory,
            Arrival::Known | Arrival::Repeated if self.is_redelivered_by_mutant(broker) => Memory::Nothing,
            Arrival::Repeated => {
                self.keep_repetition(keyed, broker, effects);
                return answer.send(ReasonCode::Success, effects);
            }
            // A duplicate is acknowledged like its original, even if the message would be rejected now [MQTT-4.3.3-10].
            Arrival::Known => return answer.send(ReasonCode::Success, effects),
        };
        // Only now, since a resend is recognised by the message as its client has sent it.
        self.message.retain &= !self.marks.is_outdated;
        if let Some(reason) = self.reason_for_link_to_keep(broker) {
            let kept = broker.keep_refused_message(self.session, self.message, reason, effects);
            if kept.is_ok() {
                answer.hold_packet_id(broker, memory);
            }
            return answer.send(kept.err().unwrap_or(reason), effects);
        }
        match self.check_key_and_pass_gate(keyed, room, broker, effects) {
            Decision::Accept(accepted) => {
                answer.hold_packet_id(broker, memory);
                answer.send_ack_and_deliver_message(accepted, broker, effects);
            }
            Decision::Drop => {
                answer.hold_packet_id(broker, memory);
                answer.send(ReasonCode::Success, effects);
            }
            Decision::Refuse(reason) => {
                answer.note_refusal(broker);
                answer.send(reason, effects);
                if reason == ReasonCode::NotAuthorized {
                    answer.fence_if_refusal_closes(broker, effects);
                }
            }
        }
    }

    /// The reason code, if this is a bridge's message that becomes one of the link's dead letters.
    #[inline]
    fn reason_for_link_to_keep(&self, broker: &Broker) -> Option<ReasonCode> {
        if self.packet_id.is_none() || !broker.keeps_refused_messages(self.session) {
            return None;
        }
        self.reason_to_refuse(broker).filter(|reason| *reason != PublishVerdict::UNWANTED_CODE)
    }

    /// Remembers that this client resends with the Topic Aliases of an earlier connection.
    fn note_stale_alias(&self, broker: &mut Broker) {
        if self.verdict == PublishVerdict::StaleAlias && !broker.cluster.replays(OldRule::BeforeHabits) {
            broker.receivers.sessions.change(self.session, |session| session.habits.resends_aliases = true);
        }
    }

    /// Decides what becomes of a new message, and uses up its idempotency key.
    #[inline]
    fn check_key_and_pass_gate(
        mut self,
        keyed: Option<Keyed>,
        room: Option<Room>,
        broker: &mut Broker,
        effects: &mut Effects,
    ) -> Decision {
        if self.marks.has_expired && self.reason_to_refuse(broker).is_none() {
            broker.queues().count_expired_before_routing();
            return Decision::Drop;
        }
        let Some(keyed) = keyed else { return self.pass_gate(room, broker, effects) };
        let new_key = match self.check_key(keyed, broker, effects) {
            KeyVerdict::Pass(new_key) => new_key,
            KeyVerdict::Repeat => return Decision::Drop,
            KeyVerdict::Refuse(reason) => {
                self.verdict = PublishVerdict::Refuse(reason);
                None
            }
        };
        let Some(new_key) = new_key else { return self.pass_gate(room, broker, effects) };
        broker.note_key(new_key, Some(self.session), &mut self.message);
        let is_retained = self.message.retain;
        let decision = self.pass_gate(room, broker, effects);
        let uses_key = match &decision {
            // The key stays unused if nobody gets the message, so the publisher can send it again once there is a receiver.
            Decision::Accept(accepted) => is_retained || accepted.has_receivers(),
            Decision::Drop => false,
            Decision::Refuse(_) => mutant!(broker.cluster.mutants, RefusalUsesKey),
        };
        if uses_key {
            broker.use_key(new_key);
        }
        decision
    }

    /// Checks the message against the ACL and the limits, and finds its receivers.
    fn pass_gate(self, room: Option<Room>, broker: &mut Broker, effects: &mut Effects) -> Decision {
        let authorized = match self.authorize(broker) {
            Ok(authorized) => authorized,
            Err(reason) => return self.refuse_or_keep(reason, broker, effects),
        };
        let admitted = match room {
            Some(room) => broker.admit_message(
                Publisher::Client(self.session),
                Content::WithRoom(self.message, room, authorized),
                effects,
            ),
            None => broker.admit_or_divert_to_side_queue(self.session, self.message, effects),
        };
        match admitted {
            Ok(accepted) => Decision::Accept(accepted),
            Err(refusal) => {
                Decision::Refuse(count_refusal_and_pick_code(refusal, is_v5(self.session, broker), broker))
            }
        }
    }

    /// Fails with the reason code if the publisher may not publish this message.
    #[inline]
    fn authorize(&self, broker: &Broker) -> Result<Authorized, ReasonCode> {
        match self.verdict {
            PublishVerdict::Refuse(reason) => Err(reason),
            PublishVerdict::StaleAlias => Err(PublishVerdict::STALE_ALIAS_CODE),
            PublishVerdict::Admit => {
                broker.authorize_client(self.session, &self.message.topic).ok_or(ReasonCode::NotAuthorized)
            }
        }
    }

    fn reason_to_refuse(&self, broker: &Broker) -> Option<ReasonCode> {
        self.authorize(broker).err()
    }
}

fn is_v5(slot: SessionSlot, broker: &Broker) -> bool {
    broker.receivers.sessions.get(slot).is_some_and(|session| session.version.is_v5())
}

/// The reason code for a rejected PUBLISH. Also counts the rejection if a limit on retained messages caused it.
fn count_refusal_and_pick_code(refusal: Refusal, is_v5: bool, broker: &mut Broker) -> ReasonCode {
    match refusal {
        Refusal::Denied => ReasonCode::NotAuthorized,
        Refusal::Limit(limit) => {
            broker.counts.counters.retained_refused += u64::from(limit != Limit::DiskReserve);
            ReasonCode::QuotaExceeded
        }
        // For an MQTT 3.x client, `QuotaExceeded` would be sent as a plain acknowledgement. `UnspecifiedError` closes the connection.
        Refusal::CannotWait(_) if !is_v5 => ReasonCode::UnspecifiedError,
        Refusal::QueueFull(_) | Refusal::CannotWait(_) => ReasonCode::QuotaExceeded,
    }
}

/// Whether a PUBLISH is a new message or a QoS 2 duplicate.
enum Arrival {
    /// A duplicate: the PUBLISH belongs to an open handshake.
    Known,
    /// It seems to repeat a message for which the client has already sent PUBREL.
    Repeated,
    /// The message is new.
    New(Memory),
}

/// What becomes of a new message.
enum Decision {
    /// It is acknowledged, and goes to its receivers.
    Accept(Accepted),
    /// It is only acknowledged: its idempotency key is known, it has expired while it waited, or its publisher cannot be told that it is denied.
    Drop,
    Refuse(ReasonCode),
}

/// What a session stores with the packet identifier of a new QoS 2 message, to recognise duplicates later.
#[derive(Clone, Copy)]
enum Memory {
    Nothing,
    /// A hash of the message's content, by which cluster versions before 4 recognise a duplicate.
    OfOldRules(ContentHash),
    Message(KnownMessage),
}

/// The PUBACK or PUBREC for a PUBLISH, before its reason code is known. At QoS 0 only the client's node gets an answer.
struct Answer {
    connection: ConnectionId,
    session: SessionSlot,
    packet_id: Option<PacketId>,
    qos: QoS,
}

impl Answer {
    fn for_publish(publish: &Publish) -> Self {
        Self {
            connection: publish.connection,
            session: publish.session,
            packet_id: publish.packet_id,
            qos: publish.message.qos,
        }
    }

    fn send(&self, reason: ReasonCode, effects: &mut Effects) {
        let packet = match (self.qos, self.packet_id) {
            (QoS::AtLeastOnce, Some(packet_id)) => ServerPacket::PubAck(packet_id, reason),
            (QoS::ExactlyOnce, Some(packet_id)) => ServerPacket::PubRec(packet_id, reason),
            (QoS::AtMostOnce, _) | (_, None) => ServerPacket::Routed,
        };
        effects.push(send(self.connection, packet));
    }

    fn send_ack_and_deliver_message(&self, accepted: Accepted, broker: &mut Broker, effects: &mut Effects) {
        let reason = if accepted.is_throttled {
            ReasonCode::QuotaExceeded
        } else if accepted.has_receivers() {
            ReasonCode::Success
        } else {
            ReasonCode::NoMatchingSubscribers
        };
        if self.packet_id.is_some() {
            self.send(reason, effects);
            accepted.publish(broker, effects);
        } else {
            // At QoS 0 the answer comes last. It lets the connection's next QoS 0 message bypass the log, which could overtake this one.
            accepted.publish(broker, effects);
            self.send(reason, effects);
        }
    }

    /// Records that a QoS 2 message was rejected. A later PUBREL with its packet identifier could otherwise be answered with Success.
    fn note_refusal(&self, broker: &mut Broker) {
        if self.qos == QoS::ExactlyOnce
            && let Some(packet_id) = self.packet_id
            && is_v5(self.session, broker)
            && broker.cluster.settings.confirm_repeated_pubrel
        {
            broker
                .receivers
                .sessions
                .change_inbound(self.session, |inbound| inbound.outcomes.refuse(packet_id));
        }
    }

    /// Marks the packet identifier of a QoS 2 message as in use until its PUBREL, so that a resent PUBLISH is recognised as a duplicate.
    fn hold_packet_id(&self, broker: &mut Broker, memory: Memory) {
        if self.qos == QoS::ExactlyOnce
            && let Some(packet_id) = self.packet_id
        {
            broker.receivers.sessions.change_inbound(self.session, |inbound| match memory {
                Memory::Nothing => inbound.take(packet_id, None),
                Memory::OfOldRules(content) => inbound.take(packet_id, Some(content)),
                Memory::Message(message) => {
                    inbound.hold(packet_id, message);
                }
            });
        }
    }
}
