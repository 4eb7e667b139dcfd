//! Closes a client that keeps publishers waiting, if its session ends with its connection.
//!
//! Nothing is promised to such a session beyond that connection, so it may not stop others for long. Its node reports when it has been
//! behind for a while, unless it waits for us ([`AckKind::Silent`](crate::AckKind::Silent), [`AckKind::Behind`](crate::AckKind::Behind)).

use crate::broker::Broker;
use crate::values::capability::Capability;
use crate::values::effect::CloseReason;
use crate::values::effect::effects::Effects;
use crate::values::limit::Limit;
use crate::values::receiver::{QueueName, SessionSlot};

impl Broker {
    /// `is_silent` says that the client has acknowledged nothing at all for that while.
    #[cold]
    pub(super) fn close_if_blocking(&mut self, slot: SessionSlot, is_silent: bool, effects: &mut Effects) {
        let Some(session) = self.receivers.sessions.get(slot) else { return };
        let Some(connection) = session.connection else { return };
        if !self.cluster.has(Capability::WaitingLine) || session.session_expiry > 0 {
            return;
        }
        // It may be silent because it waits for us. That is no excuse if it waits for its own queue, and has been let past that in vain.
        if self.receivers.wait_of(slot).is_some() && !(is_silent && self.waits_for_own_queue(slot)) {
            return;
        }
        let shared = session.filters.shared().filter_map(|(filter, _)| self.receivers.groups.find(filter));
        let queues = core::iter::once(QueueName::Session(slot)).chain(shared.map(QueueName::Group));
        let limit = queues.into_iter().find_map(|name| self.limit_blocked_by(name, is_silent));
        if let Some(limit) = limit {
            self.close(connection, CloseReason::BlocksPublishers(limit), effects);
        }
    }

    /// The limit at which this queue is to blame for publishers that wait.
    fn limit_blocked_by(&self, name: QueueName, is_silent: bool) -> Option<Limit> {
        let ledger = self.ledger();
        let limit = ledger.limit_that_holds_publishers(name)?;
        let is_to_blame = if limit.is_shared_budget() {
            // A shared subscription has other members, which may be fast enough.
            ledger.is_largest_at(name, limit) && (is_silent || matches!(name, QueueName::Session(_)))
        } else {
            is_silent
        };
        is_to_blame.then_some(limit)
    }
}
