//! Records this client's disconnects and rejected requests in the node's `ClientEventMemory`, for `quartet why`.

use quartet_broker::{ConnectionCommand, FilterRequest, PublishVerdict, ServerPacket};
use quartet_connection::{DisconnectReason, Handshake, RefusalOf};
use quartet_packet::{PacketId, QoS, ReasonCode, TopicFilter};

use super::Task;
use crate::client_events::{Happened, RememberedEvent};
use crate::disconnects::{RefusalDetail, RefusedRequest, collector_filters};

/// Maximum number of topic filters tracked until their SUBACK. If a further filter is rejected, the event is recorded without the filter's
/// text.
const OPEN_FILTERS: usize = 64;

/// The topic filters that await a SUBACK, each with its packet id, its index in the SUBSCRIBE and its QoS. They are needed to report
/// rejections, because a SUBACK has only reason codes.
#[derive(Debug, Default)]
pub(super) struct OpenSubscribes(Vec<(PacketId, usize, TopicFilter, QoS)>);

impl Task {
    pub(super) fn remember_end(&self) {
        let happened = |disconnect_reason: DisconnectReason| match self.connection.had_connack() {
            true => Happened::Ended(disconnect_reason),
            false => Happened::NotAccepted(disconnect_reason),
        };
        if let Some(view) = self.mailbox.view().filter(|view| view.dropped > 0) {
            self.remember_times(Happened::FellBehind, RefusalDetail::default(), view.dropped);
        }
        if let Some(disconnect_reason) = self.connection.disconnect_reason() {
            self.remember(happened(disconnect_reason), RefusalDetail::default());
        }
    }

    /// Logs and records a rejection for which the client gets no response. If `topic` is `None`, uses the topic of the message that the
    /// connection dropped, if any.
    pub(super) fn report_refused(&mut self, refused: RefusedRequest, topic: Option<&str>) {
        let dropped = if let (RefusedRequest::Message(code), None) = (refused, topic) {
            self.connection.take_dropped(code)
        } else {
            None
        };
        let detail = RefusalDetail::of(dropped.as_ref());
        let detail = RefusalDetail { topic: topic.or(detail.topic), ..detail };
        self.log_refused(refused, detail);
        self.remember(Happened::Refused(refused), detail);
    }

    pub(super) fn remember_command(&mut self, command: &ConnectionCommand) {
        match command {
            ConnectionCommand::Publish(publish) if let PublishVerdict::Refuse(code) = publish.verdict => {
                let detail =
                    RefusalDetail::of(self.connection.refusal(RefusalOf::Message(publish.packet_id), code));
                let detail = RefusalDetail { topic: Some(publish.message.topic.as_str()), ..detail };
                self.remember(Happened::Refused(RefusedRequest::Message(code)), detail);
            }
            ConnectionCommand::Subscribe(subscribe) => {
                let open = &mut self.open_subscribes.0;
                for (place, request) in subscribe.filters.iter().enumerate().take(OPEN_FILTERS - open.len()) {
                    if let FilterRequest::Admit(filter, options) = request {
                        open.push((subscribe.packet_id, place, filter.clone(), options.qos));
                    }
                }
            }
            _ => {}
        }
    }

    /// Logs and records the rejections in an outgoing SUBACK, PUBACK or PUBREC. Call it before the connection gets the packet, which may end the
    /// handshake.
    pub(super) fn report_answer(&mut self, packet: &ServerPacket) {
        if let ServerPacket::SubAck(packet_id, codes) = packet {
            self.report_filters(*packet_id, codes);
        } else if let ServerPacket::PubAck(packet_id, code) | ServerPacket::PubRec(packet_id, code) = packet {
            let qos = if let ServerPacket::PubAck(..) = packet { QoS::AtLeastOnce } else { QoS::ExactlyOnce };
            let message = self.connection.handshakes().next_answered(*packet_id, qos);
            if let Some(message) = message {
                self.count_answer(message, *code);
            }
            let Some(refused) = RefusedRequest::of(packet) else { return };
            let refused =
                self.connection.key_note().map_or(refused, |refusal| RefusedRequest::Key(*code, refusal));
            let own = self.connection.refusal(RefusalOf::Message(Some(*packet_id)), *code);
            let detail = RefusalDetail::of(own);
            let topic = message.and_then(Handshake::topic);
            if *code == ReasonCode::NotAuthorized
                && !self.connection.is_v5()
                && let Some(client_id) = self.connection.client_id()
            {
                let topic = detail.topic.or(topic).unwrap_or_default();
                self.context.denied_clients.count_closed(client_id.as_str(), topic);
            }
            self.log_refused(refused, RefusalDetail { topic: detail.topic.or(topic), ..detail });
            // Omit the topic, so that a rejection that `remember_command` already recorded is not counted twice. Only the answer tells
            // whether a stale alias is rejected.
            let is_new = *code == PublishVerdict::STALE_ALIAS_CODE;
            self.remember(Happened::Refused(refused), if is_new { detail } else { RefusalDetail::default() });
        }
    }

    /// Logs the first rejected filter of a SUBACK, and records each rejected filter for `quartet why`.
    fn report_filters(&mut self, packet_id: PacketId, codes: &[ReasonCode]) {
        let open = std::mem::take(&mut self.open_subscribes.0);
        let (answered, open): (Vec<_>, _) = open.into_iter().partition(|(id, ..)| *id == packet_id);
        self.open_subscribes.0 = open;
        let refused = codes.iter().copied().enumerate().filter(|(_, code)| code.is_error());
        for (number, (place, code)) in refused.take(OPEN_FILTERS).enumerate() {
            let own = self.connection.refusal(RefusalOf::Filter(packet_id, place), code);
            let mut detail = RefusalDetail::of(own);
            if let Some((.., filter, qos)) = answered.iter().find(|(_, at, ..)| *at == place) {
                detail.topic = Some(filter.as_str());
                if code == ReasonCode::ImplementationSpecificError {
                    detail.cause = self
                        .context
                        .replica
                        .read(|broker| collector_filters::why_refused(broker, filter, *qos));
                }
            }
            if number == 0 {
                self.log_refused(RefusedRequest::Filters(code), detail);
            }
            // Omit the filter if the listener or a token denied it. Otherwise `quartet why` would look for the cause in the ACL.
            detail.topic = detail.topic.filter(|_| own.is_none() || code != ReasonCode::NotAuthorized);
            self.remember(Happened::Refused(RefusedRequest::Filters(code)), detail);
        }
    }

    pub(super) fn remember(&self, happened: Happened, detail: RefusalDetail<'_>) {
        self.remember_times(happened, detail, 1);
    }

    fn remember_times(
        &self,
        happened: Happened,
        RefusalDetail { topic, cause }: RefusalDetail<'_>,
        times: u64,
    ) {
        let Some(client_id) = self.connection.client_id() else { return };
        let user = self.rights.user().or(self.connection.user_name()).map_or("", |user| user.as_str());
        let event =
            RememberedEvent::new(happened, topic, user, self.arrival.peer.address, std::time::Instant::now());
        let event =
            RememberedEvent { times, cause, had_grants: self.connection.grants().is_loaded(), ..event };
        self.context.client_events.lock().add(client_id.as_str(), event);
    }
}
