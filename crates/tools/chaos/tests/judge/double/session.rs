//! A client's session in the fake broker of the tests.

use std::collections::{BTreeSet, VecDeque};

use quartet_packet::{Packet, PacketId, PubRel, Publish, TopicFilter};
use tokio::sync::mpsc;

use super::PlantedBug;
use super::state::Connection;

/// The maximum number of messages in flight to one client.
const WINDOW: usize = 10;

/// A message on its way to the client.
#[derive(Clone, Debug)]
pub(super) struct Outgoing {
    pub(super) packet_id: PacketId,
    pub(super) publish: Publish,
    /// Whether the client's PUBREC has arrived, so that the handshake now awaits PUBCOMP.
    pub(super) released: bool,
}

/// A client's session: its connection, subscriptions, queue and open handshakes.
#[derive(Clone, Debug, Default)]
pub(super) struct Session {
    pub(super) connection: Option<(Connection, mpsc::Sender<Packet>)>,
    pub(super) filters: Vec<TopicFilter>,
    pub(super) is_worker: bool,
    /// The packet identifiers of the client's QoS 2 messages that await PUBREL.
    pub(super) incoming: BTreeSet<PacketId>,
    pub(super) outgoing: VecDeque<Outgoing>,
    pub(super) queue: VecDeque<Publish>,
    last_id: u16,
}

impl Session {
    /// Sends queued messages until the window is full.
    pub(super) fn pump(&mut self, bug: PlantedBug) {
        if self.connection.is_none() || bug == PlantedBug::AcknowledgesBeforeStoring {
            return;
        }
        while self.outgoing.len() < WINDOW {
            let Some(publish) = self.queue.pop_front() else { return };
            let packet_id = self.free_id(bug);
            let publish = Publish { packet_id: Some(packet_id), ..publish };
            self.send(Packet::Publish(publish.clone()));
            self.outgoing.push_back(Outgoing { packet_id, publish, released: false });
        }
    }

    /// Sends all unanswered packets again.
    pub(super) fn resume(&mut self, bug: PlantedBug) {
        if bug == PlantedBug::ForgetsOutgoing {
            let again = self.outgoing.drain(..).rev().map(|outgoing| outgoing.publish).collect::<Vec<_>>();
            again.into_iter().for_each(|publish| self.queue.push_front(publish));
        }
        for outgoing in self.outgoing.clone() {
            self.send(match outgoing.released {
                true => Packet::PubRel(PubRel::new(outgoing.packet_id)),
                false => Packet::Publish(Publish { dup: true, ..outgoing.publish }),
            });
        }
        self.pump(bug);
    }

    pub(super) fn send(&self, packet: Packet) {
        if let Some((_, outbox)) = &self.connection {
            // Ignore a failed send: if the connection has ended, the session keeps the message and resends it later.
            drop(outbox.try_send(packet));
        }
    }

    fn free_id(&mut self, bug: PlantedBug) -> PacketId {
        loop {
            self.last_id = if bug == PlantedBug::ReusesIdentifiers {
                self.last_id % 3 + 1
            } else {
                self.last_id % 60_000 + 1
            };
            let id = PacketId::new(self.last_id).expect("not zero");
            if bug == PlantedBug::ReusesIdentifiers
                || self.outgoing.iter().all(|outgoing| outgoing.packet_id != id)
            {
                return id;
            }
        }
    }
}
