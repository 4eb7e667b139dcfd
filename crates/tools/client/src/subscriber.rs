//! Subscribes and passes each message to a callback, reconnecting whenever the connection is lost.
//!
//! The session outlives a lost connection. The options say whether it also outlives the process; if not, it ends with
//! the last DISCONNECT. Open handshakes are completed before the client leaves, since the next process does not know
//! which messages were handed out.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use bytes::Bytes;
use quartet_packet::{
    ConnAck, Packet, PacketId, Publish, QoS, ReasonCode, Topic, TopicFilter, UnsubAck, Unsubscribe,
    UserProperties, Version,
};
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

use super::backoff;
use super::live_connection::{ConnectionLoss, LiveConnection, reason_text};
use super::repeated_failures::{RepeatedFailures, unanswered};
use super::session_state::{Received, SessionEvent, SessionState};
use super::{Error, Notify, Options};

/// How long the client waits for open handshakes to complete before it disconnects: enough for an election.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(5);

/// The maximum number of retained-message removals in flight. This is Mosquitto's default in-flight limit, which it cannot announce to
/// clients before MQTT 5.0.
const REMOVAL_WINDOW: usize = 20;

/// The maximum number of topics queued for removal of their retained message, about 100 MB. The client cannot pause reading instead,
/// because the acknowledgements of the removals arrive on the same connection.
const MAXIMUM_REMOVALS: usize = 1_000_000;

/// What to subscribe to, and how.
#[derive(Clone, Debug, Default)]
pub struct SubscribeOptions {
    /// Topic filters.
    pub filters: Vec<TopicFilter>,
    /// How many filters at the end of the list the broker may refuse without that being reported.
    pub optional: usize,
    /// Highest quality of service.
    pub qos: QoS,
    /// Whether to resume the session of an earlier process, and to leave the session for the next one.
    pub persistent: bool,
    /// How long the session outlives its connection, in seconds; 5.0 only.
    pub session_expiry: u32,
    /// The option Retain As Published; 5.0 only.
    pub retain_as_published: bool,
    /// Subscription Identifier; 5.0 only.
    pub identifier: Option<u32>,
    /// User Properties of SUBSCRIBE.
    pub subscribe_properties: UserProperties,
    /// Topic filters to unsubscribe from, after subscribing.
    pub unsubscribe: Vec<TopicFilter>,
    /// User Properties of UNSUBSCRIBE.
    pub unsubscribe_properties: UserProperties,
    /// Whether to disconnect as soon as the broker has answered SUBSCRIBE and UNSUBSCRIBE.
    pub leaves_when_subscribed: bool,
    /// Whether to remove the retained messages that arrive.
    pub removes_retained: bool,
    /// Retained messages that match one of these filters are exempt from `removes_retained`.
    pub spared: Vec<TopicFilter>,
    /// A message to publish once, when the broker has granted the subscription for its response.
    pub request: Option<Publish>,
    /// Filters to unsubscribe from before acknowledging the last wanted message. Otherwise the acknowledgement would make the broker send
    /// one more message.
    pub leaves_first: Vec<TopicFilter>,
}

/// What to do after a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AfterMessage {
    /// Wait for the next message.
    Continue,
    /// Stop once all pending removals of retained messages are acknowledged. More retained messages may arrive until then.
    Finish,
    /// Stop receiving, and disconnect.
    Stop,
    /// Like `Stop`, but without acknowledging this message.
    Decline,
}

/// The callback for each received message. Its result says whether to continue.
pub type OnMessage<'a> = dyn FnMut(&Publish) -> std::io::Result<AfterMessage> + Send + 'a;

/// Hands messages to `on_message` until that returns `Stop` or `stop` resolves. `notify` gets lines for the person at the
/// terminal.
pub async fn run(
    options: &Options,
    subscribe: &SubscribeOptions,
    on_message: &mut OnMessage<'_>,
    notify: &mut Notify<'_>,
    stop: impl Future<Output = ()>,
) -> Result<(), Error> {
    let mut subscriber = Subscriber {
        options,
        subscribe,
        on_message,
        notify,
        session: SessionState::default(),
        subscribed: false,
        connected_before: false,
        stopped: false,
        finishing: false,
        unsubscribing: BTreeMap::new(),
        request: subscribe.request.clone(),
        removals: VecDeque::new(),
        window: REMOVAL_WINDOW,
        not_removed: 0,
        refusal: None,
        connection: None,
        failures: RepeatedFailures::default(),
    };
    let result = tokio::select! {
        result = subscriber.run() => result,
        () = stop => Ok(()),
    };
    subscriber.leave().await;
    result?;
    // An unacknowledged request must not be counted as a pending removal. The response shows whether the request has arrived.
    let open = if subscribe.request.is_some() { 0 } else { subscriber.open_removals() };
    match subscriber.not_removed + open {
        0 => subscriber.refusal.map_or(Ok(()), |refusal| Err(Error::Denied(refusal))),
        left => Err(Error::Unsent(format!(
            "{left} retained messages may not be removed yet; run the command again"
        ))),
    }
}

struct Subscriber<'a> {
    options: &'a Options,
    subscribe: &'a SubscribeOptions,
    on_message: &'a mut OnMessage<'a>,
    notify: &'a mut Notify<'a>,
    session: SessionState,
    /// The session at the broker has our subscriptions.
    subscribed: bool,
    connected_before: bool,
    /// Whether the client has stopped accepting messages.
    stopped: bool,
    /// Whether to disconnect as soon as the client's request, removals and UNSUBSCRIBEs are all acknowledged.
    finishing: bool,
    /// The filters that wait for UNSUBACK.
    unsubscribing: BTreeMap<PacketId, TopicFilter>,
    /// The request message to publish after subscribing. `None` once it is sent, or if there is no request.
    request: Option<Publish>,
    /// Topics whose retained message is to be removed, and for which the empty PUBLISH has not been sent yet.
    removals: VecDeque<Topic>,
    /// The maximum number of retained-message removals in flight on this connection.
    window: usize,
    /// How many retained messages were not removed because the `removals` queue was full.
    not_removed: usize,
    /// The error text for the last retained-message removal or UNSUBSCRIBE that the broker rejected.
    refusal: Option<String>,
    connection: Option<LiveConnection>,
    failures: RepeatedFailures,
}

impl Subscriber<'_> {
    async fn run(&mut self) -> Result<(), Error> {
        let mut waits = backoff::waits();
        loop {
            // Without `persistent` the first connection begins clean, and before 5.0 every connection does.
            let clean =
                !self.subscribe.persistent && (!self.connected_before || !self.options.version.is_v5());
            let asked = Instant::now();
            let opened = LiveConnection::open(
                self.options,
                clean,
                self.subscribe.session_expiry,
                !self.connected_before,
            )
            .await;
            let why = match opened {
                Ok((connection, connack)) => {
                    waits = backoff::waits();
                    self.connection = Some(connection);
                    let Err(loss) = self.serve(&connack, clean).await else { return Ok(()) };
                    // The connection still works, so it ends with DISCONNECT and the will is not published.
                    if let ConnectionLoss::Permanent(error @ Error::Denied(_)) = loss {
                        return Err(error);
                    }
                    let connection = self.connection.take();
                    let why = self.retry_reason(loss)?;
                    self.check_cut(connection)?;
                    format!("connection lost: {why}")
                }
                Err(ConnectionLoss::Unanswered(why)) => match self.failures.unanswered(asked.elapsed()) {
                    Some(times) if !self.connected_before => return Err(unanswered(self.options, times)),
                    _ => format!("no connection yet: {why}"),
                },
                Err(loss) => format!("no connection yet: {}", self.retry_reason(loss)?),
            };
            (self.notify)(&why);
            sleep(waits.next().unwrap_or(backoff::LONGEST).max(self.failures.wait())).await;
        }
    }

    /// Records a lost connection. Returns an error if several connections in a row have ended right after SUBSCRIBE.
    fn check_cut(&mut self, connection: Option<LiveConnection>) -> Result<(), Error> {
        let Some(connection) = connection else { return Ok(()) };
        let answered = connection.is_answered() || self.subscribed;
        let Some(times) = self.failures.lost(connection.since_sent(), answered) else { return Ok(()) };
        Err(Error::Cut { address: self.options.address(), times, what: "SUBSCRIBE".to_owned(), hint: "" })
    }

    /// Returns the reason for reconnecting as text, or an error if reconnecting cannot help. An unreachable broker is an error only if the
    /// client has never been connected.
    fn retry_reason(&self, loss: ConnectionLoss) -> Result<String, Error> {
        match loss {
            ConnectionLoss::Permanent(error) => Err(error),
            ConnectionLoss::Unreachable(cause) if !self.connected_before => {
                Err(Error::Unreachable { address: self.options.address(), cause })
            }
            ConnectionLoss::Unreachable(error) => Ok(error.to_string()),
            ConnectionLoss::Temporary(why) | ConnectionLoss::Unanswered(why) => Ok(why),
        }
    }

    async fn serve(&mut self, connack: &ConnAck, clean: bool) -> Result<(), ConnectionLoss> {
        // 3.1 has no Session Present: a session that was not begun clean is taken as present.
        let present = connack.session_present || (self.options.version == Version::V3_1 && !clean);
        if !present && self.subscribe.request.is_some() && self.request.is_none() {
            let why = "the session was lost after the request was sent, and with it a response".to_owned();
            return Err(ConnectionLoss::Permanent(Error::Interrupted {
                address: self.options.address(),
                why,
            }));
        }
        let mut packets = self.session.resume(present);
        if self.connected_before {
            (self.notify)(match present {
                true => "connected again, the session is resumed",
                false => {
                    "connected again without the session: messages published in the meantime are missing"
                }
            });
        }
        self.connected_before = true;
        self.window =
            connack.receive_maximum.map_or(REMOVAL_WINDOW, |most| REMOVAL_WINDOW.min(most.get().into()));
        self.subscribed &= present;
        packets.extend(self.requests());
        self.send(&packets).await?;
        while !self.is_done() {
            let Some(connection) = &mut self.connection else { return Ok(()) };
            let wake_at = connection.wake_at();
            let packet = tokio::select! {
                packet = connection.receive() => packet?,
                () = sleep_until(wake_at) => {
                    connection.keep_alive().await?;
                    continue;
                }
            };
            self.receive(packet).await?;
        }
        Ok(())
    }

    /// Builds the SUBSCRIBE and UNSUBSCRIBE packets that the broker has not answered yet.
    fn requests(&mut self) -> Vec<Packet> {
        let options = self.subscribe;
        let mut packets = Vec::new();
        let unanswered = std::mem::take(&mut self.unsubscribing).into_values().collect();
        let unsubscribe = if self.subscribed { unanswered } else { options.unsubscribe.clone() };
        self.subscribed |= options.filters.is_empty();
        if !self.subscribed
            && let Packet::Subscribe(mut packet) = self.session.subscribe(&options.filters, options.qos)
        {
            packet.subscription_identifier = options.identifier;
            packet.user_properties = options.subscribe_properties.clone();
            for request in &mut packet.filters {
                request.options.retain_as_published = options.retain_as_published;
            }
            packets.push(Packet::Subscribe(packet));
        }
        packets.extend(unsubscribe.into_iter().map(|filter| self.unsubscribe(filter)));
        packets
    }

    fn unsubscribe(&mut self, filter: TopicFilter) -> Packet {
        let packet_id = self.session.free_id();
        self.unsubscribing.insert(packet_id, filter.clone());
        Packet::Unsubscribe(Unsubscribe {
            packet_id,
            filters: vec![Ok(filter)],
            beyond: Default::default(),
            user_properties: self.subscribe.unsubscribe_properties.clone(),
        })
    }

    fn is_done(&self) -> bool {
        let wants_to_leave = self.finishing || (self.subscribe.leaves_when_subscribed && self.subscribed);
        wants_to_leave && self.request.is_none() && self.unsubscribing.is_empty() && self.open_removals() == 0
    }

    fn open_removals(&self) -> usize {
        self.removals.len() + self.session.in_flight()
    }

    #[deny(clippy::wildcard_enum_match_arm)]
    async fn receive(&mut self, packet: Packet) -> Result<(), ConnectionLoss> {
        // After stopping, ignore new messages. They are not acknowledged, so they stay in the session at the broker.
        if self.stopped && matches!(packet, Packet::Publish(_)) {
            return Ok(());
        }
        if let Packet::UnsubAck(unsuback) = &packet {
            self.unsubscribed(unsuback);
            return Ok(());
        }
        let Received { mut reply, event } = self.session.receive(packet);
        let mut packets = Vec::new();
        match event {
            Some(SessionEvent::Message(publish)) => {
                let next = (self.on_message)(&publish);
                let next = next.map_err(|error| ConnectionLoss::Permanent(Error::Io(error)))?;
                self.stopped = matches!(next, AfterMessage::Stop | AfterMessage::Decline);
                self.finishing |= next != AfterMessage::Continue;
                if self.stopped {
                    packets.extend(
                        self.subscribe.leaves_first.iter().map(|filter| self.unsubscribe(filter.clone())),
                    );
                }
                if next == AfterMessage::Decline {
                    self.session.decline(&publish);
                    reply = None;
                } else {
                    self.plan_removal(&publish);
                }
            }
            Some(SessionEvent::Subscribed(reasons)) => self.granted(&reasons)?,
            Some(SessionEvent::Acknowledged(Publish { topic: Some(topic), .. }, reason))
                if reason.is_error() =>
            {
                if self.subscribe.request.is_some() {
                    let text =
                        format!("the broker refuses the request to {topic}: {}", reason_text(reason, None));
                    return Err(ConnectionLoss::Permanent(Error::Denied(text)));
                }
                self.refused(&format!("remove {topic}"), reason);
            }
            Some(
                SessionEvent::Acknowledged(..)
                | SessionEvent::IdentifierReused(_)
                | SessionEvent::Unexpected(_),
            )
            | None => {}
        }
        packets.extend(reply);
        if let Some(request) = self.request.take_if(|_| self.subscribed) {
            packets.push(self.session.publish(request));
        }
        while self.session.in_flight() < self.window
            && let Some(topic) = self.removals.pop_front()
        {
            let removal =
                Publish { qos: QoS::AtLeastOnce, retain: true, ..Publish::new(topic, Bytes::new()) };
            packets.push(self.session.publish(removal));
        }
        self.send(&packets).await
    }

    fn plan_removal(&mut self, publish: &Publish) {
        // Skip empty payloads: with Retain As Published, our own removal comes back as an empty retained message.
        if self.subscribe.removes_retained
            && publish.retain
            && !publish.payload.is_empty()
            && let Some(topic) = &publish.topic
            && !self.subscribe.spared.iter().any(|filter| quartet_packet::matches(filter, topic))
        {
            match self.removals.len() < MAXIMUM_REMOVALS {
                true => self.removals.push_back(topic.detach()),
                false => self.not_removed += 1,
            }
        }
    }

    fn unsubscribed(&mut self, unsuback: &UnsubAck) {
        if let Some(filter) = self.unsubscribing.remove(&unsuback.packet_id)
            && let Some(reason) = unsuback.reasons.iter().find(|reason| reason.is_error())
        {
            self.refused(&format!("unsubscribe from {filter}"), *reason);
        }
    }

    fn refused(&mut self, action: &str, reason: ReasonCode) {
        let refusal = format!("the broker refuses to {action}: {}", reason_text(reason, None));
        (self.notify)(&refusal);
        self.refusal = Some(refusal);
    }

    fn granted(&mut self, reasons: &[ReasonCode]) -> Result<(), ConnectionLoss> {
        let filters = &self.subscribe.filters[..self.subscribe.filters.len() - self.subscribe.optional];
        let refused = filters.iter().zip(reasons).filter(|(_, reason)| reason.is_error());
        let refused: Vec<String> = refused
            .map(|(filter, reason)| {
                format!("{}: {}", filter.as_str(), reason_text(*reason, hint(filter, *reason)))
            })
            .collect();
        if refused.len() == filters.len() {
            let text = format!("the broker refuses to subscribe to {}", refused.join(", "));
            return Err(ConnectionLoss::Permanent(Error::Denied(text)));
        }
        for refusal in refused {
            (self.notify)(&format!("not subscribed to {refusal}"));
        }
        self.subscribed = true;
        Ok(())
    }

    async fn send(&mut self, packets: &[Packet]) -> Result<(), ConnectionLoss> {
        match &mut self.connection {
            Some(connection) => connection.send(packets).await,
            None => Ok(()),
        }
    }

    /// Completes the open handshakes and disconnects; takes no new message.
    async fn leave(&mut self) {
        self.stopped = true;
        let deadline = Instant::now() + LEAVE_TIMEOUT;
        while self.session.unreleased() + self.open_removals() > 0
            && let Some(connection) = &mut self.connection
            && let Ok(Ok(packet)) = timeout_at(deadline, connection.receive()).await
            && self.receive(packet).await.is_ok()
        {}
        if self.subscribe.persistent && self.session.unreleased() > 0 {
            (self.notify)(
                "left before the broker released the last messages: the next process may get them again",
            );
        }
        if let Some(connection) = self.connection.take() {
            connection.close(!self.subscribe.persistent).await;
        }
    }
}

/// Explains to the user why Quartet rejected a `$stream` or `$queue` subscription with this reason code.
fn hint(filter: &TopicFilter, reason: ReasonCode) -> Option<&'static str> {
    match (filter.as_str().split('/').next()?, reason) {
        ("$stream", ReasonCode::ImplementationSpecificError) => {
            Some("there is no such stream or position; see quartet stream list")
        }
        ("$stream", ReasonCode::TopicFilterInvalid) => {
            Some("write $stream/NAME@START/FILTER, with a start such as earliest or 1h")
        }
        ("$queue", ReasonCode::ImplementationSpecificError) => {
            Some("a worker needs -q 1 or -q 2, and a queue of quartet queue list")
        }
        _ => None,
    }
}
