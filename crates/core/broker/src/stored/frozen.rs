//! A cheap copy of the state at one index, which can be written while `apply` continues.
//!
//! The snapshot shares its sessions with the live state. `apply` copies a session only when it first changes it afterwards.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

use quartet_packet::{Topic, Utf8String};

use crate::broker::Broker;
use crate::receivers::groups::group::Group;
use crate::receivers::link::notes::LinkNote;
use crate::receivers::queue::rules::QueueRules;
use crate::receivers::queue::{Queue, QueueItem};
use crate::receivers::session::Session;
use crate::stored::parts::{BrokerParts, GroupPart, RetainedPart, SessionPart, StateHeader};
use crate::stored::rows::Row;
use crate::stores::acl::AccessState;
use crate::stores::publish_keys::UsedKey;
use crate::stores::registry::rows::RegistryRow;
use crate::stores::retained::RetainedMessage;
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
                .collect(),
        }
    }

    /// Builds the header row: the fields that are small or change with every log entry.
    pub(crate) fn header(&self) -> StateHeader {
        StateHeader {
            seed: self.cluster.seed,
            cluster_version: self.cluster.cluster_version,
            settings: self.cluster.settings.clone(),
            index: self.cluster.index,
            time: self.cluster.time,
            next_message: self.store.messages.next(),
            next_group: self.receivers.groups.next(),
            next_retained: self.store.retained.next_number(),
            horizon: self.receivers.ends.horizon(),
            counters: self.counts.counters,
            streams: self.cluster.proposal_cursors.iter().collect(),
            ended_boots: self.cluster.ended_boots.iter().map(|(k, v)| (*k, *v)).collect(),
            votes: self.cluster.votes.iter().collect(),
            system: Box::new(self.system.clone()),
            recheck_from: self.acl.recheck_from,
            full_queues: self.receivers.full_queues.iter().collect(),
            budget: self.store.budget.clone(),
            calendar: self.cluster.calendar.clone(),
            broadcasts: self.receivers.broadcasts.clone(),
            era: self.cluster.era,
            sites: self.cluster.sites.clone().into(),
            used_positions: self.receivers.collectors.used_positions.clone(),
            key_counts: self.store.publish_keys.counts,
            missed_by_crowds: self.receivers.subscriptions.crowds.missed.clone(),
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
    GroupPart {
        id,
        filter: group.filter.clone(),
        abandoned: group.abandoned,
        unpumped: group.unpumped,
        cursor: group.cursor,
        overflowed: group.overflowed,
        undelivered: group.undelivered.clone(),
        head_position: group.queue().head_position(),
        queue: Vec::new(),
        backlog: group.queue().backlog().cloned().map(Box::new),
        returned: group.returned().cloned().collect(),
    }
}

pub(crate) fn retained_part((topic, retained): (Topic, &RetainedMessage)) -> RetainedPart {
    RetainedPart { topic, retained: retained.clone() }
}

/// Converts a session to its stored form. The queue is left empty, because its items have separate rows.
pub(crate) fn session_part(slot: SessionSlot, session: &Session) -> SessionPart {
    let outbound = &session.outbound;
    let inflight = outbound.inflight().iter();
    let subscriptions = session.filters.iter();
    SessionPart {
        slot,
        client_id: session.client_id.clone(),
        principal: session.principal.clone(),
        version: session.version,
        connection: session.connection,
        last_connect: session.last_connect,
        session_expiry: session.session_expiry,
        expires_at: session.expires_at,
        ending: session.ending,
        unpumped: session.unpumped,
        overflowed: session.overflowed,
        undelivered: session.undelivered.clone(),
        maximum_packet_size: session.maximum_packet_size(),
        unreleased: session.inbound.messages().collect(),
        window: outbound.window(),
        window_limits: outbound.window_limits,
        had_grants: session.had_grants,
        missed_before: session.missed_before,
        outcomes: session.inbound.outcomes.clone(),
        resumed_handshakes: session.outbound.resumed_handshakes,
        next_packet_id: outbound.next_packet_id(),
        next_sequence: outbound.next_sequence(),
        inflight: inflight.map(|(id, message)| (*id, message.clone())).collect(),
        head_position: outbound.queue().head_position(),
        queue: Vec::new(),
        backlog: outbound.queue().backlog().cloned().map(Box::new),
        login: session.login,
        grants: session.grants.as_ref().map(|grants| grants.list.clone()).unwrap_or_default(),
        deferred: session.deferred,
        freeing_answers: outbound.freeing_answers,
        unfreed_ids: outbound.unfreed_ids(),
        cursors: outbound.cursors.0.to_vec(),
        replays: outbound.replays().iter().map(|(f, replay)| (f.clone(), replay.clone())).collect(),
        replay_writing: outbound.replays().is_writing(),
        subscriptions: subscriptions.map(|(f, s)| (f.clone(), *s)).collect(),
        will: session.will.as_deref().cloned(),
        repetitions: session.inbound.repetitions().cloned().map(Into::into),
        deduplication: session.inbound.deduplication().cloned(),
        left_at: session.left_at,
        link: session.link.clone(),
    }
}
