//! Subscribes and hands out messages, over as many connections as that takes.
//!
//! The session outlives a lost connection. The options say whether it also outlives the process; if not, it ends with
//! the last DISCONNECT. Open handshakes are completed before the client leaves, since the next process does not know
//! which messages were handed out.

use std::time::Duration;

use quartet_packet::{ConnAck, Packet, Publish, QoS, ReasonCode, TopicFilter, Version};
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

use super::backoff::Backoff;
use super::live_connection::{ConnectionLoss, LiveConnection, reason_text};
use super::repeated_failures::{RepeatedFailures, unanswered};
use super::session_state::{Received, SessionEvent, SessionState};
use super::{Error, Notify, Options};

/// How long open handshakes may take before the client leaves: enough for an election.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(5);

/// What to subscribe to, and how.
#[derive(Clone, Debug)]
pub struct SubscribeOptions {
    /// Topic filters.
    pub filters: Vec<TopicFilter>,
    /// Highest quality of service.
    pub qos: QoS,
    /// Whether to resume the session of an earlier process, and to leave the session for the next one.
    pub persistent: bool,
    /// How long the session outlives its connection, in seconds; 5.0 only.
    pub session_expiry: u32,
}

/// What to do after a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AfterMessage {
    /// Wait for the next message.
    Continue,
    /// Stop receiving, and disconnect.
    Stop,
}

/// Takes a message.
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
        connection: None,
        failures: RepeatedFailures::default(),
    };
    let result = tokio::select! {
        result = subscriber.run() => result,
        () = stop => Ok(()),
    };
    subscriber.leave().await;
    result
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
    /// No further message is taken.
    stopped: bool,
    connection: Option<LiveConnection>,
    failures: RepeatedFailures,
}

impl Subscriber<'_> {
    async fn run(&mut self) -> Result<(), Error> {
        let mut backoff = Backoff::default();
        loop {
            // Without `persistent` the first connection begins clean, and before 5.0 every connection does.
            let clean =
                !self.subscribe.persistent && (!self.connected_before || !self.options.version.is_v5());
            let asked = Instant::now();
            let opened = LiveConnection::open(self.options, clean, self.subscribe.session_expiry).await;
            let why = match opened {
                Ok((connection, connack)) => {
                    backoff.reset();
                    self.connection = Some(connection);
                    let Err(loss) = self.serve(&connack, clean).await else { return Ok(()) };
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
            sleep(backoff.next_wait().max(self.failures.wait())).await;
        }
    }

    /// An error if this lost connection and those before it all ended right after SUBSCRIBE.
    fn check_cut(&mut self, connection: Option<LiveConnection>) -> Result<(), Error> {
        let Some(connection) = connection else { return Ok(()) };
        let answered = connection.is_answered() || self.subscribed;
        let Some(times) = self.failures.lost(connection.since_sent(), answered) else { return Ok(()) };
        Err(Error::Cut { address: self.options.address(), times, what: "SUBSCRIBE".to_owned(), hint: "" })
    }

    /// Why the client connects again; an error if that does not help. If the first try finds no listener, the next
    /// one will not either.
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
        self.subscribed &= present;
        if !self.subscribed {
            packets.push(self.session.subscribe(&self.subscribe.filters, self.subscribe.qos));
        }
        self.send(&packets).await?;
        while !self.stopped {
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

    async fn receive(&mut self, packet: Packet) -> Result<(), ConnectionLoss> {
        // Without an acknowledgement the message stays in the session.
        if self.stopped && matches!(packet, Packet::Publish(_)) {
            return Ok(());
        }
        let Received { reply, event } = self.session.receive(packet);
        match event {
            Some(SessionEvent::Message(publish)) => {
                let next = (self.on_message)(&publish);
                let next = next.map_err(|error| ConnectionLoss::Permanent(Error::Io(error)))?;
                self.stopped = next == AfterMessage::Stop;
            }
            Some(SessionEvent::Subscribed(reasons)) => self.granted(&reasons)?,
            _ => {}
        }
        self.send(reply.as_slice()).await
    }

    fn granted(&mut self, reasons: &[ReasonCode]) -> Result<(), ConnectionLoss> {
        let filters = &self.subscribe.filters;
        let refused = filters.iter().zip(reasons).filter(|(_, reason)| reason.is_error());
        let refused: Vec<String> = refused
            .map(|(filter, reason)| format!("{}: {}", filter.as_str(), reason_text(*reason, None)))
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
        while self.subscribe.persistent
            && self.session.unreleased() > 0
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
