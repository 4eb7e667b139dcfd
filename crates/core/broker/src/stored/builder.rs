//! Builds a state from its stored parts, and rebuilds the derived indexes and reference counts.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

use quartet_packet::Utf8String;

use crate::broker::Broker;
use crate::receivers::groups::group::Group;
use crate::receivers::groups::table::Groups;
use crate::receivers::link::notes::kinds::is_readable;
use crate::receivers::queue::full::FullQueues;
use crate::receivers::queue::{Queue, QueueItem};
use crate::receivers::session::Session;
use crate::receivers::session::outbound::Outbound;
use crate::receivers::session::replays::Replays;
use crate::receivers::sessions::ended::EndedSessions;
use crate::stored::error::Error;
use crate::stored::parts::{BrokerParts, GroupPart, RetainedPart, SessionPart, StateHeader};
use crate::stored::rows::Row;
use crate::stores::acl::AccessState;
use crate::stores::acl::grants::Grants;
use crate::stores::references::Messages;
use crate::stores::retained::RetainedMessages;
use crate::stores::samples::Samples;
use crate::values::receiver::{GroupId, SessionSlot, link_name_from_client_id};
use crate::values::timestamp::LogIndex;

/// Builds a state row by row, so that loading needs no second copy in memory. The loaded rows are not marked as changed, so the next
/// [`Changes`](crate::stored::changes::Changes) contain only what changes afterwards.
#[derive(Debug)]
pub struct BrokerBuilder {
    broker: Broker,
    expected: u64,
    /// The sessions that were loaded so far. `finish` moves them into the state, because the rows of their queues come later.
    sessions: BTreeMap<SessionSlot, Arc<Session>>,
    groups: BTreeMap<GroupId, Group>,
}

/// Increments the reference count of a queue item's message.
fn refer(messages: &mut Messages, item: &QueueItem) {
    match item {
        QueueItem::Message(delivery) => messages.add_references(delivery.handle, delivery.size, 1),
    }
}

impl BrokerBuilder {
    /// Starts loading a stored state from its first row, which holds the settings, the counters and the expected digest.
    ///
    /// # Errors
    /// [`Error::NodeTwice`] if the header lists a node twice.
    pub fn new(header: StateHeader) -> Result<Self, Error> {
        let StateHeader {
            seed,
            cluster_version,
            settings,
            index,
            time,
            next_message,
            next_group,
            next_retained,
            horizon,
            counters,
            streams,
            ended_boots,
            votes,
            system,
            recheck_from,
            full_queues,
            waiter_sweep,
            flapping,
            dead_letter_counts,
            budget,
            calendar,
            broadcasts,
            era,
            sites,
            used_positions,
            key_counts,
            missed_by_crowds,
            digest: expected,
        } = header;
        let mut broker = Broker::new(seed, settings);
        broker.cluster.cluster_version = cluster_version;
        broker.cluster.index = index;
        broker.cluster.time = time;
        broker.cluster.calendar = calendar;
        broker.cluster.era = era;
        broker.cluster.sites = *sites;
        broker.store.publish_keys.counts = key_counts;
        broker.receivers.subscriptions.crowds.missed = missed_by_crowds;
        broker.receivers.collectors.used_positions = used_positions;
        broker.store.messages = Messages::new(next_message);
        broker.receivers.groups = Groups::new(next_group);
        broker.store.retained = RetainedMessages::with_next_number(next_retained);
        broker.counts.counters = counters;
        broker.system = *system;
        broker.acl.recheck_from = recheck_from;
        broker.receivers.full_queues = FullQueues::restored(full_queues);
        broker.receivers.waiters.sweep = waiter_sweep;
        broker.receivers.flapping = flapping;
        broker.store.dead_letters.counts = dead_letter_counts;
        broker.store.budget = budget;
        broker.receivers.broadcasts = broadcasts;
        broker.cluster.ended_boots = ended_boots.into_iter().collect();
        for (node, stream) in streams {
            let boot = stream.boot;
            if !broker.cluster.proposal_cursors.restore(node, stream) {
                return Err(Error::NodeTwice { node, boot });
            }
        }
        broker.receivers.ends = EndedSessions::with_horizon(horizon);
        for (index, node, digest) in votes {
            broker.cluster.votes.record(node, index, digest);
        }
        Ok(Self { broker, expected, sessions: BTreeMap::new(), groups: BTreeMap::new() })
    }

    /// Adds a row. Rows must come in the order of their keys.
    ///
    /// # Errors
    /// Fails if the row is a duplicate, is out of order, or belongs to a missing session or shared subscription.
    pub fn row(&mut self, row: Row) -> Result<(), Error> {
        match row {
            Row::Header(_) => Err(Error::NoHeader),
            Row::Access(access) => {
                self.access(access);
                Ok(())
            }
            Row::QueueRules(rules) => {
                self.broker.receivers.queue_rules = rules;
                Ok(())
            }
            Row::Group(part) => self.group(part),
            Row::Waiting { group, position, item } => self.waiting(group, position, item),
            Row::Session(part) => self.session(part),
            Row::Queued { session, position, item } => self.queued(session, position, item),
            Row::Ended { client_id, last_connect } => {
                self.ended(client_id, last_connect);
                Ok(())
            }
            Row::Retained(part) => self.retained(part),
            Row::Registry(row) => {
                self.broker.registry.restore(row);
                Ok(())
            }
            Row::Collector(slot, collector) => {
                collector
                    .keyed_jobs_in_memory()
                    .for_each(|job| self.broker.store.messages.add_references(job.handle, job.size, 1));
                self.broker.receivers.collectors.restore(slot, collector);
                Ok(())
            }
            Row::LinkNote(link, note) if !is_readable(&note) => {
                Err(Error::LinkNote { slot: link, key: note.key })
            }
            Row::LinkNote(link, note) => {
                self.broker.receivers.notes.restore(link, note);
                Ok(())
            }
            Row::Delayed(message) => {
                self.broker.store.delayed.restore(message);
                Ok(())
            }
            Row::DeadLetter(letter) => {
                self.broker.store.messages.add_references(letter.delivery.handle, letter.delivery.size, 1);
                self.broker.store.dead_letters.restore(letter);
                Ok(())
            }
            Row::UsedKey(key, used) => {
                self.broker.store.publish_keys.earlier.restore(key, used);
                Ok(())
            }
            Row::KeyBatch(batch) => {
                self.broker.store.publish_keys.table.restore(batch, self.broker.cluster.time);
                Ok(())
            }
        }
    }

    /// Adds the ACL.
    pub fn access(&mut self, access: AccessState) {
        self.broker.set_access(access);
    }

    /// Loads the record of an ended session. It is kept so that a delayed, older CONNECT with this client id can be rejected.
    pub fn ended(&mut self, client_id: Utf8String, last_connect: LogIndex) {
        self.broker.receivers.ends.restore(client_id, last_connect);
    }

    /// Appends an item to a session's queue. The session must have been added before.
    ///
    /// # Errors
    /// [`Error::QueuePosition`] if the session is missing or the item is out of order.
    pub fn queued(&mut self, slot: SessionSlot, position: u64, item: QueueItem) -> Result<(), Error> {
        let session = self.sessions.get_mut(&slot).and_then(Arc::get_mut);
        match session {
            Some(session) if session.outbound.queue().positions().end <= position => {
                refer(&mut self.broker.store.messages, &item);
                session.outbound.restore_queue_item(position, item);
                Ok(())
            }
            Some(_) | None => Err(Error::QueuePosition { slot, position }),
        }
    }

    /// Adds a stored shared subscription to the state that is being loaded.
    ///
    /// # Errors
    /// [`Error::GroupTwice`] if the group's id is taken.
    pub fn group(&mut self, part: GroupPart) -> Result<(), Error> {
        let GroupPart {
            id,
            filter,
            abandoned,
            unpumped,
            cursor,
            overflowed,
            undelivered,
            head_position,
            queue,
            backlog,
            returned,
        } = part;
        for delivery in queue.iter().filter_map(|(_, item)| item.delivery()).chain(&returned) {
            self.broker.store.messages.add_references(delivery.handle, delivery.size, 1);
        }
        let queue = Queue::restored(head_position, queue, backlog);
        let mut group = Group::restored(filter, queue, returned);
        group.abandoned = abandoned;
        group.unpumped = unpumped;
        group.cursor = cursor;
        group.overflowed = overflowed;
        group.undelivered = undelivered;
        match self.groups.insert(id, group) {
            None => Ok(()),
            Some(_) => Err(Error::GroupTwice { id }),
        }
    }

    /// Appends an item to a shared subscription's queue. The group must have been added before.
    ///
    /// # Errors
    /// [`Error::WaitingPosition`] if the group is missing or the item is out of order.
    pub fn waiting(&mut self, id: GroupId, position: u64, item: QueueItem) -> Result<(), Error> {
        match self.groups.get_mut(&id) {
            Some(group) if group.queue().positions().end <= position => {
                refer(&mut self.broker.store.messages, &item);
                group.restore_queued(position, item);
                Ok(())
            }
            Some(_) | None => Err(Error::WaitingPosition { id, position }),
        }
    }

    /// Adds a retained message.
    ///
    /// # Errors
    /// [`Error::RetainedTwice`] if the topic already has a message.
    pub fn retained(&mut self, part: RetainedPart) -> Result<(), Error> {
        let RetainedPart { topic, retained } = part;
        self.broker.store.messages.add_references(retained.handle, retained.size, 1);
        match self.broker.store.retained.restore(&topic, retained) {
            true => Ok(()),
            false => Err(Error::RetainedTwice { topic }),
        }
    }

    /// Adds a session.
    ///
    /// # Errors
    /// [`Error::SessionTwice`] if the session's slot is taken.
    pub fn session(&mut self, part: SessionPart) -> Result<(), Error> {
        let SessionPart {
            slot,
            client_id,
            principal,
            version,
            connection,
            last_connect,
            session_expiry,
            expires_at,
            ending,
            unpumped,
            overflowed,
            undelivered,
            maximum_packet_size,
            login,
            grants,
            had_grants,
            habits,
            missed_before,
            visit,
            unreleased,
            window,
            window_limits,
            resumed_handshakes,
            outcomes,
            next_packet_id,
            next_sequence,
            inflight,
            head_position,
            queue,
            backlog,
            wait,
            deferred,
            cursors,
            unfreed_ids,
            freeing_answers,
            replays,
            replay_writing,
            subscriptions,
            will,
            repetitions,
            deduplication,
            left_at,
            link,
        } = part;
        let mut session = Session::new(self.broker.cluster.seed, client_id, principal, version, window);
        session.connection = connection;
        session.last_connect = last_connect;
        session.session_expiry = session_expiry;
        session.expires_at = expires_at;
        session.left_at = left_at;
        session.ending = ending;
        session.unpumped = unpumped;
        session.overflowed = overflowed;
        session.undelivered = undelivered;
        session.set_maximum_packet_size(maximum_packet_size);
        session.set_tenant(login.tenant);
        session.login = login;
        (session.grants, session.had_grants) = (Grants::new(grants), had_grants);
        session.wait = wait;
        session.deferred = deferred;

        for (packet_id, message) in unreleased {
            session.inbound.hold(packet_id, message);
        }
        session.inbound.restore_deduplication(repetitions, deduplication);
        session.inbound.outcomes = outcomes;
        if let Some(will) = will {
            self.broker.store.messages.add_references(will.message.handle, will.message.size, 1);
            session.will = Some(Box::new(will));
        }
        for (_, message) in &inflight {
            if let Some(delivery) = message.step.delivery() {
                self.broker.store.messages.add_references(delivery.handle, delivery.size, 1);
            }
        }
        for (_, item) in &queue {
            refer(&mut self.broker.store.messages, item);
        }
        session.outbound = Outbound::from_rows(
            window,
            next_packet_id,
            next_sequence,
            Queue::restored(head_position, queue, backlog),
            Replays::restored(replays, replay_writing),
            inflight,
        );
        session.outbound.window_limits = window_limits;
        session.habits = habits;
        session.outbound.resumed_handshakes = resumed_handshakes;
        session.outbound.cursors.0 = cursors.into();
        session.outbound.freeing_answers = freeing_answers;
        session.outbound.set_unfreed_ids(unfreed_ids);
        if let Some(link) = link {
            let name = link_name_from_client_id(session.client_id.as_str())
                .and_then(|name| Utf8String::try_from(name).ok());
            if let Some(name) = name
                && !session.ending
            {
                self.broker.receivers.add_link_name(name, slot);
            }
            session.set_link(link);
        }
        session.missed_before = missed_before;
        session.visit = visit;
        self.broker.receivers.subscriptions.set_offline(slot, session.is_offline());
        for (filter, subscription) in subscriptions {
            self.broker.receivers.subscriptions.insert(&filter, slot, subscription);
            session.filters.insert(filter, subscription);
        }
        session.shrink();
        match self.sessions.insert(slot, Arc::new(session)) {
            None => Ok(()),
            Some(_) => Err(Error::SessionTwice { slot }),
        }
    }

    /// Completes the state, and verifies it against the digest in the header.
    ///
    /// # Errors
    /// [`Error::GroupTwice`] or [`Error::SessionTwice`] for a duplicate filter or client id, and [`Error::Digest`] if the digests differ.
    pub fn finish(mut self) -> Result<Broker, Error> {
        for tenant in Vec::from_iter(self.broker.registry.tenants.after("").cloned()) {
            self.broker.copy_quotas_to_stores(&tenant);
        }
        self.broker.name_all_tenants_to_acl();
        for (id, group) in self.groups {
            let tenant = self.broker.registry.tenants.of_share(&group.filter);
            if !self.broker.receivers.groups.restore(id, group, tenant) {
                return Err(Error::GroupTwice { id });
            }
        }
        for (slot, session) in self.sessions {
            self.broker.receivers.waiters.add_session(slot, &session);
            if !self.broker.receivers.sessions.restore(slot, session) {
                return Err(Error::SessionTwice { slot });
            }
        }
        self.broker.store.samples = Samples::of(&self.broker.receivers);
        let found = self.broker.digest();
        if found != self.expected {
            return Err(Error::Digest { index: self.broker.cluster.index, expected: self.expected, found });
        }
        Ok(self.broker)
    }
}

impl Broker {
    /// Rebuilds a state from the plain values of a snapshot. This is the inverse of `freeze`.
    ///
    /// # Errors
    /// Fails if the snapshot is inconsistent, or does not match the digest that was stored with it.
    pub fn thaw(parts: BrokerParts) -> Result<Self, Error> {
        let BrokerParts {
            header,
            access,
            queue_rules,
            groups,
            retained,
            sessions,
            ends,
            publish_keys,
            registry,
            others,
        } = parts;
        let mut builder = BrokerBuilder::new(header)?;
        builder.access(access);
        builder.row(Row::QueueRules(queue_rules))?;
        for group in groups {
            builder.group(group)?;
        }
        for retained in retained {
            builder.retained(retained)?;
        }
        for session in sessions {
            builder.session(session)?;
        }
        for (client_id, last_connect) in ends {
            builder.ended(client_id, last_connect);
        }
        for (key, used) in publish_keys {
            builder.row(Row::UsedKey(key, used))?;
        }
        registry.into_iter().try_for_each(|row| builder.row(Row::Registry(row)))?;
        others.into_iter().try_for_each(|row| builder.row(row))?;
        builder.finish()
    }
}
