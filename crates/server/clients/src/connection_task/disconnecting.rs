//! After a client's DISCONNECT, keeps its socket open until the cluster has committed the disconnect.
//!
//! The close is the only answer to DISCONNECT. If it came earlier, a message that is published afterwards through another node could still
//! be assigned to this connection. That message would count as sent: it would not expire, and no other member of a shared subscription
//! would get it.

use std::time::Duration;

use bytes::BytesMut;
use quartet_broker::{ConnectionId, LogIndex};
use quartet_connection::DisconnectReason;
use quartet_edge::transport::{ReadOutcome, Transport};
use quartet_packet::Utf8String;
use quartet_replica::Replica;

use super::Task;
use super::reading::SMALLEST_READ;

/// Maximum wait for the commit. It is far longer than a healthy cluster needs, and lets the client go if there is no majority.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(2);

impl Task {
    /// Returns at once unless the client has sent DISCONNECT. The wait ends early if the client closes the socket itself, as most do.
    pub(super) async fn wait_for_disconnect_commit(&mut self, transport: &mut impl Transport) {
        if !matches!(self.connection.disconnect_reason(), Some(DisconnectReason::Disconnected(_))) {
            return;
        }
        // The client may connect again during the wait, so free its slot under the limit per IP address now.
        self.closed();
        let Some(client_id) = self.connection.client_id() else { return };
        tokio::select! {
            biased;
            () = tokio::time::sleep(COMMIT_TIMEOUT) => {}
            () = discard_until_closed(transport) => {}
            () = wait_until_detached(&self.context.replica, client_id, self.id) => {}
        }
    }
}

pub(super) async fn wait_until_detached(replica: &Replica, client_id: &Utf8String, connection: ConnectionId) {
    loop {
        replica.wait_while_crowded().await;
        // Read the index before the owner, so that an entry between the two reads is not missed.
        let next = LogIndex(replica.applied().0 + 1);
        if replica.owner_of(client_id) != Some(connection) {
            return;
        }
        replica.wait_until_applied(next).await;
    }
}

async fn discard_until_closed(transport: &mut impl Transport) {
    loop {
        transport.readable().await;
        if transport.read(&mut BytesMut::new(), SMALLEST_READ) == ReadOutcome::Closed {
            return;
        }
        // A client that keeps sending must not occupy the thread.
        tokio::task::yield_now().await;
    }
}
