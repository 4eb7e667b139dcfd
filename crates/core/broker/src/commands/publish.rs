//! PUBLISH: hold the identifier, match, queue in every session and retain, all in one entry.
//!
//! A QoS 2 message is routed here, once, and its identifier is held until PUBREL [MQTT-4.3.3-10]. So its payload goes through the log once,
//! and subscribers get it one commit earlier than with routing at PUBREL. A publisher that gives up before PUBREL has published.
//! `receivers/session/inbound.rs` tells a new message from a known one.
//!
//! A QoS 0 message comes here if it is retained, if a receiver queues it, or if an earlier one of its connection is still on this way, so
//! that it does not overtake that one.

mod compat;
mod keys;

use alloc::boxed::Box;
use core::num::NonZeroU64;

use quartet_packet::{PacketId, QoS, ReasonCode};

use crate::broker::Broker;
use crate::commands::publish::keys::KeyVerdict;
use crate::gate::fan_out::FanOut;
use crate::gate::idempotency::Keyed;
use crate::gate::inbound::{Content, Publisher, Refusal};
use crate::mutant;
use crate::receivers::session::deduplication::KnownMessage;
use crate::receivers::session::inbound;
use crate::receivers::session::inbound::compat::repetitions::ContentHash;
use crate::receivers::session::inbound::{Arriving, Recognised};
use crate::values::capability::Capability;
use crate::values::effect::effects::Effects;
use crate::values::effect::{ServerPacket, send};
use crate::values::limit::Limit;
use crate::values::publish::{KeyRefusal, Publish, PublishVerdict};
use crate::values::receiver::SessionSlot;
use crate::values::settings::WhenPublishDenied;

impl Publish {
    pub(crate) fn apply(self, broker: &mut Broker, effects: &mut Effects) {
        if !broker.admits(self.connection, self.session) {
            return;
        }
        let (to, answer) = (self.connection, Answer { packet_id: self.packet_id, qos: self.message.qos });
        let keyed = self.keyed(broker);
        if self.is_deferred(keyed, broker, effects) {
            let is_first = broker
                .receivers
                .sessions
                .get(self.session)
                .is_some_and(|session| session.deferred == self.packet_id);
            return effects.send(to, || ServerPacket::Deferred {
                publish: Box::new(Self {
                    message: self.message.detach(),
                    key: self.key.map(|key| Box::new(key.detach())),
                    ..self
                }),
                is_first,
            });
        }
        let memory = match self.arrive(keyed, broker) {
            Arrival::New(memory) => memory,
            // A known message gets the same answer as before, whatever the verdict is now.
            Arrival::Known if !self.is_routed_by_mutant(broker) => {
                return effects.push(send(to, answer.with(ReasonCode::Success)));
            }
            Arrival::Known => Memory::Nothing,
        };
        let is_v5 = |broker: &Broker| {
            broker.receivers.sessions.get(self.session).is_some_and(|session| session.version.is_v5())
        };
        let (verdict, new_key) =
            match keyed.map_or(KeyVerdict::Pass(None), |keyed| self.judge_key(keyed, broker, effects)) {
                KeyVerdict::Pass(new_key) => (self.verdict, new_key),
                KeyVerdict::Repeat => {
                    answer.hold(broker, self.session, memory);
                    return effects.push(send(to, answer.with(ReasonCode::Success)));
                }
                KeyVerdict::Refuse(reason) => (PublishVerdict::Refuse(reason), None),
            };
        let is_retained = self.message.retain;
        let accepted = match verdict {
            PublishVerdict::Refuse(reason) => Err(reason),
            PublishVerdict::Admit => broker
                .let_in(Publisher::Client(self.session), Content::New(self.message), effects)
                .map_err(|refusal| reason_code(refusal, is_v5(broker), broker)),
        };
        let accepted = match accepted {
            Ok(accepted) => accepted,
            // Before 5.0 the only refusal is to close the connection, and the client would reconnect and send it again for ever.
            Err(ReasonCode::NotAuthorized | ReasonCode::TopicNameInvalid)
                if self.packet_id.is_some()
                    && broker.cluster.settings.when_publish_denied == WhenPublishDenied::Acknowledge
                    && !is_v5(broker) =>
            {
                broker.queues().count_publisher_denied();
                answer.hold(broker, self.session, memory);
                return effects.push(send(to, answer.with(ReasonCode::Success)));
            }
            Err(reason) => {
                answer.note_refusal(broker, self.session);
                if let Some(keyed) = new_key.filter(|_| mutant!(broker.cluster.mutants, RefusalUsesKey)) {
                    broker.use_key(keyed);
                }
                return effects.push(send(to, answer.with(reason)));
            }
        };
        let reason = match (accepted.is_throttled, accepted.is_wanted()) {
            (true, _) => ReasonCode::QuotaExceeded,
            (false, true) => ReasonCode::Success,
            (false, false) => ReasonCode::NoMatchingSubscribers,
        };
        answer.hold(broker, self.session, memory);
        // A message that nobody gets cannot be doubled. Its publisher may send it again when there is a receiver.
        new_key
            .filter(|_| is_retained || accepted.is_wanted())
            .into_iter()
            .for_each(|keyed| broker.use_key(keyed));
        let answer = send(to, answer.with(reason));
        if self.packet_id.is_some() {
            effects.push(answer);
            accepted.publish(broker, effects);
            return;
        }
        // At QoS 0 the answer lets the next message bypass the log, which must not happen before this one is sent.
        accepted.publish(broker, effects);
        effects.push(answer);
    }

    /// Whether the message has to wait for a full queue that drops nothing, or for room among the delayed messages or the keys. Before 5.0 a
    /// client cannot be refused, so it gets no answer, and its connection proposes the message again. Until that succeeds all later ones are
    /// deferred too, so that they keep their order.
    fn is_deferred(&self, keyed: Option<Keyed>, broker: &mut Broker, effects: &mut Effects) -> bool {
        let session = broker.receivers.sessions.get(self.session).filter(|session| !session.version.is_v5());
        let Some((session, packet_id)) = session.zip(self.packet_id) else { return false };
        let (first, is_held) = (session.deferred, session.inbound.holds(packet_id));
        let waiting = session.waiting();
        if first.is_some_and(|first| first != packet_id)
            && !mutant!(broker.cluster.mutants, DeferredOvertaken)
        {
            return true;
        }
        let by_key = keyed
            .filter(|_| !is_held && self.refusal(broker).is_none())
            .and_then(|keyed| broker.try_key(keyed).err());
        let lacks_key_room = by_key == Some(KeyRefusal::NoRoom);
        let is_new = |broker: &Broker| {
            !is_held && by_key != Some(KeyRefusal::Repeated) && self.refusal(broker).is_none()
        };
        let limit = if lacks_key_room {
            broker.count_key_refusal(KeyRefusal::NoRoom);
            None
        } else if let Some(delay) = broker.cluster.delay_of(&self.message.topic) {
            // The client's own messages may be what fills the budget, and it could not acknowledge them meanwhile.
            let may_wait =
                (!broker.store.delayed.is_empty() || broker.receivers.waiting() > waiting) && is_new(broker);
            let session = broker.receivers.sessions.get(self.session);
            let user = session.map(|session| session.principal.0.clone()).unwrap_or_default();
            may_wait
                .then(|| broker.admit_delayed(&delay, user.as_str(), self.message.size(), effects).err())
                .flatten()
        } else if broker.ledger().may_keep() && broker.receivers.waiting() > 0 && is_new(broker) {
            FanOut::of_message(broker, self.message.clone(), Some(self.session)).kept_out(
                self.session,
                broker,
                effects,
            )
        } else {
            None
        };
        if let Some(limit) = limit {
            broker.queues().count_refused(limit);
        }
        let waits = limit.is_some() || lacks_key_room;
        if first.is_some() != waits {
            broker
                .receivers
                .sessions
                .change(self.session, |session| session.deferred = waits.then_some(packet_id));
        }
        waits
    }

    /// Decides whether the message is new or already known.
    fn arrive(&self, keyed: Option<Keyed>, broker: &mut Broker) -> Arrival {
        match self.packet_id {
            Some(packet_id) if self.message.qos != QoS::ExactlyOnce => {
                broker.receivers.pass_identifier(self.session, packet_id, self.dup)
            }
            Some(packet_id) if broker.cluster.has(Capability::Deduplication) => {
                return self.recognise(packet_id, keyed, broker);
            }
            Some(packet_id) => return self.recognise_by_old_rules(packet_id, broker),
            None => {}
        }
        Arrival::New(Memory::Nothing)
    }

    fn recognise(&self, packet_id: PacketId, keyed: Option<Keyed>, broker: &mut Broker) -> Arrival {
        let Some(session) = broker.receivers.sessions.get(self.session) else {
            return Arrival::New(Memory::Nothing);
        };
        let (settings, mutants) = (&broker.cluster.settings, broker.cluster.mutants);
        let arriving = Arriving {
            packet_id,
            content: mutant!(
                mutants,
                AlikeContents,
                // The key of `$once` is no part of the message any more, and two messages may differ only in that.
                right = inbound::content(broker.cluster.seed ^ keyed.map_or(0, Keyed::word), &self.message),
                wrong = NonZeroU64::MIN
            ),
            dup: self.dup,
            may_repeat: settings.recognise_repetitions
                && (self.dup || settings.recognise_repetitions_without_dup),
            may_return: session.session_expiry > 0,
        };
        match broker
            .receivers
            .sessions
            .change_inbound(self.session, |inbound| inbound.recognise(arriving, mutants))
        {
            None | Some(Recognised::Open) => Arrival::Known,
            Some(Recognised::Repeated) => {
                broker.counts.counters.newer.repetitions += 1;
                Arrival::Known
            }
            Some(Recognised::New(message)) => Arrival::New(Memory::Message(message)),
            Some(Recognised::Replacing(message)) => {
                broker.counts.counters.held_identifiers_reused += 1;
                Arrival::New(Memory::Message(message))
            }
        }
    }

    /// The reason code, if the publisher may not publish this message.
    fn refusal(&self, broker: &Broker) -> Option<ReasonCode> {
        match self.verdict {
            PublishVerdict::Refuse(reason) => Some(reason),
            PublishVerdict::Admit
                if !broker.may_publish(Publisher::Client(self.session), &self.message.topic, None) =>
            {
                Some(ReasonCode::NotAuthorized)
            }
            PublishVerdict::Admit => None,
        }
    }

    fn is_routed_by_mutant(&self, broker: &Broker) -> bool {
        let mutants = broker.cluster.mutants;
        mutant!(mutants, HeldIdentifierRouted)
            || mutant!(mutants, RefusalBreaksHandshake) && self.refusal(broker).is_some()
    }
}

/// The answer to a refused PUBLISH. It also counts a retained message that a limit has refused.
fn reason_code(refusal: Refusal, is_v5: bool, broker: &mut Broker) -> ReasonCode {
    match refusal {
        Refusal::Denied => ReasonCode::NotAuthorized,
        Refusal::Limit(limit) => {
            broker.counts.counters.retained_refused += u64::from(limit != Limit::DiskReserve);
            ReasonCode::QuotaExceeded
        }
        // Before 5.0 the other code would count as success. This one closes the connection.
        Refusal::CannotWait(_) if !is_v5 => ReasonCode::UnspecifiedError,
        Refusal::QueueFull(_) | Refusal::CannotWait(_) => ReasonCode::QuotaExceeded,
    }
}

/// Whether the message of a PUBLISH is known.
enum Arrival {
    /// The PUBLISH belongs to an open handshake, or repeats one that its client has released.
    Known,
    /// The message is new.
    New(Memory),
}

/// What a session remembers of a new QoS 2 message beside its identifier.
#[derive(Clone, Copy)]
enum Memory {
    Nothing,
    OfOldRules(ContentHash),
    Message(KnownMessage),
}

/// The first answer to a PUBLISH, without its reason code.
struct Answer {
    packet_id: Option<PacketId>,
    qos: QoS,
}

impl Answer {
    fn with(&self, reason: ReasonCode) -> ServerPacket {
        match (self.qos, self.packet_id) {
            (QoS::AtLeastOnce, Some(packet_id)) => ServerPacket::PubAck(packet_id, reason),
            (QoS::ExactlyOnce, Some(packet_id)) => ServerPacket::PubRec(packet_id, reason),
            (QoS::AtMostOnce, _) | (_, None) => ServerPacket::Routed,
        }
    }

    fn note_refusal(&self, broker: &mut Broker, slot: SessionSlot) {
        let is_v5 = broker.receivers.sessions.get(slot).is_some_and(|session| session.version.is_v5());
        if let (QoS::ExactlyOnce, Some(packet_id)) = (self.qos, self.packet_id)
            && is_v5
            && broker.cluster.settings.confirm_repeated_pubrel
        {
            broker.receivers.sessions.change_inbound(slot, |inbound| inbound.outcomes.refuse(packet_id));
        }
    }

    /// Holds a QoS 2 identifier from PUBREC to PUBREL.
    fn hold(&self, broker: &mut Broker, session: SessionSlot, memory: Memory) {
        if let (QoS::ExactlyOnce, Some(packet_id)) = (self.qos, self.packet_id) {
            broker.receivers.sessions.change_inbound(session, |inbound| match memory {
                Memory::Nothing => inbound.take(packet_id, None),
                Memory::OfOldRules(content) => inbound.take(packet_id, Some(content)),
                Memory::Message(message) => {
                    inbound.hold(packet_id, message);
                }
            });
        }
    }
}
