//! The consumers of one shared subscription in the trie, and the turn for QoS 0 messages.
//!
//! Two subscriptions share if both share name *and* pattern are equal (MQTT 5.0, 4.8.2), so a share is found by its whole filter. The turn
//! is not part of the replicated state: QoS 0 messages bypass the log, and each publishing node chooses connected consumers in turn.
//! `apply` never reads it.

use alloc::collections::BTreeMap;
use core::ops::Bound::{Excluded, Unbounded};
use core::sync::atomic::{AtomicU32, Ordering};

use crate::SessionSlot;
use crate::routing::subscriptions::Subscription;

/// One share.
#[derive(Debug, Default)]
pub(crate) struct Share {
    pub(crate) consumers: BTreeMap<SessionSlot, Subscription>,
    /// The slot of the consumer chosen last.
    turn: AtomicU32,
}

impl Share {
    /// The next consumer in turn for which `connected` returns something.
    pub(crate) fn next<T>(
        &self,
        connected: impl Fn(SessionSlot) -> Option<T>,
    ) -> Option<(SessionSlot, Subscription, T)> {
        let last = SessionSlot(self.turn.load(Ordering::Relaxed));
        let after = self.consumers.range((Excluded(last), Unbounded));
        let mut round = after.chain(self.consumers.range(..=last));
        let chosen =
            round.find_map(|(slot, subscription)| Some((*slot, *subscription, connected(*slot)?)))?;
        self.turn.store(chosen.0.0, Ordering::Relaxed);
        Some(chosen)
    }
}

impl Clone for Share {
    fn clone(&self) -> Self {
        let turn = AtomicU32::new(self.turn.load(Ordering::Relaxed));
        Self { consumers: self.consumers.clone(), turn }
    }
}
