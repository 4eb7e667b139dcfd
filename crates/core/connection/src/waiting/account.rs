//! The one account of a node for the bytes of all messages that wait for room.
//!
//! A message that comes back from the log cannot be turned away. So the account has two bounds. At the lower one, a connection that waits
//! stops reading. At the upper one, every connection asks for room before it reads a PUBLISH, so that none comes back. Each tenant and each
//! connection leaves a part of its own size free for the others.

use alloc::sync::Arc;
use core::sync::atomic::AtomicU64;
use core::sync::atomic::Ordering::Relaxed;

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

    /// Whether a client of this tenant may propose a message that might come back.
    #[inline]
    pub(crate) fn has_room_for_returns(&self, tenant: &HeldBytes) -> bool {
        let all = self.bytes();
        all == 0 || all + tenant.get() / 2 < self.limit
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
