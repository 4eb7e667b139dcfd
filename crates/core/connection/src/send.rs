//! Encodes the broker's `ServerPacket`s as MQTT packets for the client.
//!
//! The broker has already committed everything that these packets promise. This module encodes them for the client's MQTT version, adds
//! topic aliases and reason strings if the client accepts them, and checks its Maximum Packet Size.

use alloc::string::String;
use alloc::vec::Vec;

use quartet_broker::{AckKind, Cleared, Message, MessageHandle, ServerPacket, Undelivered, mutant};
use quartet_packet::{
    EncodeError, Packet, PacketId, PubAck, PubComp, PubRec, PubRel, PublishHeader, QoS, ReasonCode, SubAck,
    UnsubAck, UserProperties, Utf8String, Version,
};

use crate::handshakes::{Change, Release};
use crate::labels::labelled;
use crate::outbound_alias::TopicForm;
use crate::phase::Phase;
use crate::reserved_topics::{is_event, is_system};
use crate::{Connection, DisconnectReason, DropReason, Error, MonotonicTime, Output, reason_string};

impl Connection {
    /// Sends one packet from the broker to a connected client.
    pub(crate) fn send(
        &mut self,
        now: MonotonicTime,
        packet: ServerPacket,
        message: Option<Cleared<&Message>>,
        outputs: &mut Vec<Output>,
    ) {
        self.note_answer_written(now, &packet);
        let result = match packet {
            // `deliver` handles these, so reaching this arm is an internal error. CONNACK is sent only once [MQTT-3.2.0-2].
            ServerPacket::ConnAck { .. }
            | ServerPacket::Held(_)
            | ServerPacket::Room(_)
            | ServerPacket::Deferred { .. } => Err(self.fault()),
            ServerPacket::Publish { .. } => self.send_publish(now, &packet, message, outputs),
            ServerPacket::PubAck(packet_id, reason) => {
                self.in_flight.command_answered(&mut self.faults);
                let (reason_string, user_properties) = self.explain_answer(packet_id, reason);
                let puback =
                    PubAck { reason_string, user_properties, ..PubAck::with_reason(packet_id, reason) };
                self.write_puback_or_pubrec(&Packet::PubAck(puback), reason)
            }
            ServerPacket::PubRec(..) if mutant!(self.config.mutants, PubRecBeforeCommit) => {
                self.in_flight.command_answered(&mut self.faults);
                Ok(())
            }
            ServerPacket::PubRec(packet_id, reason) => {
                self.in_flight.command_answered(&mut self.faults);
                let (reason_string, user_properties) = self.explain_answer(packet_id, reason);
                let pubrec =
                    PubRec { reason_string, user_properties, ..PubRec::with_reason(packet_id, reason) };
                self.write_puback_or_pubrec(&Packet::PubRec(pubrec), reason)
            }
            ServerPacket::PubRel(packet_id, reason) => {
                let is_resumed = self.in_flight.released(&mut self.faults);
                let release = if is_resumed { Release::Resent } else { Release::Answer };
                // A PUBREL with an error answers a stray PUBREC, and belongs to no delivery.
                let change = if reason.is_error() {
                    Change::default()
                } else {
                    self.handshakes.write_pubrel(now, packet_id, release)
                };
                self.note_request_written(now, packet_id, change);
                self.write(&Packet::PubRel(PubRel::with_reason(packet_id, reason)))
            }
            ServerPacket::FreeId(packet_id) => {
                let change = self.handshakes.write_pubrel(now, packet_id, Release::FreesId);
                self.note_request_written(now, packet_id, change);
                self.write(&Packet::PubRel(PubRel::new(packet_id)))
            }
            ServerPacket::PubComp(packet_id, reason) => {
                self.in_flight.answered(&mut self.faults);
                self.write(&Packet::PubComp(PubComp::with_reason(packet_id, reason)))
            }
            ServerPacket::SubAck(packet_id, mut reasons) => {
                self.refusals.forget_filters(packet_id);
                let beyond = self.in_flight.answered_filters(packet_id, &mut self.faults);
                reasons.resize(reasons.len() + beyond, ReasonCode::QuotaExceeded);
                let reason_string = self.reason_string(|| reason_string::of_filters(&reasons));
                let user_properties = UserProperties::default();
                self.write(&Packet::SubAck(SubAck { packet_id, reasons, reason_string, user_properties }))
            }
            ServerPacket::UnsubAck(packet_id, mut reasons) => {
                let beyond = self.in_flight.answered_filters(packet_id, &mut self.faults);
                reasons.resize(reasons.len() + beyond, ReasonCode::ImplementationSpecificError);
                let reason_string = self.reason_string(|| reason_string::of_filters(&reasons));
                let user_properties = UserProperties::default();
                self.write(&Packet::UnsubAck(UnsubAck { packet_id, reasons, reason_string, user_properties }))
            }
            ServerPacket::KeyNote(note) => {
                self.key_note = Some(note);
                Ok(())
            }
            ServerPacket::Routed => {
                self.in_flight.routed(&mut self.faults);
                Ok(())
            }
            // The node's mailbox acts on this.
            ServerPacket::AwaitsRetained(_) => Ok(()),
            // The broker sends these results only to links (bridges) and to the HTTP API, never to an MQTT client.
            ServerPacket::Linked(_)
            | ServerPacket::Published(_)
            | ServerPacket::BatchPublished(..)
            | ServerPacket::Retried(_)
            | ServerPacket::SavedPublished(_)
            | ServerPacket::Relayed(_) => Ok(()),
            ServerPacket::WindowEmpty => {
                self.window_is_empty(now);
                Ok(())
            }
            // Acknowledge this step of a QoS 0 replay, so that the broker sends the next. A slow socket still throttles the replay, because
            // the driver takes nothing more from the mailbox while earlier packets wait to be written.
            ServerPacket::Replaying => {
                self.acknowledgements.push(AckKind::Replayed, PacketId::MIN, ReasonCode::Success);
                Ok(())
            }
        };
        if let Err(error) = result {
            self.end(DisconnectReason::Broken(error), outputs);
        }
    }

    /// Writes a PUBACK or PUBREC. Before 5.0 it always means success, so a refused message ends the connection instead [MQTT3-3.3.5-2].
    fn write_puback_or_pubrec(&mut self, packet: &Packet, reason: ReasonCode) -> Result<(), Error> {
        if reason.is_error() && !self.is_v5() {
            return Err(Error::Refused(reason));
        }
        self.write(packet)
    }

    /// The reason string of an acknowledgement, if the client accepts one.
    fn reason_string(&self, text: impl FnOnce() -> Option<Utf8String>) -> Option<Utf8String> {
        if self.wants_problem_information() { text() } else { None }
    }

    fn send_publish(
        &mut self,
        now: MonotonicTime,
        packet: &ServerPacket,
        message: Option<Cleared<&Message>>,
        outputs: &mut Vec<Output>,
    ) -> Result<(), Error> {
        let ServerPacket::Publish {
            size: _,
            packet_id,
            qos,
            dup,
            retain,
            message_expiry,
            subscription_identifiers,
            label,
            handle,
            is_replayed: _,
        } = packet
        else {
            return Err(self.fault());
        };
        // If the message is missing, close with an error instead of dropping the PUBLISH silently, so that the client gets it after
        // reconnecting.
        let Some(cleared) = message else { return Err(self.fault()) };
        let message = cleared.message();
        if !self.config.system_topics
            && (is_system(message.topic.as_bytes()) || is_event(message.topic.as_bytes()))
        {
            self.drop_publish(
                DropReason::SystemTopic,
                *packet_id,
                Undelivered::ReceiverDenied.code(),
                outputs,
            );
            return Ok(());
        }
        if message.is_lost() {
            self.drop_publish_maybe_sent_before(packet, DropReason::Damaged, AckKind::Discard, outputs);
            return Ok(());
        }
        let Some(topic) = cleared.topic_in(self.namespace()) else {
            self.drop_publish_maybe_sent_before(packet, DropReason::NotAuthorized, AckKind::Discard, outputs);
            return Ok(());
        };
        // Drop a message with disallowed characters. Otherwise the client would disconnect, reconnect, and get the same message again.
        let reads_properties = self.is_v5() && !self.config.control_characters_in_properties;
        if message.topic.disallowed().is_some()
            || (reads_properties && message.properties.disallowed().is_some())
        {
            self.drop_publish_maybe_sent_before(
                packet,
                DropReason::DisallowedCharacter,
                AckKind::Discard,
                outputs,
            );
            return Ok(());
        }
        let id = self.message_id_for_client(message, *handle);
        let labelled = if self.is_v5() { labelled(&message.properties, *label, id) } else { None };
        let mut header = PublishHeader {
            dup: *dup,
            qos: *qos,
            retain: *retain,
            topic: Some(&topic),
            packet_id: *packet_id,
            message_expiry: *message_expiry,
            topic_alias: None,
            subscription_identifiers,
            properties: labelled.as_ref().unwrap_or(&message.properties),
        };
        let aliases = self.outbound_aliases.as_mut();
        let naming = aliases.map_or(TopicForm::Topic, |aliases| aliases.choose(&topic));
        match naming {
            TopicForm::Topic => {}
            TopicForm::Definition(alias) => header.topic_alias = Some(alias),
            TopicForm::Alias(alias) => {
                header.topic = None;
                header.topic_alias = Some(alias);
            }
        }
        let version = self.version();
        let limit = self.maximum_packet_size();
        let mut size = publish_packet_size(&header, version, message).map_err(|_| self.fault())?;
        // The packet may fit without the definition of an alias.
        if size > limit && matches!(naming, TopicForm::Definition(_)) {
            header.topic_alias = None;
            size = publish_packet_size(&header, version, message).map_err(|_| self.fault())?;
        }
        let is_qos2 = *qos == QoS::ExactlyOnce;
        if size > limit {
            let code = if *dup && is_qos2 {
                Undelivered::TOO_LARGE_AFTER_A_SEND
            } else {
                Undelivered::TooLarge.code()
            };
            self.drop_publish(DropReason::TooLargeForClient, *packet_id, code, outputs);
            return Ok(());
        }

        if let Some(alias) = header.topic_alias
            && let Some(topic) = header.topic
            && let Some(aliases) = &mut self.outbound_aliases
        {
            aliases.defined(alias, topic);
        }
        self.traffic.sent_publish(message.payload.len());
        if let Some(packet_id) = packet_id {
            let change = self.handshakes.write_publish(now, *packet_id, *qos, *dup, &message.topic);
            self.note_request_written(now, *packet_id, change);
        }
        self.outbox.publish(&header, &message.payload, version, outputs).map_err(|_| self.fault())
    }

    /// Makes the `message-id` of a message, if the client has asked for those. A tenant's clients get it masked.
    fn message_id_for_client(&mut self, message: &Message, handle: MessageHandle) -> Option<String> {
        let id = self.client.as_mut()?.message_ids.as_mut()?.of(message, handle, self.id);
        match self.tenancy() {
            Some(tenancy) => Some(tenancy.id_mask.hide(&id)),
            None => Some(id),
        }
    }

    /// Drops a message that was not sent on this connection, but perhaps on an earlier one.
    ///
    /// If a QoS 2 message may have been sent before, the client may hold its packet identifier until PUBREL, and would mistake the next
    /// message with that identifier for a duplicate. So the handshake continues as if the client had sent PUBREC: a PUBREL follows through
    /// the log, which the client answers in any case. All other messages are finished at once with the acknowledgement kind `complete`.
    pub(crate) fn drop_publish_maybe_sent_before(
        &mut self,
        packet: &ServerPacket,
        why: DropReason,
        complete: AckKind,
        outputs: &mut Vec<Output>,
    ) {
        let Phase::Connected { .. } = self.phase else { return };
        let ServerPacket::Publish { packet_id, qos, dup, .. } = packet else { return };
        outputs.push(Output::Dropped(why));
        let Some(packet_id) = *packet_id else { return };
        let reason = if why == DropReason::DisallowedCharacter {
            Undelivered::Characters.code()
        } else if why == DropReason::Damaged {
            Undelivered::Damaged.code()
        } else {
            Undelivered::ReceiverDenied.code()
        };
        if *qos == QoS::ExactlyOnce && *dup && !mutant!(self.config.mutants, WithheldAtOnce) {
            self.in_flight.owe();
            self.acknowledgements.push(AckKind::LeftOut, packet_id, reason);
        } else {
            self.acknowledgements.push(complete, packet_id, reason);
        }
    }

    /// Drops an outgoing message and treats it as sent [MQTT-3.1.2-25]. Its slot in the send window is freed through the log.
    fn drop_publish(
        &mut self,
        why: DropReason,
        packet_id: Option<PacketId>,
        code: ReasonCode,
        outputs: &mut Vec<Output>,
    ) {
        outputs.push(Output::Dropped(why));
        if let Some(packet_id) = packet_id {
            self.acknowledgements.push(AckKind::Discard, packet_id, code);
        }
    }

    /// Encodes a response that bypasses the log (PINGRESP or AUTH), and counts its bytes, because no in-flight limit bounds such responses.
    pub(crate) fn write_pingresp_or_auth(&mut self, packet: &Packet) -> Result<(), Error> {
        let before = self.outbox.len();
        self.write(packet)?;
        self.backed_up.wrote_direct_answer(self.outbox.len() - before);
        Ok(())
    }

    /// Encodes a packet into the output buffer. Fails if it exceeds the client's Maximum Packet Size.
    pub(crate) fn write(&mut self, packet: &Packet) -> Result<(), Error> {
        let version = self.version();
        let limit = self.maximum_packet_size();
        self.traffic.sent();
        self.outbox.packet(packet, version, limit).map_err(|error| {
            if let EncodeError::TooLarge { size, limit, .. } = error {
                Error::AnswerTooLarge { size, limit }
            } else {
                self.fault()
            }
        })
    }
}

/// Size of the whole packet in bytes, as the client's Maximum Packet Size limits it [MQTT-3.1.2-24].
fn publish_packet_size(
    header: &PublishHeader<'_>,
    version: Version,
    message: &Message,
) -> Result<usize, EncodeError> {
    header.packet_len(version, message.payload.len())
}
