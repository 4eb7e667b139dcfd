//! Tells the node's memory of events what happens to this client.

use quartet_broker::{ConnectionCommand, FilterRequest, PublishVerdict, ServerPacket};
use quartet_connection::DisconnectReason;
use quartet_packet::{PacketId, ReasonCode, TopicFilter};

use super::Task;
use crate::client_events::{Happened, RememberedEvent};
use crate::disconnects::RefusedRequest;

/// Most filters that wait for their SUBACK. Further ones are remembered without their text if they are refused.
const OPEN_FILTERS: usize = 64;

/// The filters that wait for their SUBACK, each with its packet and its place there. A SUBACK has only reason codes.
#[derive(Debug, Default)]
pub(super) struct OpenSubscribes(Vec<(PacketId, usize, TopicFilter)>);

impl Task {
    pub(super) fn remember_end(&self) {
        let happened = |disconnect_reason: DisconnectReason| match self.connection.had_connack() {
            true => Happened::Ended(disconnect_reason),
            false => Happened::NotAccepted(disconnect_reason),
        };
        if let Some(view) = self.mailbox.view().filter(|view| view.dropped > 0) {
            self.remember_times(Happened::FellBehind, None, view.dropped);
        }
        if let Some(disconnect_reason) = self.connection.disconnect_reason() {
            self.remember(happened(disconnect_reason), None);
        }
    }

    /// Logs a refusal and remembers it.
    pub(super) fn report_refused(&self, refused: RefusedRequest, topic: Option<&str>) {
        self.log_refused(refused);
        self.remember(Happened::Refused(refused), topic);
    }

    pub(super) fn remember_command(&mut self, command: &ConnectionCommand) {
        match command {
            ConnectionCommand::Publish(publish) if let PublishVerdict::Refuse(code) = publish.verdict => {
                self.remember(
                    Happened::Refused(RefusedRequest::Message(code)),
                    Some(publish.message.topic.as_str()),
                );
            }
            ConnectionCommand::Subscribe(subscribe) => {
                let open = &mut self.open_subscribes.0;
                for (place, request) in subscribe.filters.iter().enumerate().take(OPEN_FILTERS - open.len()) {
                    if let FilterRequest::Admit(filter, _) = request {
                        open.push((subscribe.packet_id, place, filter.clone()));
                    }
                }
            }
            _ => {}
        }
    }

    /// Reports what an answer refuses. A SUBACK gets one line in the log, and each of its filters is remembered.
    pub(super) fn report_answer(&mut self, packet: &ServerPacket) {
        let refused = RefusedRequest::of(packet).map(|refused| match (refused, self.connection.key_note()) {
            (RefusedRequest::Message(code), Some(refusal)) => RefusedRequest::Key(code, refusal),
            _ => refused,
        });
        let ServerPacket::SubAck(packet_id, codes) = packet else {
            return refused.into_iter().for_each(|refused| self.report_refused(refused, None));
        };
        refused.into_iter().for_each(|refused| self.log_refused(refused));
        let open = std::mem::take(&mut self.open_subscribes.0);
        let (answered, open): (Vec<_>, _) = open.into_iter().partition(|(id, ..)| id == packet_id);
        self.open_subscribes.0 = open;
        let refused = codes.iter().enumerate().filter(|(_, code): &(_, &ReasonCode)| code.is_error());
        for (place, code) in refused.take(OPEN_FILTERS) {
            let filter = answered.iter().find(|(_, at, _)| *at == place).map(|(.., filter)| filter.as_str());
            self.remember(Happened::Refused(RefusedRequest::Filters(*code)), filter);
        }
    }

    fn remember(&self, happened: Happened, topic: Option<&str>) {
        self.remember_times(happened, topic, 1);
    }

    fn remember_times(&self, happened: Happened, topic: Option<&str>, times: u64) {
        let Some(client_id) = self.connection.client_id() else { return };
        let user = self.rights.user().or(self.connection.user_name()).map_or("", |user| user.as_str());
        let event = RememberedEvent::new(happened, topic, user, self.peer.address, std::time::Instant::now());
        let event = RememberedEvent { times, had_grants: self.connection.grants().is_loaded(), ..event };
        self.context.client_events.lock().add(client_id.as_str(), event);
    }
}
