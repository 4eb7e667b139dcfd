//! Counts which part of the node's waiting QoS 0 messages each tenant holds.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU64, AtomicUsize};

use super::Qos0Backlog;

/// The QoS 0 messages that wait for one tenant's clients on this node, beyond each connection's own allowance.
#[derive(Debug, Default)]
pub(crate) struct TenantBacklog {
    bytes: AtomicUsize,
    /// 0 if the tenant has no quota.
    quota: AtomicU64,
    dropped: AtomicU64,
}

/// The bytes of one message in a tenant's mailboxes. They are free when the last mailbox drops this.
#[derive(Debug)]
pub(crate) struct TenantPart {
    node: Arc<Qos0Backlog>,
    tenant: Arc<TenantBacklog>,
    bytes: AtomicUsize,
}

impl TenantBacklog {
    pub(crate) fn set_quota(&self, bytes: Option<u64>) {
        self.quota.store(bytes.unwrap_or(0), Relaxed);
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes.load(Relaxed)
    }

    /// How many messages the quota has refused.
    pub(crate) fn dropped(&self) -> u64 {
        self.dropped.load(Relaxed)
    }

    /// Whether the quota has room for `more` bytes. While nothing waits, a message of any size fits. Counts a refusal.
    pub(crate) fn admits(&self, more: usize) -> bool {
        let is_beyond =
            self.bytes() > 0 && (1..(self.bytes() + more) as u64).contains(&self.quota.load(Relaxed));
        if is_beyond {
            self.dropped.fetch_add(1, Relaxed);
        }
        !is_beyond
    }
}

impl TenantPart {
    pub(crate) fn new(node: &Arc<Qos0Backlog>, tenant: &Arc<TenantBacklog>) -> Self {
        Self { node: Arc::clone(node), tenant: Arc::clone(tenant), bytes: AtomicUsize::new(0) }
    }

    pub(crate) fn grow(&self, bytes: usize) {
        for sum in [&self.bytes, &self.tenant.bytes, &self.node.of_tenants] {
            sum.fetch_add(bytes, Relaxed);
        }
    }
}

impl Drop for TenantPart {
    fn drop(&mut self) {
        for sum in [&self.tenant.bytes, &self.node.of_tenants] {
            sum.fetch_sub(self.bytes.load(Relaxed), Relaxed);
        }
    }
}
