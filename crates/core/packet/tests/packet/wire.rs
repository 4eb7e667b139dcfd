//! Test helpers that build raw packet bytes without the encoder, and decode them.

use bytes::BytesMut;
use quartet_packet::{DecodeError, Decoder, DecoderRole, MAX_PACKET_SIZE, Packet, Version};

/// Builds a packet from its first byte, the Remaining Length in its shortest form, and `body`.
pub(crate) fn frame(first: u8, body: &[u8]) -> Vec<u8> {
    let mut bytes = vec![first];
    bytes.extend(variable_byte_integer(body.len()));
    bytes.extend_from_slice(body);
    bytes
}

pub(crate) fn variable_byte_integer(mut value: usize) -> Vec<u8> {
    let mut bytes = Vec::new();
    loop {
        let low = u8::try_from(value & 0x7F).unwrap();
        value >>= 7;
        if value == 0 {
            bytes.push(low);
            return bytes;
        }
        bytes.push(low | 0x80);
    }
}

/// Encodes MQTT Binary Data: a two-byte length, followed by the bytes.
pub(crate) fn binary(bytes: &[u8]) -> Vec<u8> {
    let mut out = u16::try_from(bytes.len()).unwrap().to_be_bytes().to_vec();
    out.extend_from_slice(bytes);
    out
}

/// Concatenates byte slices.
pub(crate) fn join(parts: &[&[u8]]) -> Vec<u8> {
    parts.concat()
}

/// A property block: its length and its bytes.
pub(crate) fn block(properties: &[u8]) -> Vec<u8> {
    join(&[&variable_byte_integer(properties.len()), properties])
}

/// A complete CONNECT of level 4 or 5 with these flags, these properties (5.0 only) and this payload.
pub(crate) fn connect(level: u8, flags: u8, properties: &[u8], payload: &[u8]) -> Vec<u8> {
    let properties = if level == 5 { block(properties) } else { Vec::new() };
    frame(0x10, &join(&[&binary(b"MQTT"), &[level, flags, 0, 60], &properties, payload]))
}

/// A decoder that has read CONNECT and has no size limit.
pub(crate) fn decoder(role: DecoderRole, version: Version) -> Decoder {
    let mut decoder = Decoder::new(role);
    decoder.set_version(version);
    decoder.set_maximum_packet_size(MAX_PACKET_SIZE);
    decoder
}

/// Returns a fresh server decoder if `bytes` begin with a CONNECT, and otherwise a decoder that is already past CONNECT.
pub(crate) fn decoder_for(bytes: &[u8], role: DecoderRole, version: Version) -> Decoder {
    if role == DecoderRole::Server && bytes.first().is_some_and(|first| first >> 4 == 1) {
        Decoder::new(DecoderRole::Server)
    } else {
        decoder(role, version)
    }
}

/// Decodes the bytes as a server; `None` means that the packet is not complete.
pub(crate) fn server_reads(version: Version, bytes: &[u8]) -> Result<Option<Packet>, DecodeError> {
    decoder_for(bytes, DecoderRole::Server, version).decode(&mut BytesMut::from(bytes))
}

/// Decodes the bytes as a client.
pub(crate) fn client_reads(version: Version, bytes: &[u8]) -> Result<Option<Packet>, DecodeError> {
    decoder_for(bytes, DecoderRole::Client, version).decode(&mut BytesMut::from(bytes))
}
