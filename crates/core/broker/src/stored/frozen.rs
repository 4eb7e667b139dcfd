//! A cheap copy of the state at one index, which can be written while `apply` continues.
//!
//! The snapshot shares its sessions with the live state. `apply` copies a session only when it first changes it afterwards.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

use quartet_packet::{Topic, Utf8String};

use crate::broker::Broker;
use crate::receivers::all::Receivers;
use crate::receivers::groups::group::Group;
use crate::receivers::link::notes::LinkNote;
use crate::receivers::queue::rules::QueueRules;
use crate::receivers::queue::{Queue, QueueItem};
use crate::receivers::session::Session;
use crate::receivers::session::inbound::Inbound;
use crate::receivers::session::outbound::Outbound;
use crate::stored::parts::{BrokerParts, GroupPart, RetainedPart, SessionPart, StateHeader};
use crate::stored::rows::Row;
use crate::stores::acl::{AccessState, Acl};
use crate::stores::cluster::ClusterState;
use crate::stores::counts::Counts;
use crate::stores::publish_keys::UsedKey;
use crate::stores::registry::rows::RegistryRow;
use crate::stores::retained::RetainedMessage;
use crate::stores::store::Store;
use crate::values::message::key::PublishKey;
use crate::values::receiver::{GroupId, SessionSlot};
use crate::values::timestamp::LogIndex;

/// A copy of the state, which may be sent to another thread.
#[derive(Clone, Debug)]
pub struct FrozenBroker {
    header: StateHeader,
    access: AccessState,
    queue_rules: QueueRules,
    groups: BTreeMap<GroupId, Arc<Group>>,
    retained: Vec<RetainedPart>,
    slots: Vec<Option<Arc<Session>>>,
    ends: Vec<(Utf8String, LogIndex)>,
    publish_keys: Vec<(PublishKey, UsedKey)>,
    registry: Vec<RegistryRow>,
    others: Vec<Row>,
}

impl Broker {
    /// Copies the state after the last entry, at the cost of one pointer for each session. For simulations and tests; checkpoints use
    /// [`begin_changes`](Self::begin_changes).
    #[must_use]
    pub fn freeze(&self) -> FrozenBroker {
        let ends = self.receivers.ends.iter();
        let notes = self
            .receivers
            .notes
            .all()
            .clone()
            .into_iter()
            .map(|((link, key), value)| Row::LinkNote(link, LinkNote { key, value }));
        let collectors = self
            .receivers
            .collectors
            .iter()
            .map(|(slot, collector)| Row::Collector(slot, Arc::clone(collector)));
        FrozenBroker {
            header: self.header(),
            access: self.acl.access.clone(),
            queue_rules: self.receivers.queue_rules.clone(),
            groups: self.receivers.groups.shared(),
            retained: self.store.retained.iter().map(retained_part).collect(),
            slots: self.receivers.sessions.shared(),
            ends: ends.map(|(client, at)| (client.clone(), at)).collect(),
            publish_keys: self.store.publish_keys.earlier.iter().collect(),
            registry: self.registry.rows().collect(),
            others: collectors
                .chain(self.store.delayed.iter().cloned().map(Row::Delayed))
                .chain(notes)
                .chain(self.store.publish_keys.table.all().0.into_values().flatten().map(Row::KeyBatch))
                .chain(self.store.dead_letters.iter().cloned().map(Row::DeadLetter))
                .collect(),
        }
    }

    /// Builds the header row: the fields that are small or change with every log entry.
    pub(crate) fn header(&self) -> StateHeader {
        // The ignored fields have rows of their own, are derived, or are not replicated.
        let Self { cluster, receivers, store, acl, registry: _, system, counts } = self;
        let Receivers {
            sessions: _,
            groups,
            collectors,
            ends,
            broadcasts,
            full_queues,
            waiters,
            flapping,
            queue_rules: _,
            queue_rules_changed: _,
            links: _,
            links_with_runner: _,
            notes: _,
            subscriptions,
        } = receivers;
        let Store {
            messages,
            retained,
            delayed: _,
            dead_letters,
            budget,
            samples: _,
            publish_keys,
            tenant_quotas: _,
        } = store;
        let Acl { access: _, text_hash: _, access_changed: _, recheck_from } = acl;
        let Counts {
            counters,
            faults: _,
            work_left: _,
            filter_steps: _,
            copies: _,
            checked_copies: _,
            at_quotas: _,
        } = counts;
        let ClusterState {
            seed,
            cluster_version,
            settings,
            index,
            time,
            calendar,
            era,
            proposal_cursors,
            ended_boots,
            votes,
            sites,
            mutants: _,
        } = cluster;
        StateHeader {
            seed: *seed,
            cluster_version: *cluster_version,
            settings: settings.clone(),
            index: *index,
            time: *time,
            next_message: messages.next(),
            next_group: groups.next(),
            next_retained: retained.next_number(),
            horizon: ends.horizon(),
            counters: *counters,
            streams: proposal_cursors.iter().collect(),
            ended_boots: ended_boots.iter().map(|(k, v)| (*k, *v)).collect(),
            votes: votes.iter().collect(),
            system: Box::new(system.clone()),
            recheck_from: *recheck_from,
            full_queues: full_queues.iter().collect(),
            waiter_sweep: waiters.sweep,
            flapping: flapping.clone(),
            dead_letter_counts: dead_letters.counts,
            budget: budget.clone(),
            calendar: calendar.clone(),
            broadcasts: broadcasts.clone(),
            era: *era,
            sites: sites.clone().into(),
            used_positions: collectors.used_positions.clone(),
            key_counts: publish_keys.counts,
            missed_by_crowds: subscriptions.crowds.missed.clone(),
            digest: self.digest(),
        }
    }
}

impl FrozenBroker {
    /// The header: settings, counters and other small fields.
    #[must_use]
    pub fn header(&self) -> &StateHeader {
        &self.header
    }

    /// The client ids of recently ended sessions, each with the log index of its last CONNECT. They serve to reject delayed CONNECTs.
    #[must_use]
    pub fn ends(&self) -> &[(Utf8String, LogIndex)] {
        &self.ends
    }

    /// The shared subscriptions, ordered by group id and converted lazily.
    pub fn groups(&self) -> impl Iterator<Item = GroupPart> {
        self.groups.iter().map(|(id, group)| {
            let queue = items_with_positions(group.queue());
            GroupPart { queue, ..group_part(*id, group) }
        })
    }

    /// The retained messages, in the order of their topics' levels.
    pub fn retained(&self) -> impl Iterator<Item = &RetainedPart> {
        self.retained.iter()
    }

    /// The sessions, ordered by slot and converted lazily.
    pub fn sessions(&self) -> impl Iterator<Item = SessionPart> {
        self.slots.iter().zip(0_u32..).filter_map(|(session, slot)| {
            let session = session.as_ref()?;
            let queue = items_with_positions(session.outbound.queue());
            Some(SessionPart { queue, ..session_part(SessionSlot(slot), session) })
        })
    }

    /// The whole state as plain values.
    #[must_use]
    pub fn parts(&self) -> BrokerParts {
        BrokerParts {
            header: self.header.clone(),
            access: self.access.clone(),
            queue_rules: self.queue_rules.clone(),
            groups: self.groups().collect(),
            retained: self.retained.clone(),
            sessions: self.sessions().collect(),
            ends: self.ends.clone(),
            publish_keys: self.publish_keys.clone(),
            registry: self.registry.clone(),
            others: self.others.clone(),
        }
    }
}

/// Copies a queue's in-memory items, each with its position.
fn items_with_positions(queue: &Queue) -> Vec<(u64, QueueItem)> {
    queue.items_at(0).map(|(position, item)| (position, item.clone())).collect()
}

/// Converts a shared subscription to its stored form. The queue is left empty, because its items have separate rows.
pub(crate) fn group_part(id: GroupId, group: &Group) -> GroupPart {
    // The ignored fields are derived from the others, or are not replicated.
    let Group {
        filter,
        abandoned,
        unpumped,
        cursor,
        overflowed,
        undelivered,
        queue,
        returned,
        returned_bytes: _,
        returned_digest: _,
        returned_expiries: _,
        identity: _,
    } = group;
    GroupPart {
        id,
        filter: filter.clone(),
        abandoned: *abandoned,
        unpumped: *unpumped,
        cursor: *cursor,
        overflowed: *overflowed,
        undelivered: undelivered.clone(),
        head_position: queue.head_position(),
        queue: Vec::new(),
        backlog: queue.backlog().cloned().map(Box::new),
        returned: returned.values().cloned().collect(),
    }
}

pub(crate) fn retained_part((topic, retained): (Topic, &RetainedMessage)) -> RetainedPart {
    RetainedPart { topic, retained: retained.clone() }
}

/// Converts a session to its stored form. The queue is left empty, because its items have separate rows.
pub(crate) fn session_part(slot: SessionSlot, session: &Session) -> SessionPart {
    // `unfreed` and `sent` are read through methods. The other ignored fields are derived, or are not replicated.
    let Session {
        client_id,
        principal,
        version,
        connection,
        last_connect,
        session_expiry,
        expires_at,
        left_at,
        ending,
        unpumped,
        overflowed,
        undelivered,
        missed_before,
        visit,
        maximum_packet_size,
        login,
        grants,
        had_grants,
        habits,
        wait,
        deferred,
        inbound,
        outbound,
        filters,
        will,
        link,
        linked: _,
        user: _,
        identity: _,
    } = session;
    let Inbound { unreleased, digest: _, repetitions, deduplication, outcomes } = &**inbound;
    let Outbound {
        window,
        window_limits,
        resumed_handshakes,
        next_packet_id,
        unfreed: _,
        freeing_answers,
        next_sequence,
        queue,
        replays,
        cursors,
        sent: _,
        is_link: _,
        faults: _,
    } = outbound;
    let inflight = outbound.inflight().iter();
    let subscriptions = filters.iter();
    SessionPart {
        slot,
        client_id: client_id.clone(),
        principal: principal.clone(),
        version: *version,
        connection: *connection,
        last_connect: *last_connect,
        session_expiry: *session_expiry,
        expires_at: *expires_at,
        ending: *ending,
        unpumped: *unpumped,
        overflowed: *overflowed,
        undelivered: undelivered.clone(),
        maximum_packet_size: maximum_packet_size.map(Into::into),
        unreleased: unreleased.iter().map(|(id, message)| (*id, *message)).collect(),
        window: *window,
        window_limits: *window_limits,
        had_grants: *had_grants,
        habits: *habits,
        missed_before: *missed_before,
        visit: visit.clone(),
        outcomes: outcomes.clone(),
        resumed_handshakes: *resumed_handshakes,
        next_packet_id: *next_packet_id,
        next_sequence: *next_sequence,
        inflight: inflight.map(|(id, message)| (*id, message.clone())).collect(),
        head_position: queue.head_position(),
        queue: Vec::new(),
        backlog: queue.backlog().cloned().map(Box::new),
        login: *login,
        grants: grants.as_ref().map(|grants| grants.list.clone()).unwrap_or_default(),
        wait: wait.clone(),
        deferred: *deferred,
        freeing_answers: *freeing_answers,
        unfreed_ids: outbound.unfreed_ids(),
        cursors: cursors.0.to_vec(),
        replays: replays.iter().map(|(f, replay)| (f.clone(), replay.clone())).collect(),
        replay_writing: replays.is_writing(),
        subscriptions: subscriptions.map(|(f, s)| (f.clone(), *s)).collect(),
        will: will.as_deref().cloned(),
        repetitions: repetitions.clone(),
        deduplication: deduplication.as_deref().cloned(),
        left_at: *left_at,
        link: link.clone(),
    }
}
