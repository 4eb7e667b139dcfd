//! Encodes and decodes a batch, the payload of one Raft log entry: the leader's timestamp, followed by segments of commands. `BatchWriter`
//! builds one, and `BatchReader` reads it back.
//!
//! ```text
//!   batch     = version(1) time segment*
//!   segment   = 1 node boot first count length command*     numbered: count commands of one boot, from number `first`
//!             | 2 length command                            one command of the cluster
//!   command   = length bytes                                (numbered ones)
//! ```
//!
//! The proposing node encodes each command once, and the leader, the log and the network pass the bytes on without decoding them. Each
//! command has a length prefix, so `apply` can skip duplicates without decoding them. `Broker::admit` decides which commands are applied.

use bytes::{BufMut, Bytes, BytesMut};
use quartet_broker::{Boot, ClusterCommand, CommandNumber, ConnectionCommand, NodeId, Origin, Timestamp};

use crate::command::{
    decode_cluster_command, encode_cluster_command, encode_connection_command, is_of_handshake,
};
use crate::reader::{Malformed, Reader};
use crate::writer::Writer;

/// The format version of batches and of the commands in them. A node that reads a newer version stops, because it must not skip commands.
const VERSION: u8 = 1;

const NUMBERED: u8 = 1;
const CLUSTER: u8 = 2;

/// A run of consecutively numbered commands, all proposed by one boot (one run of a node's process).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NumberedCommands {
    /// The node that proposed and numbered the commands, and its boot (the run of its process).
    pub origin: Origin,
    /// The number of the first command.
    pub first: CommandNumber,
    /// The number of commands; at least one.
    pub count: u32,
    /// The commands, each with its length before it.
    pub commands: Bytes,
}

impl NumberedCommands {
    /// Returns an upper bound on the segment's encoded size in a batch, in bytes.
    #[must_use]
    pub fn max_encoded_len(&self) -> usize {
        SEGMENT_HEAD + self.commands.len()
    }

    /// Iterates over the commands, yielding the sequence number and the encoded bytes of each.
    #[must_use]
    pub fn iter(&self) -> EncodedCommands {
        EncodedCommands {
            next: self.first.0,
            left: self.count,
            rest: Reader::new("segment", self.commands.clone()),
        }
    }

    /// Returns the segment without the commands before `number`; empty if none are left, or if it does not decode.
    #[must_use]
    pub fn starting_at(&self, number: CommandNumber) -> Self {
        let mut commands = self.iter();
        while commands.next < number.0 && commands.left > 0 {
            if commands.next().is_some_and(|command| command.is_err()) {
                break;
            }
        }
        Self {
            origin: self.origin,
            first: CommandNumber(commands.next),
            count: commands.left,
            commands: commands.rest.into_rest(),
        }
    }

    /// Splits off and returns the leading commands, for as long as `fits` accepts each one. `None` if it rejects the first.
    pub fn take_while_fits(&mut self, mut fits: impl FnMut(&[u8]) -> bool) -> Option<Self> {
        let mut commands = self.iter();
        let mut count = 0;
        let mut length = 0;
        while let Some(command) = commands.next() {
            match command {
                Ok((_, command)) if fits(&command) => count += 1,
                Ok(_) => break,
                // A decoding error cannot occur after `validate`. If it does, take all remaining commands so that they are not stuck here
                // for ever. Applying them reports the error.
                Err(_) => {
                    count = self.count;
                    commands.rest = Reader::new("segment", Bytes::new());
                }
            }
            length = self.commands.len() - commands.rest.len();
        }
        if count == 0 {
            return None;
        }
        let taken = Self { count, commands: self.commands.split_to(length), ..self.clone() };
        self.first = CommandNumber(self.first.0 + u64::from(count));
        self.count -= count;
        Some(taken)
    }

    /// Checks that the length prefixes of the commands add up to the segment's size. A node must check each segment from a peer before it
    /// enters the log.
    ///
    /// # Errors
    /// [`Malformed`] if the command numbers, the count or the lengths are invalid.
    pub fn validate(&self) -> Result<(), Malformed> {
        let malformed = |why| Malformed { what: "segment", why };
        if self.count == 0 || self.first.0 == 0 {
            return Err(malformed("numbers and counts begin at 1"));
        }
        if self.first.0.checked_add(u64::from(self.count)).is_none() {
            return Err(malformed("its numbers are beyond the greatest"));
        }
        let mut commands = self.iter();
        for command in commands.by_ref() {
            command?;
        }
        commands.rest.end()
    }
}

/// The typical encoded size of a command without its MQTT message, in bytes. It serves as a size hint for the encoder.
const USUAL_FIELDS: usize = 24;

/// The maximum size of a segment's header, in bytes: one byte for its kind, and five varints of up to ten bytes.
pub const SEGMENT_HEAD: usize = 1 + 5 * 10;

/// The maximum size of a batch's header, in bytes: the version byte and the timestamp as a varint.
const BATCH_HEAD: usize = 1 + 10;

/// Iterates over the encoded commands of a [`NumberedCommands`] segment.
#[derive(Debug)]
pub struct EncodedCommands {
    next: u64,
    left: u32,
    rest: Reader,
}

impl Iterator for EncodedCommands {
    type Item = Result<(CommandNumber, Bytes), Malformed>;

    fn next(&mut self) -> Option<Self::Item> {
        self.left = self.left.checked_sub(1)?;
        let number = CommandNumber(self.next);
        self.next = self.next.saturating_add(1);
        match self.rest.bytes() {
            Ok(bytes) => Some(Ok((number, bytes))),
            Err(malformed) => {
                self.left = 0;
                Some(Err(malformed))
            }
        }
    }
}

/// One part of a batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Segment {
    /// Consecutively numbered commands from one node.
    Numbered(NumberedCommands),
    /// A single cluster-level command, which has no sequence number.
    Cluster(ClusterCommand),
}

/// Appends one command with its length before it, as in [`NumberedCommands::commands`]; returns the number of bytes.
pub fn append_length_prefixed_command(command: &ConnectionCommand, out: &mut BytesMut) -> usize {
    let payload =
        if let ConnectionCommand::Publish(publish) = command { publish.message.size() as usize } else { 0 };
    let before = out.len();
    Writer::new(out).with_length(payload + USUAL_FIELDS, |out| encode_connection_command(command, out));
    out.len() - before
}

/// Builds one batch.
#[derive(Debug)]
pub struct BatchWriter {
    out: BytesMut,
    commands: u32,
}

impl BatchWriter {
    /// An empty batch with the time stamp `time` and memory for `capacity` bytes.
    #[must_use]
    pub fn new(time: Timestamp, capacity: usize) -> Self {
        let mut out = BytesMut::with_capacity(capacity + BATCH_HEAD);
        out.put_u8(VERSION);
        Writer::new(&mut out).u64(time.0);
        Self { out, commands: 0 }
    }

    /// Adds a segment.
    pub fn add_numbered(&mut self, segment: &NumberedCommands) {
        let NumberedCommands { origin, first, count, commands } = segment;
        self.commands = self.commands.saturating_add(*count);
        let mut out = Writer::new(&mut self.out);
        out.u8(NUMBERED);
        out.u64(origin.node.0);
        out.u64(origin.boot.0);
        out.u64(first.0);
        out.u32(*count);
        out.bytes(commands);
    }

    /// Encodes a cluster-level command and appends it to the batch.
    pub fn add_cluster_command(&mut self, command: &ClusterCommand) {
        let mut encoded = BytesMut::new();
        encode_cluster_command(command, &mut encoded);
        self.add_encoded_cluster_command(&encoded);
    }

    /// Appends a cluster-level command that is already encoded.
    pub fn add_encoded_cluster_command(&mut self, command: &[u8]) {
        self.commands = self.commands.saturating_add(1);
        let mut out = Writer::new(&mut self.out);
        out.u8(CLUSTER);
        out.bytes(command);
    }

    /// The number of commands in the batch.
    #[must_use]
    pub fn command_count(&self) -> u32 {
        self.commands
    }

    /// Returns the encoded batch.
    #[must_use]
    pub fn finish(self) -> Bytes {
        self.out.freeze()
    }
}

/// Reads a batch segment by segment.
#[derive(Debug)]
pub struct BatchReader {
    time: Timestamp,
    rest: Reader,
}

impl BatchReader {
    /// Creates a reader and parses the batch's header: the format version and the timestamp.
    ///
    /// # Errors
    /// [`Malformed`] if the header is damaged or has an unknown format version. The caller must then stop applying the log.
    pub fn new(bytes: Bytes) -> Result<Self, Malformed> {
        let mut rest = Reader::new("batch", bytes);
        if rest.u8()? != VERSION {
            return Err(rest.malformed("unknown format version; run a newer release"));
        }
        let time = Timestamp(rest.u64()?);
        Ok(Self { time, rest })
    }

    /// The leader's time stamp.
    #[must_use]
    pub fn time(&self) -> Timestamp {
        self.time
    }

    /// The number of commands in the remaining segments.
    #[must_use]
    pub fn count_commands(self) -> u64 {
        let count = |segment| match segment {
            Segment::Numbered(numbered) => u64::from(numbered.count),
            Segment::Cluster(_) => 1,
        };
        self.flatten().map(count).sum()
    }

    /// Whether the rest of the batch holds only commands for PUBLISH packets and for their acknowledgements.
    #[must_use]
    pub fn has_only_publishes_and_acks(self) -> bool {
        for segment in self {
            let Ok(Segment::Numbered(numbered)) = segment else { return false };
            if !numbered.iter().flatten().all(|(_, command)| is_of_handshake(&command)) {
                return false;
            }
        }
        true
    }

    fn read_segment(&mut self) -> Result<Segment, Malformed> {
        let rest = &mut self.rest;
        match rest.u8()? {
            NUMBERED => {
                let origin = Origin { node: NodeId(rest.u64()?), boot: Boot(rest.u64()?) };
                let first = CommandNumber(rest.u64()?);
                let count = rest.u32()?;
                let commands = rest.bytes()?;
                Ok(Segment::Numbered(NumberedCommands { origin, first, count, commands }))
            }
            CLUSTER => decode_cluster_command(rest.bytes()?).map(Segment::Cluster),
            _ => Err(rest.malformed("no such segment")),
        }
    }
}

impl Iterator for BatchReader {
    type Item = Result<Segment, Malformed>;

    /// The next segment. An error ends the iteration.
    fn next(&mut self) -> Option<Self::Item> {
        if self.rest.is_empty() {
            return None;
        }
        let segment = self.read_segment();
        if segment.is_err() {
            self.rest = Reader::new("batch", Bytes::new());
        }
        Some(segment)
    }
}

#[cfg(test)]
mod tests;
