//! One connection to a broker, which ends where its [`Cut`] says.

use std::time::Duration;

use bytes::BytesMut;
use quartet_client::{Connection, ConnectionError};
use quartet_packet::{Disconnect, Packet, PacketType, PingReq, ReasonCode, Version};
use tokio::io::AsyncReadExt;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::cut::{Cut, CutManner, PacketMoment};

/// How long a node may take to accept a connection or to take bytes. The kernel accepts for a stopped process at once; behind
/// a network that drops packets nothing accepts.
const ACCEPT_TIMEOUT: Duration = Duration::from_secs(2);

/// How long an old connection stays open beside the next one.
const LINGER: Duration = Duration::from_millis(800);

/// When the rest of a half-sent packet follows on a connection that was taken over.
const LATE: Duration = Duration::from_millis(150);

/// Why a connection ended.
#[derive(Debug)]
pub(crate) enum ConnectionEnd {
    /// The client ended it on purpose.
    Cut {
        manner: CutManner,
        /// The rest of a half-sent packet.
        rest: BytesMut,
    },
    /// The broker or the network ended it.
    Lost(String),
    /// The broker sent something that the standard forbids.
    Forbidden(String),
}

impl From<ConnectionError> for ConnectionEnd {
    fn from(error: ConnectionError) -> Self {
        match error {
            ConnectionError::Tls
            | ConnectionError::Http
            | ConnectionError::Malformed(_)
            | ConnectionError::NoConnAck(_) => Self::Forbidden(error.to_string()),
            ConnectionError::Closed | ConnectionError::Io(_) | ConnectionError::Unencodable(_) => {
                Self::Lost(error.to_string())
            }
        }
    }
}

/// Opens a TCP connection to `address`, a host and port.
pub(crate) async fn connect(address: &str, version: Version) -> Result<Connection, ConnectionEnd> {
    match timeout(ACCEPT_TIMEOUT, Connection::open(address, version)).await {
        Err(_) => Err(ConnectionEnd::Lost("no connection in time".to_owned())),
        Ok(opened) => opened.map_err(|error| ConnectionEnd::Lost(error.to_string())),
    }
}

/// An open connection.
#[derive(Debug)]
pub(crate) struct CuttableConnection {
    connection: Connection,
    /// Where the connection ends.
    pub(crate) cut: Option<Cut>,
}

impl CuttableConnection {
    /// Connects to `address`, a host and port.
    pub(crate) async fn open(address: &str, version: Version) -> Result<Self, ConnectionEnd> {
        Ok(Self { connection: connect(address, version).await?, cut: None })
    }

    /// How long the broker has sent nothing.
    pub(crate) fn silence(&self) -> Duration {
        self.connection.last_read.elapsed()
    }

    /// The next packet but PINGRESP. Cancelling it loses nothing.
    pub(crate) async fn receive(&mut self) -> Result<Packet, ConnectionEnd> {
        loop {
            match self.connection.receive().await? {
                Packet::PingResp(_) => {}
                Packet::Disconnect(disconnect) => {
                    return Err(ConnectionEnd::Lost(format!("DISCONNECT {:?}", disconnect.reason)));
                }
                packet => {
                    self.pass(PacketMoment::Unread, packet.packet_type())?;
                    return Ok(packet);
                }
            }
        }
    }

    /// Called when the session state has taken a packet, before the answer is sent.
    pub(crate) fn was_read(&mut self, packet: PacketType) -> Result<(), ConnectionEnd> {
        self.pass(PacketMoment::Read, packet)
    }

    /// Sends one packet.
    pub(crate) async fn send(&mut self, packet: &Packet) -> Result<(), ConnectionEnd> {
        self.connection.put(packet).map_err(ConnectionError::from)?;
        let packet = packet.packet_type();
        if let Err(ConnectionEnd::Cut { manner, .. }) = self.pass(PacketMoment::HalfSent, packet) {
            let rest = self.connection.output.split_off(self.connection.output.len() / 2);
            self.flush().await?;
            return Err(ConnectionEnd::Cut { manner, rest });
        }
        self.flush().await?;
        self.pass(PacketMoment::Sent, packet)
    }

    /// Sends PINGREQ.
    pub(crate) async fn ping(&mut self) -> Result<(), ConnectionEnd> {
        self.send(&Packet::PingReq(PingReq)).await
    }

    async fn flush(&mut self) -> Result<(), ConnectionEnd> {
        // A stopped node takes bytes until its buffers are full.
        match timeout(ACCEPT_TIMEOUT, self.connection.flush()).await {
            Err(_) => Err(ConnectionEnd::Lost("nothing could be sent in time".to_owned())),
            Ok(written) => written.map_err(|error| ConnectionEnd::Lost(error.to_string())),
        }
    }

    /// An error if the connection is to end at this moment.
    fn pass(&mut self, moment: PacketMoment, packet: PacketType) -> Result<(), ConnectionEnd> {
        let Some(cut) = &mut self.cut else { return Ok(()) };
        if (cut.point.moment, cut.point.packet) != (moment, packet) {
            return Ok(());
        }
        if cut.passes > 0 {
            cut.passes -= 1;
            return Ok(());
        }
        Err(ConnectionEnd::Cut { manner: cut.manner, rest: BytesMut::new() })
    }

    /// Ends the connection in this manner. A connection that is taken over stays open for a moment in a task.
    pub(crate) async fn end(mut self, manner: CutManner, rest: BytesMut) {
        match manner {
            CutManner::Closed => {}
            CutManner::Reset => {
                // A system without this option closes the socket in order, which is a valid manner too.
                let _set = self.connection.stream.set_zero_linger();
            }
            CutManner::TakenOver => {
                tokio::spawn(self.linger(rest));
            }
            CutManner::Disconnected => {
                self.cut = None;
                let _sent = self.send(&Packet::Disconnect(Disconnect::new(ReasonCode::Success))).await;
            }
        }
    }

    /// Sends the rest late, and discards what comes.
    async fn linger(mut self, rest: BytesMut) {
        let until = Instant::now() + LINGER;
        sleep(LATE).await;
        self.connection.output = rest;
        // The broker may have closed the connection already, as it should.
        let _sent = self.flush().await;
        let mut bytes = [0; 4096];
        while let Ok(Ok(1..)) = timeout_at(until, self.connection.stream.read(&mut bytes)).await {}
    }
}
