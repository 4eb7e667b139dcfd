//! Tells the node's list of waits (`waits.rs`) when this client's messages begin to wait for room, move, or are given up.

use quartet_admin::waiting::HeldMessages;
use quartet_broker::CloseReason;
use quartet_connection::{DisconnectReason, MonotonicTime};
use tokio::time::Instant;

use super::Task;
use crate::client_events::Happened;
use crate::disconnects::RefusalDetail;
use crate::waits::{LASTING, is_quota};

impl Task {
    /// Call this in each round of the loop, until the connection ends. It then drops its waiting messages, and only the task knows of them.
    #[inline]
    pub(super) fn follow_wait(&mut self) {
        let since = self.connection.held().map(|held| held.since);
        if since != self.waits_since {
            self.set_wait(since);
        }
    }

    #[cold]
    fn set_wait(&mut self, since: Option<MonotonicTime>) {
        self.waits_since = since;
        if let Some(client_id) = self.connection.client_id() {
            self.context.waits.set_wait(self.id.serial, client_id, since);
        }
    }

    /// Call this as soon as the connection has ended, while the state still knows what it waited for.
    pub(super) fn end_wait(&mut self) {
        let Some(since) = self.waits_since else { return };
        self.set_wait(None);
        // If the node or an operator has ended the connection, the client has not given up.
        let is_stopped = match self.connection.disconnect_reason() {
            None | Some(DisconnectReason::Stopped(_)) => true,
            Some(DisconnectReason::Closed(reason)) => reason != CloseReason::SessionTakenOver,
            Some(_) => false,
        };
        if is_stopped || self.context.instant(Instant::now()) < since.plus(LASTING) {
            return;
        }
        let Some(client_id) = self.connection.client_id() else { return };
        let (wait, has_tenant) = self.context.replica.read(|broker| {
            let tenant = broker.registry().tenants().of_client(client_id.as_str());
            (broker.wait_of_client(client_id.as_str()), tenant.is_some())
        });
        // After a takeover the state has forgotten the wait. A tenant's is then taken to be at its quota.
        let is_at_quota = wait.as_ref().map_or(has_tenant, |wait| is_quota(wait.obstacle.limit()));
        self.context.waits.count_given_up(client_id, wait, is_at_quota);
        self.remember(Happened::LeftWhileWaiting, RefusalDetail::default());
    }

    pub(super) fn held_messages(&self, now: MonotonicTime) -> Option<HeldMessages> {
        let held = self.connection.held()?;
        Some(HeldMessages {
            messages: held.messages,
            bytes: held.bytes,
            still_milliseconds: now.0.saturating_sub(held.since.0),
            is_unread: held.is_at_bound,
        })
    }
}
