//! Checks a client's PUBLISH, and turns it into a command for the Raft log or into a direct QoS 0 delivery.
//!
//! `resolve_and_check_publish` makes the checks that need no replicated state. A failed one is an `Objection`. What follows depends on the
//! QoS:
//!
//! ```text
//!   QoS 0     objection? ─ yes ─► dropped          no ─► directly to the subscribers, or through the log
//!   QoS 1, 2  always through the log, with a verdict: only the state knows whether its handshake is open already (invariant 5)
//! ```
//!
//! If a message is rejected and the protocol offers no way to tell the client, which would then assume success, its connection is closed.

use alloc::boxed::Box;
use alloc::format;
use alloc::vec::Vec;
use core::num::NonZeroU16;

use quartet_broker::{
    ConnectionCommand, Message, MessageOutline, Publish, PublishMarks, PublishVerdict, SessionSlot, mutant,
};
use quartet_packet::{self as packet, PacketId, PubRec, QoS, ReasonCode, Topic, Utf8String};

use crate::refusals::RefusalOf;
use crate::reserved_topics::{is_bridge_state, is_reserved, why_reserved};
use crate::{Connection, DropReason, Error, MonotonicTime, Output};

/// A reason for which this node rejects a PUBLISH. If several apply, only the first one found is reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Objection {
    ReservedTopic,
    TopicTooLong,
    TopicCharacter,
    PropertyCharacter,
    PayloadFormat,
    NotAuthorized,
    PropertiesTooLarge,
    StaleAlias,
}

impl Objection {
    fn reason_code(self) -> ReasonCode {
        match self {
            Self::ReservedTopic | Self::TopicTooLong | Self::TopicCharacter => ReasonCode::TopicNameInvalid,
            Self::PropertyCharacter => ReasonCode::ImplementationSpecificError,
            Self::PayloadFormat => ReasonCode::PayloadFormatInvalid,
            Self::NotAuthorized => ReasonCode::NotAuthorized,
            Self::PropertiesTooLarge => ReasonCode::QuotaExceeded,
            Self::StaleAlias => PublishVerdict::STALE_ALIAS_CODE,
        }
    }

    fn verdict(self) -> PublishVerdict {
        if self == Self::StaleAlias {
            PublishVerdict::StaleAlias
        } else {
            PublishVerdict::Refuse(self.reason_code())
        }
    }

    /// Returns a specific explanation for those rejections whose reason code has several possible causes.
    fn explanation(self, topic: &Topic) -> Option<&'static str> {
        match self {
            Self::ReservedTopic => why_reserved(topic),
            Self::TopicTooLong => Some("the topic is too long, or has too many levels"),
            Self::TopicCharacter => Some("the topic has a control character or non-character"),
            Self::PropertiesTooLarge => Some("the properties are larger than limits.maximum_properties_size"),
            Self::StaleAlias => Some(
                "it was resent with a topic alias of an earlier connection, so its topic is unknown; publish it again",
            ),
            Self::PropertyCharacter | Self::PayloadFormat | Self::NotAuthorized => None,
        }
    }

    /// Returns the reason under which a rejected QoS 0 message is counted. `None` for oversized properties, because
    /// `resolve_and_check_publish` already counts those at every QoS.
    fn drop_reason(self) -> Option<DropReason> {
        match self {
            Self::ReservedTopic => Some(DropReason::DollarTopic),
            Self::PayloadFormat => Some(DropReason::PayloadFormat),
            Self::NotAuthorized => Some(DropReason::NotAuthorized),
            Self::TopicTooLong
            | Self::TopicCharacter
            | Self::PropertyCharacter
            | Self::PropertiesTooLarge
            | Self::StaleAlias => None,
        }
    }
}

/// A message from a PUBLISH, with its idempotency key and the result of this node's checks.
struct Checked {
    message: Message,
    key: Option<Box<Utf8String>>,
    marks: PublishMarks,
    objection: Option<Objection>,
    /// The error that closes the connection if no reason code can report the rejection (at QoS 0, or in MQTT 3.x).
    fatal: Option<Error>,
}

impl Connection {
    /// Handles a PUBLISH of a connected client.
    pub(crate) fn handle_publish(
        &mut self,
        now: MonotonicTime,
        session: SessionSlot,
        publish: packet::Publish,
        outputs: &mut Vec<Output>,
    ) -> Result<(), Error> {
        let dup = publish.dup;
        match (publish.qos, publish.packet_id) {
            (QoS::AtMostOnce, _) => {
                if let Some(message) = self.accept_or_drop_qos0(publish, outputs)? {
                    self.route_or_propose_qos0(session, message, dup, outputs);
                }
                Ok(())
            }
            (QoS::AtLeastOnce | QoS::ExactlyOnce, Some(packet_id)) => {
                let checked = self.resolve_and_check_publish(publish, outputs)?;
                self.record_refusal_for_diagnostics(&checked, Some(packet_id));
                self.begin_handshake(now, session, checked, packet_id, dup, outputs)
            }
            (QoS::AtLeastOnce | QoS::ExactlyOnce, None) => Err(self.fault()),
        }
    }

    fn record_refusal_for_diagnostics(&mut self, checked: &Checked, packet_id: Option<PacketId>) {
        // Remember the rejected topic for diagnostics. At QoS 0 the node collects only these two kinds of rejection, so any other would
        // stay in `refusals` for ever.
        if let Some(objection) = checked.objection
            && (packet_id.is_some()
                || matches!(objection, Objection::ReservedTopic | Objection::PayloadFormat))
        {
            let topic = &checked.message.topic;
            self.refusals.add(
                RefusalOf::Message(packet_id),
                objection.reason_code(),
                topic.as_str(),
                objection.explanation(topic),
            );
        }
    }

    /// Resolves the topic alias, takes out the idempotency key, and makes the checks that need no replicated state.
    // Inlined, since each return would copy the message.
    #[inline(always)]
    fn resolve_and_check_publish(
        &mut self,
        publish: packet::Publish,
        outputs: &mut Vec<Output>,
    ) -> Result<Checked, Error> {
        let is_badly_formed = self.config.payload_format_check && !publish.payload_format_valid();
        let packet::Publish {
            topic, topic_alias, qos, retain, message_expiry, properties, payload, dup, ..
        } = publish;
        let is_resend = dup && qos > QoS::AtMostOnce;
        let mut topic = match topic_alias {
            // Paho for Java resends a packet as it was, with the alias of the old connection. If that closed the connection, it would
            // never publish again. The same number may name another topic by now, so it is not resolved.
            Some(alias) if is_resend => match topic {
                Some(topic) => self.inbound_aliases.resolve(Some(topic.clone()), alias).unwrap_or(topic),
                None => return self.placeholder_for_stale_alias(alias, qos),
            },
            Some(alias) => self.inbound_aliases.resolve(topic, alias)?,
            // The decoder refuses a PUBLISH with neither a topic nor an alias.
            None => topic.ok_or_else(|| self.fault())?,
        };
        let may_have_key_in_topic = topic.is_dollar();
        let key = self.take_key(&mut topic, &properties);
        let has_key_in_properties = !may_have_key_in_topic && matches!(key, Ok(Some(_)));
        let max_properties = usize::try_from(self.config.maximum_properties_size).unwrap_or(usize::MAX);
        let has_large_properties = properties.as_bytes().len() > max_properties;
        if has_large_properties {
            outputs.push(Output::Dropped(DropReason::PropertiesTooLarge));
        }

        let mut fatal = Error::of_characters(&topic, &properties, &self.config);
        let delayed = self.delayed_topic(&topic);
        let target = delayed.as_ref().unwrap_or(&topic);
        let mut objection = if is_reserved(target) || key.is_err() {
            Some(Objection::ReservedTopic)
        } else if matches!(fatal, Some(Error::TopicCharacter(_))) {
            Some(Objection::TopicCharacter)
        } else if fatal.is_some() {
            Some(Objection::PropertyCharacter)
        } else if is_badly_formed {
            Some(Objection::PayloadFormat)
        } else if !self.is_publish_granted(target) {
            Some(Objection::NotAuthorized)
        } else if has_large_properties {
            Some(Objection::PropertiesTooLarge)
        } else {
            None
        };
        let retain = retain && !is_bridge_state(&topic);
        if !self.try_add_tenant_prefix(&mut topic) {
            objection.get_or_insert(Objection::TopicTooLong);
            fatal.get_or_insert(Error::TopicTooLong);
        }
        Ok(Checked {
            message: Message {
                topic,
                qos,
                retain,
                message_expiry,
                properties,
                payload,
                published_by: None,
                id: None,
            },
            key: key.ok().flatten(),
            marks: PublishMarks { has_key_in_properties, ..PublishMarks::default() },
            objection,
            fatal,
        })
    }

    /// Describes the message of a PUBLISH that is not handled yet. `None` if it breaks the standard.
    pub(crate) fn outline_publish(&mut self, publish: packet::Publish) -> Option<MessageOutline> {
        let checked = self.resolve_and_check_publish(publish, &mut Vec::new()).ok()?;
        Some(MessageOutline::of(&checked.message, checked.key.is_some()))
    }

    /// The placeholder for a resend whose alias is unknown. Its topic is only for logs and traces.
    fn placeholder_for_stale_alias(&mut self, alias: NonZeroU16, qos: QoS) -> Result<Checked, Error> {
        let topic = Topic::try_from(format!("(topic alias {alias})").as_str()).map_err(|_| self.fault())?;
        let message = Message { topic, qos, ..Message::lost() };
        Ok(Checked {
            message,
            key: None,
            marks: PublishMarks::default(),
            objection: Some(Objection::StaleAlias),
            fatal: None,
        })
    }

    /// Checks a QoS 0 PUBLISH, which has no acknowledgement that could carry a reason code. `None` if it is dropped. Its idempotency key is
    /// ignored: the message may be lost, and a retry must not then be rejected as a duplicate.
    #[inline(always)]
    pub(crate) fn accept_or_drop_qos0(
        &mut self,
        publish: packet::Publish,
        outputs: &mut Vec<Output>,
    ) -> Result<Option<Message>, Error> {
        let checked = self.resolve_and_check_publish(publish, outputs)?;
        self.record_refusal_for_diagnostics(&checked, None);
        if let Some(error) = checked.fatal {
            return Err(error);
        }
        let Some(objection) = checked.objection else { return Ok(Some(checked.message)) };
        if let Some(reason) = objection.drop_reason() {
            outputs.push(Output::Dropped(reason));
        }
        Ok(None)
    }

    fn route_or_propose_qos0(
        &mut self,
        session: SessionSlot,
        message: Message,
        dup: bool,
        outputs: &mut Vec<Output>,
    ) {
        // While disk space is short, a retained message goes through the log only if it makes an existing one obsolete. Only the node can
        // look that up, so the message is handed to it for routing.
        let retains = message.retain && (!self.facts.is_short_of_disk || message.payload.is_empty());
        if message.retain {
            self.note_retained_qos0(&message, retains);
        }
        // Use the log if the message changes the state (retained or delayed), or if direct routing would overtake an unanswered command.
        if retains || self.delayed_topic(&message.topic).is_some() || self.in_flight.follows_qos0() {
            self.in_flight.publish_qos0();
            let publish = Publish {
                connection: self.id,
                session,
                packet_id: None,
                message,
                verdict: PublishVerdict::Admit,
                dup,
                key: None,
                marks: PublishMarks::default(),
            };
            self.propose(session, ConnectionCommand::Publish(publish), outputs);
        } else if let Some(Output::Route { messages, .. }) = outputs.last_mut() {
            messages.push(message);
        } else {
            outputs.push(Output::Route { session, messages: Vec::from([message]) });
        }
    }

    /// Proposes a QoS 1 or 2 message to the log, or has it wait for room. Its PUBACK or PUBREC is sent only when that command is applied.
    fn begin_handshake(
        &mut self,
        now: MonotonicTime,
        session: SessionSlot,
        checked: Checked,
        packet_id: PacketId,
        dup: bool,
        outputs: &mut Vec<Output>,
    ) -> Result<(), Error> {
        let Checked { mut message, objection, fatal, key, marks } = checked;
        let is_open = message.qos == QoS::ExactlyOnce && self.handshakes.is_open(packet_id);
        self.traffic.duplicates += u64::from(is_open);
        let disk_verdict = self.refuse_while_disk_is_short(&mut message, is_open);
        let verdict = objection.map_or(disk_verdict, Objection::verdict);
        let publish = Publish {
            connection: self.id,
            session,
            packet_id: Some(packet_id),
            message,
            verdict,
            dup,
            key,
            marks,
        };
        if self.waiting.has_original_of(&publish) {
            return Ok(());
        }
        self.note_publish_for_answer_window(now);
        self.handshakes.read_publish(now, packet_id, publish.message.qos, dup, &publish.message.topic);
        let is_throttled = !self.is_v5() || self.config.throttles_bursts;
        if !is_throttled && self.handshakes.count_unreleased() > self.config.receive_maximum.get().into() {
            return Err(Error::ReceiveMaximum(self.config.receive_maximum.get()));
        }
        // In MQTT 3.x an acknowledgement means success, so the only way to reject a message is to close [MQTT3-3.3.5-2]. A resent message
        // whose handshake is already open gets the same acknowledgement as before.
        if !self.is_v5() {
            if !is_open && let Some(error) = fatal {
                return Err(error);
            }
            if objection == Some(Objection::ReservedTopic) {
                return Err(Error::DollarTopic);
            }
        }
        if publish.message.qos == QoS::ExactlyOnce && mutant!(self.config.mutants, PubRecBeforeCommit) {
            self.write(&packet::Packet::PubRec(PubRec::new(packet_id)))?;
        }
        self.propose_or_hold(now, session, publish, is_open, outputs);
        Ok(())
    }
}
