//! Performs the WebSocket upgrade: reads the HTTP request and writes the response.
//!
//! The time-out for CONNECT includes the upgrade. An invalid request gets an HTTP status and a line that says what to do, and the socket is
//! closed.

use std::io::{self, ErrorKind, IoSlice};

use bytes::BytesMut;
use quartet_websocket::{AcceptedUpgrade, UpgradeRefusal, UpgradeRequest, UpgradeRules};
use tokio::time::timeout;

use super::reading::SMALLEST_READ;
use super::transport_setup::Interrupted;
use super::{LAST_WRITE_TIMEOUT, LINGER, Task};
use quartet_edge::listener::refusals::RefusedAt;
use quartet_edge::listener::{OpenListener, WebSocketRules};
use quartet_edge::transport::{ReadOutcome, Stream, shut_and_read_out};

impl Task {
    /// Upgrades the stream, and returns whether that succeeded.
    pub(super) async fn upgrade(
        &mut self,
        stream: &mut impl Stream,
        door: &WebSocketRules,
        entrance: &OpenListener,
    ) -> bool {
        let listener = &entrance.listener;
        // A client on this machine may use the loopback address or any other address of the listener.
        let local = self.arrival.peer.address.ip().to_canonical().is_loopback();
        let rules = UpgradeRules {
            path: door.path.as_deref(),
            origins: &door.origins,
            local_port: local.then_some(listener.address.port()),
            forwarded: listener.proxies.is_some(),
        };
        let request = match self.before_connect(request(stream, &rules)).await {
            Ok(request) => request,
            Err(Interrupted::Stopping) => Some(Err(UpgradeRefusal::Stopping)),
            Err(Interrupted::Timeout) => Some(Err(UpgradeRefusal::Timeout)),
            // An evicted socket is closed without an HTTP response, like any other that has not sent CONNECT.
            Err(Interrupted::CrowdedOut) => None,
        };
        match request {
            None => false,
            Some(Ok(accepted)) => {
                matches!(timeout(LAST_WRITE_TIMEOUT, write(stream, &accepted.response)).await, Ok(Ok(())))
            }
            Some(Err(refusal)) => {
                let (status, _) = refusal.status();
                self.context.metrics.upgrade_refused(status);
                entrance.note_refusal(RefusedAt::WebSocket, self.arrival.peer.address);
                tracing::debug!(status, client = %self.arrival.peer.address, "no websocket: {refusal}");
                refuse(stream, &refusal).await;
                false
            }
        }
    }
}

async fn refuse(stream: &mut impl Stream, refusal: &UpgradeRefusal) {
    if let Ok(Ok(())) = timeout(LAST_WRITE_TIMEOUT, write(stream, &refusal.response())).await {
        timeout(LINGER, shut_and_read_out(stream)).await.ok();
    }
}

/// Reads the HTTP upgrade request until it is complete or rejected. `None` if the client closes the socket first.
async fn request(
    stream: &mut impl Stream,
    rules: &UpgradeRules<'_>,
) -> Option<Result<AcceptedUpgrade, UpgradeRefusal>> {
    let mut upgrade = UpgradeRequest::default();
    let mut bytes = BytesMut::new();
    loop {
        stream.readable().await.ok()?;
        bytes.clear();
        match stream.read(&mut bytes, SMALLEST_READ) {
            // Yield to avoid a busy loop: tokio's per-task budget can refuse a read although the socket stays readable.
            ReadOutcome::Nothing => tokio::task::yield_now().await,
            ReadOutcome::Closed => return None,
            ReadOutcome::Bytes(_) => {
                if let Some(outcome) = upgrade.feed(&bytes, rules).transpose() {
                    return Some(outcome);
                }
            }
        }
    }
}

async fn write(stream: &mut impl Stream, mut bytes: &[u8]) -> io::Result<()> {
    while !bytes.is_empty() {
        match stream.write(&[IoSlice::new(bytes)]) {
            Ok(count) => bytes = bytes.get(count..).unwrap_or_default(),
            Err(error) if error.kind() == ErrorKind::WouldBlock => stream.writable().await?,
            Err(error) => return Err(error),
        }
    }
    Ok(())
}
