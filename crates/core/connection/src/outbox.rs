//! Packets to be written: small ones are collected in one buffer, large payloads are shared and never copied.

use alloc::vec::Vec;

use bytes::{Bytes, BytesMut};
use quartet_packet::{EncodeError, Packet, PublishHeader, Version, encode_publish, encode_within};

use crate::Output;

/// Payloads of at least this many bytes are written by reference instead of being copied. For smaller ones a copy is cheaper than another
/// slice in the vectored write, and does not keep the whole message in memory for a slow client.
const SHARED_FROM: usize = 1024;

/// Encoded packets that are not output yet.
#[derive(Debug, Default)]
pub(crate) struct Outbox {
    bytes: BytesMut,
}

impl Outbox {
    /// Adds a packet. Reason String and User Properties are left out if it does not fit otherwise [MQTT-3.4.2-2].
    pub(crate) fn packet(
        &mut self,
        packet: &Packet,
        version: Version,
        limit: usize,
    ) -> Result<(), EncodeError> {
        encode_within(packet, version, limit, &mut self.bytes)
    }

    /// Encodes a PUBLISH. A small payload is copied into the buffer, and a large one is output separately without a copy.
    pub(crate) fn publish(
        &mut self,
        header: &PublishHeader<'_>,
        payload: &Bytes,
        version: Version,
        outputs: &mut Vec<Output>,
    ) -> Result<(), EncodeError> {
        encode_publish(header, version, payload.len(), &mut self.bytes)?;
        if payload.len() < SHARED_FROM {
            self.bytes.extend_from_slice(payload);
        } else {
            self.flush(outputs);
            outputs.push(Output::Write(payload.clone()));
        }
        Ok(())
    }

    /// The number of collected bytes.
    pub(crate) fn len(&self) -> usize {
        self.bytes.len()
    }

    /// Outputs the collected bytes.
    pub(crate) fn flush(&mut self, outputs: &mut Vec<Output>) {
        if !self.bytes.is_empty() {
            // Hand over the whole allocation, so that an idle connection holds no write buffer.
            outputs.push(Output::Write(core::mem::take(&mut self.bytes).freeze()));
        }
    }
}
