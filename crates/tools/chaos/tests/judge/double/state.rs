//! The state of the tests' fake broker: its sessions, and how it handles packets.

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

use bytes::Bytes;
use quartet_packet::{
    ConnAck, Connect, Disconnect, Packet, PingResp, PubComp, PubRec, PubRel, Publish, QoS, ReasonCode,
    SubAck, Subscribe, Topic, TopicFilter, matches,
};
use tokio::sync::mpsc;

use super::PlantedBug;
use super::session::Session;

/// The unique identity of a client's connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Connection {
    client_id: String,
    node: usize,
    serial: u64,
}

/// The state of the broker.
#[derive(Debug)]
pub(super) struct State {
    bug: PlantedBug,
    sessions: BTreeMap<String, Session>,
    /// The sessions as they were last stored. With the bug `AcknowledgesBeforeStoring`, killing a node rolls back to them.
    stored: BTreeMap<String, Session>,
    serial: u64,
    /// How often the planted bug could have been triggered so far. `roll_for_bug` triggers it every n-th time.
    occasions: u64,
    stream: Vec<Publish>,
    jobs: VecDeque<Publish>,
    delayed: VecDeque<(Instant, Publish)>,
}

impl State {
    pub(super) fn new(bug: PlantedBug) -> Self {
        let (sessions, stored, stream, jobs, delayed) = Default::default();
        Self { bug, sessions, stored, serial: 0, occasions: 0, stream, jobs, delayed }
    }

    /// Stores all sessions, then delivers their messages.
    pub(super) fn store(&mut self) {
        self.stored = self.sessions.clone();
        self.sessions.values_mut().for_each(|session| session.pump(PlantedBug::None));
    }

    /// Handles the kill of a node, by detaching its connections from their sessions.
    pub(super) fn killed(&mut self, node: usize) {
        if self.bug == PlantedBug::AcknowledgesBeforeStoring {
            let connections: Vec<_> =
                self.sessions.iter().map(|(id, s)| (id.clone(), s.connection.clone())).collect();
            self.sessions = self.stored.clone();
            for (id, connection) in connections {
                if let Some(session) = self.sessions.get_mut(&id) {
                    session.connection = connection;
                }
            }
        }
        for session in self.sessions.values_mut() {
            if session.connection.as_ref().is_some_and(|(connection, _)| connection.node == node) {
                session.connection = None;
            }
        }
    }

    pub(super) fn connect(
        &mut self,
        connect: &Connect,
        node: usize,
        outbox: mpsc::Sender<Packet>,
    ) -> Connection {
        let client_id = connect.client_id.as_str().to_owned();
        self.serial += 1;
        let connection = Connection { client_id: client_id.clone(), node, serial: self.serial };
        // Forget only a session with undelivered messages, so that the checker also sees lost messages.
        let undelivered = self.sessions.get(&client_id).is_some_and(|session| {
            !session.queue.is_empty() || session.outgoing.iter().any(|outgoing| !outgoing.released)
        });
        if connect.clean_start || undelivered && self.roll_for_bug(PlantedBug::ForgetsSessions, 4) {
            self.sessions.remove(&client_id);
        }
        let session_present = self.sessions.contains_key(&client_id);
        let session = self.sessions.entry(client_id).or_default();
        if let Some((_, old)) = &session.connection
            && self.bug != PlantedBug::DoesNotFence
        {
            drop(old.try_send(Packet::Disconnect(Disconnect::new(ReasonCode::SessionTakenOver))));
        }
        session.connection = Some((connection.clone(), outbox));
        if self.bug == PlantedBug::ForgetsIncoming {
            session.incoming.clear();
        }
        let connack = ConnAck { session_present, ..ConnAck::new(ReasonCode::Success) };
        session.send(Packet::ConnAck(Box::new(connack)));
        session.resume(self.bug);
        connection
    }

    /// Handles a packet from a client. Returns false if the connection must be closed.
    pub(super) fn receive(&mut self, connection: &Connection, packet: Packet) -> bool {
        let bug = self.bug;
        let seventh = |packet: &Packet| matches!(packet, Packet::PubRel(rel) if rel.packet_id.get() % 7 == 0);
        let silent = bug == PlantedBug::NeverAnswers && seventh(&packet);
        let Some(session) = self.sessions.get_mut(&connection.client_id) else { return false };
        let current = session.connection.as_ref().is_some_and(|(current, _)| current == connection);
        if !current && bug != PlantedBug::DoesNotFence {
            return false;
        }
        match packet {
            Packet::Publish(publish) if publish.qos == QoS::ExactlyOnce => {
                let Some(packet_id) = publish.packet_id else { return false };
                let new = session.incoming.insert(packet_id);
                if new {
                    self.take(&publish);
                }
                if let Some(session) = self.sessions.get(&connection.client_id) {
                    session.send(Packet::PubRec(PubRec::new(packet_id)));
                }
            }
            Packet::PubRel(pubrel) if !silent => {
                session.incoming.remove(&pubrel.packet_id);
                session.send(Packet::PubComp(PubComp::new(pubrel.packet_id)));
            }
            Packet::PubRec(pubrec) => {
                if let Some(outgoing) =
                    session.outgoing.iter_mut().find(|out| out.packet_id == pubrec.packet_id)
                {
                    outgoing.released = true;
                }
                session.send(Packet::PubRel(PubRel::new(pubrec.packet_id)));
            }
            Packet::PubComp(pubcomp) => {
                session.outgoing.retain(|outgoing| outgoing.packet_id != pubcomp.packet_id);
                session.pump(bug);
                self.pass_on();
            }
            Packet::Subscribe(subscribe) => self.subscribe(connection, &subscribe),
            Packet::PingReq(_) => session.send(Packet::PingResp(PingResp)),
            _ => {}
        }
        true
    }

    fn subscribe(&mut self, connection: &Connection, subscribe: &Subscribe) {
        let Some(session) = self.sessions.get_mut(&connection.client_id) else { return };
        let asked =
            Vec::from_iter(subscribe.filters.iter().filter_map(|request| request.filter.clone().ok()));
        let in_stream = |filter: &TopicFilter| {
            TopicFilter::try_from(filter.as_str().strip_prefix("$stream/chaos@earliest/")?).ok()
        };
        if session.filters.is_empty() || self.bug == PlantedBug::RestartsReadings {
            for filter in asked.iter().filter_map(in_stream) {
                let past =
                    self.stream.iter().rev().skip(usize::from(self.bug == PlantedBug::SkipsTheSeam)).rev();
                session.queue.extend(
                    past.filter(|publish| {
                        publish.topic.as_ref().is_some_and(|topic| matches(&filter, topic))
                    })
                    .cloned(),
                );
            }
        }
        session.is_worker = asked.iter().any(|filter| filter.as_str() == "$queue/chaos");
        let filters = asked.into_iter().map(|filter| in_stream(&filter).unwrap_or(filter));
        if self.bug == PlantedBug::ForgetsSubscriptions && !session.filters.is_empty() {
            session.filters.clear();
        } else {
            session.filters = filters.collect();
        }
        let reasons = vec![ReasonCode::GrantedQos2; subscribe.filters.len()];
        session.send(Packet::SubAck(SubAck::new(subscribe.packet_id, reasons)));
        session.pump(self.bug);
    }

    /// Accepts a new message: delays it, queues it as a job, or appends it to the stream and routes it to subscribers.
    fn take(&mut self, publish: &Publish) {
        let mut publish = Publish { dup: false, packet_id: None, ..publish.clone() };
        if let Some(real) = publish
            .topic
            .as_ref()
            .and_then(|topic| Topic::try_from(topic.as_str().strip_prefix("$delayed/2/")?).ok())
        {
            publish.topic = Some(real);
            match self.roll_for_bug(PlantedBug::PublishesEarly, 100) {
                true => self.route(&publish),
                false => self.delayed.push_back((Instant::now() + Duration::from_secs(2), publish)),
            }
        } else if self.sessions.values().any(|session| session.is_worker) {
            self.jobs.push_back(publish);
        } else {
            let position =
                self.stream.len() + usize::from(!self.roll_for_bug(PlantedBug::RepeatsPositions, 100));
            if self.bug == PlantedBug::None || self.bug == PlantedBug::RepeatsPositions {
                publish.properties =
                    publish.properties.with_user_properties(&[("stream-position", &position.to_string())]);
            }
            self.stream.push(publish.clone());
            self.route(&publish);
        }
    }

    /// Publishes the delayed messages that are due, and hands out each job whose key has no other job in progress.
    pub(super) fn pass_on(&mut self) {
        while let Some((_, publish)) = self.delayed.pop_front_if(|(due, _)| *due <= Instant::now()) {
            self.route(&publish);
        }
        let held = self
            .sessions
            .values()
            .flat_map(|session| session.outgoing.iter().map(|out| &out.publish).chain(&session.queue));
        let mut busy = Vec::from_iter(held.filter(|_| !self.jobs.is_empty()).map(|job| job.topic.clone()));
        for job in std::mem::take(&mut self.jobs) {
            let workers = self
                .sessions
                .values_mut()
                .filter(|session| session.is_worker && session.connection.is_some());
            let is_free = self.bug == PlantedBug::IgnoresKeys || !busy.contains(&job.topic);
            match is_free.then(|| workers.min_by_key(|worker| worker.outgoing.len())).flatten() {
                Some(worker) => {
                    busy.push(job.topic.clone());
                    worker.queue.push_back(job);
                    worker.pump(self.bug);
                }
                None => self.jobs.push_back(job),
            }
        }
    }

    fn route(&mut self, publish: &Publish) {
        let Some(topic) = &publish.topic else { return };
        let matches_topic = |session: &Session| session.filters.iter().any(|filter| matches(filter, topic));
        let ids: Vec<String> = self
            .sessions
            .iter()
            .filter(|(_, session)| matches_topic(session))
            .map(|(id, _)| id.clone())
            .collect();
        for id in ids {
            let mut publish = Publish { dup: false, packet_id: None, ..publish.clone() };
            let loses = self.roll_for_bug(PlantedBug::Loses, 100);
            let doubles = self.roll_for_bug(PlantedBug::Doubles, 100);
            let reorders = self.roll_for_bug(PlantedBug::Reorders, 10);
            if self.roll_for_bug(PlantedBug::Alters, 100) {
                let mut payload = publish.payload.to_vec();
                if let Some(last) = payload.last_mut() {
                    *last ^= 0x20;
                }
                publish.payload = Bytes::from(payload);
            }
            let bug = self.bug;
            let Some(session) = self.sessions.get_mut(&id) else { continue };
            if doubles {
                session.queue.push_back(publish.clone());
            }
            if reorders && !session.queue.is_empty() {
                session.queue.push_front(publish);
            } else if !loses {
                session.queue.push_back(publish);
            }
            // With the bug `Reorders`, let a few messages pile up before sending, so that there is something to reorder.
            if bug != PlantedBug::Reorders || session.queue.len() > 3 {
                session.pump(bug);
            }
        }
    }

    /// Whether to trigger `bug` now. If it is the planted bug, that is so on every `every`-th call.
    fn roll_for_bug(&mut self, bug: PlantedBug, every: u64) -> bool {
        if self.bug != bug {
            return false;
        }
        self.occasions += 1;
        self.occasions.is_multiple_of(every)
    }
}
