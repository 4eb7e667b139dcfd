//! How much memory the table of idempotency keys may use.

use crate::broker::Broker;

/// Unless `idempotency_key_memory` is set, keys may use the smallest memory limit among the nodes, divided by this number.
const MEMORY_DIVISOR: u64 = 8;

/// Unless `idempotency_key_memory` is set, idempotency keys may use at least this many bytes. That fits the two million keys that earlier
/// releases could hold.
const MIN_DEFAULT_CAPACITY: u64 = 100_000_000;

/// The maximum capacity of the key table in bytes, because its slots have 32-bit numbers.
const MAX_CAPACITY: u64 = 128 << 30;

impl Broker {
    /// The memory that idempotency keys may use, in bytes.
    pub(crate) fn key_table_capacity(&self) -> u64 {
        match self.cluster.settings.idempotency_key_memory {
            0 => (self.store.budget.smallest_memory_limit().unwrap_or(0) / MEMORY_DIVISOR)
                .max(MIN_DEFAULT_CAPACITY),
            set => set,
        }
        .min(MAX_CAPACITY)
    }
}
