//! A connection of `quartet pub` or `quartet sub`. It handles keep alive, and classifies each failure by whether reconnecting may help.

use std::collections::BTreeMap;
use std::io;
use std::num::NonZeroU16;
use std::time::Duration;

use quartet_packet::{ConnAck, Disconnect, Packet, PingReq, Publish, ReasonCode, Topic, encoded_len};
use tokio::io::AsyncWriteExt;
use tokio::time::{Instant, timeout};

use super::connection::{Connection, ConnectionError};
use super::transport::{OpenError, tls_problem};
use super::{Error, Options};

/// The timeout for opening the connection, and again for CONNACK. Quartet commits CONNECT to its log before answering, so this allows for
/// two elections.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// How long the broker may take to answer PINGREQ before the connection counts as lost.
const PING_TIMEOUT: Duration = Duration::from_secs(10);

/// How long the broker may take to close the connection after DISCONNECT: a round trip on a slow network.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// A client connection whose CONNECT the broker has accepted, with its keep-alive state.
#[derive(Debug)]
pub(crate) struct LiveConnection {
    connection: Connection,
    options: Options,
    keep_alive: Duration,
    last_sent: Instant,
    /// When the outstanding PINGREQ was sent. `None` if no PINGRESP is awaited.
    pinged: Option<Instant>,
    /// Whether any packet came after CONNACK.
    answered: bool,
    /// The broker's Maximum Packet Size in bytes, if CONNACK stated one.
    maximum_packet_size: Option<usize>,
    /// The topic for each Topic Alias that the broker has defined. There are at most 65,535 aliases.
    aliases: BTreeMap<NonZeroU16, Topic>,
    /// Whether CONNACK has accepted the connection.
    is_accepted: bool,
}

/// Why a connection attempt failed or a connection ended.
#[derive(Debug)]
pub(crate) enum ConnectionLoss {
    /// Another try may help: a network problem, a node that stops or is busy.
    Temporary(String),
    /// The broker closed the connection before it answered CONNECT.
    Unanswered(String),
    /// No TCP connection was possible: another try may help if an earlier one succeeded.
    Unreachable(io::Error),
    /// A failure that reconnecting cannot fix.
    Permanent(Error),
}

impl LiveConnection {
    /// Connects and waits for CONNACK. `clean_start` and `session_expiry` (seconds; 5.0 only) go into CONNECT. `first` is true if this
    /// client has not been connected before.
    pub(crate) async fn open(
        options: &Options,
        clean_start: bool,
        session_expiry: u32,
        first: bool,
    ) -> Result<(Self, ConnAck), ConnectionLoss> {
        let is_last_try = first && options.extras.single_try;
        match Self::login(options, clean_start, session_expiry).await {
            Ok((live, connack)) => live.accepted(connack, is_last_try),
            Err(ConnectionLoss::Temporary(why) | ConnectionLoss::Unanswered(why)) if is_last_try => {
                Err(ConnectionLoss::Permanent(Error::Interrupted { address: options.address(), why }))
            }
            Err(loss) => Err(loss),
        }
    }

    async fn login(
        options: &Options,
        clean_start: bool,
        session_expiry: u32,
    ) -> Result<(Self, ConnAck), ConnectionLoss> {
        let connection = match timeout(CONNECT_TIMEOUT, options.open()).await {
            Err(_) => return Err(ConnectionLoss::Temporary("no connection in time".to_owned())),
            Ok(Err(OpenError::Io(error))) => return Err(ConnectionLoss::Unreachable(error)),
            Ok(Err(cause)) => {
                return Err(ConnectionLoss::Permanent(Error::Handshake {
                    address: options.address(),
                    cause,
                }));
            }
            Ok(Ok(connection)) => connection,
        };
        let mut live = Self {
            connection,
            options: options.clone(),
            keep_alive: options.keep_alive,
            last_sent: Instant::now(),
            pinged: None,
            answered: false,
            maximum_packet_size: None,
            aliases: BTreeMap::new(),
            is_accepted: false,
        };
        let mut connect = options.connect_packet();
        connect.clean_start = clean_start;
        if options.version.is_v5() {
            connect.session_expiry = (session_expiry > 0).then_some(session_expiry);
            if let Some(feature) = options.extras.feature {
                connect.user_properties = feature.asked_in(&connect.user_properties);
            }
            if options.extras.asks_for_refusals {
                connect.user_properties = crate::feature::refusals_asked_in(&connect.user_properties);
            }
        }
        live.send(&[Packet::Connect(Box::new(connect))]).await?;
        match timeout(CONNECT_TIMEOUT, live.receive()).await {
            Err(_) => Err(ConnectionLoss::Temporary("no CONNACK in time".to_owned())),
            Ok(Err(ConnectionLoss::Temporary(why))) => Err(ConnectionLoss::Unanswered(why)),
            Ok(Err(loss)) => Err(loss),
            Ok(Ok(Packet::ConnAck(connack))) => Ok((live, *connack)),
            Ok(Ok(other)) => Err(live.loss(ConnectionError::NoConnAck(other.packet_type().name()))),
        }
    }

    fn accepted(mut self, connack: ConnAck, is_last_try: bool) -> Result<(Self, ConnAck), ConnectionLoss> {
        let reason = reason_text(connack.reason, connack.reason_string.as_deref());
        match connack.reason {
            ReasonCode::Success => {}
            // The node has no leader yet or too much to do: another node, or the same one later, may accept.
            ReasonCode::ServerUnavailable
            | ReasonCode::ServerBusy
            | ReasonCode::ServerShuttingDown
            | ReasonCode::ConnectionRateExceeded
                if !is_last_try =>
            {
                return Err(ConnectionLoss::Temporary(reason));
            }
            code => {
                let address = self.options.address();
                return Err(ConnectionLoss::Permanent(Error::Refused { code, address, reason }));
            }
        }
        if let Some(feature) = self.options.extras.feature.filter(|_| self.options.version.is_v5()) {
            let lacking =
                |why| ConnectionLoss::Permanent(Error::Denied(format!("{}: {why}", self.options.address())));
            feature.confirmed_in(&connack.user_properties).map_err(lacking)?;
        }
        if let Some(seconds) = connack.server_keep_alive {
            self.keep_alive = Duration::from_secs(seconds.into());
        }
        (self.is_accepted, self.answered) = (true, false);
        let maximum = connack.maximum_packet_size;
        self.maximum_packet_size = maximum.map(|size| size.get().try_into().unwrap_or(usize::MAX));
        Ok((self, connack))
    }

    /// Whether the broker has sent any packet but CONNACK.
    pub(crate) fn is_answered(&self) -> bool {
        self.answered
    }

    /// How long ago the last packet was sent.
    pub(crate) fn since_sent(&self) -> Duration {
        self.last_sent.elapsed()
    }

    /// While a packet is only partly received, returns the time of the last read. `None` if the input buffer is empty.
    pub(crate) fn receiving_since(&self) -> Option<Instant> {
        (!self.connection.input.is_empty()).then_some(self.connection.last_read)
    }

    /// If the packet exceeds the broker's Maximum Packet Size, returns its size and that limit, in bytes.
    pub(crate) fn excess(&self, packet: &Packet) -> Option<(usize, usize)> {
        let size = encoded_len(packet, self.options.version).ok()?;
        self.maximum_packet_size.filter(|maximum| size > *maximum).map(|maximum| (size, maximum))
    }

    /// Waits until the broker has read everything that was sent: it answers PINGREQ after the packets before it.
    pub(crate) async fn settle(&mut self) -> Result<(), ConnectionLoss> {
        self.ping().await?;
        let answered = async {
            while !matches!(self.next().await?, Packet::PingResp(_)) {}
            Ok(())
        };
        match timeout(PING_TIMEOUT, answered).await {
            Ok(settled) => settled,
            Err(_) => Err(ConnectionLoss::Temporary("no PINGRESP in time".to_owned())),
        }
    }

    /// Waits for the next packet other than PINGRESP. Cancel-safe.
    pub(crate) async fn receive(&mut self) -> Result<Packet, ConnectionLoss> {
        loop {
            match self.next().await? {
                Packet::PingResp(_) => {}
                packet => return Ok(packet),
            }
        }
    }

    /// Waits for the next packet, including PINGRESP. A DISCONNECT is returned as an error. Cancel-safe.
    pub(crate) async fn next(&mut self) -> Result<Packet, ConnectionLoss> {
        let mut received = self.connection.receive().await;
        if let Ok(Packet::Publish(publish)) = &mut received {
            self.resolve_alias(publish)?;
        }
        if let (Ok(packet), Some(observer)) = (&received, &self.options.extras.observer) {
            observer.received(packet);
        }
        match received {
            Err(error) => Err(self.loss(error)),
            Ok(Packet::Disconnect(disconnect)) => {
                let reason = reason_text(disconnect.reason, disconnect.reason_string.as_deref());
                Err(if is_permanent(disconnect.reason) {
                    ConnectionLoss::Permanent(Error::Ended { address: self.options.address(), reason })
                } else {
                    ConnectionLoss::Temporary(format!("the broker ended the connection: {reason}"))
                })
            }
            Ok(packet) => {
                self.answered = true;
                if let Packet::PingResp(_) = packet {
                    self.pinged = None;
                }
                Ok(packet)
            }
        }
    }

    fn resolve_alias(&mut self, publish: &mut Publish) -> Result<(), ConnectionLoss> {
        let Some(alias) = publish.topic_alias else { return Ok(()) };
        if let Some(topic) = &publish.topic {
            self.aliases.insert(alias, topic.detach());
        }
        let Some(topic) = self.aliases.get(&alias) else {
            let what = format!("the Topic Alias {alias} before its topic");
            return Err(ConnectionLoss::Permanent(Error::Protocol { address: self.options.address(), what }));
        };
        publish.topic = Some(topic.clone());
        Ok(())
    }

    /// Sends packets in one write.
    pub(crate) async fn send(&mut self, packets: &[Packet]) -> Result<(), ConnectionLoss> {
        if packets.is_empty() {
            return Ok(());
        }
        if let Some(observer) = &self.options.extras.observer {
            packets.iter().for_each(|packet| observer.sending(packet));
        }
        let sent = self.connection.send(packets).await;
        self.last_sent = Instant::now();
        sent.map_err(|error| self.loss(error))
    }

    /// When to call [`keep_alive`](Self::keep_alive) next; far away if keep alive is off.
    pub(crate) fn wake_at(&self) -> Instant {
        match self.pinged {
            Some(since) => since + PING_TIMEOUT,
            None if self.keep_alive.is_zero() => Instant::now() + Duration::from_secs(86_400),
            // Ping after three quarters of the keep alive, which leaves one quarter for the PINGREQ to reach the broker.
            None => self.last_sent + self.keep_alive * 3 / 4,
        }
    }

    /// Sends PINGREQ if it is due; an error if the last one was not answered in time.
    pub(crate) async fn keep_alive(&mut self) -> Result<(), ConnectionLoss> {
        if self.wake_at() > Instant::now() {
            return Ok(());
        }
        if self.pinged.is_some() {
            return Err(ConnectionLoss::Temporary("no PINGRESP in time".to_owned()));
        }
        self.ping().await
    }

    /// Sends PINGREQ.
    pub(crate) async fn ping(&mut self) -> Result<(), ConnectionLoss> {
        self.pinged = Some(Instant::now());
        self.send(&[Packet::PingReq(PingReq)]).await
    }

    /// Sends DISCONNECT and closes the connection; `end_session` ends the session too (5.0 only).
    pub(crate) async fn close(mut self, end_session: bool) {
        let mut disconnect =
            self.options.extras.disconnect.clone().unwrap_or_else(|| Disconnect::new(ReasonCode::Success));
        if end_session && self.options.version.is_v5() {
            disconnect.session_expiry.get_or_insert(0);
        }
        // A failure to send DISCONNECT is ignored, because the connection is being closed anyway.
        let _sent = self.send(&[Packet::Disconnect(disconnect)]).await;
        // Closing a socket with unread bytes resets it, and the broker may then miss our last packets.
        let stream = &mut self.connection.stream;
        let closed = async {
            stream.shutdown().await?;
            tokio::io::copy(stream, &mut tokio::io::sink()).await
        };
        let _ended = timeout(CLOSE_TIMEOUT, closed).await;
    }

    fn loss(&self, error: ConnectionError) -> ConnectionLoss {
        let hint = match &error {
            // With TLS 1.3 the refusal of a client's certificate arrives after the handshake.
            ConnectionError::Io(error)
                if !self.is_accepted
                    && let Some(why) = tls_problem(error) =>
            {
                let (address, cause) = (self.options.address(), OpenError::Tls(why));
                return ConnectionLoss::Permanent(Error::Handshake { address, cause });
            }
            ConnectionError::Closed | ConnectionError::Io(_) => {
                return ConnectionLoss::Temporary(error.to_string());
            }
            ConnectionError::Unencodable(_) => {
                return ConnectionLoss::Permanent(Error::Unsent(error.to_string()));
            }
            ConnectionError::Tls => ": add --cafile or --tls-use-os-certs",
            ConnectionError::Http => ": name the MQTT port with -p, or add --ws for a WebSocket listener",
            _ => "",
        };
        let what = format!("{error}{hint}");
        ConnectionLoss::Permanent(Error::Protocol { address: self.options.address(), what })
    }
}

/// Whether the broker would end the next connection of this client for the same reason.
fn is_permanent(reason: ReasonCode) -> bool {
    matches!(
        reason,
        ReasonCode::SessionTakenOver
            | ReasonCode::NotAuthorized
            | ReasonCode::Banned
            | ReasonCode::MalformedPacket
            | ReasonCode::ProtocolError
            | ReasonCode::PacketTooLarge
            | ReasonCode::TopicNameInvalid
            | ReasonCode::TopicFilterInvalid
            | ReasonCode::PayloadFormatInvalid
            | ReasonCode::RetainNotSupported
            | ReasonCode::QosNotSupported
            | ReasonCode::SharedSubscriptionsNotSupported
            | ReasonCode::WildcardSubscriptionsNotSupported
    )
}

/// A reason code, followed by the broker's reason string if there is one.
pub fn reason_text(reason: ReasonCode, reason_string: Option<&str>) -> String {
    let text =
        reason_string.map(|text| format!(": {}", text.replace(char::is_control, " "))).unwrap_or_default();
    format!("{reason:?} (0x{:02X}){text}", reason.value())
}
