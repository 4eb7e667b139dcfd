//! The state as rows, the form in which it is stored. A checkpoint writes only the rows that changed.
//!
//! ```text
//!   header                   settings, cursors, counters, …: small, written each time
//!   access                   the ACL, if one was ever loaded
//!   rules                    limits for individual queues, if any were ever set
//!   group    id              a shared subscription without its queue
//!   waiting  id, position    one item of a group's queue
//!   session  slot            a session without its queue
//!   queued   slot, position  one item of a session's queue; written once, deleted when it leaves the queue
//!   ended    client id       a client whose session has ended, with the index of its last CONNECT
//!   retained topic           a retained message without its payload
//!   used     key             an idempotency key from before cluster version 6
//!   registry …               users, bans, tokens and the audit trail (`stores/registry/rows.rs`)
//!   collector slot           a stream or a work queue
//!   delayed  number          a delayed message without its payload
//!   note     slot, key       a note of a link
//!   keys     time, holder    the idempotency keys of one client and millisecond
//!   letter   number          a dead letter of the cluster, without its payload
//! ```
//!
//! [`Broker::begin_changes`] returns the changes since the last checkpoint. [`BrokerBuilder`] builds the state from rows in the order of
//! their keys. Rows contain no payloads: the node's message store writes all messages that the state refers to, at the same log index.
//!
//! To add a kind of row, add a variant to [`Row`] and [`RowKey`] (after [`Header`](RowKey::Header)). Then collect it in
//! [`Changes`](crate::stored::changes::Changes), load it in `BrokerBuilder`, and encode it in the `rows` module of the `codec` crate.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::sync::Arc;
use core::ops::Range;

use quartet_packet::{Topic, Utf8String};

use crate::broker::Broker;
use crate::receivers::collectors::Collector;
use crate::receivers::link::notes::LinkNote;
use crate::receivers::queue::QueueItem;
use crate::receivers::queue::rules::QueueRules;
use crate::stored::builder::BrokerBuilder;
use crate::stored::error::Error;
use crate::stored::parts::{GroupPart, RetainedPart, SessionPart, StateHeader};
use crate::stores::acl::AccessState;
use crate::stores::dead_letters::letter::DeadLetter;
use crate::stores::delayed::DelayedMessage;
use crate::stores::publish_keys::UsedKey;
use crate::stores::publish_keys::batch::{KeyBatch, KeyBatchId};
use crate::stores::registry::rows::{RegistryKey, RegistryRow};
use crate::values::message::key::PublishKey;
use crate::values::receiver::{GroupId, SessionSlot};
use crate::values::timestamp::LogIndex;

/// The key of a row. Rows are read in this order.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum RowKey {
    /// The single row with settings, counters and other small fields.
    Header,
    /// The ACL.
    Access,
    /// The limits for individual queues.
    QueueRules,
    /// A shared subscription.
    Group(GroupId),
    /// An item of a shared subscription's queue, by its position since the queue was created.
    Waiting(GroupId, u64),
    /// A session.
    Session(SessionSlot),
    /// An item of a session's queue, by its position since the queue was created.
    Queued(SessionSlot, u64),
    /// The record of an ended session, by client id. It serves to reject a delayed CONNECT.
    Ended(Utf8String),
    /// A topic's retained message.
    Retained(Topic),
    /// An idempotency key from before cluster version 6.
    UsedKey(PublishKey),
    /// A user, tenant, ban, API token, audit record or similar administrative data.
    Registry(RegistryKey),
    /// A stream or a work queue. Each subscribes through an internal session, whose index is the key.
    Collector(SessionSlot),
    /// A delayed message, by its number.
    Delayed(u64),
    /// A key-value pair that a bridge remembers across a failover, by the bridge's session and the pair's key.
    LinkNote(SessionSlot, String),
    /// The idempotency keys that one client used in one millisecond.
    KeyBatch(KeyBatchId),
    /// A dead letter of the cluster, by its number.
    DeadLetter(u64),
}

/// One record of the stored state. A checkpoint writes only the records that have changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Row {
    /// The single row with settings, counters and other small fields.
    Header(StateHeader),
    /// The ACL.
    Access(AccessState),
    /// The limits for individual queues.
    QueueRules(QueueRules),
    /// A shared subscription. Its `queue` is empty, because the items are `Waiting` rows.
    Group(GroupPart),
    /// A message that waits in the queue of a shared subscription.
    Waiting {
        /// The shared subscription that owns the queue.
        group: GroupId,
        /// The item's position, counted since the queue was created.
        position: u64,
        /// The queued message, without its payload.
        item: QueueItem,
    },
    /// A session. Its `queue` is empty, because the items are `Queued` rows.
    Session(SessionPart),
    /// An item of a session's queue.
    Queued {
        /// The session that owns the queue.
        session: SessionSlot,
        /// The item's position, counted since the queue was created.
        position: u64,
        /// The queued message, without its payload.
        item: QueueItem,
    },
    /// The record of an ended session, kept to reject an older CONNECT of its client that arrives late.
    Ended {
        /// The client's id.
        client_id: Utf8String,
        /// The log index of the session's last CONNECT.
        last_connect: LogIndex,
    },
    /// A topic's retained message.
    Retained(RetainedPart),
    /// An idempotency key from before cluster version 6.
    UsedKey(PublishKey, UsedKey),
    /// A user, tenant, ban, API token, audit record or similar administrative data.
    Registry(RegistryRow),
    /// A stream or a work queue.
    Collector(SessionSlot, Arc<Collector>),
    /// A delayed message without its payload.
    Delayed(DelayedMessage),
    /// A key-value pair that a bridge to another system remembers across a failover, with the bridge's session.
    LinkNote(SessionSlot, LinkNote),
    /// The idempotency keys that one client used in one millisecond.
    KeyBatch(KeyBatch),
    /// A dead letter of the cluster, without its payload.
    DeadLetter(DeadLetter),
}

impl Row {
    /// The row's key.
    #[must_use]
    pub fn key(&self) -> RowKey {
        match self {
            Self::Header(_) => RowKey::Header,
            Self::Access(_) => RowKey::Access,
            Self::QueueRules(_) => RowKey::QueueRules,
            Self::Group(part) => RowKey::Group(part.id),
            Self::Waiting { group, position, .. } => RowKey::Waiting(*group, *position),
            Self::Session(part) => RowKey::Session(part.slot),
            Self::Queued { session, position, .. } => RowKey::Queued(*session, *position),
            Self::Ended { client_id, .. } => RowKey::Ended(client_id.clone()),
            Self::Retained(part) => RowKey::Retained(part.topic.clone()),
            Self::UsedKey(key, _) => RowKey::UsedKey(*key),
            Self::Registry(row) => RowKey::Registry(row.key()),
            Self::Collector(slot, _) => RowKey::Collector(*slot),
            Self::Delayed(message) => RowKey::Delayed(message.number),
            Self::LinkNote(link, note) => RowKey::LinkNote(*link, note.key.clone()),
            Self::KeyBatch(batch) => RowKey::KeyBatch(batch.id),
            Self::DeadLetter(letter) => RowKey::DeadLetter(letter.number),
        }
    }
}

/// One change to the rows. Changes must be applied in order.
#[expect(clippy::large_enum_variant, reason = "given one by one and used up at once")]
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RowChange {
    /// Write this row, replacing the one with its key.
    Put(Row),
    /// Delete this row, if it exists.
    Delete(RowKey),
    /// Delete any items of a session's queue in this range of positions.
    DeleteQueued(SessionSlot, Range<u64>),
    /// Delete any items of a shared subscription's queue in this range of positions.
    DeleteWaiting(GroupId, Range<u64>),
}

/// Rows in memory, for simulations and tests.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Rows {
    by_key: BTreeMap<RowKey, Row>,
}

impl Rows {
    /// Applies one change.
    pub fn apply(&mut self, change: RowChange) {
        match change {
            RowChange::Put(row) => {
                self.by_key.insert(row.key(), row);
            }
            RowChange::Delete(key) => {
                self.by_key.remove(&key);
            }
            RowChange::DeleteQueued(session, positions) => {
                for position in positions {
                    self.by_key.remove(&RowKey::Queued(session, position));
                }
            }
            RowChange::DeleteWaiting(group, positions) => {
                for position in positions {
                    self.by_key.remove(&RowKey::Waiting(group, position));
                }
            }
        }
    }

    /// All rows, in order.
    pub fn iter(&self) -> impl Iterator<Item = &Row> {
        self.by_key.values()
    }

    /// Builds the state from these rows.
    ///
    /// # Errors
    /// Fails if the rows are inconsistent, or do not match the digest that was stored with them.
    pub fn thaw(&self) -> Result<Broker, Error> {
        let mut rows = self.iter().cloned();
        let Some(Row::Header(header)) = rows.next() else {
            return Err(Error::NoHeader);
        };
        let mut builder = BrokerBuilder::new(header)?;
        rows.try_for_each(|row| builder.row(row))?;
        builder.finish()
    }
}
