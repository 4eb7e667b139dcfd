//! The consumers of one shared subscription in the trie, and their round-robin order for QoS 0 messages.
//!
//! Two subscriptions belong to the same group if both share name *and* pattern are equal (MQTT 5.0, 4.8.2), so the whole filter is the key.
//! The round-robin position is not replicated, and `apply` never reads it: QoS 0 messages bypass the log, and each publishing node rotates
//! through the connected consumers by itself.

use alloc::collections::BTreeMap;
use core::ops::Bound::{Excluded, Unbounded};
use core::sync::atomic::{AtomicU32, Ordering};

use crate::values::receiver::SessionSlot;
use crate::values::subscription::Subscription;

/// The maximum bytes of a PUBLISH besides topic, properties and payload: header, lengths, identifiers, expiry and topic alias.
const PACKET_OVERHEAD: u32 = 32;

/// The consumers of one shared subscription.
#[derive(Debug, Default)]
pub(crate) struct Share {
    pub(crate) consumers: BTreeMap<SessionSlot, Subscription>,
    /// The slot of the consumer chosen last.
    turn: AtomicU32,
}

impl Share {
    /// Chooses the next consumer, in round-robin order, for which `connected` returns `Some`.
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

/// Finds a consumer whose Maximum Packet Size allows a message of `size` bytes. `above(n)` returns a consumer whose limit exceeds `n`. The
/// first try adds the worst-case packet overhead, so the message is sure to fit. The second try does not, so the message only may fit.
pub(crate) fn large_enough<T>(size: u32, above: impl FnMut(u32) -> Option<T>) -> Option<T> {
    [size.saturating_add(PACKET_OVERHEAD), size].into_iter().find_map(above)
}
