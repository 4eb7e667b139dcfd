//! A simulated MQTT client: a publisher, a subscriber or both, with at most one connection.
//!
//! The client keeps its session state as MQTT 5.0 §4.1 requires, and reconnects to any node. A node may still hold the client's old
//! connections, as [sockets](crate::socket) whose client end is closed.

use std::collections::{BTreeMap, VecDeque};

use quartet_packet::{QoS, Version};

use crate::collectors::Collected;
use crate::finding::Finding;
use crate::history::{ClientHistory, Delivery, MessageRecord, SubscriptionEvent};
use crate::options::ClientPlan;
use crate::publisher::SenderState;
use crate::seed::Random;
use crate::socket::{
    ANSWER_TOPICS, BrokerPacket, ClientPacket, Filter, MessageId, Socket, SocketId, WILL_TOPIC,
    WorkloadMessage, WorkloadWill,
};
use crate::subscriber::{ReceivedPublish, ReceiverState};
use crate::withholding::Withheld;

/// The lowest packet identifier for SUBSCRIBE and UNSUBSCRIBE. It is above all identifiers that PUBLISH uses.
const FIRST_SUBSCRIBE_ID: u16 = 100;

/// A simulated MQTT client with its session state.
#[derive(Clone, Debug)]
pub(crate) struct SimulatedClient {
    pub(crate) index: usize,
    pub(crate) plan: ClientPlan,
    pub(crate) socket: Option<SocketId>,
    /// The step at which the client opened its connection.
    opened: u64,
    /// The client has read CONNACK on this connection.
    pub(crate) connected: bool,
    /// The client has read a CONNACK for this session.
    known: bool,
    /// The CONNECT of this connection has Clean Start.
    clean: bool,
    pub(crate) publisher: SenderState,
    pub(crate) subscriber: ReceiverState,
    pub(crate) withheld: Withheld,
    /// Packets that the client will write, in order.
    to_write: VecDeque<ClientPacket>,
    /// Unanswered subscription requests, by packet identifier. The flag is true for SUBSCRIBE and false for UNSUBSCRIBE.
    asking: BTreeMap<u16, (Filter, QoS, bool)>,
    /// Those among `asking` that the broker has refused on this connection, because a disk was short.
    refused: Vec<u16>,
    /// The subscriptions that the client wants to have.
    wanted: BTreeMap<Filter, QoS>,
    next_ask: u16,
    /// The number of wills that the client has created so far.
    wills: u32,
    /// The will of the client's connection.
    pub(crate) will: Option<MessageId>,
}

impl SimulatedClient {
    /// A client that has never connected.
    pub(crate) fn new(index: usize, plan: ClientPlan) -> Self {
        let wanted = plan.filters.iter().copied().collect();
        Self {
            index,
            plan,
            socket: None,
            opened: 0,
            connected: false,
            known: false,
            clean: false,
            publisher: SenderState::default(),
            subscriber: ReceiverState::default(),
            withheld: Withheld::default(),
            to_write: VecDeque::new(),
            refused: Vec::new(),
            asking: BTreeMap::new(),
            wanted,
            next_ask: FIRST_SUBSCRIBE_ID,
            wills: 0,
            will: None,
        }
    }

    /// Sends CONNECT on a new socket. An *eager* client also resumes its handshakes at once, without waiting for CONNACK.
    pub(crate) fn connect(
        &mut self,
        socket: &mut Socket,
        random: &mut Random,
        step: u64,
        history: &mut ClientHistory,
    ) {
        (self.socket, self.opened) = (Some(socket.id), step);
        for earlier in history.collected.iter_mut().filter(|one| one.client == self.index) {
            earlier.reopened.get_or_insert(step);
        }
        self.connected = false;
        // Clean Start is repeated until a CONNACK answers it. Otherwise the old session would keep identifiers that the client has
        // forgotten.
        self.clean |= random.chance(self.plan.clean_start);
        self.subscriber.connected();
        self.to_write.clear();
        let will = self.next_will(random);
        self.will = will.map(|will| will.message.id);
        socket.up.push_back(ClientPacket::Connect {
            clean_start: self.clean,
            session_expiry: self.plan.session_expiry,
            receive_maximum: self.plan.receive_maximum,
            will,
            asks_for_ids: self.plan.is_program,
        });
        // Only a client whose session never ends may resume handshakes before CONNACK. Any other has to see Session Present first.
        socket.eager = self.plan.lasting() && random.chance(self.plan.eager);
        if socket.eager {
            self.resume(step, history);
        }
    }

    /// The will of the client's next connection. Each will has its own number.
    fn next_will(&mut self, random: &mut Random) -> Option<WorkloadWill> {
        let delay = *random.pick(self.plan.will_delays)?;
        self.wills += 1;
        let id = MessageId { publisher: MessageId::FIRST_OF_WILLS + self.index as u8, sequence: self.wills };
        let qos = QoS::ExactlyOnce;
        let message =
            WorkloadMessage { id, topic: WILL_TOPIC, qos, expiry: None, large: false, has_key: false };
        Some(WorkloadWill { message, delay })
    }

    /// Resumes open handshakes, then repeats unanswered subscriptions.
    fn resume(&mut self, step: u64, history: &mut ClientHistory) {
        self.to_write.extend(match self.plan.is_program {
            true => self.publisher.restart(),
            false => self.publisher.again(self.plan.publishes_again),
        });
        let unanswered: Vec<_> = core::mem::take(&mut self.asking).into_values().collect();
        for (filter, qos, subscribe) in unanswered {
            self.ask(filter, qos, subscribe, step, history);
        }
    }

    fn ask(&mut self, filter: Filter, qos: QoS, subscribe: bool, step: u64, history: &mut ClientHistory) {
        let packet_id = self.next_ask;
        self.next_ask = if packet_id == u16::MAX { FIRST_SUBSCRIBE_ID } else { packet_id + 1 };
        self.asking.insert(packet_id, (filter, qos, subscribe));
        let (packet, asked) = match subscribe {
            true => (ClientPacket::Subscribe { packet_id, filter, qos }, SubscriptionEvent::Subscribe),
            false => (ClientPacket::Unsubscribe { packet_id, filter }, SubscriptionEvent::Unsubscribe),
        };
        history.asked(step, self.index, filter, asked);
        self.to_write.push_back(packet);
    }

    /// Subscribes to or unsubscribes from a random filter. Returns false if it made no request, for example because an earlier one is
    /// unanswered.
    pub(crate) fn change_subscription(
        &mut self,
        random: &mut Random,
        step: u64,
        history: &mut ClientHistory,
    ) -> bool {
        if !self.connected || !self.asking.is_empty() {
            return false;
        }
        let Some((filter, qos)) = random.pick(&self.plan.filters).copied() else { return false };
        if matches!(filter, Filter::Shared | Filter::Collector(_)) {
            // Never unsubscribe from a shared subscription, stream or work queue. When the last member leaves a shared subscription, its
            // messages are dropped.
            return false;
        }
        let subscribe = self.wanted.remove(&filter).is_none();
        if subscribe {
            self.wanted.insert(filter, qos);
        }
        self.ask(filter, qos, subscribe, step, history);
        true
    }

    /// Whether the client has nothing to do but receive.
    pub(crate) fn is_idle(&self) -> bool {
        self.connected
            && self.to_write.is_empty()
            && self.withheld.is_empty()
            && self.asking.is_empty()
            && self.publisher.is_idle()
            // If the session can expire, do not wait for outstanding PUBRELs: the broker sends none for an expired session.
            && (self.subscriber.is_idle() || self.plan.session_expiry != u32::MAX)
    }

    /// Publishes a message if a packet identifier is free.
    pub(crate) fn publish(
        &mut self,
        random: &mut Random,
        step: u64,
        history: &mut ClientHistory,
        message: impl FnOnce(u32) -> WorkloadMessage,
    ) -> Option<MessageId> {
        let (message, packet) = self.publisher.publish(random, &self.plan, message)?;
        history.made(step, message);
        self.to_write.push_back(packet);
        Some(message.id)
    }

    /// Publishes the answers that the client owes, and acknowledges the deliveries that it is done with.
    pub(crate) fn work_on_deliveries(&mut self, random: &mut Random, step: u64, history: &mut ClientHistory) {
        self.publish_answers(random, step, history);
        while let Some(acknowledgement) = self.withheld.take_due(history) {
            self.to_write.push_back(acknowledgement);
        }
    }

    /// Asks again for the subscriptions that were refused.
    pub(crate) fn repeat_refused_subscriptions(&mut self, step: u64, history: &mut ClientHistory) {
        for id in core::mem::take(&mut self.refused) {
            if let Some((filter, qos, subscribe)) = self.asking.remove(&id) {
                self.ask(filter, qos, subscribe, step, history);
            }
        }
    }

    /// Writes the client's next packet, and returns whether it did. Before CONNACK, it writes only on a socket that is marked `eager`.
    pub(crate) fn write(&mut self, socket: &mut Socket) -> bool {
        if !self.connected && !socket.eager {
            return false;
        }
        let Some(packet) = self.to_write.pop_front() else { return false };
        if let ClientPacket::PubAck(id) | ClientPacket::PubComp(id) | ClientPacket::Refuse(id, _) = packet {
            self.subscriber.acknowledged(id);
        }
        socket.up.push_back(packet);
        true
    }

    /// Whether the client has packets to write.
    pub(crate) fn has_to_write(&self) -> bool {
        !self.to_write.is_empty()
    }

    /// Whether the client's CONNECT has Clean Start.
    pub(crate) fn wants_new_session(&self) -> bool {
        self.clean
    }

    /// Records that the client has lost its connection, and discards its unsent packets.
    pub(crate) fn offline(&mut self) {
        self.socket = None;
        self.connected = false;
        self.to_write.clear();
        self.withheld.clear();
        self.refused.clear();
    }

    fn session_gone(&mut self) {
        self.publisher.forget();
        self.subscriber.forget();
        self.asking.clear();
        self.known = false;
    }

    /// Handles one packet from the broker: records it in the history, and queues the reply.
    pub(crate) fn receive(
        &mut self,
        packet: BrokerPacket,
        eager: bool,
        step: u64,
        history: &mut ClientHistory,
    ) -> Result<(), Finding> {
        match packet {
            BrokerPacket::ConnAck { session_present } => {
                self.conn_ack(session_present, eager, step, history)?
            }
            BrokerPacket::Publish { packet_id, qos, message, told, .. } if self.plan.role().is_some() => {
                let received = match packet_id.filter(|_| told.is_refused(message)) {
                    Some(id) => ReceivedPublish { new: true, answer: Some(ClientPacket::Refuse(id, qos)) },
                    None => self.subscriber.publish(packet_id, qos, message, &self.plan)?,
                };
                let (client, opened) = (self.index, self.opened);
                history.collected.extend(received.new.then_some(Collected {
                    client,
                    message,
                    qos,
                    told,
                    opened,
                    step,
                    packet_id,
                    released: None,
                    reopened: None,
                }));
                self.to_write.extend(received.answer);
            }
            BrokerPacket::Publish { packet_id, qos, message, identifiers, message_id, .. } => {
                let received = self.subscriber.publish(packet_id, qos, message, &self.plan)?;
                if received.new {
                    history.delivered(self.index, Delivery { step, message, qos, identifiers, message_id });
                }
                let is_answer = |record: &MessageRecord| ANSWER_TOPICS.contains(&record.message.topic);
                let needs_answer = received.new
                    && self.plan.answers_on.is_some()
                    && !history.messages.get(&message).is_some_and(is_answer);
                if let Some(acknowledgement) = received.answer {
                    self.withheld.add(acknowledgement, needs_answer);
                }
            }
            BrokerPacket::PubAck(id, refused) => {
                if let Some(message) = self.publisher.pub_ack(id) {
                    history.answered(step, message, refused);
                }
            }
            BrokerPacket::PubRec(id, refused) => {
                if let Some((message, answer)) = self.publisher.pub_rec(id, refused) {
                    history.answered(step, message, refused);
                    self.to_write.extend(answer);
                }
            }
            BrokerPacket::PubRel(id) => {
                let held = history
                    .collected
                    .iter_mut()
                    .rfind(|one| (one.client, one.packet_id) == (self.index, Some(id)));
                held.into_iter().for_each(|held| _ = held.released.get_or_insert(step));
                let answer = self.subscriber.pub_rel(id);
                self.to_write.push_back(answer);
            }
            BrokerPacket::PubComp(id) => {
                self.publisher.pub_comp(id);
            }
            BrokerPacket::SubAck(id, true) => self.refused.push(id),
            BrokerPacket::SubAck(id, false) | BrokerPacket::UnsubAck(id) => {
                if let Some((filter, _, subscribe)) = self.asking.remove(&id) {
                    let asked =
                        if subscribe { SubscriptionEvent::SubAck } else { SubscriptionEvent::UnsubAck };
                    history.asked(step, self.index, filter, asked);
                }
            }
        }
        Ok(())
    }

    /// Checks Session Present where the client knows what it must be ([MQTT-3.2.2-2], [MQTT-3.2.2-3]).
    fn conn_ack(
        &mut self,
        session_present: bool,
        eager: bool,
        step: u64,
        history: &mut ClientHistory,
    ) -> Result<(), Finding> {
        let wrong = match session_present {
            true => self.clean,
            // MQTT 3.1 has no such flag.
            false => self.known && self.plan.lasting() && self.plan.version != Version::V3_1,
        };
        if wrong {
            return Err(Finding::new(
                "session present is true",
                format!("client {} got {session_present} (clean start: {})", self.index, self.clean),
            ));
        }
        if !session_present && !self.plan.lasting() {
            self.session_gone();
        }
        self.clean = false;
        if !eager {
            self.resume(step, history);
        }
        if !self.known || self.plan.role().is_some() {
            // In a new session, subscribe to each wanted filter that has no open request. Stream readers and queue workers do so on every
            // connection.
            for (filter, qos) in self.wanted.clone() {
                if self.asking.values().all(|(asked, ..)| *asked != filter) {
                    self.ask(filter, qos, true, step, history);
                }
            }
        }
        self.known = true;
        self.connected = true;
        Ok(())
    }
}
