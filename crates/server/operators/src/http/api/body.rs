//! Reads the body of a request.

use std::time::Duration;

use axum::body::Body;
use http_body_util::{BodyExt, Limited};
use hyper::HeaderMap;
use hyper::header::CONTENT_TYPE;
use quartet_text_file::{self as text_file, TextFileError};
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
    /// Reads a body as text whose lines end with `\n`.
    pub(super) async fn text(&self, body: &mut Body) -> Result<(String, SemaphorePermit<'_>), Status> {
        let (bytes, room) = self.bytes(body).await?;
        Ok((text_file::text(bytes).map_err(unreadable)?, room))
    }

    /// Reads a body with messages. It keeps its line ends, since they may be part of a payload.
    pub(super) async fn messages(
        &self,
        headers: &HeaderMap,
        body: &mut Body,
    ) -> Result<(String, SemaphorePermit<'_>), Status> {
        let (mut bytes, room) = self.bytes(body).await?;
        if declares_latin_1(headers) && can_only_be_latin_1(&bytes) {
            bytes = String::from_iter(bytes.into_iter().map(char::from)).into_bytes();
        }
        Ok((text_file::decode(bytes).map_err(unreadable)?, room))
    }

    /// Reads a body. Its bytes are charged to the budget as they arrive, and released when the returned permit is dropped.
    async fn bytes(&self, body: &mut Body) -> Result<(Vec<u8>, SemaphorePermit<'_>), Status> {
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
        Ok((bytes, room))
    }
}

fn unreadable(fault: TextFileError) -> Status {
    Status::invalid_argument(format!("the body: {fault}"))
}

/// Some libraries declare Latin-1 whatever they send, and a wrong conversion would change payloads. UTF-16 has NUL bytes, Windows-1252 has
/// characters from 0x80 to 0x9F, and UTF-8 has sequences of several bytes, even if one of them is cut.
fn can_only_be_latin_1(bytes: &[u8]) -> bool {
    !bytes.iter().any(|byte| matches!(byte, 0 | 0x80..=0x9f))
        && bytes.utf8_chunks().all(|chunk| chunk.valid().is_ascii())
}

fn declares_latin_1(headers: &HeaderMap) -> bool {
    let kind = super::own_page::text(headers, CONTENT_TYPE).unwrap_or_default().to_ascii_lowercase();
    let charset = kind.split(';').find_map(|part| part.trim().strip_prefix("charset="));
    charset.is_some_and(|name| {
        matches!(name.trim_matches('"'), "iso-8859-1" | "iso_8859-1" | "latin1" | "latin-1")
    })
}

/// Reads and discards the rest of a body. Closing a socket with unread bytes would reset it, and the client would never see the response.
pub(super) async fn discard(body: Body) {
    let mut body = Limited::new(body, DISCARDED.0);
    timeout(DISCARDED.1, async { while let Some(Ok(_)) = body.frame().await {} }).await.ok();
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn read(kind: &str, bytes: &'static [u8]) -> Option<String> {
        let headers = HeaderMap::from_iter([(CONTENT_TYPE, kind.parse().expect("a header"))]);
        BodyRoom::default().messages(&headers, &mut Body::from(bytes)).await.ok().map(|(text, _)| text)
    }

    #[tokio::test]
    async fn body_keeps_its_line_ends_and_is_latin_1_only_if_declared_and_not_unicode() {
        let latin = "application/json; charset=\"ISO-8859-1\"";
        for bytes in [&b"\xe4\r\n"[..], "ä\r\n".as_bytes(), b"\xff\xfe\xe4\0\r\0\n\0"] {
            assert_eq!(read(latin, bytes).await.as_deref(), Some("ä\r\n"), "{bytes:?}");
        }
        assert_eq!(read("application/json", b"\xe4").await, None);
        for unclear in [&b"5 \x80"[..], b"\xc3\xa4 and a cut \xc3"] {
            assert_eq!(read(latin, unclear).await, None, "{unclear:?}");
        }
    }
}
