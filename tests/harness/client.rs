//! A low-level MQTT test client: one connection to a broker, with full control over the bytes sent.

use std::collections::VecDeque;
use std::fmt;
use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, bail, ensure};
use tokio::time::{Instant, timeout_at};

use crate::wire::Wire;
use crate::{AckKind, Connect, Packet, Publish, Version, decode, frame};

/// How long any awaited packet may take: long enough for a failover on a loaded machine.
pub const DEADLINE: Duration = Duration::from_secs(20);

/// A short timeout for a client that reads in a loop. It does not prove that no packet is coming; use [`Client::silence`] for that.
pub const QUIET: Duration = Duration::from_millis(200);

/// The packet identifier of [`Client::catch_up`]. No test has it in use.
const BARRIER_ID: u16 = 0xfbad;

/// The filter of [`Client::catch_up`]. No test subscribes to it.
const BARRIER_FILTER: &str = "barrier/of/the/harness";

/// The payload of the marker of [`Client::silence_beside_the_log`].
const MARKER: &[u8] = b"the marker of the harness";

/// The number of recent lines of a connection's transcript that are kept for error messages.
const TRANSCRIPT: usize = 40;

/// How long one attempt to connect may take if there are other nodes: long enough for a failover.
const ONE_TRY: Duration = Duration::from_secs(4);

/// How long `Client::connect` keeps retrying when the node closes the connection without CONNACK.
const COMES_AGAIN: Duration = Duration::from_secs(10);

/// How a wait on a connection ended.
#[derive(Debug, PartialEq, Eq)]
pub enum Event {
    /// A packet arrived.
    Packet(Packet),
    /// The broker closed the connection, or it was lost.
    Closed,
    /// Nothing arrived in time.
    Quiet,
}

/// The error for a lost connection, which is the only error that a client expects during a failover. [`is_lost`] finds it in a chain of
/// errors.
#[derive(Debug)]
struct ConnectionLost;

impl fmt::Display for ConnectionLost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the connection is lost")
    }
}

impl std::error::Error for ConnectionLost {}

/// Whether an error is only a lost connection, so that the client may try another node.
pub fn is_lost(error: &anyhow::Error) -> bool {
    error.chain().any(|cause| cause.is::<ConnectionLost>())
}

/// A connection. Dropping it closes with FIN; [`reset`](Self::reset) closes with RST.
#[derive(Debug)]
pub struct Client {
    name: String,
    version: Version,
    wire: Wire,
    buffer: Vec<u8>,
    /// Packets that were read while waiting for another kind.
    set_aside: VecDeque<Packet>,
    transcript: VecDeque<String>,
    session_present: bool,
    connack: Option<Packet>,
    /// The largest packet that the client accepts, and (`size`) the size of the last packet received, both in bytes.
    maximum_packet_size: usize,
    size: usize,
    /// The client's CONNECT, once the broker has accepted it.
    accepted: Option<Connect>,
}

impl Client {
    /// Opens the connection, and upgrades a WebSocket; sends no MQTT.
    ///
    /// # Errors
    ///
    /// Fails if the connection cannot be opened in time.
    pub async fn open(address: SocketAddr, version: Version, name: impl Into<String>) -> Result<Self> {
        let name = name.into();
        let wire = tokio::time::timeout(DEADLINE, Wire::open(address))
            .await
            .with_context(|| format!("{name}: no connection to {address} in time"))?
            .map_err(|error| {
                anyhow::Error::new(ConnectionLost)
                    .context(format!("{name}: connecting to {address}: {error:#}"))
            })?;
        Ok(Self {
            name,
            version,
            wire,
            buffer: Vec::new(),
            set_aside: VecDeque::new(),
            transcript: VecDeque::new(),
            session_present: false,
            connack: None,
            maximum_packet_size: usize::MAX,
            size: 0,
            accepted: None,
        })
    }

    /// Connects, and expects to be accepted. It tries again a few times if the node closes without CONNACK, because the
    /// node may not know this client's last connection yet.
    ///
    /// # Errors
    ///
    /// Fails if the broker rejects the client, keeps closing the connection, or sends no CONNACK in time.
    pub async fn connect(address: SocketAddr, connect: &Connect) -> Result<Self> {
        Self::connect_within(address, connect, COMES_AGAIN).await
    }

    /// Connects with a single attempt, and expects to be accepted.
    ///
    /// # Errors
    ///
    /// Fails if the broker rejects the client, closes the connection, or sends no CONNACK in time.
    pub async fn connect_once(address: SocketAddr, connect: &Connect) -> Result<Self> {
        let mut client = Self::open(address, connect.version, &connect.client_id).await?;
        if let Some(maximum) = connect.maximum_packet_size {
            client.take_at_most(usize::try_from(maximum)?);
        }
        client.send(&connect.bytes()).await?;
        match client.receive().await.context("in place of CONNACK")? {
            accepted @ Packet::ConnAck { session_present, code: 0, .. } => {
                client.session_present = session_present;
                client.connack = Some(accepted);
                client.accepted = Some(connect.clone());
                Ok(client)
            }
            // Unavailable (3.1.1: 3, 5.0: 0x88), busy (0x89), too often (0x9F): another node or a later attempt may
            // succeed.
            Packet::ConnAck { code: code @ (0x03 | 0x88 | 0x89 | 0x9f), .. } => {
                Err(client.lost(&format!("refused for now with 0x{code:02x}")))
            }
            other => Err(client.fault(format!("expected to be accepted, got {other}"))),
        }
    }

    /// Connects, retrying for up to `limit` while the node closes the socket or has no leader. Makes at least one attempt. Any other
    /// rejection fails immediately.
    ///
    /// # Errors
    ///
    /// Fails with the last attempt's error if the client is not accepted within `limit`.
    pub async fn connect_within(address: SocketAddr, connect: &Connect, limit: Duration) -> Result<Self> {
        let what = format!("{} is accepted at {address}", connect.client_id);
        crate::eventually(&what, limit, || async {
            // A paused node accepts the TCP connection and does not answer.
            let once = tokio::time::timeout(limit.max(ONE_TRY), Self::connect_once(address, connect));
            let lost = |_| anyhow::Error::new(ConnectionLost).context(format!("{address} does not answer"));
            match once.await.map_err(lost)? {
                Ok(client) => Ok(Some(Ok(client))),
                Err(error) if is_lost(&error) => Err(error),
                Err(error) => Ok(Some(Err(error))),
            }
        })
        .await?
    }

    /// Reconnects to `address` with the same CONNECT after the client's node has died. A persistent session must be present. Unread packets
    /// are lost.
    ///
    /// # Errors
    ///
    /// Fails if the client is not accepted within `limit`, or if Session Present is not as expected.
    pub async fn resume(&mut self, address: SocketAddr, limit: Duration) -> Result<()> {
        let first = self.accepted.clone().with_context(|| format!("{} was never accepted", self.name))?;
        let is_kept =
            if self.version.is_v5() { first.session_expiry.is_some_and(|at| at > 0) } else { !first.clean };
        let connect = Connect { clean: first.clean && !is_kept, ..first };
        let mut next = Self::connect_within(address, &connect, limit).await?;
        if next.version != Version::V31 && next.session_present != is_kept {
            return Err(next.fault(format!("Session Present is {}, kept is {is_kept}", next.session_present)));
        }
        let mut transcript = std::mem::take(&mut self.transcript);
        transcript.push_back(format!("moved to {address}"));
        transcript.extend(next.transcript);
        next.transcript = transcript;
        *self = next;
        Ok(())
    }

    /// Sets the size in bytes, including the fixed header, above which a received packet fails the test `[MQTT-3.1.2-24]`.
    /// [`connect`](Self::connect) sets it to the Maximum Packet Size of its CONNECT.
    pub fn take_at_most(&mut self, bytes: usize) {
        self.maximum_packet_size = bytes;
    }

    /// The size of the last received packet in bytes, including its fixed header.
    pub fn last_size(&self) -> usize {
        self.size
    }

    /// Session Present of the CONNACK.
    pub fn session_present(&self) -> bool {
        self.session_present
    }

    /// Whether CONNACK says that there was no session. 3.1 has no field for it.
    pub fn lacks_session(&self) -> bool {
        self.version != Version::V31 && !self.session_present
    }

    /// The CONNACK, if [`connect`](Self::connect) read it.
    pub fn connack(&self) -> Option<&Packet> {
        self.connack.as_ref()
    }

    /// The protocol version.
    pub fn version(&self) -> Version {
        self.version
    }

    /// Writes bytes as they are.
    ///
    /// # Errors
    ///
    /// Fails if the connection is closed or the write times out. The error includes the connection's transcript.
    pub async fn send(&mut self, bytes: &[u8]) -> Result<()> {
        let shown = &bytes[..bytes.len().min(40)];
        self.note(format!("sent {} bytes {shown:02x?}", bytes.len()));
        match tokio::time::timeout(DEADLINE, self.wire.write_all(bytes)).await {
            Ok(Ok(())) => Ok(()),
            Ok(Err(error)) => Err(self.lost(&format!("sending: {error}"))),
            Err(_) => Err(self.fault("the broker does not take our bytes".to_owned())),
        }
    }

    /// Like `send`, but ignores errors, for a connection that may already be closed.
    pub async fn send_regardless(&mut self, bytes: &[u8]) {
        if let Err(error) = self.send(bytes).await {
            self.note(format!("not sent: {error:#}"));
        }
    }

    /// Waits up to `limit` for the next packet. The result says whether a packet arrived, the connection closed, or nothing happened.
    ///
    /// # Errors
    ///
    /// Fails if the broker sends a packet that the standard does not allow.
    pub async fn next(&mut self, limit: Duration) -> Result<Event> {
        if let Some(packet) = self.set_aside.pop_front() {
            return Ok(Event::Packet(packet));
        }
        self.next_new(limit).await
    }

    async fn next_new(&mut self, limit: Duration) -> Result<Event> {
        let until = Instant::now() + limit;
        loop {
            let unread = self.buffer.len();
            match decode(self.version, &mut self.buffer) {
                Ok(Some(packet)) => {
                    self.size = unread - self.buffer.len();
                    self.note(format!("got {packet}"));
                    if self.size > self.maximum_packet_size {
                        return Err(self.fault(format!(
                            "{} bytes for a client that takes {} [MQTT-3.1.2-24]",
                            self.size, self.maximum_packet_size
                        )));
                    }
                    self.takes(&packet)?;
                    return Ok(Event::Packet(packet));
                }
                Ok(None) => {}
                Err(error) => return Err(error.context(self.story())),
            }
            match timeout_at(until, self.wire.read(&mut self.buffer)).await {
                Ok(Ok(0)) => {
                    self.note("closed by the broker".to_owned());
                    return Ok(Event::Closed);
                }
                Ok(Ok(_)) => {}
                Ok(Err(error)) => {
                    self.note(format!("closed: {error}"));
                    return Ok(Event::Closed);
                }
                Err(_) => return Ok(Event::Quiet),
            }
        }
    }

    /// Topic aliases are allowed only if the client's CONNECT has a Topic Alias Maximum `[MQTT-3.1.2-27]`.
    fn takes(&self, packet: &Packet) -> Result<()> {
        let Packet::Publish(publish) = packet else { return Ok(()) };
        let offered = |connect: &Connect| connect.more_properties.starts_with(&[0x22]);
        if publish.properties.iter().any(|property| property.id == 0x23)
            && !self.accepted.as_ref().is_some_and(offered)
        {
            return Err(self.fault(format!("{publish} has a Topic Alias that was not offered")));
        }
        Ok(())
    }

    /// The next packet, within [`DEADLINE`].
    ///
    /// # Errors
    ///
    /// The connection is closed, or nothing arrives in time.
    pub async fn receive(&mut self) -> Result<Packet> {
        match self.next(DEADLINE).await? {
            Event::Packet(packet) => Ok(packet),
            Event::Closed => Err(self.lost("the broker closed while a packet was awaited")),
            Event::Quiet => Err(self.fault("no packet came in time".to_owned())),
        }
    }

    /// Returns the first packet that `wanted` accepts. Other packets are kept, in order, for later reads.
    ///
    /// # Errors
    ///
    /// The connection is closed, or nothing arrives in time.
    pub async fn receive_where(&mut self, what: &str, wanted: impl Fn(&Packet) -> bool) -> Result<Packet> {
        if let Some(place) = self.set_aside.iter().position(&wanted) {
            return self.set_aside.remove(place).ok_or_else(|| anyhow!("a packet that was just there"));
        }
        let until = Instant::now() + DEADLINE;
        loop {
            match self.next_new(until.saturating_duration_since(Instant::now())).await? {
                Event::Packet(packet) if wanted(&packet) => return Ok(packet),
                Event::Packet(packet) => self.set_aside.push_back(packet),
                Event::Closed => {
                    return Err(self.lost(&format!("the broker closed while {what} was awaited")));
                }
                Event::Quiet => return Err(self.fault(format!("{what} did not come in time"))),
            }
        }
    }

    /// The next PUBLISH; other packets are kept.
    ///
    /// # Errors
    ///
    /// Fails like [`receive_where`](Self::receive_where): on a closed connection or a timeout.
    pub async fn receive_publish(&mut self) -> Result<Publish> {
        match self.receive_where("a PUBLISH", |packet| matches!(packet, Packet::Publish(_))).await? {
            Packet::Publish(publish) => Ok(publish),
            other => bail!("asked for a PUBLISH, got {other}"),
        }
    }

    /// Receives the next PUBLISH and completes its handshake.
    ///
    /// # Errors
    ///
    /// Fails like [`receive_where`](Self::receive_where): on a closed connection or a timeout.
    pub async fn take(&mut self) -> Result<Publish> {
        let publish = self.receive_publish().await?;
        self.finish(&publish).await?;
        Ok(publish)
    }

    /// Waits for the acknowledgement of this `kind` and packet identifier, and returns its reason code.
    ///
    /// # Errors
    ///
    /// Fails like [`receive_where`](Self::receive_where): on a closed connection or a timeout.
    pub async fn receive_ack(&mut self, kind: AckKind, id: u16) -> Result<u8> {
        let wanted =
            |packet: &Packet| matches!(packet, Packet::Ack { kind: k, id: i, .. } if (*k, *i) == (kind, id));
        match self.receive_where(&format!("{kind} {id}"), wanted).await? {
            Packet::Ack { code, .. } => Ok(code),
            other => bail!("asked for {kind} {id}, got {other}"),
        }
    }

    /// Sends SUBSCRIBE, and returns the codes of its SUBACK.
    ///
    /// # Errors
    ///
    /// Fails if the connection closes, or if no SUBACK arrives in time.
    pub async fn subscribe(&mut self, id: u16, filters: &[(&str, u8)]) -> Result<Vec<u8>> {
        self.send(&frame::subscribe(self.version, id, filters)).await?;
        self.receive_suback(id).await
    }

    /// The codes of the SUBACK with this packet identifier.
    ///
    /// # Errors
    ///
    /// Fails if the connection closes, or if no SUBACK arrives in time.
    pub async fn receive_suback(&mut self, wanted: u16) -> Result<Vec<u8>> {
        let is = |packet: &Packet| matches!(packet, Packet::SubAck { id, .. } if *id == wanted);
        match self.receive_where(&format!("SUBACK {wanted}"), is).await? {
            Packet::SubAck { codes, .. } => Ok(codes),
            other => bail!("asked for SUBACK {wanted}, got {other}"),
        }
    }

    /// Sends UNSUBSCRIBE, and returns the codes of its UNSUBACK (none before 5.0).
    ///
    /// # Errors
    ///
    /// Fails if the connection closes, or if no UNSUBACK arrives in time.
    pub async fn unsubscribe(&mut self, wanted: u16, filters: &[&str]) -> Result<Vec<u8>> {
        self.send(&frame::unsubscribe(self.version, wanted, filters)).await?;
        let is = |packet: &Packet| matches!(packet, Packet::UnsubAck { id, .. } if *id == wanted);
        match self.receive_where(&format!("UNSUBACK {wanted}"), is).await? {
            Packet::UnsubAck { codes, .. } => Ok(codes),
            other => bail!("asked for UNSUBACK {wanted}, got {other}"),
        }
    }

    /// Publishes at QoS 0, 1 or 2 with the whole handshake.
    ///
    /// # Errors
    ///
    /// Fails if the broker rejects the message (a reason code of 0x80 or more), or does not answer.
    pub async fn publish(&mut self, topic: &str, payload: impl AsRef<[u8]>, qos: u8, id: u16) -> Result<()> {
        let with_id = (qos > 0).then_some(id);
        self.send(&frame::publish(self.version, topic, payload, qos, with_id, false)).await?;
        if qos == 1 {
            let code = self.receive_ack(AckKind::PubAck, id).await?;
            ensure!(code < 0x80, "{}: PUBLISH {id} refused with 0x{code:02x}", self.name);
        }
        if qos == 2 {
            let code = self.receive_ack(AckKind::PubRec, id).await?;
            ensure!(code < 0x80, "{}: PUBLISH {id} refused with 0x{code:02x}", self.name);
            self.send(&frame::pubrel(id)).await?;
            let code = self.receive_ack(AckKind::PubComp, id).await?;
            ensure!(code == 0, "{}: PUBREL {id} answered with 0x{code:02x}", self.name);
        }
        Ok(())
    }

    /// Completes the handshake of a received message.
    ///
    /// # Errors
    ///
    /// Fails if the connection closes, or if the PUBREL of a QoS 2 message does not arrive in time.
    pub async fn finish(&mut self, publish: &Publish) -> Result<()> {
        let Some(id) = publish.id else { return Ok(()) };
        if publish.qos == 1 {
            return self.send(&frame::puback(id)).await;
        }
        self.send(&frame::pubrec(id)).await?;
        self.receive_ack(AckKind::PubRel, id).await?;
        self.send(&frame::pubcomp(id)).await
    }

    /// Sends PINGREQ and waits for PINGRESP. This proves that the broker has read everything that this connection sent
    /// before.
    ///
    /// # Errors
    ///
    /// Fails if the connection closes, or if no PINGRESP arrives in time.
    pub async fn ping(&mut self) -> Result<()> {
        self.send(&frame::pingreq()).await?;
        self.receive_where("PINGRESP", |packet| *packet == Packet::PingResp).await.map(drop)
    }

    /// Reads all packets that result from what this connection has sent, or from any entry already in the Raft log. The packets are
    /// buffered, and [`next`](Self::next) returns them without waiting.
    ///
    /// The barrier is an UNSUBSCRIBE, which goes through the Raft log, so its answer follows the packets of all earlier commands. A PINGREQ
    /// would not do, because a node answers it without the log. Unlike a marker message, UNSUBSCRIBE needs no access rights and no
    /// in-flight slot, and no other client sees it.
    ///
    /// # Errors
    ///
    /// Fails like [`receive_where`](Self::receive_where): on a closed connection or a timeout.
    pub async fn catch_up(&mut self) -> Result<()> {
        // Two rounds are needed because each log entry ends with background work, such as publishing wills. The packets of that work come
        // after the first UNSUBACK, but before the second.
        for _ in 0..2 {
            self.unsubscribe(BARRIER_ID, &[BARRIER_FILTER]).await?;
        }
        Ok(())
    }

    /// Checks that no packet is pending for this connection from any entry in the Raft log, however slow the machine is. Also checks that
    /// the broker still answers a PINGREQ.
    ///
    /// The actions of other clients are only covered once they are in the Raft log, so wait for their acknowledgements first. For their QoS
    /// 0 messages, use [`silence_beside_the_log`](Self::silence_beside_the_log).
    ///
    /// # Errors
    ///
    /// Fails if any packet arrives. The error shows that packet.
    pub async fn silence(&mut self) -> Result<()> {
        self.catch_up().await?;
        self.ping().await?;
        match self.set_aside.front() {
            None => Ok(()),
            Some(packet) => Err(self.fault(format!("expected silence, got {packet}"))),
        }
    }

    /// Like [`silence`](Self::silence), but also covers the QoS 0 messages of `publishers`, which bypass the Raft log. Each publisher sends
    /// a marker to `topic` after its messages, and only the markers may arrive. This client must be subscribed to `topic`.
    ///
    /// # Errors
    ///
    /// Fails if a packet other than a marker message arrives, or if a marker is missing.
    pub async fn silence_beside_the_log(
        &mut self,
        publishers: impl IntoIterator<Item = &mut Self>,
        topic: &str,
    ) -> Result<()> {
        for publisher in publishers {
            // The publisher's node must know where this client is connected.
            publisher.catch_up().await?;
            publisher.publish(topic, MARKER, 0, 0).await?;
            match self.receive().await? {
                Packet::Publish(publish) if publish.payload == MARKER => {}
                other => return Err(self.fault(format!("expected only the marker, got {other}"))),
            }
        }
        self.silence().await
    }

    /// Expects the broker to close this connection within `limit`; returns the reason code of its DISCONNECT, or of the
    /// CONNACK that refuses. Other packets before that are allowed.
    ///
    /// # Errors
    ///
    /// Fails if the connection is still open after `limit`.
    pub async fn closed_within(&mut self, limit: Duration) -> Result<Option<u8>> {
        let until = Instant::now() + limit;
        let mut reason = None;
        loop {
            match self.next(until.saturating_duration_since(Instant::now())).await? {
                Event::Closed => return Ok(reason),
                Event::Packet(Packet::Disconnect { code, .. } | Packet::ConnAck { code, .. })
                    if code != 0 =>
                {
                    reason = Some(code);
                }
                Event::Packet(_) => {}
                Event::Quiet => return Err(self.fault("expected the broker to close".to_owned())),
            }
        }
    }

    /// Expects the broker to close the connection: calls [`closed_within`](Self::closed_within) with the default timeout [`DEADLINE`].
    ///
    /// # Errors
    ///
    /// Fails if the connection is still open after `DEADLINE`.
    pub async fn closed(&mut self) -> Result<Option<u8>> {
        self.closed_within(DEADLINE).await
    }

    /// Code and reason of the broker's WebSocket close frame, if there is one.
    pub fn close_frame(&self) -> Option<(u16, String)> {
        let frame = self.wire.close_frame()?;
        let reason = frame.payload.get(2..).unwrap_or_default();
        Some((frame.close_code()?, String::from_utf8_lossy(reason).into_owned()))
    }

    /// Closes with RST.
    ///
    /// # Errors
    ///
    /// Fails if the socket's linger option cannot be set.
    pub fn reset(self) -> Result<()> {
        self.wire.set_zero_linger()?;
        Ok(())
    }

    /// An error with the transcript of this connection.
    pub fn fault(&self, what: String) -> anyhow::Error {
        anyhow!("{what}\n{}", self.story())
    }

    /// The error of a lost connection, with its transcript.
    pub(crate) fn lost(&self, what: &str) -> anyhow::Error {
        anyhow::Error::new(ConnectionLost).context(format!("{what}\n{}", self.story()))
    }

    fn story(&self) -> String {
        let lines: Vec<&str> = self.transcript.iter().map(String::as_str).collect();
        format!("  connection of `{}` ({}):\n    {}", self.name, self.version, lines.join("\n    "))
    }

    fn note(&mut self, line: String) {
        if self.transcript.len() == TRANSCRIPT {
            self.transcript.pop_front();
        }
        self.transcript.push_back(line);
    }
}
