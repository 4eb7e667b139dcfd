//! Turns packets of a connected client into commands.
//!
//! Only PINGREQ is answered here; every other response comes back through the log (invariants 1 and 4). A packet that this node rejects is
//! still proposed, marked as rejected, because only the replicated state knows whether its packet identifier is in use. If MQTT has no
//! response for the rejection, the connection ends instead.

use alloc::vec::Vec;
use core::num::NonZeroU32;

use quartet_broker::{
    AckKind, ConnectionCommand, FilterRequest, QUEUE_PREFIX, SessionSlot, Subscribe, Unsubscribe, mutant,
};
use quartet_packet::{
    self as packet, Disconnect, Packet, PingResp, PubRel, ReasonCode, SubscriptionRequest, UserProperties,
};

use crate::reserved_topics::{is_event, is_system};
use crate::{Connection, DisconnectReason, Error, MonotonicTime, Output, RefusalOf};

impl Connection {
    /// Handles one packet after CONNACK.
    pub(crate) fn handle_packet(
        &mut self,
        now: MonotonicTime,
        session: SessionSlot,
        packet: Packet,
        outputs: &mut Vec<Output>,
    ) {
        self.keep_alive.restart(now);

        let result = match packet {
            Packet::Publish(publish) => self.handle_publish(now, session, publish, outputs),
            Packet::PubAck(ack) => {
                self.note_acknowledgement(now, ack.packet_id, true);
                self.acknowledgements.push(AckKind::PubAck, ack.packet_id, ack.reason);
                Ok(())
            }
            Packet::PubRec(ack) => {
                // A PUBREC with an error code ends the handshake, so no PUBREL follows [MQTT-4.3.3-4].
                let ends_handshake = ack.reason.is_error();
                self.note_acknowledgement(now, ack.packet_id, ends_handshake);
                if !ends_handshake {
                    self.in_flight.owe();
                }
                self.acknowledgements.push(AckKind::PubRec, ack.packet_id, ack.reason);
                mutant!(
                    self.config.mutants,
                    PubRelBeforeCommit,
                    right = Ok(()),
                    wrong = self.write(&Packet::PubRel(PubRel::new(ack.packet_id)))
                )
            }
            Packet::PubRel(ack) => {
                self.note_pubrel_read(now, ack.packet_id);
                self.in_flight.owe();
                self.acknowledgements.push(AckKind::PubRel, ack.packet_id, ack.reason);
                Ok(())
            }
            Packet::PubComp(ack) => {
                self.note_acknowledgement(now, ack.packet_id, true);
                self.acknowledgements.push(AckKind::PubComp, ack.packet_id, ack.reason);
                Ok(())
            }
            Packet::Subscribe(subscribe) => {
                self.handle_subscribe(session, subscribe, outputs);
                Ok(())
            }
            Packet::Unsubscribe(unsubscribe) => self.handle_unsubscribe(session, unsubscribe, outputs),
            // PINGRESP promises nothing, so it does not wait for the log [MQTT-3.12.4-1].
            Packet::PingReq(_) => self.write_pingresp_or_auth(&Packet::PingResp(PingResp)),
            Packet::Disconnect(disconnect) => self.handle_disconnect(&disconnect, outputs),
            Packet::Auth(auth) => self.auth(now, *auth, outputs),
            // The decoder refuses what only servers send, and a second CONNECT.
            Packet::Connect(_)
            | Packet::ConnAck(_)
            | Packet::SubAck(_)
            | Packet::UnsubAck(_)
            | Packet::PingResp(_) => Err(self.fault()),
        };
        if let Err(error) = result {
            self.end(DisconnectReason::Broken(error), outputs);
        }
    }

    fn handle_subscribe(
        &mut self,
        session: SessionSlot,
        subscribe: packet::Subscribe,
        outputs: &mut Vec<Output>,
    ) {
        self.in_flight.owe_beyond(subscribe.packet_id, subscribe.beyond.count());
        if subscribe.beyond.count() > 0 {
            outputs.push(Output::FiltersUnread);
        }
        let mut filters = Vec::with_capacity(subscribe.filters.len());
        for (index, request) in subscribe.filters.into_iter().enumerate() {
            let text = match &request.filter {
                Ok(filter) => filter.as_utf8().clone(),
                Err(invalid) => invalid.as_utf8().clone(),
            };
            let request = self.admit_or_refuse_filter(request, &subscribe.user_properties, outputs);
            if let FilterRequest::Refuse(code) = request {
                self.refusals.add(RefusalOf::Filter(subscribe.packet_id, index), code, text.as_str(), None);
            }
            filters.push(request);
        }
        let command = Subscribe {
            connection: self.id,
            session,
            packet_id: subscribe.packet_id,
            subscription_identifier: subscribe.subscription_identifier.and_then(NonZeroU32::new),
            filters,
        };
        self.propose(session, ConnectionCommand::Subscribe(command), outputs);
    }

    /// Checks one filter of a SUBSCRIBE. An invalid filter is rejected with 0x8F ([MQTT-4.8.2-1], [MQTT-4.8.2-2] for shared ones), and an
    /// unauthorized one with 0x87. In MQTT 3.x both become 0x80.
    fn admit_or_refuse_filter(
        &mut self,
        request: SubscriptionRequest,
        properties: &UserProperties,
        outputs: &mut Vec<Output>,
    ) -> FilterRequest {
        // Reject a filter with a disallowed character, because no message with such a topic is ever delivered.
        let filter = match request.filter {
            Ok(filter) if filter.disallowed().is_none() => filter,
            Ok(_) | Err(_) => return FilterRequest::Refuse(ReasonCode::TopicFilterInvalid),
        };
        let wish = match self.wish(filter, properties) {
            Ok(wish) => wish,
            Err(reason) => return FilterRequest::Refuse(reason),
        };
        let pattern = wish.topics().pattern().as_bytes();
        // `$SYS` and `$events` describe the whole cluster, so a tenant's clients may not subscribe to them.
        if self.tenant.is_some() && (is_system(pattern) || is_event(pattern)) {
            return FilterRequest::Refuse(ReasonCode::NotAuthorized);
        }
        if !self.config.system_topics && (is_system(pattern) || (self.config.events && is_event(pattern))) {
            if !self.system_denied {
                self.system_denied = true;
                outputs.push(Output::SystemDenied);
            }
            return FilterRequest::Refuse(ReasonCode::NotAuthorized);
        }
        if !self.is_filter_granted(wish.topics()) {
            return FilterRequest::Refuse(ReasonCode::NotAuthorized);
        }
        self.has_shared |= wish.filter.is_shared() || wish.filter.as_str().starts_with(QUEUE_PREFIX);
        // A bridge needs No Local and Retain As Published. It cannot request these options in MQTT 3.x, so they are set here.
        let mut options = request.options;
        if self.client.as_ref().is_some_and(|client| client.bridge) {
            options.no_local = !wish.filter.is_shared();
            options.retain_as_published = true;
        }
        match self.filter_with_tenant_prefix(wish.filter) {
            Ok(filter) => FilterRequest::Admit(filter, options),
            Err(reason) => FilterRequest::Refuse(reason),
        }
    }

    fn handle_unsubscribe(
        &mut self,
        session: SessionSlot,
        unsubscribe: packet::Unsubscribe,
        outputs: &mut Vec<Output>,
    ) -> Result<(), Error> {
        let beyond = unsubscribe.beyond.count();
        if beyond > 0 {
            outputs.push(Output::FiltersUnread);
            if !self.is_v5() {
                return Err(Error::TooManyFilters);
            }
        }
        self.in_flight.owe_beyond(unsubscribe.packet_id, beyond);
        let filters = unsubscribe.filters.into_iter().map(|filter| match filter {
            Ok(filter) => self.unwished(filter.as_utf8()),
            Err(invalid) => invalid.as_utf8().clone(),
        });
        let command = Unsubscribe {
            connection: self.id,
            session,
            packet_id: unsubscribe.packet_id,
            filters: filters.collect(),
        };
        self.propose(session, ConnectionCommand::Unsubscribe(command), outputs);
        Ok(())
    }

    pub(crate) fn handle_disconnect(
        &mut self,
        disconnect: &Disconnect,
        outputs: &mut Vec<Output>,
    ) -> Result<(), Error> {
        if !is_valid_client_disconnect_reason(disconnect.reason) {
            return Err(Error::DisconnectReason(disconnect.reason));
        }
        let sets_expiry = disconnect.session_expiry.is_some_and(|seconds| seconds != 0);
        if sets_expiry && self.asked_for_no_expiry() {
            return Err(Error::SessionExpiry);
        }
        self.new_expiry = disconnect.session_expiry;
        self.end(DisconnectReason::Disconnected(disconnect.reason), outputs);
        Ok(())
    }

    /// Proposes a command after the acknowledgements that were read before it.
    pub(crate) fn propose(
        &mut self,
        session: SessionSlot,
        command: ConnectionCommand,
        outputs: &mut Vec<Output>,
    ) {
        self.flush_acknowledgements(session, outputs);
        outputs.push(Output::Propose(command));
    }
}

/// Whether a client may use this reason in DISCONNECT (MQTT 5.0 table 3-10) [MQTT-3.14.2-1]. The decoder has refused codes that no
/// DISCONNECT may carry.
fn is_valid_client_disconnect_reason(reason: ReasonCode) -> bool {
    matches!(
        reason,
        ReasonCode::Success
            | ReasonCode::DisconnectWithWillMessage
            | ReasonCode::UnspecifiedError
            | ReasonCode::MalformedPacket
            | ReasonCode::ProtocolError
            | ReasonCode::ImplementationSpecificError
            | ReasonCode::TopicNameInvalid
            | ReasonCode::ReceiveMaximumExceeded
            | ReasonCode::TopicAliasInvalid
            | ReasonCode::PacketTooLarge
            | ReasonCode::MessageRateTooHigh
            | ReasonCode::QuotaExceeded
            | ReasonCode::AdministrativeAction
            | ReasonCode::PayloadFormatInvalid
    )
}
