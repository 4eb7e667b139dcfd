//! A connection to a broker that deliberately ends at the protocol step given by its [`Cut`].

use std::time::Duration;

use bytes::BytesMut;
use quartet_client::{Connection, ConnectionError};
use quartet_packet::{Disconnect, Packet, PacketType, PingReq, ReasonCode, Version};
use tokio::io::AsyncReadExt;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::cut::{Cut, CutManner, PacketMoment};
use super::dialer::{ACCEPT_TIMEOUT, Dialer};

/// How long an old connection stays open beside the next one.
const LINGER: Duration = Duration::from_millis(800);

/// The delay after which the rest of a half-sent packet is written to a connection that has been taken over.
const LATE: Duration = Duration::from_millis(150);

/// Why a connection ended.
#[derive(Debug)]
pub(crate) enum ConnectionEnd {
    /// The client ended the connection on purpose.
    Cut {
        manner: CutManner,
        /// The rest of a half-sent packet.
        rest: BytesMut,
    },
    /// The broker or the network ended the connection, for the given reason.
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

/// An open MQTT connection that can be set to end at a chosen protocol step.
#[derive(Debug)]
pub(crate) struct CuttableConnection {
    connection: Connection,
    /// The planned end of this connection. `None` if it is not to be cut.
    pub(crate) cut: Option<Cut>,
}

impl CuttableConnection {
    pub(crate) async fn open(
        dialer: &Dialer,
        address: &str,
        version: Version,
    ) -> Result<Self, ConnectionEnd> {
        Ok(Self { connection: dialer.open(address, version).await?, cut: None })
    }

    /// How long the broker has sent nothing.
    pub(crate) fn silence(&self) -> Duration {
        self.connection.last_read.elapsed()
    }

    /// Returns the next packet other than PINGRESP. This method is cancel safe.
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

    /// Cuts the connection if it is planned to end after this packet is processed and before it is answered.
    pub(crate) fn note_read(&mut self, packet: PacketType) -> Result<(), ConnectionEnd> {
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
        // The write needs a timeout, because it blocks once the socket buffers of a suspended node are full.
        match timeout(ACCEPT_TIMEOUT, self.connection.flush()).await {
            Err(_) => Err(ConnectionEnd::Lost("nothing could be sent in time".to_owned())),
            Ok(written) => written.map_err(|error| ConnectionEnd::Lost(error.to_string())),
        }
    }

    /// Returns `ConnectionEnd::Cut` if the connection is planned to end at this moment of this packet type.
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

    /// Ends the connection as `manner` says. With `TakenOver`, a background task keeps it open a little longer.
    pub(crate) async fn end(mut self, manner: CutManner, rest: BytesMut) {
        match manner {
            CutManner::Closed => {}
            CutManner::Reset => {
                // If zero linger cannot be set, the socket is closed normally instead of reset, which is also a valid way to end it.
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

    /// Keeps a taken-over connection open for `LINGER`: sends the `rest` of a half-sent packet after a delay, and discards all input.
    async fn linger(mut self, rest: BytesMut) {
        let until = Instant::now() + LINGER;
        sleep(LATE).await;
        self.connection.output = rest;
        // Ignore a write error, because the broker should already have closed the taken-over connection.
        let _sent = self.flush().await;
        let mut bytes = [0; 4096];
        while let Ok(Ok(1..)) = timeout_at(until, self.connection.stream.read(&mut bytes)).await {}
    }
}
