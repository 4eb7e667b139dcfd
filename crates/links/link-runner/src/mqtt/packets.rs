//! The packets of a connection to another broker.

use std::convert::Infallible;

use bytes::{Buf, Bytes, BytesMut};
use quartet_egress::websocket::WebSocket;
use quartet_link::error::ForbiddenMessage;
use quartet_packet::{
    DecodeError, Decoder, DecoderRole, MAX_LEVELS, Packet, PacketId, PacketProblem, PacketType, PubAck,
    PubRec, Publish, QoS, ReasonCode, Topic, Version, encode, read_remaining_length,
};
use tokio::io::{AsyncReadExt, AsyncWriteExt, ReadHalf, WriteHalf};
use tokio_util::either::Either;

use crate::error::{Failure, MqttError, explained};
use crate::socket::Socket;

const READ_SIZE: usize = 16 << 10;

/// A topic with too many levels is cut to this many for its refusal, which leaves room for a link's prefix.
const CUT_LEVELS: usize = MAX_LEVELS / 2;

pub(super) type Stream = Either<Socket, Box<WebSocket<Socket>>>;

pub(super) fn split(
    stream: Stream,
    version: Version,
    maximum_packet_size: u32,
) -> (PacketReader, PacketWriter) {
    let ((read, write), mut decoder) = (tokio::io::split(stream), Decoder::new(DecoderRole::Client));
    decoder.set_version(version);
    decoder.set_maximum_packet_size(maximum_packet_size as usize);
    let reader = PacketReader {
        socket: read,
        input: BytesMut::new(),
        decoder,
        skipped: 0,
        why_skipped: ForbiddenMessage::TooLarge,
    };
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
    /// Bytes of a PUBLISH that cannot be decoded, and that are still to be dropped.
    pub(super) skipped: usize,
    pub(super) why_skipped: ForbiddenMessage,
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
        if let Some(head) = PublishHead::of(&self.input).filter(PublishHead::has_too_many_levels) {
            return self.skip(head.size, ForbiddenMessage::TooManyLevels);
        }
        let before = self.decoder.clone();
        match self.decoder.decode(&mut self.input) {
            // Before MQTT 5.0 the broker does not know our size limit.
            Err(DecodeError {
                problem: PacketProblem::TooLarge { size, .. },
                packet_type: Some(PacketType::Publish),
                ..
            }) => {
                self.decoder = before;
                self.skip(size, ForbiddenMessage::TooLarge)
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

    /// Returns the next PUBLISH without its content, and drops its `size` bytes. After a failure the broker would resend it for ever.
    fn skip(&mut self, size: usize, why: ForbiddenMessage) -> Result<Option<Packet>, Failure> {
        let Some(head) = PublishHead::of(&self.input) else { return Ok(None) };
        let publish = head.to_publish().ok_or(MqttError::MalformedPublish)?;
        (self.skipped, self.why_skipped) = (size, why);
        Ok(Some(Packet::Publish(publish)))
    }
}

/// The fields of a PUBLISH before its properties and payload, unchecked.
struct PublishHead<'a> {
    flags: u8,
    /// The bytes of the whole packet.
    size: usize,
    topic: &'a [u8],
    packet_id: Option<PacketId>,
}

impl<'a> PublishHead<'a> {
    /// `None` until these fields have arrived, and for other packets.
    fn of(packet: &'a [u8]) -> Option<Self> {
        let (flags, rest) = packet.split_first().filter(|(first, _)| **first >> 4 == 3)?;
        let (remaining, digits) = read_remaining_length(packet).ok()??;
        let (length, rest) = rest.get(digits..)?.split_first_chunk()?;
        let (topic, rest) = rest.split_at_checked(u16::from_be_bytes(*length).into())?;
        let is_qos0 = (flags >> 1) & 3 == 0;
        let packet_id = if is_qos0 { None } else { PacketId::new(u16::from_be_bytes(*rest.first_chunk()?)) };
        Some(Self { flags: *flags, size: 1 + digits + remaining, topic, packet_id })
    }

    fn has_too_many_levels(&self) -> bool {
        self.topic.len() >= MAX_LEVELS && self.topic.split(|byte| *byte == b'/').count() > MAX_LEVELS
    }

    /// `None` if the fields are malformed.
    fn to_publish(&self) -> Option<Publish> {
        let text = str::from_utf8(self.topic).ok()?;
        let topic = if self.has_too_many_levels() {
            Topic::try_from(Vec::from_iter(text.split('/').take(CUT_LEVELS)).join("/").as_str()).ok()?
        } else {
            Topic::try_from(text).ok()?
        };
        let qos = QoS::from_u8((self.flags >> 1) & 3)?;
        if qos != QoS::AtMostOnce && self.packet_id.is_none() {
            return None;
        }
        Some(Publish {
            qos,
            packet_id: self.packet_id,
            dup: self.flags & 8 != 0,
            ..Publish::new(topic, Bytes::new())
        })
    }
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
