//! The consumers of one shared subscription in the trie, and the turn for QoS 0 messages.
//!
//! Two subscriptions share if both share name *and* pattern are equal (MQTT 5.0, 4.8.2), so a share is found by its whole filter. The turn
//! is not part of the replicated state: QoS 0 messages bypass the log, and each publishing node chooses connected consumers in turn.
//! `apply` never reads it.

use alloc::collections::BTreeMap;
use core::ops::Bound::{Excluded, Unbounded};
use core::sync::atomic::{AtomicU32, Ordering};

use crate::values::receiver::SessionSlot;
use crate::values::subscription::Subscription;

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

/// The most that a PUBLISH has beside topic, properties and payload: header, lengths, identifiers, expiry and topic alias.
const PACKET_OVERHEAD: u32 = 32;

/// Asks `above` for a consumer that takes packets above a size: first for one that surely takes a message of this size, then for one that
/// may.
pub(crate) fn large_enough<T>(size: u32, above: impl FnMut(u32) -> Option<T>) -> Option<T> {
    [size.saturating_add(PACKET_OVERHEAD), size].into_iter().find_map(above)
}
