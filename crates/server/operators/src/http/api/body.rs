//! Reads the body of a request.

use std::time::Duration;

use axum::body::Body;
use http_body_util::{BodyExt, Limited};
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::timeout;
use tonic::Status;

/// The maximum size of a request body, in bytes. Its content has to fit in one log entry.
const MAXIMUM_BODY: usize = 1 << 20;

/// The maximum bytes of all request bodies that one `BodyRoom` holds at once.
const ROOM: usize = 64 * MAXIMUM_BODY;

/// The time limit for receiving a body: enough for the maximum size at 300 kbit/s.
const LONGEST: Duration = Duration::from_secs(30);

/// The limits in bytes and time for draining the body of a rejected request.
const DISCARDED: (usize, Duration) = (16 * MAXIMUM_BODY, Duration::from_secs(5));

pub(super) const NO_ROOM: &str = "this node has too many open requests; send this one again, to any node";

/// A memory budget for request bodies. Publishers share one, and operators another.
pub(super) struct BodyRoom(Semaphore);

impl Default for BodyRoom {
    fn default() -> Self {
        Self(Semaphore::new(ROOM))
    }
}

impl BodyRoom {
    /// Reads a body as text. Its bytes are charged to the budget as they arrive, and released when the returned permit is dropped.
    pub(super) async fn text(&self, body: &mut Body) -> Result<(String, SemaphorePermit<'_>), Status> {
        let take = |bytes: usize| {
            self.0.try_acquire_many(bytes as u32).map_err(|_| Status::resource_exhausted(NO_ROOM))
        };
        let (mut bytes, mut room) = (Vec::new(), take(0)?);
        let read = async {
            while let Some(frame) = body.frame().await {
                let frame = frame
                    .map_err(|error| Status::invalid_argument(format!("the body cannot be read: {error}")))?;
                let part = frame.into_data().unwrap_or_default();
                if bytes.len() + part.len() > MAXIMUM_BODY {
                    return Err(Status::out_of_range(format!("the body has more than {MAXIMUM_BODY} bytes")));
                }
                room.merge(take(part.len())?);
                bytes.extend_from_slice(&part);
            }
            Ok(())
        };
        timeout(LONGEST, read).await.map_err(|_| {
            Status::deadline_exceeded(format!("the body has not come within {LONGEST:?}; send less at once"))
        })??;
        let text = quartet_text_file::text(bytes)
            .map_err(|fault| Status::invalid_argument(format!("the body: {fault}")))?;
        Ok((text, room))
    }
}

/// Reads and discards the rest of a body. Closing a socket with unread bytes would reset it, and the client would never see the response.
pub(super) async fn discard(body: Body) {
    let mut body = Limited::new(body, DISCARDED.0);
    timeout(DISCARDED.1, async { while let Some(Ok(_)) = body.frame().await {} }).await.ok();
}
