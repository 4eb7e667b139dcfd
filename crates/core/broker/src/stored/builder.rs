//! Builds a state from its stored parts, and rebuilds the derived indexes and reference counts.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

use quartet_packet::Utf8String;

use crate::broker::Broker;
use crate::receivers::groups::group::Group;
use crate::receivers::groups::table::Groups;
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
use crate::values::receiver::{GroupId, SessionSlot, link_name};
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
        let expected = header.digest;
        let mut broker = Broker::new(header.seed, header.settings);
        broker.cluster.cluster_version = header.cluster_version;
        broker.cluster.index = header.index;
        broker.cluster.time = header.time;
        broker.cluster.calendar = header.calendar;
        broker.cluster.era = header.era;
        broker.cluster.sites = *header.sites;
        broker.store.publish_keys.counts = header.key_counts;
        broker.receivers.subscriptions.crowds.missed = header.missed_by_crowds;
        broker.receivers.collectors.used_positions = header.used_positions;
        broker.store.messages = Messages::new(header.next_message);
        broker.receivers.groups = Groups::new(header.next_group);
        broker.store.retained = RetainedMessages::with_next_number(header.next_retained);
        broker.counts.counters = header.counters;
        broker.system = *header.system;
        broker.acl.recheck_from = header.recheck_from;
        broker.receivers.full_queues = FullQueues::restored(header.full_queues);
        broker.store.budget = header.budget;
        broker.receivers.broadcasts = header.broadcasts;
        broker.cluster.ended_boots = header.ended_boots.into_iter().collect();
        for (node, stream) in header.streams {
            let boot = stream.boot;
            if !broker.cluster.proposal_cursors.restore(node, stream) {
                return Err(Error::NodeTwice { node, boot });
            }
        }
        broker.receivers.ends = EndedSessions::with_horizon(header.horizon);
        for (index, node, digest) in header.votes {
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
                    .jobs()
                    .for_each(|job| self.broker.store.messages.add_references(job.handle, job.size, 1));
                self.broker.receivers.collectors.restore(slot, collector);
                Ok(())
            }
            Row::LinkNote(link, note) => {
                self.broker.receivers.notes.restore(link, note);
                Ok(())
            }
            Row::Delayed(message) => {
                self.broker.store.delayed.restore(message);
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
                session.outbound.restore_queued(position, item);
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
        let id = part.id;
        for delivery in part.queue.iter().filter_map(|(_, item)| item.delivery()).chain(&part.returned) {
            self.broker.store.messages.add_references(delivery.handle, delivery.size, 1);
        }
        let queue = Queue::restored(part.head_position, part.queue, part.backlog);
        let mut group = Group::restored(part.filter, queue, part.returned);
        group.abandoned = part.abandoned;
        group.unpumped = part.unpumped;
        group.cursor = part.cursor;
        group.overflowed = part.overflowed;
        group.undelivered = part.undelivered;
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
        let slot = part.slot;
        let mut session =
            Session::new(self.broker.cluster.seed, part.client_id, part.principal, part.version, part.window);
        session.connection = part.connection;
        session.last_connect = part.last_connect;
        session.session_expiry = part.session_expiry;
        session.expires_at = part.expires_at;
        session.left_at = part.left_at;
        session.ending = part.ending;
        session.unpumped = part.unpumped;
        session.overflowed = part.overflowed;
        session.undelivered = part.undelivered;
        session.set_maximum_packet_size(part.maximum_packet_size);
        session.set_tenant(part.login.tenant);
        session.login = part.login;
        (session.grants, session.had_grants) = (Grants::new(part.grants), part.had_grants);
        session.deferred = part.deferred;

        for (packet_id, message) in part.unreleased {
            session.inbound.hold(packet_id, message);
        }
        session.inbound.restore(part.repetitions, part.deduplication);
        session.inbound.outcomes = part.outcomes;
        if let Some(will) = part.will {
            self.broker.store.messages.add_references(will.message.handle, will.message.size, 1);
            session.will = Some(Box::new(will));
        }
        for (_, message) in &part.inflight {
            if let Some(delivery) = message.step.delivery() {
                self.broker.store.messages.add_references(delivery.handle, delivery.size, 1);
            }
        }
        for (_, item) in &part.queue {
            refer(&mut self.broker.store.messages, item);
        }
        session.outbound = Outbound::restored(
            part.window,
            part.next_packet_id,
            part.next_sequence,
            Queue::restored(part.head_position, part.queue, part.backlog),
            Replays::restored(part.replays, part.replay_writing),
            part.inflight,
        );
        session.outbound.window_limits = part.window_limits;
        session.outbound.resumed_handshakes = part.resumed_handshakes;
        session.outbound.cursors.0 = part.cursors.into();
        session.outbound.freeing_answers = part.freeing_answers;
        session.outbound.set_unfreed_ids(part.unfreed_ids);
        if let Some(link) = part.link {
            let name = link_name(session.client_id.as_str()).and_then(|name| Utf8String::try_from(name).ok());
            self.broker.receivers.links.extend(name.filter(|_| !session.ending).map(|name| (name, slot)));
            session.set_link(link);
        }
        session.missed_before = part.missed_before;
        self.broker.receivers.subscriptions.set_offline(slot, session.is_offline());
        for (filter, subscription) in part.subscriptions {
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
        for (id, group) in self.groups {
            let tenant = self.broker.registry.tenants.of_share(&group.filter);
            if !self.broker.receivers.groups.restore(id, group, tenant) {
                return Err(Error::GroupTwice { id });
            }
        }
        for (slot, session) in self.sessions {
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
        let mut builder = BrokerBuilder::new(parts.header)?;
        builder.access(parts.access);
        builder.row(Row::QueueRules(parts.queue_rules))?;
        for group in parts.groups {
            builder.group(group)?;
        }
        for retained in parts.retained {
            builder.retained(retained)?;
        }
        for session in parts.sessions {
            builder.session(session)?;
        }
        for (client_id, last_connect) in parts.ends {
            builder.ended(client_id, last_connect);
        }
        for (key, used) in parts.publish_keys {
            builder.row(Row::UsedKey(key, used))?;
        }
        parts.registry.into_iter().try_for_each(|row| builder.row(Row::Registry(row)))?;
        parts.others.into_iter().try_for_each(|row| builder.row(row))?;
        builder.finish()
    }
}
