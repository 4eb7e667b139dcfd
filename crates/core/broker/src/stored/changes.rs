//! Collects the rows that an incremental checkpoint must write. They show the state at one log index, although they are collected in small
//! steps while later entries are applied.
//!
//! ```text
//!   begin_changes ─► Changes ─┬─► drain: rows to write and to delete, outside apply
//!        ▲                    │            │
//!        │                    └─ more_changes (a bounded step between two entries), until there is no more
//!        └── the next checkpoint
//! ```
//!
//! Starting a checkpoint must not stall `apply`. So [`begin_changes`](Broker::begin_changes) copies one pointer per changed shared
//! subscription, of which there are few, and leaves the sessions to later steps. Each step takes time in proportion to the sessions that it
//! collects. Collected sessions are shared with the state, and `apply` copies them on write.
//!
//! The state treats collected changes as written. So if writing fails, drop the state and load it again from the stored rows.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::mem;
use core::ops::Range;

use quartet_packet::Utf8String;

use crate::broker::Broker;
use crate::mutant;
use crate::receivers::all::Receivers;
use crate::receivers::collectors::CollectorChanges;
use crate::receivers::groups::table::GroupChange;
use crate::receivers::link::notes::{LinkNote, NoteTable};
use crate::receivers::queue::rows::QueueChange;
use crate::receivers::queue::rules::QueueRules;
use crate::receivers::sessions::marks::{FreedSlots, SessionChange};
use crate::stored::frozen::{group_part, session_part};
use crate::stored::parts::{RetainedPart, StateHeader};
use crate::stored::rows::{Row, RowChange, RowKey, Rows};
use crate::stores::acl::AccessState;
use crate::stores::dead_letters::DeadLetterChanges;
use crate::stores::delayed::DelayedChanges;
use crate::stores::publish_keys::KeyChanges;
use crate::stores::publish_keys::batch::BatchChanges;
use crate::stores::registry::rows::RegistryChanges;
use crate::stores::retained::ChangedTopics;
use crate::stores::store::Store;
use crate::values::receiver::SessionSlot;
use crate::values::timestamp::LogIndex;

/// The changes that were collected for a checkpoint, until `drain` turns them into rows.
#[derive(Clone, Debug)]
pub struct Changes {
    header: Option<StateHeader>,
    access: Option<AccessState>,
    queue_rules: Option<QueueRules>,
    groups: Vec<GroupChange>,
    freed: FreedSlots,
    sessions: Vec<SessionChange>,
    ended: BTreeMap<Utf8String, Option<LogIndex>>,
    retained: ChangedTopics,
    earlier_keys: KeyChanges,
    key_batches: BatchChanges,
    registry: RegistryChanges,
    collectors: CollectorChanges,
    delayed: DelayedChanges,
    dead_letters: DeadLetterChanges,
    notes: NoteTable,
}

impl Broker {
    /// Estimates how many rows the next checkpoint ([`Changes`]) would write or delete. Queued messages are not included.
    #[must_use]
    pub fn changed(&self) -> usize {
        let access = usize::from(self.acl.access_changed);
        let groups = self.receivers.groups.changed();
        access
            + groups
            + self.receivers.sessions.changed()
            + self.receivers.ends.changed()
            + self.store.retained.changed()
            + self.store.publish_keys.changed()
            + self.registry.changed()
            + self.receivers.collectors.changed_count()
            + self.store.delayed.changed_count()
            + self.store.dead_letters.changed_count()
            + self.receivers.notes.changed()
    }

    /// Starts collecting the changes since the last checkpoint. Call [`more_changes`](Self::more_changes) until it returns false before
    /// you call this again.
    pub fn begin_changes(&mut self) -> Changes {
        let header = self.header();
        let mut freed = self.receivers.sessions.begin_rows();
        if mutant!(self.cluster.mutants, EndedSessionsStayStored) {
            freed.clear();
        }
        Changes {
            header: Some(header),
            access: mem::take(&mut self.acl.access_changed).then(|| self.acl.access.clone()),
            queue_rules: mem::take(&mut self.receivers.queue_rules_changed)
                .then(|| self.receivers.queue_rules.clone()),
            groups: self.receivers.groups.take_changed(),
            freed,
            sessions: Vec::new(),
            ended: self.receivers.ends.take_changed(),
            retained: self.store.retained.take_changed(),
            earlier_keys: mem::take(&mut self.store.publish_keys.earlier.changed),
            key_batches: self.store.publish_keys.table.changed.take(self.cluster.time),
            registry: self.registry.take_changed(),
            collectors: self.receivers.collectors.take_changed(),
            delayed: self.store.delayed.take_changed(),
            dead_letters: self.store.dead_letters.take_changed(),
            notes: self.receivers.notes.take_changed(),
        }
    }

    /// Collects up to `limit` more changed sessions, as they were when `begin_changes` was called. Returns false when none are left.
    pub fn more_changes(&mut self, limit: usize, into: &mut Changes) -> bool {
        self.receivers.sessions.fetch_due(limit, &mut into.sessions)
    }

    /// Collects all changes since the last checkpoint in one call.
    pub fn changes(&mut self) -> Changes {
        let mut changes = self.begin_changes();
        while self.more_changes(usize::MAX, &mut changes) {}
        changes
    }

    /// Returns the whole state as rows to write. This does not affect what the next checkpoint collects.
    #[must_use]
    pub fn all_rows(&self) -> Changes {
        // The ignored fields are in the header, are derived, or are not replicated.
        let Self { cluster: _, receivers, store, acl, registry, system: _, counts: _ } = self;
        let Receivers {
            sessions,
            groups,
            collectors,
            ends,
            broadcasts: _,
            full_queues: _,
            waiters: _,
            flapping: _,
            queue_rules,
            queue_rules_changed: _,
            links: _,
            links_with_runner: _,
            notes,
            subscriptions: _,
        } = receivers;
        let Store {
            messages: _,
            retained,
            delayed,
            dead_letters,
            budget: _,
            samples: _,
            publish_keys,
            tenant_quotas: _,
        } = store;
        Changes {
            header: Some(self.header()),
            access: Some(acl.access.clone()).filter(|access| *access != AccessState::default()),
            queue_rules: Some(queue_rules.clone()).filter(|rules| *rules != QueueRules::default()),
            groups: groups.all(),
            freed: FreedSlots::new(),
            sessions: sessions.all(),
            ended: ends.iter().map(|(client_id, at)| (client_id.clone(), Some(at))).collect(),
            retained: retained.all(),
            key_batches: publish_keys.table.all(),
            earlier_keys: publish_keys.earlier.iter().map(|(key, used)| (key, Some(used))).collect(),
            registry: registry.rows().map(Ok).collect(),
            notes: notes.all().clone(),
            collectors: collectors.iter().map(|(slot, collector)| (slot, Some(collector.clone()))).collect(),
            delayed: delayed.iter().map(|message| (message.number, Some(message.clone()))).collect(),
            dead_letters: dead_letters.iter().map(|letter| (letter.number, Some(letter.clone()))).collect(),
        }
    }
}

impl Changes {
    /// Removes the collected changes and calls `each` for every one, in the order in which they must be applied.
    pub fn drain(&mut self, mut each: impl FnMut(RowChange)) {
        let Self {
            header,
            access,
            queue_rules,
            groups,
            freed,
            sessions,
            ended,
            retained,
            earlier_keys,
            key_batches,
            registry,
            collectors,
            delayed,
            dead_letters,
            notes,
        } = self;
        if let Some(header) = header.take() {
            each(RowChange::Put(Row::Header(header)));
        }
        if let Some(access) = access.take() {
            each(RowChange::Put(Row::Access(access)));
        }
        if let Some(rules) = queue_rules.take() {
            each(RowChange::Put(Row::QueueRules(rules)));
        }
        for GroupChange { id, group, queue: QueueChange { dequeued: passed, expired, from } } in
            mem::take(groups)
        {
            each(match &group {
                Some(group) => RowChange::Put(Row::Group(group_part(id, group))),
                None => RowChange::Delete(RowKey::Group(id)),
            });
            if !passed.is_empty() {
                each(RowChange::DeleteWaiting(id, passed));
            }
            expired.into_iter().for_each(|position| each(RowChange::Delete(RowKey::Waiting(id, position))));
            for (position, item) in group.iter().flat_map(|group| group.queue().items_at(from)) {
                each(RowChange::Put(Row::Waiting { group: id, position, item: item.clone() }));
            }
        }
        // Delete ended sessions before writing the others. Rows are keyed by the index in the session table, which a new session may reuse.
        for (slot, positions) in mem::take(freed) {
            each(RowChange::Delete(RowKey::Session(slot)));
            delete_queued(slot, positions, &mut each);
        }
        for SessionChange { slot, session, queue: QueueChange { dequeued: passed, expired, from } } in
            mem::take(sessions)
        {
            each(RowChange::Put(Row::Session(session_part(slot, &session))));
            delete_queued(slot, passed, &mut each);
            expired.into_iter().for_each(|position| each(RowChange::Delete(RowKey::Queued(slot, position))));
            for (position, item) in session.outbound.queue().items_at(from) {
                each(RowChange::Put(Row::Queued { session: slot, position, item: item.clone() }));
            }
        }
        for (client_id, ended) in mem::take(ended) {
            each(match ended {
                Some(last_connect) => RowChange::Put(Row::Ended { client_id, last_connect }),
                None => RowChange::Delete(RowKey::Ended(client_id)),
            });
        }
        for (topic, retained) in retained.drain() {
            each(match retained {
                Some(retained) => RowChange::Put(Row::Retained(RetainedPart { topic, retained })),
                None => RowChange::Delete(RowKey::Retained(topic)),
            });
        }
        for (id, batch) in mem::take(key_batches).0 {
            each(match batch {
                Some(batch) => RowChange::Put(Row::KeyBatch(batch)),
                None => RowChange::Delete(RowKey::KeyBatch(id)),
            });
        }
        for (key, used) in mem::take(earlier_keys) {
            each(match used {
                Some(used) => RowChange::Put(Row::UsedKey(key, used)),
                None => RowChange::Delete(RowKey::UsedKey(key)),
            });
        }
        for change in mem::take(registry) {
            each(match change {
                Ok(row) => RowChange::Put(Row::Registry(row)),
                Err(key) => RowChange::Delete(RowKey::Registry(key)),
            });
        }
        for (slot, collector) in mem::take(collectors) {
            each(collector.map_or(RowChange::Delete(RowKey::Collector(slot)), |collector| {
                RowChange::Put(Row::Collector(slot, collector))
            }));
        }
        for (number, message) in mem::take(delayed) {
            each(message.map_or(RowChange::Delete(RowKey::Delayed(number)), |message| {
                RowChange::Put(Row::Delayed(message))
            }));
        }
        for (number, letter) in mem::take(dead_letters) {
            each(match letter {
                Some(letter) => RowChange::Put(Row::DeadLetter(letter)),
                None => RowChange::Delete(RowKey::DeadLetter(number)),
            });
        }
        for ((link, key), value) in mem::take(notes) {
            each(match value.is_empty() {
                true => RowChange::Delete(RowKey::LinkNote(link, key)),
                false => RowChange::Put(Row::LinkNote(link, LinkNote { key, value })),
            });
        }
    }

    /// Applies the collected changes to rows in memory.
    pub fn apply_to(&mut self, rows: &mut Rows) {
        self.drain(|change| rows.apply(change));
    }
}

fn delete_queued(slot: SessionSlot, positions: Range<u64>, each: &mut impl FnMut(RowChange)) {
    if !positions.is_empty() {
        each(RowChange::DeleteQueued(slot, positions));
    }
}
