//! The packets of a connection to another broker.

use std::convert::Infallible;

use bytes::{Buf, Bytes, BytesMut};
use quartet_egress::websocket::WebSocket;
use quartet_packet::{
    DecodeError, Decoder, DecoderRole, Packet, PacketId, PacketProblem, PacketType, PubAck, PubRec, Publish,
    QoS, ReasonCode, Topic, Version, encode,
};
use tokio::io::{AsyncReadExt, AsyncWriteExt, ReadHalf, WriteHalf};
use tokio_util::either::Either;

use crate::error::{Failure, MqttError, explained};
use crate::socket::Socket;

const READ_SIZE: usize = 16 << 10;

pub(super) type Stream = Either<Socket, Box<WebSocket<Socket>>>;

pub(super) fn split(
    stream: Stream,
    version: Version,
    maximum_packet_size: u32,
) -> (PacketReader, PacketWriter) {
    let ((read, write), mut decoder) = (tokio::io::split(stream), Decoder::new(DecoderRole::Client));
    decoder.set_version(version);
    decoder.set_maximum_packet_size(maximum_packet_size as usize);
    let reader = PacketReader { socket: read, input: BytesMut::new(), decoder, skipped: 0 };
    (reader, PacketWriter { socket: write, output: BytesMut::new(), version, is_due: false })
}

/// Flushes the output, and reads until the broker closes. Closing with unread bytes would reset the connection, and the broker could miss
/// acknowledgements.
pub(super) async fn close(
    reader: &mut PacketReader,
    writer: &mut PacketWriter,
) -> Result<Infallible, Failure> {
    while writer.is_due {
        writer.write().await?;
    }
    writer.socket.shutdown().await.map_err(|error| explained(&error))?;
    loop {
        reader.input.clear();
        reader.read().await?;
    }
}

pub(super) struct PacketReader {
    socket: ReadHalf<Stream>,
    input: BytesMut,
    decoder: Decoder,
    /// Bytes of a too large PUBLISH that are still to be dropped.
    pub(super) skipped: usize,
}

impl PacketReader {
    /// Reads more bytes from the socket. Cancelling the call loses nothing.
    pub(super) async fn read(&mut self) -> Result<(), Failure> {
        self.input.reserve(READ_SIZE);
        match (&mut self.socket).take(READ_SIZE as u64).read_buf(&mut self.input).await {
            Ok(0) => Err(MqttError::Closed.into()),
            Ok(_) => Ok(()),
            Err(error) => Err(explained(&error)),
        }
    }

    pub(super) fn decode(&mut self) -> Result<Option<Packet>, Failure> {
        let dropped = self.skipped.min(self.input.len());
        self.input.advance(dropped);
        self.skipped -= dropped;
        // Mosquitto 2.0 answers a message above its `message_size_limit` with a code that PUBACK and PUBREC do not have.
        let is_too_large = match &mut self.input[..] {
            [0x40 | 0x50, 3..0x80, _, _, code, ..] if *code == ReasonCode::PacketTooLarge.value() => {
                *code = ReasonCode::UnspecifiedError.value();
                true
            }
            _ => false,
        };
        let before = self.decoder.clone();
        match self.decoder.decode(&mut self.input) {
            // Skip the payload of an oversized PUBLISH instead of failing. Before MQTT 5.0 the broker does not know our size limit, and
            // would resend the message for ever.
            Err(DecodeError {
                problem: PacketProblem::TooLarge { size, .. },
                packet_type: Some(PacketType::Publish),
                ..
            }) => {
                self.decoder = before;
                let publish = without_payload(&self.input).transpose()?;
                self.skipped = if publish.is_some() { size } else { 0 };
                Ok(publish.map(Packet::Publish))
            }
            Ok(Some(Packet::PubAck(ack))) if is_too_large => {
                Ok(Some(Packet::PubAck(PubAck { reason: ReasonCode::PacketTooLarge, ..ack })))
            }
            Ok(Some(Packet::PubRec(ack))) if is_too_large => {
                Ok(Some(Packet::PubRec(PubRec { reason: ReasonCode::PacketTooLarge, ..ack })))
            }
            decoded => decoded.map_err(|error| explained(&error)),
        }
    }
}

/// Flags, topic and identifier of a PUBLISH; `None` until its first bytes are there.
fn without_payload(packet: &[u8]) -> Option<Result<Publish, MqttError>> {
    let (flags, rest) = packet.split_first()?;
    let (length, rest) = rest[rest.iter().position(|digit| *digit < 0x80)? + 1..].split_first_chunk()?;
    let (topic, rest) = rest.split_at_checked(u16::from_be_bytes(*length).into())?;
    let packet_id = PacketId::new(u16::from_be_bytes(*rest.first_chunk()?));
    let topic = str::from_utf8(topic).ok().and_then(|text| Topic::try_from(text).ok());
    let head = |topic, qos, packet_id| Publish {
        qos,
        packet_id,
        dup: flags & 8 != 0,
        ..Publish::new(topic, Bytes::new())
    };
    Some(match topic.zip(QoS::from_u8((flags >> 1) & 3)) {
        Some((topic, QoS::AtMostOnce)) => Ok(head(topic, QoS::AtMostOnce, None)),
        Some((topic, qos)) if packet_id.is_some() => Ok(head(topic, qos, packet_id)),
        _ => Err(MqttError::MalformedPublish),
    })
}

pub(super) struct PacketWriter {
    socket: WriteHalf<Stream>,
    pub(super) output: BytesMut,
    version: Version,
    /// Whether unwritten bytes remain in `output` or in the TLS layer.
    pub(super) is_due: bool,
}

impl PacketWriter {
    pub(super) fn put(&mut self, packet: &Packet) -> Result<(), Failure> {
        self.is_due = true;
        encode(packet, self.version, &mut self.output).map_err(|error| explained(&error))
    }

    /// Writes some of the buffered output to the socket. Cancelling the call loses nothing.
    pub(super) async fn write(&mut self) -> Result<(), Failure> {
        self.socket.write_buf(&mut self.output).await.map_err(|error| explained(&error))?;
        if self.output.is_empty() {
            self.socket.flush().await.map_err(|error| explained(&error))?;
            self.is_due = false;
        }
        Ok(())
    }
}
