//! The connection to the source or target broker of a copy. It fetches and publishes retained messages.

use std::time::Duration;

use quartet_packet::{Packet, Publish, QoS, ReasonCode, TopicFilter, Unsubscribe, UserProperties, Version};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::live_connection::{ConnectionLoss, LiveConnection, reason_text};
use crate::session_state::{Received, SessionEvent, SessionState};
use crate::{Error, Options};

/// The maximum number of messages in flight to the target broker: enough to fill its group commits.
const WINDOW: usize = 500;

/// How long a broker may take for an answer: enough for two elections.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(20);

/// How often to send PINGREQ while reading retained messages. This is well below any keep alive that a broker sets.
const PING_INTERVAL: Duration = Duration::from_secs(5);

pub(super) struct Peer {
    options: Options,
    quiet: Duration,
    /// The current connection. It is dropped on any failure, and the next request opens a new connection.
    open: Option<OpenConnection>,
}

struct OpenConnection {
    connection: LiveConnection,
    session: SessionState,
    window: usize,
}

/// Describes a connection loss for the user.
pub(super) fn why(loss: ConnectionLoss) -> String {
    match loss {
        ConnectionLoss::Temporary(why) | ConnectionLoss::Unanswered(why) => why,
        ConnectionLoss::Unreachable(error) => format!("{error}; check the URL, and that the broker runs"),
        ConnectionLoss::Permanent(error) => error.to_string(),
    }
}

impl Peer {
    pub(super) fn new(options: &Options, quiet: Duration) -> Self {
        let mut options = options.clone();
        // A refusal names the message and the limit. A wait would only end in a time-out.
        options.extras.asks_for_refusals = true;
        Self { options, quiet, open: None }
    }

    pub(super) fn address(&self) -> String {
        self.options.address()
    }

    /// Converts a connection loss into the error to return when giving up.
    pub(super) fn error(&self, loss: ConnectionLoss) -> Error {
        match loss {
            ConnectionLoss::Permanent(error) => error,
            loss => Error::Interrupted { address: self.address(), why: why(loss) },
        }
    }

    /// Opens the first connection, with MQTT 3.1.1 if the broker lacks 5.0.
    pub(super) async fn connect(&mut self) -> Result<(), Error> {
        let mut opened = self.take().await;
        if let Err(
            ConnectionLoss::Unanswered(_)
            | ConnectionLoss::Permanent(
                Error::Protocol { .. } | Error::Refused { code: ReasonCode::UnsupportedProtocolVersion, .. },
            ),
        ) = opened
        {
            self.options.version = Version::V3_1_1;
            opened = self.take().await.or(opened);
        }
        self.open = Some(opened.map_err(|loss| self.error(loss))?);
        Ok(())
    }

    pub(super) async fn close(&mut self) {
        if let Some(open) = self.open.take() {
            open.connection.close(true).await;
        }
    }

    async fn take(&mut self) -> Result<OpenConnection, ConnectionLoss> {
        // The connection was idle while the other broker was read. Reuse it only if no keep-alive ping is overdue.
        if let Some(open) = self.open.take().filter(|open| open.connection.wake_at() > Instant::now()) {
            return Ok(open);
        }
        let (connection, connack) = LiveConnection::open(&self.options, true, 0, false).await?;
        let window = connack.receive_maximum.map_or(WINDOW, |most| WINDOW.min(most.get().into()));
        Ok(OpenConnection { connection, session: SessionState::default(), window })
    }

    /// Subscribes, gives each retained message to `each`, and unsubscribes. It ends when the broker is quiet, or when `expected` messages
    /// have come and it has answered a PINGREQ. Returns the number of messages.
    #[deny(clippy::wildcard_enum_match_arm)]
    pub(super) async fn replay(
        &mut self,
        filters: &[TopicFilter],
        qos: QoS,
        expected: Option<usize>,
        each: &mut (dyn FnMut(Publish) + Send),
    ) -> Result<usize, ConnectionLoss> {
        let mut open = self.take().await?;
        let OpenConnection { connection, session, .. } = &mut open;
        connection.send(&[session.subscribe(filters, qos)]).await?;
        let (mut count, mut is_subscribed, mut is_settled) = (0, false, false);
        let mut until = Instant::now() + ANSWER_TIMEOUT;
        while !(is_settled && expected.is_some_and(|expected| count >= expected)) {
            // `keep_alive` is not used here because it fails without a timely PINGRESP, which may be late or dropped after many messages.
            if connection.since_sent() >= PING_INTERVAL {
                connection.ping().await?;
            }
            let packet = tokio::select! {
                // Poll for packets before the timers: a timer may have expired only because this process was slow.
                biased;
                packet = connection.next() => packet?,
                () = sleep(PING_INTERVAL) => continue,
                () = sleep_until(until) => match connection.receiving_since() {
                    // A large message is still arriving, so extend the deadline.
                    Some(at) if at.elapsed() < ANSWER_TIMEOUT => {
                        until = Instant::now() + self.quiet;
                        continue;
                    }
                    Some(_) => return Err(ConnectionLoss::Temporary("a packet stays incomplete".to_owned())),
                    None => break,
                },
            };
            is_settled |= is_subscribed && matches!(packet, Packet::PingResp(_));
            let Received { reply, event } = session.receive(packet);
            connection.send(reply.as_slice()).await?;
            match event {
                Some(SessionEvent::Subscribed(reasons)) => {
                    if let Some((filter, reason)) =
                        filters.iter().zip(reasons).find(|(_, reason)| reason.is_error())
                    {
                        let (address, reason) = (self.address(), reason_text(reason, None));
                        let why = format!(
                            "{address}: it refuses the filter {:?}: {reason}; use a user who may read it, or --filter",
                            filter.as_str()
                        );
                        return Err(ConnectionLoss::Permanent(Error::Denied(why)));
                    }
                    (is_subscribed, until) = (true, Instant::now() + self.quiet);
                    if expected.is_some() {
                        connection.ping().await?;
                    }
                }
                Some(SessionEvent::Message(message)) if message.retain => {
                    (count, until) = (count + 1, until.max(Instant::now() + self.quiet));
                    each(message);
                }
                // Live (non-retained) messages do not extend the deadline, so stop once it has passed.
                _ if Instant::now() >= until && connection.receiving_since().is_none() => break,
                Some(
                    SessionEvent::Message(_)
                    | SessionEvent::Acknowledged(..)
                    | SessionEvent::IdentifierReused(_)
                    | SessionEvent::Unexpected(_),
                )
                | None => {}
            }
        }
        if !is_subscribed {
            return Err(ConnectionLoss::Temporary("no SUBACK in time".to_owned()));
        }
        // Silence means that the expected messages were deleted only if the broker still answers.
        if expected.is_some() && count == 0 && !is_settled {
            return Err(ConnectionLoss::Temporary(
                "no answer after SUBACK; on a slow network, raise --quiet".to_owned(),
            ));
        }
        // A broker that has dropped messages may have dropped answers too, so its connection is not used again.
        if expected.is_some_and(|expected| count >= expected) {
            open.unsubscribe(filters).await?;
            self.open = Some(open);
        } else {
            open.connection.close(true).await;
        }
        Ok(count)
    }

    /// Publishes retained messages, and waits for the answers. Returns the first refusal.
    pub(super) async fn publish(&mut self, messages: Vec<Publish>) -> Result<Option<String>, ConnectionLoss> {
        let (mut open, mut refusal) = (self.take().await?, None);
        let mut refuse = |message: &Publish, why: String| {
            refusal.get_or_insert_with(|| {
                format!("{:?}: {why}", message.topic.as_ref().map_or("", |topic| topic.as_str()))
            });
        };
        let mut messages = messages.into_iter().peekable();
        while messages.peek().is_some() || open.session.in_flight() > 0 {
            let mut packets = Vec::new();
            while open.session.in_flight() < open.window
                && let Some(message) = messages.next()
            {
                let message = Publish {
                    dup: false,
                    topic_alias: None,
                    subscription_identifiers: Vec::new(),
                    ..message
                };
                // Skip a message that has a disallowed character or is too large, because the broker would close the connection.
                let disallowed = message
                    .topic
                    .as_ref()
                    .and_then(|topic| topic.disallowed())
                    .or(message.properties.disallowed());
                match (open.connection.excess(&Packet::Publish(message.clone())), disallowed) {
                    (Some((size, limit)), _) => refuse(
                        &message,
                        format!("it has {size} bytes, and limits.maximum_packet_size is {limit}"),
                    ),
                    (_, Some(character)) => {
                        refuse(&message, format!("its topic or a property has the character {character:?}"))
                    }
                    (None, None) => packets.push(open.session.publish(message)),
                }
            }
            open.connection.send(&packets).await?;
            if open.session.in_flight() > 0
                && let Some(SessionEvent::Acknowledged(message, reason)) = open.answer().await?
                && reason.is_error()
            {
                refuse(&message, format!("the broker refuses it: {}", reason_text(reason, None)));
            }
        }
        open.connection.settle().await?;
        self.open = Some(open);
        Ok(refusal)
    }
}

impl OpenConnection {
    async fn receive(&mut self) -> Result<Packet, ConnectionLoss> {
        let silent = |_| ConnectionLoss::Temporary("no answer in time".to_owned());
        timeout(ANSWER_TIMEOUT, self.connection.receive()).await.map_err(silent)?
    }

    async fn answer(&mut self) -> Result<Option<SessionEvent>, ConnectionLoss> {
        let packet = self.receive().await?;
        let Received { reply, event } = self.session.receive(packet);
        self.connection.send(reply.as_slice()).await?;
        Ok(event)
    }

    async fn unsubscribe(&mut self, filters: &[TopicFilter]) -> Result<(), ConnectionLoss> {
        let unsubscribe = Unsubscribe {
            packet_id: self.session.free_id(),
            filters: filters.iter().cloned().map(Ok).collect(),
            beyond: Default::default(),
            user_properties: UserProperties::default(),
        };
        // The UNSUBACK is not awaited. It is ignored later, like any other unexpected packet.
        self.connection.send(&[Packet::Unsubscribe(unsubscribe)]).await
    }
}
