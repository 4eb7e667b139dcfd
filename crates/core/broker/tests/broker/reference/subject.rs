//! The system under test: the real broker, with stand-ins for what a node adds. These are the message store, the authorization of outgoing
//! messages, checkpoints, and the leader's reads from disk.

mod plans;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quartet_broker::*;
use quartet_packet::{ReasonCode, Topic};

use crate::reference::commands::{NUMBERS, SUBSCRIPTIONS, name};
use crate::reference::model::{Outcome, RUNNER, Sent, Sub, TOPICS, require};

/// An event that a client observes.
#[derive(Debug)]
pub(crate) enum Seen {
    Connected(SessionSlot),
    /// The broker has answered the client's PUBLISH or SUBSCRIBE: true for success, false for a rejection.
    Accepted(bool),
    /// The broker has sent a PUBLISH. The flag is true if the client's node has blocked it as not authorized.
    Message(Sent, bool),
    /// A notice that a stream reader has missed deleted messages, with the next available position.
    Missed(Sent, u64),
    Closed(CloseReason),
    /// The end of a batch of retained messages at QoS 0. The client's node must confirm when it has written the batch.
    Replaying,
    /// The client's node is told to hold live QoS 0 messages back behind retained ones, or to let them go.
    AwaitsRetained,
}

#[derive(Clone)]
pub(crate) struct Subject {
    pub(crate) broker: Broker,
    store: BTreeMap<MessageHandle, Arc<Message>>,
    items: BTreeMap<(BacklogId, u64), Delivery>,
    rows: Rows,
    counted: plans::Counted,
    /// Whether the history makes the plans of its changes itself.
    pub(crate) has_own_plans: bool,
    /// The access rules from each client's login token, which are checked together with the ACL on every delivery.
    pub(crate) grants: [quartet_acl::AccessList; RUNNER],
    /// The tenant of the model's clients. `None` in tests without tenants.
    pub(crate) tenant: Option<Arc<Tenant>>,
}

/// The tests choose each connection's serial number so that `serial % SERIALS` is the index of its client. That shows which client a packet
/// is for.
pub(crate) const SERIALS: u64 = 8;

impl Subject {
    pub(crate) fn new(broker: Broker) -> Self {
        Self {
            broker,
            store: BTreeMap::new(),
            items: BTreeMap::new(),
            rows: Rows::default(),
            counted: Default::default(),
            has_own_plans: false,
            grants: Default::default(),
            tenant: None,
        }
    }

    /// Returns a client id, topic or name as the state stores it: prefixed with the tenant's name, if there is a tenant.
    pub(crate) fn stored(&self, separator: char, seen: &str) -> String {
        self.tenant
            .as_ref()
            .map_or_else(|| seen.to_owned(), |tenant| format!("{}{separator}{seen}", tenant.name))
    }

    /// The topic of a message as the model's clients see it; `None` if it is another tenant's.
    pub(crate) fn seen_topic(&self, message: &Message) -> Option<Topic> {
        self.tenant.as_ref().map_or_else(
            || Some(message.topic.clone()),
            |tenant| tenant.namespace().seen_topic(&message.topic),
        )
    }

    fn stream(&self) -> Option<&MessageStream> {
        self.broker.receivers().stream(&self.stored(':', "s"))
    }

    /// Applies a command at the time `second`, and finishes all background work. Returns what each client sees.
    pub(crate) fn apply(&mut self, command: Command, second: u64) -> Vec<(usize, Seen)> {
        let command = plans::sometimes_as_switch(&self.broker, command);
        let plan = self.plan(&command, second);
        let (mut effects, mut command) = (Effects::all(), Some(command));
        for entry in 0.. {
            assert!(entry < 10_000, "background work does not end");
            self.broker.begin_entry(LogIndex(self.broker.index().0 + 1), Timestamp(second * 1000));
            command.take().into_iter().for_each(|command| self.broker.apply(command, &mut effects));
            self.broker.end_entry(&mut effects);
            if !self.broker.has_work() {
                break;
            }
        }
        // A worker that gets its rights back may turn out to be stuck. What its session then loses is no cost of the change.
        let is_stuck = effects
            .iter()
            .any(|effect| matches!(effect, Effect::Close { reason: CloseReason::JobsUnanswered, .. }));
        let seen = effects.into_iter().filter_map(|effect| self.perform(effect)).collect();
        plan.into_iter().for_each(|plan| self.compare(&plan, is_stuck));
        seen
    }

    fn perform(&mut self, effect: Effect) -> Option<(usize, Seen)> {
        let client = |connection: ConnectionId| (connection.serial % SERIALS) as usize;
        self.check_counted(&effect);
        match effect {
            Effect::Store { handle, message } => drop(self.store.insert(handle, Arc::new(message))),
            Effect::Copy { from, to } => drop(self.store.insert(to, Arc::clone(&self.store[&from]))),
            Effect::Release { handle } => drop(self.store.remove(&handle)),
            Effect::Spill { backlog, position, delivery } => {
                assert!(
                    self.items.insert((backlog, position), delivery).is_none(),
                    "a position is used twice"
                )
            }
            Effect::Close { connection, reason } => return Some((client(connection), Seen::Closed(reason))),
            Effect::Send { to, packet } => return Some((client(to), self.seen(client(to), &packet)?)),
            Effect::Route(_)
            | Effect::BootEnded(_)
            | Effect::EndedByOperator { .. }
            | Effect::DelayedDenied { .. }
            | Effect::Undelivered { .. } => {}
        }
        None
    }

    pub(crate) fn has_to_pause_for_wills(&self, client: usize) -> bool {
        self.broker.has_to_pause_for_wills(self.stored('/', name(client)).as_bytes())
    }

    fn seen(&self, client: usize, packet: &ServerPacket) -> Option<Seen> {
        let (handle, id, qos, dup, retain, sub, label) = match packet {
            ServerPacket::ConnAck { session, .. } => return Some(Seen::Connected(*session)),
            // Ignore packets for the clients of other tenants.
            _ if client > RUNNER => return None,
            ServerPacket::PubAck(_, code) | ServerPacket::PubRec(_, code) => {
                // For an MQTT 3.1.1 client, `QuotaExceeded` means that the message was accepted and the publisher is slowed down.
                let is_v3 = || {
                    self.broker
                        .inspect()
                        .session(&self.stored('/', name(client)))
                        .is_some_and(|session| !session.version.is_v5())
                };
                return Some(Seen::Accepted(
                    !code.is_error() || *code == ReasonCode::QuotaExceeded && is_v3(),
                ));
            }
            ServerPacket::Replaying => return Some(Seen::Replaying),
            ServerPacket::AwaitsRetained(_) => return Some(Seen::AwaitsRetained),
            ServerPacket::WindowEmpty => return None,
            ServerPacket::SubAck(_, codes) => return Some(Seen::Accepted(!codes[0].is_error())),
            ServerPacket::Published(outcome) => {
                return Some(Seen::Accepted(outcome.is_published()));
            }
            ServerPacket::BatchPublished(_, outcomes) => {
                return Some(Seen::Accepted(matches!(outcomes[..], [PublishOutcome::Published(_)])));
            }
            ServerPacket::Retried(outcomes) => {
                return Some(Seen::Accepted(*outcomes == [RetryOutcome::Sent]));
            }
            ServerPacket::Relayed(relayed) => return Some(Seen::Accepted(relayed.limit.is_none())),
            ServerPacket::Linked(one) => {
                (one.handle, Some(one.packet_id), 1, one.dup, false, Sub::Plain("b"), Label::None)
            }
            ServerPacket::Publish {
                handle,
                packet_id,
                qos,
                dup,
                retain,
                subscription_identifiers: ids,
                label,
                ..
            } => {
                (*handle, *packet_id, qos.value(), *dup, *retain, SUBSCRIPTIONS[ids[0] as usize - 1], *label)
            }
            ServerPacket::PubRel(..)
            | ServerPacket::FreeId(_)
            | ServerPacket::PubComp(..)
            | ServerPacket::UnsubAck(..)
            | ServerPacket::Routed
            | ServerPacket::Held(_)
            | ServerPacket::Room(_)
            | ServerPacket::Deferred { .. }
            | ServerPacket::KeyNote(_)
            | ServerPacket::SavedPublished(_) => return None,
        };
        let message = &self.store[&handle];
        let (position, attempt) = match label {
            Label::None => (0, 0),
            Label::Position(position, _) => (position, 0),
            Label::Attempt(attempt) => (0, attempt),
        };
        let seen = self.seen_topic(message).expect("no message of another tenant");
        let topic = TOPICS.into_iter().find(|topic| *topic == seen.as_str()).unwrap_or_default();
        let message_id = message.id_at(handle, self.broker.era()?);
        let sent = Sent {
            message_id: u128::from(message_id.era.0.get()) << 64 | u128::from(message_id.number),
            id: id.map_or(0, |id| id.get()),
            qos,
            dup,
            retain,
            sub,
            number: self.number(handle),
            topic,
            position,
            attempt,
        };
        if topic.is_empty() {
            return Some(Seen::Missed(
                sent,
                str::from_utf8(&message.payload).ok()?.rsplit([':', '}']).nth(1)?.parse().ok()?,
            ));
        }
        let groups = || self.broker.registry().users().groups_of(name(client));
        let (client_id, tenant) =
            (self.stored('/', name(client)), self.tenant.as_ref().map(|tenant| tenant.id));
        let subject = || subject_of(name(client), &client_id, tenant).in_groups(groups());
        Some(Seen::Message(
            sent,
            client != RUNNER
                && self
                    .broker
                    .access()
                    .authorize_delivery(packet, Arc::clone(message), &self.grants[client], subject)
                    .is_err(),
        ))
    }

    /// Returns the number by which the test identifies a stored message. It is carried in a user property, or else in the payload's length.
    pub(crate) fn number(&self, handle: MessageHandle) -> usize {
        let message = &self.store[&handle];
        let named = message.properties.last_user_property("number");
        named.map_or(message.payload.len() % NUMBERS, |number| number.as_str().parse().expect("a number"))
    }

    /// Returns the broker's storage ids (handle numbers) of all copies of the test message `number`.
    pub(crate) fn copies(&self, number: usize) -> Vec<u64> {
        self.store
            .keys()
            .filter(|handle| self.number(**handle) == number)
            .map(|handle| handle.number())
            .collect()
    }

    /// A dead letter of the cluster that is the test message `number`, as its retry carries it.
    pub(crate) fn letter(&self, number: usize) -> Option<(u64, Message)> {
        let letter = self.broker.dead_letters().iter().find(|letter| {
            letter.reason == DeadReason::PublishDenied
                && letter.client.tenant == self.tenant.as_ref().map(|tenant| tenant.id)
                && self.number(letter.delivery.handle) == number
        })?;
        Some((letter.number, Message::clone(&self.store[&letter.delivery.handle])))
    }

    /// The broker's running count of messages matched to receivers. A rise shows that a command has published something to a receiver.
    pub(crate) fn matched(&self) -> u64 {
        self.broker.counters().accounts.matched
    }

    /// The broker's running count of messages that a full queue has refused.
    pub(crate) fn refused(&self) -> u64 {
        self.broker.counters().newer.refused_for_full_queue
    }

    /// Returns the range of positions that the stream currently holds.
    pub(crate) fn positions(&self) -> std::ops::Range<u64> {
        self.stream().map_or(1..1, MessageStream::positions)
    }

    /// Returns the number of the message at a stream position. `None` if nothing was written there.
    pub(crate) fn number_at(&self, position: u64) -> Option<usize> {
        Some(self.number(self.items.get(&(self.stream()?.items.id, position))?.handle))
    }

    fn read(
        &self,
        backlog: BacklogId,
        positions: std::ops::Range<u64>,
    ) -> impl Iterator<Item = (u64, Delivery)> {
        self.items
            .range((backlog, positions.start)..(backlog, positions.end))
            .map(|((_, position), item)| (*position, item.clone()))
    }

    /// Returns the bytes that are really stored for queues and streams. A shared message counts at most once in memory and once on disk.
    pub(crate) fn stored_bytes(&self) -> u64 {
        let (mut backlogs, mut messages) = (Vec::new(), BTreeMap::new());
        let parts = self.broker.freeze().parts();
        for session in &parts.sessions {
            backlogs.extend(session.backlog.as_deref());
            messages
                .extend(session.queue.iter().map(|(_, QueueItem::Message(item))| (item.handle, item.size)));
        }
        backlogs.extend(self.stream().map(|stream| &stream.items));
        let runs = backlogs
            .iter()
            .flat_map(|backlog| backlog.runs().iter().map(|run| (backlog.id, run.positions())));
        messages.extend(
            runs.flat_map(|(id, positions)| self.read(id, positions))
                .map(|(_, item)| (item.handle, item.size)),
        );
        let items: u64 = backlogs.iter().map(|backlog| backlog.message_count()).sum();
        items * ITEM_BYTES + messages.into_values().map(u64::from).sum::<u64>()
    }

    /// Returns the failed jobs of a work queue, with their positions.
    pub(crate) fn failed(&self, queue: &str) -> Vec<(u64, Delivery)> {
        let next = |from| {
            self.broker.inspect().listed_jobs(&self.stored(':', queue), JobList::Failed, from, u64::MAX)
        };
        std::iter::successors(next(0), |run| next(run.from + run.count))
            .flat_map(|run| self.read(run.backlog, run.from..run.from + run.count))
            .collect()
    }

    /// Returns the message numbers of the failed jobs of both work queues.
    pub(crate) fn failed_numbers(&self) -> BTreeSet<usize> {
        ["a", "b"]
            .iter()
            .flat_map(|queue| self.failed(queue))
            .map(|(_, job)| self.number(job.handle))
            .collect()
    }

    /// The broker does no I/O, so the leader reads from disk for it and proposes the result. Returns the next such command: queued
    /// messages, stream history or a due message. `None` if nothing is pending.
    pub(crate) fn next_leader_command(&self) -> Option<ClusterCommand> {
        if let Some(RefillRequest { queue, backlog, from, count }) =
            self.broker.disk_reads().refill_requests(None).next()
        {
            let items = self.read(backlog, from..from + count).map(|(_, item)| item).collect();
            return Some(ClusterCommand::Refill(Refill {
                parts: vec![RefillPart { queue, backlog, from, items }],
            }));
        }
        if let Some(mut request) = self.broker.disk_reads().history_requests(None).next() {
            let (until, mut all) = (request.unread.end, self.read(request.backlog, request.unread.clone()));
            let items = all
                .by_ref()
                .take(4)
                .map(|(at, item)| Delivery { mark: Mark::Position(at), ..item })
                .collect();
            request.unread.end = all.next().map_or(until, |(at, _)| at);
            return Some(ClusterCommand::History(History { request, until, items }));
        }
        let due = self.broker.disk_reads().due_messages().next()?;
        Some(ClusterCommand::PublishDue(PublishDue {
            messages: vec![(due.due, due.handle, Message::clone(&self.store[&due.handle]))],
        }))
    }

    /// Restores the state as if from a backup. After a real restore, the broker sends PUBRELs to clear packet ids that clients may still
    /// hold. That is turned off here, because the model's clients are rewound too. The simulation tests these PUBRELs.
    pub(crate) fn restore(&mut self, now: Timestamp, node: NodeId) {
        self.broker.restore(now, [node]);
        let (mut parts, mutants) = (self.broker.freeze().parts(), self.broker.mutants());
        parts.sessions.iter_mut().for_each(|session| session.unfreed_ids = Default::default());
        if let Err(Error::Digest { found, .. }) = Broker::thaw(parts.clone()) {
            parts.header.digest = found;
        }
        (self.broker, self.rows) = (Broker::thaw(parts).expect("a valid state"), Rows::default());
        self.broker.set_mutants(mutants);
        self.broker.all_rows().apply_to(&mut self.rows);
    }

    /// Checks all invariants, writes an incremental checkpoint, and continues with the state loaded from the checkpoint.
    pub(crate) fn checkpoint(&mut self) -> Outcome {
        invariants::check_all(&self.broker).map_err(|violation| violation.to_string())?;
        self.broker.changes().apply_to(&mut self.rows);
        let mut read = self.rows.thaw().map_err(|error| error.to_string())?;
        read.set_mutants(self.broker.mutants());
        require(read == self.broker, "a checkpoint has the whole state", ())?;
        self.broker = read;
        Ok(())
    }
}
