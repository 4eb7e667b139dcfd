//! Reserves memory for a large packet before the rest of it is read (`edge/limits/uploads.rs`).

use std::sync::Arc;

use futures::future::BoxFuture;
use quartet_packet::announced_size;

use super::Task;
use super::reading::LARGEST_READ;
use quartet_edge::limits::payloads::{Charge, Purpose};
use quartet_edge::limits::uploads::{SMALL, Upload};
use quartet_edge::transport::Transport;

/// The state of the memory reservation for the incoming packet.
#[derive(Default)]
pub(super) enum Uploading {
    /// No packet is being read, or it is small enough to need no reservation.
    #[default]
    Small,
    /// The packet waits for memory, and the socket is not read.
    Waits(BoxFuture<'static, (Upload, Charge)>),
    /// The packet's memory is reserved.
    Flows(Box<(Upload, Charge)>),
}

impl Uploading {
    /// Whether the incoming packet waits for memory, in which case the socket must not be read.
    pub(super) fn waits(&self) -> bool {
        matches!(self, Self::Waits(_))
    }

    pub(super) fn is_large(&self) -> bool {
        !matches!(self, Self::Small)
    }
}

/// Waits until a pending memory reservation is granted (returns `false`), or a granted one is revoked (returns `true`).
pub(super) async fn wait(uploading: &mut Uploading) -> bool {
    match uploading {
        Uploading::Small => std::future::pending().await,
        Uploading::Waits(place) => {
            let upload = place.await;
            *uploading = Uploading::Flows(Box::new(upload));
            false
        }
        Uploading::Flows(upload) => {
            upload.0.evicted().await;
            true
        }
    }
}

impl Task {
    /// Requests, updates or releases the memory reservation, according to the size of the partly read packet.
    pub(super) fn follow_upload(&mut self, transport: &impl Transport) {
        let framed = transport.unfinished();
        let here = self.incoming.buffer.len() + framed;
        let size = match announced_size(&self.incoming.buffer) {
            // Only a WebSocket frame brings much of a packet that stays unread.
            _ if self.connection.leaves_publish_unread() => here,
            Some(size) if size > self.incoming.buffer.len() => size,
            // The packet's length is hidden in an incomplete WebSocket frame, so assume the maximum.
            _ if framed > SMALL => self.largest_packet(),
            _ => 0,
        };
        if size <= SMALL {
            if self.incoming.uploading.is_large() {
                self.incoming.uploading = Uploading::Small;
                // Copy the leftover bytes to a new buffer, so that they do not keep the large packet's allocation alive.
                if self.incoming.buffer.len() <= SMALL {
                    self.incoming.buffer = self.incoming.buffer[..].into();
                }
            }
            return;
        }
        match &self.incoming.uploading {
            Uploading::Small => {
                let memory = Arc::clone(&self.context.memory);
                let place = async move {
                    (
                        Arc::clone(&memory.uploads).enter(size).await,
                        memory.payloads.charge(Purpose::Upload, size),
                    )
                };
                self.incoming.uploading = Uploading::Waits(Box::pin(place));
            }
            Uploading::Waits(_) => {}
            Uploading::Flows(upload) => {
                upload.0.has(here);
                // Grow the buffer to the packet's size in one step instead of by doubling; pages use memory only once data arrives.
                // `LARGEST_READ` leaves space for the bytes that follow the packet in the last read.
                self.incoming.buffer.reserve(size.saturating_sub(here) + LARGEST_READ);
            }
        }
    }

    fn largest_packet(&self) -> usize {
        usize::try_from(self.incoming.largest_packet).unwrap_or(usize::MAX)
    }
}
