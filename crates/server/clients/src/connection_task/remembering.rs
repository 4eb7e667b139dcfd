//! Tells the node's memory of events what happens to this client.

use quartet_broker::{ConnectionCommand, FilterRequest, PublishVerdict, ServerPacket};
use quartet_connection::{DisconnectReason, RefusalOf};
use quartet_packet::{PacketId, QoS, ReasonCode, TopicFilter};

use super::Task;
use crate::client_events::{Happened, RememberedEvent};
use crate::disconnects::{RefusalDetail, RefusedRequest, collector_filters};

/// Most filters that wait for their SUBACK. Further ones are remembered without their text if they are refused.
const OPEN_FILTERS: usize = 64;

/// The filters that wait for their SUBACK, each with its packet and its place there. A SUBACK has only reason codes.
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

    /// Logs and remembers a refusal that has no answer. Without `topic`, the connection may know it.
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

    /// Reports what an answer refuses.
    pub(super) fn report_answer(&mut self, packet: &ServerPacket) {
        if let ServerPacket::SubAck(packet_id, codes) = packet {
            self.report_filters(*packet_id, codes);
        } else if let ServerPacket::PubAck(packet_id, code) | ServerPacket::PubRec(packet_id, code) = packet
            && let Some(refused) = RefusedRequest::of(packet)
        {
            let refused =
                self.connection.key_note().map_or(refused, |refusal| RefusedRequest::Key(*code, refusal));
            let own = self.connection.refusal(RefusalOf::Message(Some(*packet_id)), *code);
            self.log_refused(refused, RefusalDetail::of(own));
            // A refusal by this node was remembered with its command, and must not count twice.
            self.remember(Happened::Refused(refused), RefusalDetail::default());
        }
    }

    /// Logs the first refused filter of a SUBACK, and remembers each.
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
            // With the filter, `quartet why` would ask the ACL about what the listener or a token has denied.
            detail.topic = detail.topic.filter(|_| own.is_none() || code != ReasonCode::NotAuthorized);
            self.remember(Happened::Refused(RefusedRequest::Filters(code)), detail);
        }
    }

    fn remember(&self, happened: Happened, detail: RefusalDetail<'_>) {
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
        let event = RememberedEvent::new(happened, topic, user, self.peer.address, std::time::Instant::now());
        let event =
            RememberedEvent { times, cause, had_grants: self.connection.grants().is_loaded(), ..event };
        self.context.client_events.lock().add(client_id.as_str(), event);
    }
}
