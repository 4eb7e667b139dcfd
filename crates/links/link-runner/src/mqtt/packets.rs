//! The packets of a connection to another broker.

use std::convert::Infallible;

use bytes::{Buf, BytesMut};
use quartet_egress::websocket::WebSocket;
use quartet_link::error::ForbiddenMessage;
use quartet_link::mqtt::Findings;
use quartet_packet::{
    DecodeError, Decoder, DecoderRole, MAX_LEVELS, Packet, PacketProblem, PacketType, PubAck, PubRec,
    PublishHead, ReasonCode, Utf8String, Version, encode,
};
use tokio::io::{AsyncReadExt, AsyncWriteExt, ReadHalf, WriteHalf};
use tokio_util::either::Either;

use crate::error::{Failure, MqttError, explained};
use crate::output_room::{OUTPUT_ROOM, SMALL, TakenRoom};
use crate::socket::Socket;

const READ_SIZE: usize = 16 << 10;

/// A topic with too many levels keeps this many for its dead letter. Its further slashes become underscores.
const CUT_LEVELS: usize = MAX_LEVELS / 2;

/// A packet above `limits.maximum_packet_size` is still read, for its dead letter: up to twice that limit, and at least this many bytes.
/// The whole packet is in memory meanwhile.
const LARGEST_KEPT: usize = 16 << 20;

pub(super) type Stream = Either<Socket, Box<WebSocket<Socket>>>;

pub(super) fn split(
    stream: Stream,
    version: Version,
    maximum_packet_size: u32,
) -> (PacketReader, PacketWriter) {
    let ((read, write), mut decoder) = (tokio::io::split(stream), Decoder::new(DecoderRole::Client));
    decoder.set_version(version);
    decoder.set_maximum_packet_size(LARGEST_KEPT.max(2 * maximum_packet_size as usize));
    let reader = PacketReader {
        socket: read,
        input: BytesMut::new(),
        decoder,
        skipped: 0,
        findings: Findings::default(),
    };
    (reader, PacketWriter { socket: write, output: BytesMut::new(), version, is_due: false, room: None })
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
    skipped: usize,
    /// What is odd about the next PUBLISH that `decode` returns. The caller takes it.
    pub(super) findings: Findings,
}

impl PacketReader {
    /// Reads more bytes from the socket, and returns their number. Cancelling the call loses nothing.
    pub(super) async fn read(&mut self) -> Result<usize, Failure> {
        self.input.reserve(READ_SIZE);
        match (&mut self.socket).take(READ_SIZE as u64).read_buf(&mut self.input).await {
            Ok(0) => Err(MqttError::Closed.into()),
            Ok(bytes) => Ok(bytes),
            Err(error) => Err(explained(&error)),
        }
    }

    /// Whether the packet that has begun to arrive is a PUBLISH with RETAIN.
    pub(super) fn has_part_of_retained(&self) -> bool {
        PublishHead::of(&self.input).is_some_and(|head| head.is_retained())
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
        self.shorten_deep_topic()?;
        let before = self.decoder.clone();
        match self.decoder.decode(&mut self.input) {
            Err(DecodeError {
                problem: PacketProblem::TooLarge { size, .. },
                packet_type: Some(PacketType::Publish),
                ..
            }) => {
                self.decoder = before;
                self.skip(size)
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

    /// Rewrites the topic of the next PUBLISH if it has too many levels, since the decoder would refuse the packet, and consume it.
    fn shorten_deep_topic(&mut self) -> Result<(), Failure> {
        let Some(head) = PublishHead::of(&self.input).filter(PublishHead::has_too_many_levels) else {
            return Ok(());
        };
        let whole = str::from_utf8(head.topic).ok().and_then(|text| Utf8String::try_from(text).ok());
        self.findings.whole_topic = Some(whole.ok_or(MqttError::MalformedPublish)?);
        let place = head.topic_start..head.topic_start + head.topic.len();
        for slash in self.input[place].iter_mut().filter(|byte| **byte == b'/').skip(CUT_LEVELS) {
            *slash = b'_';
        }
        Ok(())
    }

    /// Returns the next PUBLISH without its content, and drops its `size` bytes.
    fn skip(&mut self, size: usize) -> Result<Option<Packet>, Failure> {
        let Some(head) = PublishHead::of(&self.input) else { return Ok(None) };
        let publish = head.to_publish().ok_or(MqttError::MalformedPublish)?;
        self.skipped = size;
        self.findings.unread_bytes = Some(size);
        self.findings.fault = Some(ForbiddenMessage::TooLarge);
        Ok(Some(Packet::Publish(publish)))
    }
}

pub(super) struct PacketWriter {
    socket: WriteHalf<Stream>,
    pub(super) output: BytesMut,
    version: Version,
    /// Whether unwritten bytes remain in `output` or in the TLS layer.
    pub(super) is_due: bool,
    /// The room of `output`, while that is large.
    room: Option<TakenRoom<'static>>,
}

impl PacketWriter {
    pub(super) fn put(&mut self, packet: &Packet) -> Result<(), Failure> {
        self.is_due = true;
        encode(packet, self.version, &mut self.output).map_err(|error| explained(&error))?;
        if self.output.len() > SMALL {
            self.room = Some(OUTPUT_ROOM.take_anyway(self.output.len()));
        }
        Ok(())
    }

    /// Writes some of the buffered output to the socket. Cancelling the call loses nothing.
    pub(super) async fn write(&mut self) -> Result<(), Failure> {
        self.socket.write_buf(&mut self.output).await.map_err(|error| explained(&error))?;
        if self.output.is_empty() {
            // The buffer would otherwise keep the size of the largest packet.
            if self.room.take().is_some() {
                self.output = BytesMut::new();
            }
            self.socket.flush().await.map_err(|error| explained(&error))?;
            self.is_due = false;
        }
        Ok(())
    }
}
