//! Notes the messages that get a second try, and so may arrive after later ones. The checks of order make an exception for these alone.

use std::collections::{BTreeMap, BTreeSet};

use quartet_broker::{Command, ConnectionCommand, Effect, Inflight, ServerPacket, Timestamp};

use crate::client::SimulatedClient;
use crate::log::Log;
use crate::socket::MessageId;
use crate::wire::{client_id, from_payload};

/// The messages of a run that get a second try.
#[derive(Debug, Default)]
pub(crate) struct SecondTries {
    /// QoS 2 messages that the broker has refused. A publisher that has missed the refusal resends its message.
    pub(crate) refused: BTreeSet<MessageId>,
    /// QoS 1 deliveries that a consumer has left open, and stayed away for `return_shared_messages_after`. They go to another consumer.
    pub(crate) returned: BTreeSet<MessageId>,
    /// For each consumer that is away: since when, and its open QoS 1 deliveries.
    away: BTreeMap<usize, (Timestamp, Vec<MessageId>)>,
}

impl SecondTries {
    /// Takes in the log's last entry, which had these `effects`.
    pub(crate) fn entry(&mut self, log: &Log, effects: &[Effect], clients: &[SimulatedClient]) {
        for command in log.last_commands() {
            let Command::Connection(ConnectionCommand::Publish(publish)) = command else { continue };
            let refuses = |effect: &Effect| {
                matches!(effect, Effect::Send { to, packet: ServerPacket::PubRec(id, reason) }
                    if *to == publish.connection && Some(*id) == publish.packet_id && reason.is_error())
            };
            if effects.iter().any(refuses) {
                self.refused.insert(from_payload(&publish.message.payload).0);
            }
        }
        for consumer in clients.iter().filter(|client| client.plan.is_consumer()) {
            self.watch(consumer.index, log);
        }
    }

    fn watch(&mut self, consumer: usize, log: &Log) {
        let tip = log.tip();
        let (since, open) = self.away.remove(&consumer).unwrap_or((tip.time(), Vec::new()));
        if since.plus_seconds(tip.settings().return_shared_messages_after) <= tip.time() {
            self.returned.extend(open);
        }
        let session = tip.inspect().session(client_id(consumer).as_str());
        let Some(session) = session.filter(|session| session.connection.is_none()) else { return };
        let open = session.inflight.iter().filter_map(|(_, message)| {
            let Inflight::AwaitingPubAck(delivery) = &message.step else { return None };
            Some(from_payload(&log.message(delivery.handle)?.payload).0)
        });
        self.away.insert(consumer, (since, open.collect()));
    }
}
