//! Writes pending output to the client's socket, and disconnects a client that stops receiving it (`stall.rs`).

use std::sync::atomic::Ordering;

use bytes::Bytes;
use quartet_connection::{DisconnectReason, Input, StopReason};
use tokio::time::Instant;

use super::large_packets::{LARGE_PAYLOAD, LargePackets};
use super::stall::Stall;
use super::{LAST_WRITE_TIMEOUT, LINGER, Task};
use quartet_edge::limits::payloads::Purpose;
use quartet_edge::transport::Transport;
use quartet_edge::write_buffer::{WriteBuffer, WriteOutcome};

/// The bytes that go to the client, and its progress in taking them.
#[derive(Default)]
pub(super) struct Outgoing {
    pub(super) buffer: WriteBuffer,
    /// The bytes that the transport has taken so far.
    written: u64,
    pub(super) large_packets: Option<Box<LargePackets>>,
    /// Tracks the client's progress while its socket cannot accept all pending output; otherwise `None`.
    pub(super) stall: Option<Box<Stall>>,
}

impl Outgoing {
    pub(super) fn push(&mut self, bytes: Bytes) {
        if bytes.len() >= LARGE_PAYLOAD {
            let start = self.written + self.buffer.unwritten() as u64;
            let packets =
                self.large_packets.get_or_insert_with(|| Box::new(LargePackets::new(Instant::now())));
            packets.push(start..start + bytes.len() as u64);
        }
        self.buffer.push(bytes);
    }
}

impl Task {
    pub(super) fn write(&mut self, transport: &mut impl Transport) {
        if self.outgoing.buffer.is_closed() || !transport.has_due(&self.outgoing.buffer) {
            return;
        }
        match transport.write(&mut self.outgoing.buffer) {
            Ok(WriteOutcome::All(count)) => {
                self.outgoing.stall = None;
                self.count_written(count);
            }
            Ok(WriteOutcome::Some(count)) => {
                match &mut self.outgoing.stall {
                    Some(stall) if count > 0 => stall.progress(Instant::now()),
                    Some(_) => {}
                    None => self.outgoing.stall = Some(Box::new(Stall::new(Instant::now()))),
                }
                self.count_written(count);
            }
            Err(error) => {
                tracing::trace!("write: {error}");
                // Stop only the writing. The socket is still read to its end, because it may hold unread data from the client.
                self.outgoing.buffer.close();
                self.outgoing.stall = Some(Box::new(Stall::new(Instant::now())));
            }
        }
        if let Some(stall) = self
            .outgoing
            .stall
            .as_mut()
            .filter(|stall| stall.charge.is_none() && self.outgoing.buffer.is_backed_up())
        {
            stall.charge = Some(
                self.context.memory.payloads.charge(Purpose::Reader, self.outgoing.buffer.small_bytes()),
            );
        }
        self.mailbox.blocked.store(self.outgoing.stall.is_some(), Ordering::Relaxed);
    }

    fn count_written(&mut self, count: usize) {
        self.outgoing.written += count as u64;
        self.context.metrics.bytes_written.inc_by(u64::try_from(count).unwrap_or(u64::MAX));
    }

    /// When the next timer is due.
    pub(super) fn deadline(&self) -> Option<Instant> {
        let look = self.outgoing.stall.as_ref().map(|stall| stall.next_look(self.reloadable.write_timeout));
        let large = self.outgoing.large_packets.as_ref().and_then(|packets| packets.next_look());
        [self.alarm, look, large, self.taken.ends_at, self.taken.holds_until].into_iter().flatten().min()
    }

    pub(super) fn wake(&mut self, transport: &impl Transport, drained: bool) {
        let (now, timeout) = (Instant::now(), self.reloadable.write_timeout);
        if self.taken.ends_at.take_if(|at| now >= *at).is_some() {
            return self.skip_to_end();
        }
        self.end_long_hold(now);
        if let Some(stall) = &mut self.outgoing.stall
            && now >= stall.next_look(timeout)
            && stall.look(now, transport.delivered_bytes(), timeout)
        {
            self.outgoing.buffer.clear();
            return self.input(Input::Stop(StopReason::SlowPeer));
        }
        if let Some(packets) = &mut self.outgoing.large_packets {
            packets.look(now, transport.delivered_bytes());
            let excuse = || packets.excuse().map(|at| self.context.instant(at));
            self.connection.excuse_silence(self.context.instant(now), excuse);
            self.outgoing.large_packets.take_if(|packets| packets.is_done());
        }
        if self.connection.leaves_publish_unread() && transport.has_heard_close() {
            self.connection.skip_unread_publishes();
        }
        if self.alarm.is_some_and(|alarm| now >= alarm) {
            self.alarm = None;
            self.input_at(now, Input::Timer { drained });
        }
    }

    /// Sends the last bytes and FIN, then discards what the client still sends until it closes too. Each step is bounded.
    pub(super) async fn send_last_bytes(&mut self, mut transport: impl Transport) {
        transport.close(self.connection.disconnect_reason());
        let all_out = async {
            while transport.has_due(&self.outgoing.buffer) {
                match transport.write(&mut self.outgoing.buffer) {
                    Ok(WriteOutcome::All(_)) => return true,
                    Ok(WriteOutcome::Some(_)) => transport.writable().await,
                    Err(_) => return false,
                }
            }
            true
        };
        if !tokio::time::timeout(LAST_WRITE_TIMEOUT, all_out).await.unwrap_or(false) {
            return;
        }
        let said = match self.connection.disconnect_reason() {
            // The client has closed or is about to: closing at once loses nothing.
            Some(DisconnectReason::PeerClosed | DisconnectReason::Disconnected(_)) | None => false,
            Some(
                DisconnectReason::Broken(_)
                | DisconnectReason::Closed(_)
                | DisconnectReason::Refused(_)
                | DisconnectReason::Stopped(_),
            ) => true,
        };
        tokio::time::timeout(LINGER, transport.linger(said)).await.ok();
    }
}
