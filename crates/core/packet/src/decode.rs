//! Turns bytes into packets.
//!
//! ```text
//!   first byte ──► type, flags, direction, CONNECT first and once
//!   1 to 4 more ──► Remaining Length ──► size limit
//!   so many more ──► the body, read by the packet's own file
//! ```
//! Errors in the first two to five bytes are found before the rest of the packet has come. The decoder keeps no bytes and reserves no
//! memory. After an error it returns the same error again, because the start of the next packet is no longer known.

use bytes::{Buf, Bytes, BytesMut};

use crate::encode::MAX_PACKET_SIZE;
use crate::reader::PacketReader;
use crate::{
    Auth, ConnAck, Connect, DecodeError, Disconnect, Packet, PacketId, PacketProblem, PacketType, PingReq,
    PingResp, PubAck, PubComp, PubRec, PubRel, Publish, SubAck, Subscribe, UnsubAck, Unsubscribe, Version,
};

/// Size limit of a server's decoder until [`Decoder::set_maximum_packet_size`] is called for an accepted client. It bounds the memory that
/// a client can use before it is accepted. 128 KiB has room for one string of maximum length (65 535 bytes, for example a client
/// identifier) beside an ordinary CONNECT.
pub const MAX_CONNECT_SIZE: usize = 128 * 1024;

/// Which side uses the decoder: it reads the packets that are sent *to* this role.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum DecoderRole {
    /// Reads what clients send, CONNECT first.
    Server,
    /// Reads what servers send.
    Client,
}

/// Splits the bytes of one connection into packets.
#[derive(Debug, Clone)]
pub struct Decoder {
    role: DecoderRole,
    /// The connection's MQTT version. A server's decoder learns it from CONNECT; a client's decoder has it from the start.
    version: Option<Version>,
    /// Largest packet in bytes, fixed header included.
    limit: usize,
    failed: Option<DecodeError>,
}

/// The fields of the fixed header.
struct FixedHeader {
    packet_type: PacketType,
    flags: u8,
    /// Length of the header itself in bytes: 2 to 5.
    length: usize,
    /// Length of the body in bytes.
    remaining_length: usize,
}

impl Decoder {
    /// A server's decoder expects CONNECT, of at most [`MAX_CONNECT_SIZE`] bytes. After CONNECT call
    /// [`set_maximum_packet_size`](Self::set_maximum_packet_size) before decoding more. A client's decoder has no limit and expects 5.0
    /// until [`set_version`](Self::set_version).
    pub const fn new(role: DecoderRole) -> Self {
        let (version, limit) = match role {
            DecoderRole::Server => (None, MAX_CONNECT_SIZE),
            DecoderRole::Client => (Some(Version::V5), MAX_PACKET_SIZE),
        };
        Self { role, version, limit, failed: None }
    }

    /// The version of the connection, once known.
    pub const fn version(&self) -> Option<Version> {
        self.version
    }

    /// Sets the version, as if a CONNECT with it had been read.
    pub const fn set_version(&mut self, version: Version) {
        self.version = Some(version);
    }

    /// The size limit in bytes, fixed header included.
    pub const fn maximum_packet_size(&self) -> usize {
        self.limit
    }

    /// Sets the size limit in bytes, fixed header included; [`MAX_PACKET_SIZE`] means no limit.
    pub const fn set_maximum_packet_size(&mut self, limit: usize) {
        self.limit = limit;
    }

    /// Takes the next packet from the front of `buffer`; `None` if it is not complete yet. Call again until `None`, then read more bytes.
    ///
    /// # Errors
    /// The bytes break the standard or a limit. Close the connection, after the CONNACK of [`DecodeError::connack`] or a DISCONNECT if one
    /// may be sent.
    pub fn decode(&mut self, buffer: &mut BytesMut) -> Result<Option<Packet>, DecodeError> {
        if let Some(error) = self.failed {
            return Err(error);
        }
        match self.try_decode(buffer) {
            Ok(packet) => Ok(packet),
            Err((problem, packet_type)) => {
                let error =
                    DecodeError { reason: problem.reason(), problem, packet_type, version: self.version };
                self.failed = Some(error);
                Err(error)
            }
        }
    }

    /// Decodes the PUBLISH at the front of `buffer` without its payload, which need not have come yet, and returns it with the size of that
    /// payload. `None` if its header is incomplete or breaks the standard.
    #[must_use]
    pub fn peek_publish(&self, buffer: &[u8]) -> Option<(Publish, usize)> {
        let (remaining_length, digits) = read_remaining_length(buffer).ok()??;
        let body = buffer.get(1 + digits..)?;
        let body = body.get(..remaining_length).unwrap_or(body);
        let mut reader = PacketReader::new(Bytes::copy_from_slice(body));
        let mut publish =
            Publish::decode(buffer.first()? & 0x0F, self.version?, self.role, &mut reader).ok()?;
        let payload_size = core::mem::take(&mut publish.payload).len() + remaining_length - body.len();
        Some((publish, payload_size))
    }

    // This function and its helpers are inlined, because each return would otherwise copy the packet.
    #[inline(always)]
    fn try_decode(
        &mut self,
        buffer: &mut BytesMut,
    ) -> Result<Option<Packet>, (PacketProblem, Option<PacketType>)> {
        let Some(&first) = buffer.first() else {
            return Ok(None);
        };
        let Some(packet_type) = PacketType::from_u8(first >> 4) else {
            return Err((PacketProblem::ReservedPacketType(first >> 4), None));
        };
        let blame = |problem| (problem, Some(packet_type));
        self.check_first_byte(packet_type, first & 0x0F).map_err(blame)?;
        let Some((remaining_length, digits)) = read_remaining_length(buffer).map_err(blame)? else {
            return Ok(None);
        };
        let header = FixedHeader { packet_type, flags: first & 0x0F, length: 1 + digits, remaining_length };
        let size = header.length + header.remaining_length;
        if size > self.limit {
            return Err(blame(PacketProblem::TooLarge { size, limit: self.limit }));
        }
        if buffer.len() < size {
            return Ok(None);
        }
        buffer.advance(header.length);
        match self.decode_body(&header, buffer) {
            Ok(packet) => Ok(Some(packet)),
            Err(problem) => Err(blame(problem)),
        }
    }

    /// Validates a packet's first byte: its type must be allowed now, and its flags must be valid.
    fn check_first_byte(&self, packet_type: PacketType, flags: u8) -> Result<(), PacketProblem> {
        self.check_turn(packet_type)?;
        if packet_type == PacketType::Publish {
            return publish_flags(flags, self.version);
        }
        match self.version {
            // The valid flags depend on the MQTT version, so those of CONNECT are checked after its protocol level is read.
            None => Ok(()),
            Some(version) => check_flags(packet_type, flags, version),
        }
    }

    /// Checks that the peer may send this packet type, given its role, the MQTT version and whether CONNECT was read.
    fn check_turn(&self, packet_type: PacketType) -> Result<(), PacketProblem> {
        let is_v5 = self.version.is_none_or(Version::is_v5);
        match (packet_type, self.role) {
            (PacketType::Connect, DecoderRole::Server) => match self.version {
                None => Ok(()),
                Some(_) => Err(PacketProblem::SecondConnect),
            },
            (_, DecoderRole::Server) if self.version.is_none() => Err(PacketProblem::FirstNotConnect),
            (PacketType::Auth, _) if !is_v5 => Err(PacketProblem::ReservedPacketType(packet_type.value())),
            (PacketType::Disconnect, DecoderRole::Client) if !is_v5 => Err(PacketProblem::WrongDirection),
            (PacketType::Subscribe | PacketType::Unsubscribe | PacketType::PingReq, DecoderRole::Server)
            | (
                PacketType::ConnAck | PacketType::SubAck | PacketType::UnsubAck | PacketType::PingResp,
                DecoderRole::Client,
            )
            | (
                PacketType::Publish
                | PacketType::PubAck
                | PacketType::PubRec
                | PacketType::PubRel
                | PacketType::PubComp
                | PacketType::Disconnect
                | PacketType::Auth,
                DecoderRole::Server | DecoderRole::Client,
            ) => Ok(()),
            (
                PacketType::ConnAck | PacketType::SubAck | PacketType::UnsubAck | PacketType::PingResp,
                DecoderRole::Server,
            )
            | (
                PacketType::Connect | PacketType::Subscribe | PacketType::Unsubscribe | PacketType::PingReq,
                DecoderRole::Client,
            ) => Err(PacketProblem::WrongDirection),
        }
    }

    #[inline(always)]
    fn decode_body(&mut self, header: &FixedHeader, buffer: &mut BytesMut) -> Result<Packet, PacketProblem> {
        if header.remaining_length == 2
            && let Some(packet) = short_acknowledgement(header.packet_type, buffer)?
        {
            buffer.advance(2);
            return Ok(packet);
        }
        let body = if header.remaining_length == 0 {
            Bytes::new()
        } else {
            buffer.split_to(header.remaining_length).freeze()
        };
        let mut reader = PacketReader::new(body);
        let Some(version) = self.version else {
            // Store the version before decoding the rest of CONNECT, so that an error there is answered in the client's MQTT version.
            let (version, bridge) = Connect::decode_version(&mut reader)?;
            self.version = Some(version);
            check_flags(PacketType::Connect, header.flags, version)?;
            let connect = Connect { bridge, ..Connect::decode(version, &mut reader)? };
            return Ok(Packet::Connect(connect.into()));
        };
        let reader = &mut reader;
        let packet = match header.packet_type {
            PacketType::Publish => {
                let publish = Publish::decode(header.flags, version, self.role, reader)?;
                return Ok(Packet::Publish(publish));
            }
            PacketType::Connect => return Err(PacketProblem::SecondConnect),
            PacketType::ConnAck => Packet::ConnAck(ConnAck::decode(version, reader)?.into()),
            PacketType::PubAck => Packet::PubAck(PubAck::decode(version, reader)?),
            PacketType::PubRec => Packet::PubRec(PubRec::decode(version, reader)?),
            PacketType::PubRel => Packet::PubRel(PubRel::decode(version, reader)?),
            PacketType::PubComp => Packet::PubComp(PubComp::decode(version, reader)?),
            PacketType::Subscribe => Packet::Subscribe(Subscribe::decode(version, reader)?),
            PacketType::SubAck => Packet::SubAck(SubAck::decode(version, reader)?),
            PacketType::Unsubscribe => Packet::Unsubscribe(Unsubscribe::decode(version, reader)?),
            PacketType::UnsubAck => Packet::UnsubAck(UnsubAck::decode(version, reader)?),
            PacketType::PingReq => Packet::PingReq(PingReq),
            PacketType::PingResp => Packet::PingResp(PingResp),
            PacketType::Disconnect => Packet::Disconnect(Disconnect::decode(version, self.role, reader)?),
            PacketType::Auth => Packet::Auth(Auth::decode(reader)?.into()),
        };
        reader.finish()?;
        Ok(packet)
    }
}

/// Checks the fixed header flags of any packet but PUBLISH. MQTT 3.1 uses only DUP and QoS there, and only in packets that have QoS 1 in
/// their header (section 2.1); its other bits may have any value.
fn check_flags(packet_type: PacketType, flags: u8, version: Version) -> Result<(), PacketProblem> {
    let prescribed = packet_type.prescribed_flags();
    let used = match (version, prescribed) {
        (Version::V3_1, 0) => 0,
        (Version::V3_1, _) => 0x06,
        (Version::V3_1_1 | Version::V5, _) => 0x0F,
    };
    if flags & used == prescribed & used { Ok(()) } else { Err(PacketProblem::FixedHeaderFlags(flags)) }
}

/// Size in bytes, fixed header included, of the packet at the start of `buffer`; `None` if its length is not there yet.
#[must_use]
pub fn announced_size(buffer: &[u8]) -> Option<usize> {
    let (remaining_length, digits) = read_remaining_length(buffer).ok()??;
    Some(1 + digits + remaining_length)
}

/// Checks DUP and QoS of a PUBLISH. MQTT 3.1 ignores DUP at QoS 0.
fn publish_flags(flags: u8, version: Option<Version>) -> Result<(), PacketProblem> {
    match (flags & 0x06, flags & 0x08) {
        (0x06, _) => Err(PacketProblem::Qos3("fixed header")),
        (0, 0x08) if version != Some(Version::V3_1) => Err(PacketProblem::DupWithoutQos),
        _ => Ok(()),
    }
}

/// Returns the Remaining Length of the packet in `buffer` and the number of bytes that encode it, or `None` if it is incomplete.
///
/// # Errors
/// It needs more than four bytes, or is not in its shortest form `[MQTT-1.5.5-1]`.
pub fn read_remaining_length(buffer: &[u8]) -> Result<Option<(usize, usize)>, PacketProblem> {
    const FIELD: &str = "remaining length";
    let mut value = 0_usize;
    let mut digits = 0;
    for &byte in buffer.iter().skip(1).take(4) {
        value |= usize::from(byte & 0x7F) << (7 * digits);
        digits += 1;
        if byte & 0x80 == 0 {
            if byte == 0 && digits > 1 {
                return Err(PacketProblem::VariableByteInteger(FIELD));
            }
            return Ok(Some((value, digits)));
        }
    }
    if digits == 4 {
        return Err(PacketProblem::VariableByteInteger(FIELD));
    }
    Ok(None)
}

/// The fast path for a PUBACK, PUBREC, PUBREL or PUBCOMP that has only a packet identifier. This most frequent form is the same in all
/// versions, and is read without splitting the buffer.
fn short_acknowledgement(packet_type: PacketType, body: &[u8]) -> Result<Option<Packet>, PacketProblem> {
    let &[high, low, ..] = body else {
        return Ok(None);
    };
    let packet_id = PacketId::new(u16::from_be_bytes([high, low])).ok_or(PacketProblem::PacketIdZero);
    Ok(Some(match packet_type {
        PacketType::PubAck => Packet::PubAck(PubAck::new(packet_id?)),
        PacketType::PubRec => Packet::PubRec(PubRec::new(packet_id?)),
        PacketType::PubRel => Packet::PubRel(PubRel::new(packet_id?)),
        PacketType::PubComp => Packet::PubComp(PubComp::new(packet_id?)),
        PacketType::Connect
        | PacketType::ConnAck
        | PacketType::Publish
        | PacketType::Subscribe
        | PacketType::SubAck
        | PacketType::Unsubscribe
        | PacketType::UnsubAck
        | PacketType::PingReq
        | PacketType::PingResp
        | PacketType::Disconnect
        | PacketType::Auth => return Ok(None),
    }))
}
