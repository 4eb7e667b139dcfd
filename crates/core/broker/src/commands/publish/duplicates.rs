//! Tells a new QoS 2 message from a duplicate.
//!
//! This file gathers the facts about a PUBLISH, among them a hash of its content. The session's `Inbound` decides by them
//! (`receivers/session/inbound.rs`). The rules of older cluster versions are in `compat.rs`.

use core::num::NonZeroU64;

use quartet_packet::{PacketId, QoS};

use crate::broker::Broker;
use crate::commands::publish::{Arrival, Memory};
use crate::gate::idempotency::{IDEMPOTENCY_KEY, Keyed};
use crate::mutant;
use crate::receivers::session::inbound::{Arriving, Recognised};
use crate::receivers::session::{Session, inbound};
use crate::values::message::Message;
use crate::values::old_rule::OldRule;
use crate::values::publish::{Publish, PublishVerdict};

impl Publish {
    /// Decides whether the PUBLISH is a new message or a QoS 2 duplicate, and records its packet identifier for later decisions.
    pub(super) fn note_packet_id_and_detect_duplicate(
        &self,
        keyed: Option<Keyed>,
        broker: &mut Broker,
    ) -> Arrival {
        let Some(packet_id) = self.packet_id else { return Arrival::New(Memory::Nothing) };
        if self.message.qos != QoS::ExactlyOnce {
            broker.receivers.note_non_qos2_packet_id(self.session, packet_id, self.dup, &broker.cluster);
            return Arrival::New(Memory::Nothing);
        }
        if broker.cluster.replays(OldRule::BeforeDeduplication) {
            return self.recognise_by_old_rules(packet_id, broker);
        }
        let Some(session) = broker.receivers.sessions.get(self.session) else {
            return Arrival::New(Memory::Nothing);
        };
        let arriving = self.duplicate_detection_inputs(packet_id, keyed, session, broker);
        let mutants = broker.cluster.mutants;
        match broker
            .receivers
            .sessions
            .change_inbound(self.session, |inbound| inbound.classify_and_record_publish(arriving, mutants))
        {
            None | Some(Recognised::Open) => Arrival::Known,
            Some(Recognised::Repeated) => {
                broker.counts.counters.newer.repetitions += 1;
                Arrival::Repeated
            }
            Some(Recognised::New(message)) => Arrival::New(Memory::Message(message)),
            Some(Recognised::Replacing(message)) => {
                broker.counts.counters.held_identifiers_reused += 1;
                Arrival::New(Memory::Message(message))
            }
        }
    }

    /// Whether this PUBLISH is a duplicate of a message that waits for its PUBREL.
    pub(super) fn is_duplicate_awaiting_pubrel(
        &self,
        packet_id: PacketId,
        keyed: Option<Keyed>,
        session: &Session,
        broker: &Broker,
    ) -> bool {
        if !session.inbound.holds(packet_id) {
            return false;
        }
        // Older cluster versions go by the identifier alone.
        if broker.cluster.replays(OldRule::BeforeStandardFirst) {
            return true;
        }
        self.message.qos == QoS::ExactlyOnce
            && session
                .inbound
                .find_original_awaiting_pubrel(
                    self.duplicate_detection_inputs(packet_id, keyed, session, broker),
                )
                .is_some()
    }

    fn duplicate_detection_inputs(
        &self,
        packet_id: PacketId,
        keyed: Option<Keyed>,
        session: &Session,
        broker: &Broker,
    ) -> Arriving {
        let settings = &broker.cluster.settings;
        let is_standard_first = !broker.cluster.replays(OldRule::BeforeStandardFirst);
        let content = self.content_hash(packet_id, keyed, session, broker);
        Arriving {
            packet_id,
            content: mutant!(broker.cluster.mutants, AlikeContents, right = content, wrong = NonZeroU64::MIN),
            dup: self.dup,
            may_repeat: settings.recognise_repetitions
                && (self.dup || settings.recognise_repetitions_without_dup)
                && self.may_be_set_aside(broker),
            // paho for Python uses up identifiers at QoS 0, so its count has gaps. With its setting, payloads never repeat.
            needs_dense_count: is_standard_first && !settings.recognise_repetitions_without_dup,
            is_standard_first,
            may_return: session.session_expiry > 0,
        }
    }

    /// The hash that a resend shares with its original. It includes the idempotency key, since two messages may differ only in that, and a
    /// `$once` prefix is no longer in the topic.
    fn content_hash(
        &self,
        packet_id: PacketId,
        keyed: Option<Keyed>,
        session: &Session,
        broker: &Broker,
    ) -> NonZeroU64 {
        // An alias of an earlier connection does not tell the topic, so the resend counts as the message that holds its identifier.
        if (self.verdict == PublishVerdict::StaleAlias || self.marks.is_resent_by_alias)
            && let Some(held) = session.inbound.held_content_hash(packet_id)
        {
            return held;
        }
        let properties = &self.message.properties;
        if keyed.is_none() && properties.is_sorted() {
            return inbound::content_hash(broker.cluster.seed, &self.message);
        }
        if let Some(hash) = self.content_hash_by_old_rules(packet_id, keyed, session, broker) {
            return hash;
        }
        // Only what the client has sent counts. `keyed` also depends on the user's record and on `idempotency_keys`, which can change.
        let mut seed = broker.cluster.seed;
        if let Some(key) = self.key.as_deref()
            && Some(key) != properties.last_user_property(IDEMPOTENCY_KEY).as_ref()
        {
            seed ^= broker.word_of_key(key.as_bytes());
        }
        inbound::content_hash(seed, &Message { properties: properties.sorted(), ..self.message.clone() })
    }

    /// Whether a planted bug delivers this duplicate again.
    pub(super) fn is_redelivered_by_mutant(&self, broker: &Broker) -> bool {
        let mutants = broker.cluster.mutants;
        mutant!(mutants, HeldIdentifierRouted)
            || mutant!(mutants, RefusalBreaksHandshake) && self.reason_to_refuse(broker).is_some()
    }
}
