//! Reads a client's socket, and passes the bytes to its `Connection`.
//!
//! The bytes may become commands for the Raft log, and a node has limited room for those. So each read first takes a *permit*, which
//! reserves that room. While no permit is free, the socket is not read, and TCP slows the client down.
//!
//! `receive` is the usual way in. Between CONNECT and CONNACK, bytes are only buffered, to notice a close and to keep what the client sent
//! before it. `read_to_end_for_takeover` reads the socket to its end when a new connection of the same client takes over.

use bytes::BytesMut;
use futures::FutureExt;
use futures::future::BoxFuture;
use quartet_broker::LogIndex;
use quartet_connection::{Connection, Input, MAX_PIPELINED, Reading};
use quartet_replica::{ProposalPermit, Replica};
use tokio::time::Instant;

use super::Task;
use super::uploading::Uploading;
use crate::mailbox::FIRST_CAPACITY;
use quartet_edge::transport::{ReadOutcome, Transport};

/// Size in bytes of the first socket read, and of reads from clients that send little. An idle connection keeps no buffer.
pub(super) const SMALLEST_READ: usize = 4 << 10;

/// Maximum size in bytes of one socket read. The read size doubles up to this limit while a busy client fills each read.
pub(super) const LARGEST_READ: usize = 32 << 10;

/// Maximum size in bytes of a WebSocket control frame, such as a ping, with its header (RFC 6455 section 5.5). A larger read is taken as
/// part of a message.
const LARGEST_CONTROL_FRAME: usize = 131;

/// About the bytes of a full TCP segment. A client that has sent more at once does not write its packets one by one.
const SEGMENT: usize = 1400;

/// Maximum socket reads in one loop. That many fill the read-ahead buffer, unless the WebSocket frames carry no MQTT data.
const MAX_READS_AT_ONCE: usize = 64;

/// A client's socket is not read while more than this many bytes of its commands wait in the fair queue, which paces publishes with many
/// receivers. Otherwise the client could use up the proposal capacity that all clients share.
const MAX_WAITING_BYTES: usize = 256 << 10;

/// The higher limit that replaces `MAX_WAITING_BYTES` while a new connection of the client waits for this one to drain. That wait lasts
/// only while this connection has commands in the fair queue, so one scheduling round must not take them all.
const MAX_WAITING_BYTES_IN_TAKEOVER: usize = 4 << 20;

/// How long to wait for data that TCP flow control has held back: one round trip to a distant client.
const REFILL_WAIT: std::time::Duration = std::time::Duration::from_millis(200);

/// Whether a read relies on the async runtime's cached readiness, or asks the operating system directly.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ReadSource {
    /// Use the runtime's cached socket readiness, which may be slightly out of date.
    Runtime,
    /// Ask the operating system, regardless of the runtime's cached readiness.
    System,
}

/// The bytes that come from the client.
pub(super) struct Incoming {
    /// Bytes that were read and not processed yet.
    pub(super) buffer: BytesMut,
    /// The size of the next read in bytes.
    read_size: usize,
    /// The largest packet that the client may send, in bytes.
    pub(super) largest_packet: u32,
    /// The memory reservation for a large incoming packet, if one is being read.
    pub(super) uploading: Uploading,
    /// The permit that the next read waits for.
    pub(super) permit: Option<BoxFuture<'static, ProposalPermit>>,
}

impl Incoming {
    pub(super) fn new(largest_packet: u32) -> Self {
        Self {
            buffer: BytesMut::new(),
            read_size: SMALLEST_READ,
            largest_packet,
            uploading: Uploading::default(),
            permit: None,
        }
    }

    /// Adapts the size of the next read to one that has brought `count` bytes.
    fn adapt_read_size(&mut self, count: usize) {
        if count == self.read_size {
            self.read_size = (self.read_size * 2).min(LARGEST_READ);
        } else if count < self.read_size / 4 {
            self.read_size = (self.read_size / 2).max(SMALLEST_READ);
        }
    }
}

impl Task {
    /// Whether the task should wait for bytes in the socket.
    pub(super) fn should_wait_for_readable(&self) -> bool {
        match self.connection.reading() {
            Reading::Open => self.incoming.permit.is_none() && !self.incoming.uploading.waits(),
            Reading::Ahead => {
                self.incoming.buffer.len() < MAX_PIPELINED
                    && !self.connection.has_client_left_before_connack()
            }
            Reading::Buffered | Reading::Paused | Reading::Closed => false,
        }
    }

    /// Takes in the next bytes, from the socket or from the buffer. If no permit is free for that, the task waits for one.
    pub(super) fn receive(&mut self, transport: &mut impl Transport) {
        if self.connection.reading() == Reading::Ahead {
            return self.buffer_until_connack(transport);
        }
        match self.try_take_permit() {
            Ok(permit) => self.receive_with_permit(transport, permit),
            Err(waiting) => self.incoming.permit = Some(waiting),
        }
    }

    /// Like [`receive`](Self::receive), with a permit at hand.
    pub(super) fn receive_with_permit(&mut self, transport: &mut impl Transport, permit: ProposalPermit) {
        match self.connection.reading() {
            Reading::Buffered => self.handle_buffered_unless_client_gone(transport, permit),
            Reading::Open => _ = self.read_once_and_handle(transport, permit, ReadSource::Runtime),
            Reading::Ahead | Reading::Paused | Reading::Closed => {}
        }
    }

    /// Takes a permit for the Raft proposals that the next input bytes may cause. If none is available now, `Err` holds a future that waits
    /// for it.
    fn try_take_permit(&self) -> Result<ProposalPermit, BoxFuture<'static, ProposalPermit>> {
        let bytes = match self.connection.reading() {
            Reading::Buffered => {
                Connection::permit_size(self.incoming.buffer.len()) + self.connection.bytes_of_turn()
            }
            Reading::Open | Reading::Ahead | Reading::Paused | Reading::Closed => {
                Connection::permit_size(self.incoming.buffer.len() + self.incoming.read_size)
            }
        };
        let replica = self.context.replica.clone();
        let serial = self.id.serial;
        let is_connected = self.connection.is_connected();
        let max_waiting =
            if self.connection.is_awaited() { MAX_WAITING_BYTES_IN_TAKEOVER } else { MAX_WAITING_BYTES };
        let acquire = async move |replica: &Replica| {
            if is_connected {
                replica.wait_for_turns(serial, max_waiting).await;
            } else {
                // Handling a CONNECT reads the replicated state, so wait while its lock is heavily contended.
                replica.wait_while_crowded().await;
            }
            replica.permit(bytes).await
        };
        if let Some(permit) = acquire(&replica).now_or_never() {
            return Ok(permit);
        }
        self.context.metrics.room_waits.inc();
        Err(Box::pin(async move { acquire(&replica).await }))
    }

    /// Reads once and handles the bytes. Returns whether anything arrived, including the close.
    fn read_once_and_handle(
        &mut self,
        transport: &mut impl Transport,
        mut permit: ProposalPermit,
        source: ReadSource,
    ) -> bool {
        // Get the applied index before reading: a CONNECT that a newer one superseded while it sat unread in the socket must carry an old
        // index (invariant 8).
        let applied = self.context.replica.applied();
        let buffered_before = self.incoming.buffer.len();
        // What follows a waiting message may have to stay in the buffer, which no account covers.
        let is_held = self.connection.held().is_some() && !self.incoming.uploading.is_large();
        let most = if is_held { SMALLEST_READ } else { self.incoming.read_size };
        match self.read_into_buffer(transport, most, source) {
            ReadOutcome::Nothing => return false,
            ReadOutcome::Closed => self.input(Input::PeerClosed),
            // No MQTT data yet. WebSocket pings may come from a proxy, so they do not show that the client is alive.
            ReadOutcome::Bytes(count) if self.incoming.buffer.len() == buffered_before => {
                if count > LARGEST_CONTROL_FRAME {
                    self.input(Input::Arriving { bytes: count });
                }
            }
            // The client closed the socket right after sending CONNECT, and may be connected to another node by now.
            ReadOutcome::Bytes(_)
                if !self.connection.is_connected() && self.read_ahead_to_detect_close(transport) =>
            {
                self.connection.note_client_left();
                self.feed_buffer_to_connection(applied, &mut permit);
            }
            ReadOutcome::Bytes(count) => {
                self.log_unexpected_tls();
                self.feed_buffer_to_connection(applied, &mut permit);
                // With Nagle's algorithm, the client would hold the rest of its window back until this part is committed and answered.
                if count < SEGMENT && self.timing.is_refilling_window() {
                    transport.acknowledge_input();
                }
            }
        }
        true
    }

    /// Reads and proposes everything in the socket, then notifies the client's new connection, which waits to take over. Returns a future
    /// to wait on if the next read must wait for a permit.
    pub(super) fn read_to_end_for_takeover(
        &mut self,
        transport: &mut impl Transport,
    ) -> Option<BoxFuture<'static, ProposalPermit>> {
        for _ in 0..MAX_READS_AT_ONCE {
            if self.connection.disconnect_reason().is_some() || !self.is_open_for_reading() {
                return None;
            }
            let permit = match self.try_take_permit() {
                Ok(permit) => permit,
                Err(waiting) => return Some(waiting),
            };
            if !self.read_once_and_handle(transport, permit, ReadSource::System) {
                if self.mailbox.finish.may_have_more() && self.context.replica.is_finishing(self.id.serial) {
                    let replica = self.context.replica.clone();
                    let bytes = Connection::permit_size(self.incoming.buffer.len() + self.incoming.read_size);
                    return Some(Box::pin(
                        tokio::time::sleep(REFILL_WAIT).then(async move |()| replica.permit(bytes).await),
                    ));
                }
                // The takeover publishes the will.
                if self.will_topic.is_some() {
                    self.follow_direct_messages();
                }
                self.connection.set_awaited(false);
                self.mailbox.finish.complete();
                return None;
            }
        }
        None
    }

    fn is_open_for_reading(&self) -> bool {
        self.connection.reading() == Reading::Open && !self.incoming.uploading.waits()
    }

    /// Passes already buffered bytes to the connection, with a permit for the resulting proposals.
    fn handle_buffered_unless_client_gone(
        &mut self,
        transport: &mut impl Transport,
        mut permit: ProposalPermit,
    ) {
        // This call may propose the CONNECT of a client that has just authenticated, so first check that the client is still there.
        if !self.connection.is_connected() && self.note_close_and_check_nothing_left(transport) {
            return self.input(Input::PeerClosed);
        }
        let applied = self.context.replica.applied();
        self.feed_buffer_to_connection(applied, &mut permit);
    }

    /// Passes the buffer to the connection, and performs the outputs that result. `applied` is the log index from before the read.
    fn feed_buffer_to_connection(&mut self, applied: LogIndex, permit: &mut ProposalPermit) {
        let now = self.context.instant(Instant::now());
        self.topic_sampler.set_time(now);
        self.connection.set_facts(self.context.facts());
        self.refresh_rate();
        if self.connection.namespace().is_some() {
            self.context.tenant_rates.refresh(&self.context.replica, now);
        }
        let input = Input::Bytes { buffer: &mut self.incoming.buffer, applied };
        self.connection.handle(now, input, &mut self.outputs);
        if let Some(packets) = &mut self.outgoing.large_packets {
            packets.heard();
        }
        if self.connection.take_acknowledged()
            && let Some(stall) = &mut self.outgoing.stall
        {
            stall.progress(Instant::now());
        }
        self.carry_out(Some(permit));
    }

    /// Reads at most `most` bytes into the buffer, and adapts the size of the next read.
    fn read_into_buffer(
        &mut self,
        transport: &mut impl Transport,
        most: usize,
        source: ReadSource,
    ) -> ReadOutcome {
        let arrived = match source {
            ReadSource::Runtime => transport.read(&mut self.incoming.buffer, most),
            ReadSource::System => transport.read_now(&mut self.incoming.buffer, most),
        };
        let ReadOutcome::Bytes(count) = arrived else { return arrived };
        self.count_bytes_read(count);
        self.mailbox.finish.count_read(count, || transport.has_heard_close());
        self.incoming.adapt_read_size(count);
        arrived
    }

    fn count_bytes_read(&self, count: usize) {
        self.context.metrics.bytes_read.inc_by(u64::try_from(count).unwrap_or(u64::MAX));
    }

    /// Frees the buffers of a quiet connection. Lists that have grown are kept, because a busy connection would only have to grow them
    /// again.
    pub(super) fn free_idle_buffers(&mut self) {
        if self.incoming.buffer.is_empty() {
            self.incoming.buffer = BytesMut::new();
        } else if self.connection.leaves_publish_unread() && self.incoming.buffer.len() <= LARGEST_READ {
            self.incoming.buffer = self.incoming.buffer[..].into();
        }
        if self.outputs.capacity() <= FIRST_CAPACITY {
            self.outputs.shrink_to_fit();
        }
        if self.taken.items.capacity() <= FIRST_CAPACITY {
            self.taken.items.shrink_to_fit();
        }
    }

    /// Buffers input that arrives before CONNACK, to notice if the client closes. The data is not processed yet (invariant 8).
    fn buffer_until_connack(&mut self, transport: &mut impl Transport) {
        for _ in 0..MAX_READS_AT_ONCE {
            let left = MAX_PIPELINED.saturating_sub(self.incoming.buffer.len());
            if left == 0 {
                return;
            }
            match self.read_into_buffer(transport, self.incoming.read_size.min(left), ReadSource::Runtime) {
                ReadOutcome::Nothing => return,
                ReadOutcome::Closed if self.incoming.buffer.is_empty() => {
                    return self.input(Input::PeerClosed);
                }
                // Keep the data that the client sent before closing: it is processed after CONNACK.
                ReadOutcome::Closed => return self.connection.note_client_left(),
                ReadOutcome::Bytes(_) => {}
            }
        }
    }

    /// Asks the operating system whether the client has closed, and tells the connection if so. Returns true if the client has closed and
    /// has left no data to handle.
    pub(super) fn note_close_and_check_nothing_left(&mut self, transport: &mut impl Transport) -> bool {
        if self.read_ahead_to_detect_close(transport) {
            self.connection.note_client_left();
        }
        self.connection.has_client_left_before_connack() && self.incoming.buffer.is_empty()
    }

    /// Asks the operating system whether the client has closed the socket. Buffers pending data like
    /// [`buffer_until_connack`](Self::buffer_until_connack), because the close shows only after that data.
    pub(super) fn read_ahead_to_detect_close(&mut self, transport: &mut impl Transport) -> bool {
        // If more data is pending than may be buffered, only the runtime's readiness flag can reveal the close.
        let heard = transport.has_heard_close();
        for _ in 0..MAX_READS_AT_ONCE {
            let left = MAX_PIPELINED.saturating_sub(self.incoming.buffer.len());
            if left == 0 {
                break;
            }
            match transport.read_now(&mut self.incoming.buffer, SMALLEST_READ.min(left)) {
                ReadOutcome::Closed => return true,
                ReadOutcome::Nothing => break,
                ReadOutcome::Bytes(count) => self.count_bytes_read(count),
            }
        }
        heard
    }

    /// Reads the socket's pending data once. Returns `false` if reading is not allowed now, so that unread data may remain.
    pub(super) fn read_and_handle_if_allowed(&mut self, transport: &mut impl Transport) -> bool {
        if self.incoming.permit.is_some() || !self.is_open_for_reading() {
            return false;
        }
        match self.try_take_permit() {
            Ok(permit) => {
                // After a pause of the process, the runtime runs its timers before it hears of the bytes that have come meanwhile.
                self.read_once_and_handle(transport, permit, ReadSource::System);
                true
            }
            Err(_) => false,
        }
    }
}
