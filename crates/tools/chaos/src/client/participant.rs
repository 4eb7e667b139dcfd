//! A publisher or subscriber of a chaos run. It keeps one session across many connections to different nodes.
//!
//! ```text
//!        ┌────────────────────────────────────────────────────────────┐
//!        ▼                                                            │ cut at a place drawn before, lost, silent
//!   another node ─ CONNECT ─► CONNACK ─► resume ─► (SUBSCRIBE) ─► handshakes
//!                                 └─ Session Present is checked against what the client knows
//! ```
//!
//! During the run, CONNECT never sets Clean Start, because on any broker a delayed CONNECT of an old connection could then end the session.
//! Session Present must be 0 for a client's first CONNECT, and 1 once the client has read a CONNACK. After an unanswered first CONNECT,
//! both values are correct.
//!
//! At QoS 1, a session without subscriptions holds no state, and some brokers do not store it. So QoS 1 runs require Session Present only
//! after the first SUBACK.

use std::collections::HashMap;
use std::num::NonZeroU16;
use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use quartet_client::{IdentifierOrder, SessionEvent, SessionState};
use quartet_packet::{
    ConnAck, Connect, Packet, PacketId, PacketType, Publish, QoS, ReasonCode, Topic, TopicFilter, Version,
};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::cut::{ClientRole, Cut, CutManner};
use super::cuttable_connection::{ConnectionEnd, CuttableConnection};
use crate::history::{Job, Observation, PublishResult};
use crate::passage::{self, Passage};
use crate::run_state::{ClientStatus, Load, RunPhase, RunState};

/// How long a node may take to answer CONNECT before the client tries another one.
pub(super) const CONNACK_TIMEOUT: Duration = Duration::from_secs(3);

/// A client drops its connection after receiving nothing for this long, not even PINGRESP. The node is then presumably suspended or cut
/// off.
pub(super) const SILENCE: Duration = Duration::from_secs(3);

/// Time between two PINGREQs.
pub(super) const PING_INTERVAL: Duration = Duration::from_secs(1);

/// How long a connection may take to reach the protocol step at which it is to be cut. After that, it is closed anyway.
pub(super) const CUT_TIMEOUT: Duration = Duration::from_millis(1500);

/// Wait between two tries to connect, in milliseconds.
pub(super) const RETRY_WAIT: std::ops::Range<u64> = 20..150;

/// The Session Expiry Interval, in seconds. It is longer than any run, but finite, so that sessions which could not be removed expire
/// eventually.
pub(super) const SESSION_EXPIRY: u32 = 6 * 3600;

/// Keep Alive in seconds: far longer than a client here waits for a silent broker.
pub(super) const KEEP_ALIVE: u16 = 60;

/// A publisher or subscriber of a chaos run, with its session state.
pub(crate) struct Participant {
    run: Arc<RunState>,
    role: ClientRole,
    /// The client's number among the clients of its role.
    index: u16,
    version: Version,
    filters: Vec<TopicFilter>,
    session: SessionState,
    rng: StdRng,
    phase: watch::Receiver<RunPhase>,
    hops: watch::Receiver<u64>,
    node: usize,
    /// Whether the client has ever tried to send a CONNECT, so that the broker may have a session for it.
    tried: bool,
    /// A CONNACK was read, so the session exists.
    established: bool,
    subscribed: bool,
    /// The received jobs that await PUBREL: for each packet identifier, the job's index in `History::jobs`.
    jobs: HashMap<Option<PacketId>, usize>,
    window: usize,
    next_publish: Instant,
}

impl Participant {
    /// Creates a publisher or subscriber. All its random choices derive from the run's seed.
    pub(crate) fn new(run: Arc<RunState>, role: ClientRole, index: u16, filters: Vec<TopicFilter>) -> Self {
        let salt = match role {
            ClientRole::Publisher => 1,
            ClientRole::Subscriber => 2,
        };
        let seed = run.seed.wrapping_mul(0x9E37_79B9_7F4A_7C15) ^ (u64::from(index) << 8 | salt);
        let mut rng = StdRng::seed_from_u64(seed);
        // The clients take turns, so that three publishers have all ways to choose packet identifiers.
        let order = match run.seed.wrapping_add(index.into()) % 3 {
            0 => IdentifierOrder::Random(rng.random()),
            1 => IdentifierOrder::Lowest,
            _ => IdentifierOrder::Next,
        };
        // Alternate the MQTT version by client number, so that even a small run has both versions.
        let mixed =
            if run.name.tenants.within(index).is_multiple_of(2) { Version::V5 } else { Version::V3_1_1 };
        let version = run.load.version.unwrap_or(mixed);
        Self {
            phase: run.phase.subscribe(),
            hops: run.hops.subscribe(),
            node: rng.random_range(0..run.addresses.len()),
            window: usize::from(run.load.window),
            session: SessionState::new(order),
            next_publish: Instant::now(),
            tried: false,
            established: false,
            subscribed: false,
            jobs: HashMap::new(),
            run,
            role,
            index,
            version,
            filters,
            rng,
        }
    }

    /// Connects again and again until the run is over, then ends the session.
    pub(crate) async fn run(mut self) {
        if self.role == ClientRole::Subscriber && self.run.load.passage == Some(Passage::Stream) {
            self.stay_away().await;
        }
        while *self.phase.borrow() != RunPhase::Over {
            self.connection().await;
        }
        if self.tried {
            end_session(&self.run, self.index, self.version, &self.client_id()).await;
        }
    }

    /// Delays a stream reader's first connection, so that each reader joins at a different time while messages are flowing.
    async fn stay_away(&mut self) {
        self.update_status(|status| status.ready = true);
        let Load { duration, subscribers, .. } = self.run.load;
        drop(self.phase.wait_for(|phase| *phase != RunPhase::Opening).await);
        let away = duration * u32::from(self.index + 1) / u32::from(subscribers + 1);
        drop(timeout(away, self.phase.wait_for(|phase| *phase != RunPhase::Loaded)).await);
    }

    async fn connection(&mut self) {
        let address = self.next_node();
        let mut connection = match CuttableConnection::open(&self.run.dialer, &address, self.version).await {
            Ok(connection) => connection,
            Err(end) => {
                self.run.history.lock().connections.failed += 1;
                return self.wait_after(&address, end).await;
            }
        };
        let Err(end) = self.converse(&mut connection).await else {
            return connection.end(CutManner::Disconnected, BytesMut::new()).await;
        };
        self.update_status(|status| status.connected = false);
        match end {
            ConnectionEnd::Cut { manner, rest } => {
                let connections = &mut self.run.history.lock().connections;
                connections.cut += 1;
                connections.taken_over += u64::from(manner == CutManner::TakenOver);
                tokio::spawn(connection.end(manner, rest));
            }
            ConnectionEnd::Lost(_) => {
                self.run.history.lock().connections.lost += 1;
                self.wait_after(&address, end).await;
            }
            ConnectionEnd::Forbidden(ref what) => {
                self.note_forbidden(format!("from {address}: {what}"));
                self.wait_after(&address, end).await;
            }
        }
    }

    /// Runs one connection from CONNECT to its end. Returns `Ok` if the chaos run is over, and otherwise why the connection ended.
    async fn converse(&mut self, connection: &mut CuttableConnection) -> Result<(), ConnectionEnd> {
        let last = *self.phase.borrow() == RunPhase::Draining;
        let calm = last || self.run.load.hop.is_none();
        if !calm && self.rng.random_bool(0.12) {
            connection.cut = Some(Cut::opening(&mut self.rng));
        }
        let first = !self.tried;
        self.tried = true;
        connection.send(&Packet::Connect(Box::new(self.connect_packet()))).await?;
        let packet = timeout(CONNACK_TIMEOUT, connection.receive()).await;
        let connack = match packet.map_err(|_| ConnectionEnd::Lost("no CONNACK in time".to_owned()))?? {
            Packet::ConnAck(connack) if connack.reason == ReasonCode::Success => *connack,
            Packet::ConnAck(connack) => {
                return Err(ConnectionEnd::Lost(format!("CONNACK {:?}", connack.reason)));
            }
            other => {
                return Err(ConnectionEnd::Forbidden(format!(
                    "{} before CONNACK",
                    other.packet_type().name()
                )));
            }
        };
        let resumed = self.accepted(first, &connack);
        connection.note_read(PacketType::ConnAck)?;
        for packet in resumed {
            connection.send(&packet).await?;
        }
        self.subscribe(connection, calm).await?;
        self.update_status(|status| status.connected = true);
        self.handshakes(connection, last).await
    }

    /// Checks Session Present. Returns the packets that resume the session.
    fn accepted(&mut self, first: bool, connack: &ConnAck) -> Vec<Packet> {
        self.run.history.lock().connections.accepted += 1;
        let window = connack.receive_maximum.map_or(u16::MAX, NonZeroU16::get);
        self.window = usize::from(self.run.load.window.min(window));
        let exactly_once = self.run.load.qos == QoS::ExactlyOnce;
        let must_exist = if exactly_once { self.established } else { self.subscribed };
        let wrong = match (must_exist, first, connack.session_present) {
            (true, _, false) => Some("Session Present is 0: the broker has lost the session"),
            (_, true, true) => Some("Session Present is 1 on a client's first CONNECT ever"),
            _ => None,
        };
        if let Some(wrong) = wrong {
            let observation =
                self.observation(format!("{wrong} ({})", self.run.addresses_of(self.index)[self.node]));
            self.run.history.lock().sessions.push(observation);
        }
        self.established = true;
        if connack.session_present {
            return self.session.resume(true);
        }
        self.subscribed = false;
        if !exactly_once {
            // Resend the unacknowledged messages even in a new session, because duplicates are allowed at QoS 1.
            return self.session.resume(false);
        }
        for publish in self.session.discard() {
            self.settle(&publish, PublishResult::Unknown);
        }
        Vec::new()
    }

    async fn subscribe(
        &mut self,
        connection: &mut CuttableConnection,
        calm: bool,
    ) -> Result<(), ConnectionEnd> {
        // Sometimes subscribe again, to check that replacing a subscription with an identical one loses no message `[MQTT-3.8.4-3]`.
        let again = self.subscribed && !calm && self.rng.random_bool(0.1);
        if self.role == ClientRole::Publisher || (self.subscribed && !again) {
            self.update_status(|status| status.ready = true);
            return Ok(());
        }
        if !calm && self.rng.random_bool(0.4) {
            connection.cut = Some(Cut::subscribing(&mut self.rng));
        }
        connection.send(&self.session.subscribe(&self.filters, self.run.load.qos)).await
    }

    async fn handshakes(
        &mut self,
        connection: &mut CuttableConnection,
        last: bool,
    ) -> Result<(), ConnectionEnd> {
        let Load { hop, qos, .. } = self.run.load;
        let close = || Err(ConnectionEnd::Cut { manner: CutManner::Closed, rest: BytesMut::new() });
        let far = Instant::now() + Duration::from_secs(86_400);
        let mut cut_at = hop.map_or(far, |hop| Instant::now() + hop.mul_f64(self.rng.random_range(0.1..1.9)));
        let mut ping_at = Instant::now() + PING_INTERVAL;
        self.hops.mark_unchanged();
        loop {
            let phase = *self.phase.borrow_and_update();
            match phase {
                RunPhase::Over => return Ok(()),
                RunPhase::Draining if !last => return close(),
                RunPhase::Opening | RunPhase::Loaded | RunPhase::Settling | RunPhase::Draining => {}
            }
            let publishes = self.role == ClientRole::Publisher
                && phase == RunPhase::Loaded
                && self.session.in_flight() < self.window;
            tokio::select! {
                packet = connection.receive() => self.receive(connection, packet?).await?,
                () = sleep_until(self.next_publish), if publishes => self.publish(connection).await?,
                () = sleep_until(if phase == RunPhase::Loaded { cut_at } else { far }), if hop.is_some() => {
                    if connection.cut.is_some() {
                        return close();
                    }
                    connection.cut = Some(Cut::handshake(self.role, qos, &mut self.rng));
                    cut_at = Instant::now() + CUT_TIMEOUT;
                }
                () = sleep_until(ping_at) => {
                    if connection.silence() > SILENCE {
                        return Err(ConnectionEnd::Lost("silence".to_owned()));
                    }
                    connection.ping().await?;
                    ping_at = Instant::now() + PING_INTERVAL;
                }
                Ok(()) = self.hops.changed() => {
                    if phase == RunPhase::Loaded {
                        connection.cut = Some(Cut { passes: 0, ..Cut::handshake(self.role, qos, &mut self.rng) });
                        cut_at = Instant::now() + CUT_TIMEOUT;
                    }
                }
                // Only wake up, because the top of the loop reads the new phase. `changed` cannot fail, because the run state holds the
                // sender.
                Ok(()) = self.phase.changed() => {}
            }
        }
    }

    async fn publish(&mut self, connection: &mut CuttableConnection) -> Result<(), ConnectionEnd> {
        let load = self.run.load;
        let topic = self.rng.random_range(0..crate::TOPICS);
        let interval = Duration::from_secs(u64::from(load.publishers)) / load.rate;
        let now = Instant::now();
        // Catch up by at most one interval, so that overdue messages are not sent in a burst.
        self.next_publish = (self.next_publish + interval).max(now - interval);
        let name = self.run.history.lock().send(self.index, topic, self.run.now());
        let payload = self.run.name.payload(name, load.size);
        let prefix =
            if load.passage == Some(Passage::Delay) { passage::delayed_prefix() } else { String::new() };
        let Ok(topic) = Topic::try_from((prefix + &self.run.name.topic(self.index, topic)).as_str()) else {
            return Err(ConnectionEnd::Lost("the run's name cannot be part of a topic".to_owned()));
        };
        let publish = Publish { qos: load.qos, ..Publish::new(topic, payload) };
        let packet = self.session.publish(publish);
        self.update_handshakes();
        connection.send(&packet).await
    }

    /// Handles a packet from the broker: updates the session state, records the event in the history, and then sends the reply.
    async fn receive(
        &mut self,
        connection: &mut CuttableConnection,
        packet: Packet,
    ) -> Result<(), ConnectionEnd> {
        let packet_type = packet.packet_type();
        if let Packet::PubRel(pubrel) = &packet
            && let Some(job) = self.jobs.remove(&Some(pubrel.packet_id))
        {
            self.run.history.lock().jobs[job].released = Some(self.run.now());
        }
        let received = self.session.receive(packet);
        match received.event {
            // Treat an unspecified error in SUBACK as temporary: reconnect, and subscribe again.
            Some(SessionEvent::Subscribed(reasons)) if reasons.contains(&ReasonCode::UnspecifiedError) => {
                return Err(ConnectionEnd::Lost("SUBACK reports a failure".to_owned()));
            }
            Some(event) => self.record(event),
            None => {}
        }
        self.update_handshakes();
        connection.note_read(packet_type)?;
        match received.reply {
            Some(reply) => connection.send(&reply).await,
            None => Ok(()),
        }
    }

    #[deny(clippy::wildcard_enum_match_arm)]
    fn record(&mut self, event: SessionEvent) {
        let qos = self.run.load.qos;
        match event {
            SessionEvent::Acknowledged(publish, reason) => {
                let result = if reason.is_error() {
                    PublishResult::Refused
                } else {
                    PublishResult::Acknowledged(self.run.now())
                };
                self.settle(&publish, result);
            }
            SessionEvent::Message(publish) => {
                if publish.qos != qos {
                    self.note_forbidden(format!(
                        "PUBLISH at QoS {} instead of {}",
                        publish.qos as u8, qos as u8
                    ));
                }
                // Record the delivery even if its QoS is wrong, so that the message is not also counted as lost.
                self.delivered(&publish);
            }
            SessionEvent::IdentifierReused(packet_id) => self.note_forbidden(format!(
                "another message under packet identifier {packet_id}, which is not released"
            )),
            SessionEvent::Subscribed(reasons) => {
                let granted =
                    if qos == QoS::ExactlyOnce { ReasonCode::GrantedQos2 } else { ReasonCode::GrantedQos1 };
                match reasons.iter().find(|reason| **reason != granted) {
                    None => {
                        self.subscribed = true;
                        self.update_status(|status| status.ready = true);
                    }
                    Some(reason) => {
                        let refusal = format!(
                            "the broker does not grant QoS {} to a subscription: {reason:?}",
                            qos as u8
                        );
                        self.run.refusal.lock().get_or_insert(refusal);
                    }
                }
            }
            SessionEvent::Unexpected(packet) => self.note_forbidden(format!("an unexpected {packet}")),
        }
    }

    fn settle(&self, publish: &Publish, result: PublishResult) {
        if let Some(message) = self.run.name.read(publish) {
            self.run.history.lock().settle(message, result);
        }
    }

    fn delivered(&mut self, publish: &Publish) {
        let (now, is_job) = (self.run.now(), self.run.load.passage == Some(Passage::Queue));
        let (subscriber, mut history) =
            (if is_job { self.run.name.tenants.of(self.index) } else { self.index }, self.run.history.lock());
        let Some(message) = self.run.name.read(publish) else {
            let topic = publish.topic.as_ref().map(Topic::as_str).unwrap_or_default();
            let unknown = self
                .observation(format!("{} bytes on {topic:?} that no publisher sent", publish.payload.len()));
            return history.subscribers[usize::from(subscriber)].unknown.push(unknown);
        };
        history.arrive(subscriber, message, now);
        history.subscribers[usize::from(subscriber)]
            .positions
            .extend(passage::position(publish).map(|position| (now, position)));
        if is_job && publish.qos == QoS::ExactlyOnce {
            self.jobs.insert(publish.packet_id, history.jobs.len());
            history.jobs.push(Job { message, worker: self.index, began: now, released: None });
        }
    }

    fn client_id(&self) -> String {
        match self.role {
            ClientRole::Publisher => self.run.name.publisher(self.index),
            ClientRole::Subscriber => self.run.name.subscriber(self.index),
        }
    }

    fn connect_packet(&self) -> Connect {
        Connect {
            clean_start: false,
            keep_alive: KEEP_ALIVE,
            session_expiry: self.version.is_v5().then_some(SESSION_EXPIRY),
            ..self.run.dialer.connect_packet(self.version, &self.client_id())
        }
    }

    /// Chooses another node, if there is one. Returns its address.
    fn next_node(&mut self) -> String {
        let nodes = self.run.addresses.len();
        if nodes > 1 {
            self.node = (self.node + self.rng.random_range(1..nodes)) % nodes;
        }
        self.run.addresses_of(self.index)[self.node].clone()
    }

    /// Records why a connection ended, and waits before the next one.
    async fn wait_after(&mut self, address: &str, end: ConnectionEnd) {
        if let ConnectionEnd::Lost(why) | ConnectionEnd::Forbidden(why) = end {
            self.update_status(|status| status.last_error = format!("{address}: {why}"));
        }
        sleep(Duration::from_millis(self.rng.random_range(RETRY_WAIT))).await;
    }

    fn observation(&self, said: String) -> Observation {
        let place = match self.role {
            ClientRole::Publisher => format!("p{}", self.index),
            ClientRole::Subscriber => format!("s{}", self.index),
        };
        Observation { at: self.run.now(), place, said }
    }

    fn note_forbidden(&self, said: String) {
        let observation = self.observation(said);
        self.run.history.lock().forbidden.push(observation);
    }

    fn update_handshakes(&self) {
        let (in_flight, unreleased) = (self.session.in_flight(), self.session.unreleased());
        self.update_status(|status| (status.in_flight, status.unreleased) = (in_flight, unreleased));
    }

    fn update_status(&self, change: impl FnOnce(&mut ClientStatus)) {
        let index = match self.role {
            ClientRole::Publisher => usize::from(self.index),
            ClientRole::Subscriber => usize::from(self.run.load.publishers) + usize::from(self.index),
        };
        change(&mut self.run.clients.lock()[index]);
    }
}

/// Ends a session, so that nothing of the run stays at the broker. It tries until the run drops it, since a balancer may pick a bad node.
pub(super) async fn end_session(run: &RunState, client: u16, version: Version, client_id: &str) {
    for address in run.addresses_of(client).iter().cycle() {
        let end = async {
            Ok::<_, ConnectionEnd>(run.dialer.visit(address, version, client_id).await?.disconnect().await?)
        };
        if let Ok(Ok(())) = timeout(CONNACK_TIMEOUT, end).await {
            return;
        }
        sleep(Duration::from_millis(RETRY_WAIT.end)).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Plan;
    use crate::client::RunName;
    use crate::history::History;

    #[test]
    fn at_qos_1_a_missing_session_is_a_violation_only_after_suback() {
        let load = Plan { qos: QoS::AtLeastOnce, ..Plan::default() }.load();
        let addresses = vec!["localhost:1883".to_owned()];
        let run = Arc::new(RunState::new(RunName::new("r"), load, 1, addresses, History::default()));
        let mut subscriber = Participant::new(Arc::clone(&run), ClientRole::Subscriber, 0, Vec::new());
        let no_session = ConnAck::new(ReasonCode::Success);
        subscriber.accepted(true, &no_session);
        subscriber.accepted(false, &no_session);
        assert!(run.history.lock().sessions.is_empty());
        subscriber.record(SessionEvent::Subscribed(vec![ReasonCode::GrantedQos1]));
        subscriber.accepted(false, &no_session);
        assert_eq!(run.history.lock().sessions.len(), 1);
    }

    #[test]
    fn suback_granting_less_than_qos_2_is_recorded_as_a_refusal() {
        let (name, addresses) = (RunName::new("r"), vec!["localhost:1883".to_owned()]);
        let run = Arc::new(RunState::new(name, Plan::default().load(), 1, addresses, History::default()));
        let mut subscriber = Participant::new(Arc::clone(&run), ClientRole::Subscriber, 0, Vec::new());
        subscriber.record(SessionEvent::Subscribed(vec![ReasonCode::GrantedQos2]));
        assert_eq!((subscriber.subscribed, run.refusal.lock().is_some()), (true, false));
        subscriber.record(SessionEvent::Subscribed(vec![ReasonCode::GrantedQos2, ReasonCode::GrantedQos1]));
        assert!(run.refusal.lock().is_some());
    }
}
