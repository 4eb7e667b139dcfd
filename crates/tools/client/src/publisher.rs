//! Publishes messages and completes every handshake, over as many connections as that takes.
//!
//! By default the session begins clean, since a new process does not know the identifiers of an earlier one. It outlives a lost
//! connection, so that handshakes are resumed and no message is repeated. It ends with the last message.

use std::time::Duration;

use bytes::Bytes;
use quartet_packet::{ConnAck, Packet, PacketId, PubAck, PubRec, Publish, QoS, Version};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, sleep_until};

use super::backoff;
use super::live_connection::{ConnectionLoss, LiveConnection, reason_text};
use super::repeated_failures::{RepeatedFailures, unanswered};
use super::session_state::{Received, SessionEvent, SessionState};
use super::{Error, Notify, Options};

/// The default limit on messages in flight; the broker's Receive Maximum applies if it is lower. The limit is high enough to fill group
/// commits, and low enough to resend all messages quickly.
const WINDOW: usize = 100;

/// How long the session outlives a connection, in seconds: longer than `PATIENCE`.
const SESSION_EXPIRY: u32 = 300;

/// How long to try for a new connection before giving up.
const PATIENCE: Duration = Duration::from_secs(60);

/// After this time without an acknowledgement, the person at the terminal is told.
const NOTICE_AFTER: Duration = Duration::from_secs(5);

/// Said once for each connection. A broker may make a publisher wait for any time.
const WAIT_NOTICE: &str =
    "no acknowledgement yet, still waiting; the broker may have no room for the message";

/// How every message is published.
#[derive(Clone, Debug)]
pub struct PublishOptions {
    /// The template for every PUBLISH. Only the payload is replaced.
    pub message: Publish,
    /// Whether to resume the session of an earlier process, and to leave the session for the next one.
    pub persistent: bool,
    /// How long the session outlives its connection, in seconds. Before 5.0 it only matters whether this is 0.
    pub session_expiry: u32,
    /// The maximum number of messages in flight.
    pub window: usize,
    /// The minimum time between two messages.
    pub pause: Duration,
    /// Whether to make sure that the broker has read the last message at QoS 0.
    pub confirms: bool,
    /// The idempotency keys of the messages.
    pub keys: Option<crate::Keys>,
}

impl PublishOptions {
    /// Default options for publishing with `message` as the template.
    pub fn new(message: Publish) -> Self {
        let session_expiry = if message.qos == QoS::AtMostOnce { 0 } else { SESSION_EXPIRY };
        Self {
            message,
            persistent: false,
            session_expiry,
            window: WINDOW,
            pause: Duration::ZERO,
            confirms: true,
            keys: None,
        }
    }

    fn topic(&self) -> &str {
        self.message.topic.as_ref().map_or("", |topic| topic.as_str())
    }
}

/// Publishes all `payloads` and waits for the acknowledgements. `notify` gets lines for the person at the terminal.
pub async fn run(
    options: &Options,
    publish: &PublishOptions,
    payloads: mpsc::Receiver<std::io::Result<Bytes>>,
    notify: &mut Notify<'_>,
) -> Result<(), Error> {
    let mut publisher = Publisher {
        options,
        publish,
        payloads,
        notify,
        all_read: false,
        paused_until: None,
        session: SessionState::default(),
        unsent: None,
        unconfirmed: false,
        perhaps_refused: None,
        last_size: 0,
        failures: RepeatedFailures::default(),
        refused: 0,
        published: 0,
        repeated: 0,
        too_large: None,
    };
    publisher.run().await
}

struct Publisher<'a> {
    options: &'a Options,
    publish: &'a PublishOptions,
    payloads: mpsc::Receiver<std::io::Result<Bytes>>,
    notify: &'a mut Notify<'a>,
    all_read: bool,
    paused_until: Option<Instant>,
    session: SessionState,
    /// A QoS 0 message that could not be written completely. It is sent once more, at most once.
    unsent: Option<Publish>,
    /// A QoS 0 message was sent, and the broker has not answered anything since.
    unconfirmed: bool,
    /// Set when the connection ended after a QoS 0 message, which the broker may have rejected. The run ends with this error unless a later
    /// message is sent.
    perhaps_refused: Option<Error>,
    /// Size of the last payload sent, in bytes.
    last_size: usize,
    failures: RepeatedFailures,
    /// How many messages the broker refused.
    refused: u64,
    /// `published` counts the messages read from the input. `repeated` counts those whose idempotency key the broker had seen before.
    published: u64,
    repeated: u64,
    /// The error text for the most recent message that exceeded the broker's Maximum Packet Size.
    too_large: Option<String>,
}

impl Publisher<'_> {
    async fn run(&mut self) -> Result<(), Error> {
        let (persistent, is_v5) = (self.publish.persistent, self.options.version.is_v5());
        let resumable = self.publish.session_expiry > 0 || (persistent && !is_v5);
        let cleans_apart = resumable && !persistent && !is_v5;
        if cleans_apart {
            // Before 5.0 a session that outlives its connection cannot begin clean: end the old one first.
            self.end_session().await?;
        }
        let mut first = true;
        loop {
            let clean = !persistent && (!resumable || (first && is_v5));
            let (mut connection, connack) = self.connect(clean, first).await?;
            if !first {
                (self.notify)("connected again, the handshakes are resumed");
            }
            first = false;
            match self.serve(&mut connection, &connack, clean).await {
                Ok(()) => {
                    connection.close(!persistent).await;
                    if cleans_apart {
                        self.end_session().await?;
                    }
                    if self.repeated > 0 {
                        let (repeated, all) = (self.repeated, self.published);
                        (self.notify)(&format!(
                            "not published again, since the broker knows the key: {repeated} of {all}"
                        ));
                    }
                    return match self.refused {
                        0 => self.perhaps_refused.take().map_or(Ok(()), Err),
                        1 if let Some(why) = self.too_large.take() => Err(Error::Unsent(why)),
                        refused if let Some(why) = self.too_large.take() => {
                            Err(Error::Unsent(format!("the broker refused {refused} messages; {why}")))
                        }
                        1 => Err(Error::Denied("the broker refused the message".to_owned())),
                        refused => Err(Error::Denied(format!("the broker refused {refused} messages"))),
                    };
                }
                Err(ConnectionLoss::Permanent(error)) => return Err(error),
                Err(ConnectionLoss::Unreachable(error)) => {
                    (self.notify)(&format!("connection lost: {error}"));
                }
                Err(ConnectionLoss::Temporary(why) | ConnectionLoss::Unanswered(why)) => {
                    // Without a session to resume, resending an unacknowledged QoS 2 message could publish it twice, so give up.
                    if !resumable
                        && self.publish.message.qos == QoS::ExactlyOnce
                        && self.session.in_flight() > 0
                    {
                        let why =
                            format!("{why}; unacknowledged messages may or may not have been published");
                        return Err(Error::Interrupted { address: self.options.address(), why });
                    }
                    let failed = self.failures.lost(connection.since_sent(), connection.is_answered());
                    if let Some(times) = failed {
                        return Err(self.cut(times));
                    }
                    (self.notify)(&format!("connection lost: {why}"));
                    if std::mem::take(&mut self.unconfirmed) {
                        self.perhaps_refused = Some(self.unconfirmed_error(why));
                    }
                    sleep(self.failures.wait()).await;
                }
            }
        }
    }

    /// The error for connections that all end right after the same message.
    fn cut(&self, times: u32) -> Error {
        let hint = match self.options.version.is_v5() {
            true => "",
            false => "; it can say it to a client of MQTT 5.0: try -V 5",
        };
        Error::Cut { address: self.options.address(), times, what: self.suspect(), hint }
    }

    /// Describes, for an error text, the message that the broker probably rejects: the largest in flight, or else the last one sent.
    fn suspect(&self) -> String {
        let size = self.session.largest_payload().unwrap_or(self.last_size);
        format!("a message of {size} bytes to {}", self.publish.topic())
    }

    /// Connects, retrying for up to `PATIENCE`. For the `first` connection it gives up sooner if the broker does not listen or keeps
    /// closing without CONNACK.
    async fn connect(&mut self, clean: bool, first: bool) -> Result<(LiveConnection, ConnAck), Error> {
        let mut waits = backoff::waits();
        let deadline = Instant::now() + PATIENCE;
        loop {
            let asked = Instant::now();
            let last =
                match LiveConnection::open(self.options, clean, self.publish.session_expiry, first).await {
                    Ok(connected) => return Ok(connected),
                    Err(ConnectionLoss::Permanent(error)) => return Err(error),
                    Err(ConnectionLoss::Unreachable(cause)) if first => {
                        return Err(Error::Unreachable { address: self.options.address(), cause });
                    }
                    Err(ConnectionLoss::Unreachable(error)) => error.to_string(),
                    Err(ConnectionLoss::Temporary(why)) => why,
                    Err(ConnectionLoss::Unanswered(why)) => match self.failures.unanswered(asked.elapsed()) {
                        Some(times) if first => return Err(unanswered(self.options, times)),
                        _ => why,
                    },
                };
            let wait = waits.next().unwrap_or(backoff::LONGEST);
            if Instant::now() + wait > deadline {
                return Err(Error::Lost { address: self.options.address(), patience: PATIENCE, last });
            }
            (self.notify)(&format!("no connection yet: {last}"));
            sleep(wait).await;
        }
    }

    /// Publishes over one connection until all is done or the connection is lost.
    async fn serve(
        &mut self,
        connection: &mut LiveConnection,
        connack: &ConnAck,
        clean: bool,
    ) -> Result<(), ConnectionLoss> {
        let window =
            connack.receive_maximum.map_or(usize::MAX, |most| most.get().into()).min(self.publish.window);
        // 3.1 has no Session Present: a session that was not begun clean is taken as present.
        let present = connack.session_present || (self.options.version == Version::V3_1 && !clean);
        connection.send(&self.session.resume(present)).await?;
        if let Some(publish) = self.unsent.take() {
            self.send(connection, publish).await?;
        }
        let mut heard_at = Some(Instant::now());
        loop {
            let notice_at = heard_at.filter(|_| self.session.in_flight() > 0).map(|at| at + NOTICE_AFTER);
            // Detect the end of the input here, so that the pause between messages is skipped after the last message.
            self.all_read |= self.payloads.is_closed() && self.payloads.is_empty();
            if self.all_read && self.session.in_flight() == 0 {
                return self.settle(connection).await;
            }
            let window_open =
                !self.all_read && self.paused_until.is_none() && self.session.in_flight() < window;
            let wake_at = connection.wake_at();
            tokio::select! {
                packet = connection.receive() => {
                    let packet = packet?;
                    let mut explanation = None;
                    if let Packet::PubAck(PubAck { user_properties, reason_string, .. })
                    | Packet::PubRec(PubRec { user_properties, reason_string, .. }) = &packet
                        {
                        self.repeated += u64::from(self.publish.keys.is_some() && user_properties.is_true("repeated"));
                        explanation = reason_string.clone();
                    }
                    let Received { reply, event } = self.session.receive(packet);
                    if event.is_some() {
                        heard_at = heard_at.map(|_| Instant::now());
                    }
                    if let Some(SessionEvent::Acknowledged(_, reason)) = event && reason.is_error() {
                        self.refused += 1;
                        let (topic, reason) = (self.publish.topic(), reason_text(reason, explanation.as_deref()));
                        (self.notify)(&format!("{topic}: the broker refuses the message: {reason}"));
                    }
                    connection.send(reply.as_slice()).await?;
                }
                payload = self.payloads.recv(), if window_open => match payload {
                    None => self.all_read = true,
                    Some(Err(error)) => return Err(ConnectionLoss::Permanent(Error::Io(error))),
                    Some(Ok(payload)) => {
                        if self.session.in_flight() == 0 {
                            heard_at = heard_at.map(|_| Instant::now());
                        }
                        self.publish(connection, payload).await?;
                    }
                },
                () = sleep_until(notice_at.unwrap_or(wake_at)), if notice_at.is_some() => {
                    heard_at = None;
                    (self.notify)(WAIT_NOTICE);
                }
                () = sleep_until(self.paused_until.unwrap_or(wake_at)), if self.paused_until.is_some() => self.paused_until = None,
                () = sleep_until(wake_at) => connection.keep_alive().await?,
            }
        }
    }

    async fn publish(
        &mut self,
        connection: &mut LiveConnection,
        payload: Bytes,
    ) -> Result<(), ConnectionLoss> {
        let publish = Publish { payload, ..self.publish.message.clone() };
        self.published += 1;
        let publish = match &self.publish.keys {
            Some(keys) => keys.apply(publish, self.published, self.options.version).ok_or_else(|| {
                ConnectionLoss::Permanent(Error::Denied(format!(
                    "{:?} cannot be an idempotency key",
                    keys.text
                )))
            })?,
            None => publish,
        };
        self.paused_until = (!self.publish.pause.is_zero()).then(|| Instant::now() + self.publish.pause);
        // This packet is only built to measure its size, so any packet identifier will do.
        let packet_id = (publish.qos != QoS::AtMostOnce).then_some(PacketId::MIN);
        let packet = Packet::Publish(Publish { packet_id, ..publish.clone() });
        let Some((size, limit)) = connection.excess(&packet) else {
            return self.send(connection, publish).await;
        };
        let why = format!(
            "{}: the message makes a packet of {size} bytes, and this broker takes {limit} (limits.maximum_packet_size in Quartet's configuration)",
            self.publish.topic()
        );
        (self.notify)(&why);
        self.refused += 1;
        self.too_large = Some(why);
        Ok(())
    }

    async fn send(
        &mut self,
        connection: &mut LiveConnection,
        publish: Publish,
    ) -> Result<(), ConnectionLoss> {
        let at_most_once = publish.qos == QoS::AtMostOnce;
        self.last_size = publish.payload.len();
        let copy = at_most_once.then(|| publish.clone());
        let packet = self.session.publish(publish);
        let sent = connection.send(&[packet]).await;
        match sent.is_ok() {
            true => (self.unconfirmed, self.perhaps_refused) = (at_most_once && self.publish.confirms, None),
            false => (self.unconfirmed, self.unsent) = (false, copy),
        }
        sent
    }

    /// Checks with a PINGREQ that the broker has accepted the last QoS 0 message. QoS 0 has no acknowledgement, but a broker that rejects a
    /// message closes the connection instead of answering the next packet.
    async fn settle(&mut self, connection: &mut LiveConnection) -> Result<(), ConnectionLoss> {
        if !std::mem::take(&mut self.unconfirmed) {
            return Ok(());
        }
        connection.settle().await.map_err(|loss| match loss {
            ConnectionLoss::Temporary(why) => ConnectionLoss::Permanent(self.unconfirmed_error(why)),
            loss => loss,
        })
    }

    fn unconfirmed_error(&self, why: String) -> Error {
        Error::Unconfirmed { address: self.options.address(), what: self.suspect(), why }
    }

    /// Ends the session as 3.1.1 does: connects with a clean session and disconnects.
    async fn end_session(&mut self) -> Result<(), Error> {
        let (connection, _) = self.connect(true, true).await?;
        connection.close(true).await;
        Ok(())
    }
}
