//! [`Store`]: the tables about messages that are independent of any single queue.

use alloc::collections::BTreeMap;

use crate::stores::budget::BudgetState;
use crate::stores::dead_letters::DeadLetters;
use crate::stores::delayed::DelayedMessages;
use crate::stores::publish_keys::PublishKeys;
use crate::stores::references::Messages;
use crate::stores::retained::RetainedMessages;
use crate::stores::samples::Samples;
use crate::values::tenant::TenantId;

/// Tracks which messages are stored, and how much space they take. The payloads themselves are kept outside the state machine.
#[derive(Clone, Debug)]
pub(crate) struct Store {
    pub(crate) messages: Messages,
    pub(crate) retained: RetainedMessages,
    pub(crate) delayed: DelayedMessages,
    pub(crate) dead_letters: DeadLetters,
    pub(crate) budget: BudgetState,
    pub(crate) samples: Samples,
    pub(crate) publish_keys: PublishKeys,
    /// Each tenant's quota of stored bytes; derived from the registry.
    pub(crate) tenant_quotas: BTreeMap<TenantId, Option<u64>>,
}
