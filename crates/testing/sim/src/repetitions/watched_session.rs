//! A publisher's session in the real core, with a subscriber that shows what is published.
//!
//! Every message has the same topic and payload. Packets are applied one at a time, so the effects show whether a message reached the
//! subscriber.

use std::sync::Arc;

use quartet_broker::invariants::check_all;
use quartet_broker::{
    AckKind, Broker, ClusterCommand, Command, ConnectionCommand, Disconnect, Effect, Effects, FilterRequest,
    NodeUp, ServerPacket, SessionSlot, Subscribe,
};
use quartet_packet::{QoS, ReasonCode, Version};

use crate::direct::{acknowledge, apply_alone, connect, connection, publish, subscribe_to_all};
use crate::repetitions::RepetitionRule;
use crate::repetitions::client::{AnswerPacket, IdentifierUse, PublisherPacket};
use crate::wire::identifier;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct WatchedSession {
    broker: Arc<Broker>,
    /// The serial number of the newest connection.
    serial: u64,
    session: SessionSlot,
}

impl WatchedSession {
    /// Connects the subscriber and the publisher.
    pub(super) fn new(rule: RepetitionRule) -> Self {
        let mut watched = Self { broker: Arc::new(rule.broker()), serial: 0, session: SessionSlot(0) };
        watched.apply(ClusterCommand::NodeUp(NodeUp { origin: connection(0).origin() }));
        watched.open("watcher");
        // The watcher subscribes at QoS 0, so that its deliveries leave nothing in the broker's state.
        watched.apply(subscribe_to_all((watched.serial, watched.session), QoS::AtMostOnce));
        watched.reconnect();
        watched
    }

    fn apply(&mut self, command: impl Into<Command>) -> Effects {
        apply_alone(Arc::make_mut(&mut self.broker), command)
    }

    fn open(&mut self, client_id: &str) {
        self.serial += 1;
        let mut command = connect(self.serial, client_id, &self.broker);
        // The broker guesses only at MQTT 3.x.
        if let ConnectionCommand::Connect(connect) = &mut command {
            connect.version = Version::V3_1_1;
        }
        for effect in self.apply(command) {
            if let Effect::Send { packet: ServerPacket::ConnAck { session, .. }, .. } = effect {
                self.session = session;
            }
        }
    }

    pub(super) fn reconnect(&mut self) {
        self.open("publisher");
    }

    /// Applies the publisher's DISCONNECT.
    pub(super) fn disconnect(&mut self) {
        self.apply(ConnectionCommand::Disconnect(Disconnect {
            connection: connection(self.serial),
            session: self.session,
            session_expiry: None,
            will_due: false,
            reason: None,
            by_client: true,
        }));
    }

    /// Applies a packet of the publisher. Returns the answer, and whether the subscriber has got a message.
    pub(super) fn read(&mut self, packet: PublisherPacket) -> (Option<AnswerPacket>, bool) {
        let (sender, dup) = ((self.serial, self.session), matches!(packet, PublisherPacket::Again(..)));
        let effects = self.apply(match packet {
            PublisherPacket::PubRel(packet_id) => acknowledge(sender, AckKind::PubRel, packet_id),
            PublisherPacket::Begin(packet_id, of) | PublisherPacket::Again(packet_id, of) => match of {
                IdentifierUse::ExactlyOnce(_) => publish(sender, packet_id, QoS::ExactlyOnce, dup),
                IdentifierUse::AtLeastOnce => publish(sender, packet_id, QoS::AtLeastOnce, dup),
                IdentifierUse::AtMostOnce | IdentifierUse::Subscribe => {
                    ConnectionCommand::Subscribe(Subscribe {
                        connection: connection(self.serial),
                        session: self.session,
                        packet_id: identifier(packet_id),
                        subscription_identifier: None,
                        filters: vec![FilterRequest::Refuse(ReasonCode::NotAuthorized)],
                    })
                }
            },
        });
        let is_delivery =
            |effect: &Effect| matches!(effect, Effect::Send { packet: ServerPacket::Publish { .. }, .. });
        (effects.iter().find_map(answer), effects.iter().any(is_delivery))
    }

    /// Checks the core's invariants.
    pub(super) fn check(&self) -> Result<(), String> {
        check_all(&self.broker).map_err(|finding| finding.to_string())
    }
}

fn answer(effect: &Effect) -> Option<AnswerPacket> {
    let Effect::Send { packet, .. } = effect else { return None };
    match packet {
        ServerPacket::PubRec(id, _) => Some(AnswerPacket::PubRec(id.get())),
        ServerPacket::PubComp(id, _) | ServerPacket::PubAck(id, _) | ServerPacket::SubAck(id, _) => {
            Some(AnswerPacket::End(id.get()))
        }
        _ => None,
    }
}
