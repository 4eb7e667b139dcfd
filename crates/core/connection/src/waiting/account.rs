//! The one account of a node for the bytes of all messages that wait for room.
//!
//! A message that comes back from the log cannot be turned away. So the account has two bounds. At the lower one, a connection that waits
//! stops reading. At the upper one, every connection asks for room before it reads a PUBLISH, so that none comes back. The messages on
//! their way through the log count towards that, since a whole fleet may have sent one before the first is back. Each tenant and each
//! connection leaves a part of its own size free for the others.
//!
//! No room is kept for a message that has only asked. So many may still come back at once, if they were all told of the same last room.
//! At twice its size the account is *overdrawn*, and a connection to which a message comes back is ended.

use alloc::sync::Arc;
use core::sync::atomic::AtomicU64;
use core::sync::atomic::Ordering::Relaxed;

/// A tiny account may be overdrawn by this much, so that ordinary turns do not end connections.
const SMALLEST_OVERDRAFT: u64 = 1 << 20;

/// The bytes that wait for the clients of one tenant on a node.
#[derive(Debug, Default)]
pub struct HeldBytes(AtomicU64);

impl HeldBytes {
    /// The present sum.
    #[must_use]
    pub fn get(&self) -> u64 {
        self.0.load(Relaxed)
    }
}

/// The messages that wait on a node.
#[derive(Debug)]
pub struct HeldAccount {
    limit: u64,
    bytes: HeldBytes,
    /// The memory that the messages on their way would take if they came back.
    on_their_way: AtomicU64,
    /// The clients without a tenant count as one.
    without_tenant: Arc<HeldBytes>,
    messages: AtomicU64,
    messages_ever: AtomicU64,
}

impl HeldAccount {
    /// Creates an account of `limit` bytes.
    #[must_use]
    pub fn new(limit: u64) -> Self {
        Self {
            limit,
            bytes: HeldBytes::default(),
            on_their_way: AtomicU64::new(0),
            without_tenant: Arc::default(),
            messages: AtomicU64::new(0),
            messages_ever: AtomicU64::new(0),
        }
    }

    /// The size of the account in bytes.
    #[must_use]
    pub fn limit(&self) -> u64 {
        self.limit
    }

    /// The memory of the messages that wait now.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.bytes.get()
    }

    /// How many messages wait now.
    #[must_use]
    pub fn messages(&self) -> u64 {
        self.messages.load(Relaxed)
    }

    /// How many messages have had to wait, each counted once.
    #[must_use]
    pub fn messages_ever(&self) -> u64 {
        self.messages_ever.load(Relaxed)
    }

    pub(crate) fn share_without_tenant(&self) -> &Arc<HeldBytes> {
        &self.without_tenant
    }

    /// Whether a client of this tenant may propose a message that might come back. Those on their way count twice, since the connections
    /// that wait may read on to the lower bound meanwhile.
    #[inline]
    pub(crate) fn has_room_for_returns(&self, tenant: &HeldBytes) -> bool {
        self.bytes() + tenant.get() / 2 + 2 * self.on_their_way.load(Relaxed) < self.limit
    }

    /// Replaces one publisher's part of the bytes on their way.
    pub(super) fn change_on_their_way(&self, before: u64, after: u64) {
        self.on_their_way.fetch_add(after.wrapping_sub(before), Relaxed);
    }
}

/// What one connection has in the account. Dropping it gives that back.
#[derive(Debug)]
pub(super) struct Charge {
    account: Arc<HeldAccount>,
    tenant: Arc<HeldBytes>,
    bytes: u64,
    messages: u64,
}

impl Charge {
    pub(super) fn new(account: Arc<HeldAccount>, tenant: Arc<HeldBytes>) -> Self {
        Self { account, tenant, bytes: 0, messages: 0 }
    }

    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }

    pub(super) fn has_room_for_returns(&self) -> bool {
        self.account.has_room_for_returns(&self.tenant)
    }

    pub(super) fn is_overdrawn(&self) -> bool {
        self.account.bytes() > self.account.limit.max(SMALLEST_OVERDRAFT).saturating_add(self.account.limit)
    }

    /// Whether the connection may read a message of this size only to hold it.
    pub(super) fn has_room_for(&self, bytes: u64) -> bool {
        self.account.bytes() + self.tenant.get() / 2 + self.bytes + bytes <= self.account.limit / 4 * 3
    }

    pub(super) fn add(&mut self, messages: u64, bytes: u64) {
        self.messages += messages;
        self.bytes += bytes;
        self.account.messages.fetch_add(messages, Relaxed);
        self.account.bytes.0.fetch_add(bytes, Relaxed);
        self.tenant.0.fetch_add(bytes, Relaxed);
    }

    pub(super) fn subtract(&mut self, messages: u64, bytes: u64) {
        self.messages -= messages;
        self.bytes -= bytes;
        self.account.messages.fetch_sub(messages, Relaxed);
        self.account.bytes.0.fetch_sub(bytes, Relaxed);
        self.tenant.0.fetch_sub(bytes, Relaxed);
    }

    pub(super) fn count_new_message(&self) {
        self.account.messages_ever.fetch_add(1, Relaxed);
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.subtract(self.messages, self.bytes);
    }
}
