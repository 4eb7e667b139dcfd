//! [`Relay`]: a link's runner (the task that runs the link) moves messages inside the cluster. Each step consumes a message at its source
//! and queues it at its sink in the same log entry, so the move happens exactly once.
//!
//! | task | source | sink |
//! | --- | --- | --- |
//! | dead-letter a message, before the target commits a later position | the message's position | the dead letters |
//! | retry a dead letter | the dead letter | the link; subscribers, if it came from another broker |
//! | let a tenant's message wait | the message's position | that tenant's side queue |
//! | republish | the message | subscribers |
//! | read Kafka | the offset | subscribers |
//!
//! If subscribers have no room, the answer names the message, and the runner waits in line with it (`commands/link/room.rs`).

mod incoming;

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

use quartet_packet::{PacketId, ReasonCode};

use crate::broker::Broker;
use crate::commands::acknowledge::Acknowledge;
use crate::commands::link::moves::Source;
use crate::gate::inbound::Refusal;
use crate::mutant;
use crate::receivers::ledger::lines::Standing;
use crate::receivers::link::notes::LinkNote;
use crate::receivers::link::{LinkMarks, MAX_PARTITIONS, Partition};
use crate::values::ack::{Ack, AckKind};
use crate::values::capability::Capability;
use crate::values::connection_id::ConnectionId;
use crate::values::effect::effects::Effects;
use crate::values::effect::{ServerPacket, send};
use crate::values::limit::Limit;
use crate::values::message::Message;
use crate::values::old_rule::OldRule;
use crate::values::publish::Relayed;
use crate::values::receiver::SessionSlot;
use crate::values::timestamp::Timestamp;
use crate::values::undelivered::Undelivered;

/// A link (a bridge to another system) moves messages inside the cluster, for example to its dead-letter queue. The steps are applied in
/// order, until a limit rejects one or the log entry has made its maximum number of message copies.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Relay {
    /// The connection id of the task that runs the link.
    pub connection: ConnectionId,
    /// The link's session.
    pub session: SessionSlot,
    /// The steps to apply. The proposer keeps the list short.
    pub steps: Vec<RelayStep>,
}

/// One atomic move by a link: marks an input, such as an in-flight message or a Kafka offset, as done, and queues the messages made from
/// it. Either all of them are queued, or none.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct RelayStep {
    /// The input from which the link made `messages`. It is marked as done when they are queued.
    pub source: RelaySource,
    /// Who gets the messages.
    pub sink: RelaySink,
    /// The messages to queue or publish.
    pub messages: Vec<Message>,
}

/// The input that a link marks as done in the same log entry that queues the messages made from it, so that it is processed exactly once.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum RelaySource {
    /// The link's in-flight message with this packet identifier. The step acknowledges it.
    Message(PacketId),
    /// The in-flight message at this position in the link's send order. The step records that it has become a dead letter, or has
    /// moved to a side queue, so that this happens only once. It stays in flight until the link acknowledges it.
    Position(u64),
    /// The records of a Kafka partition before this offset. The step stores the offset.
    Offset(Partition, u64),
    /// No input: the link only asks to be sent the retained messages that match its filters.
    Retained,
    /// No input: the link only stores this key and value in its replicated state, so that they survive a restart or failover.
    Note(LinkNote),
}

/// The destination of the messages that a link moves inside the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum RelaySink {
    /// The matching subscribers, as for any published message.
    Subscribers,
    /// The link's dead-letter queue.
    DeadLetters,
    /// The queue of the original link, to which dead letters return for a retry. The value is their original publishing date.
    Link(Timestamp),
    /// The link's side queue for the messages' tenant. The value is their publishing date. Needs cluster version 7.
    SideQueue(Timestamp),
    /// The same, if the target is only slow for that tenant.
    SlowSideQueue(Timestamp),
}

impl RelayStep {
    /// The size in bytes of the step's messages, plus that of the value that it stores for the link, if any.
    #[must_use]
    pub fn size(&self) -> usize {
        let note = if let RelaySource::Note(note) = &self.source { note.value.len() } else { 0 };
        note + self.messages.iter().map(|message| usize::try_from(message.size()).unwrap_or(0)).sum::<usize>()
    }
}

impl From<RelaySource> for RelayStep {
    /// Creates a step without messages, which no limit can reject.
    fn from(source: RelaySource) -> Self {
        Self { source, sink: RelaySink::Subscribers, messages: Vec::new() }
    }
}

impl Relay {
    pub(crate) fn apply(self, broker: &mut Broker, effects: &mut Effects) {
        let Self { connection, session: slot, steps } = self;
        if broker.cluster.replays(OldRule::BeforeRelay) || !broker.check_owner(connection, slot) {
            return;
        }
        let Some(session) = broker.receivers.sessions.get(slot) else { return };
        let Some(mut marks) = session.link.as_ref().map(|link| LinkMarks::clone(&link.marks)) else { return };
        let mut open = BTreeMap::new();
        if !marks.dead_letters.is_empty()
            || steps.iter().any(|step| matches!(step.source, RelaySource::Position(_)))
        {
            open.extend(session.outbound.inflight().iter().map(|(id, message)| (message.sequence + 1, *id)));
            marks.dead_letters.retain(|position| open.contains_key(position));
        }
        let mut acks = Vec::new();
        let mut answer = Relayed { steps: 0, limit: None, can_wait: None };
        let mut turn = None;
        for RelayStep { source, sink, messages } in steps {
            if source.is_new(broker, slot, &marks) {
                let reason = match sink {
                    RelaySink::DeadLetters => Undelivered::Refused.code(),
                    RelaySink::Subscribers if messages.is_empty() => Ack::FILTERED,
                    RelaySink::Subscribers
                    | RelaySink::Link(_)
                    | RelaySink::SideQueue(_)
                    | RelaySink::SlowSideQueue(_) => ReasonCode::Success,
                };
                let mut standing = Standing::AHEAD;
                if sink == RelaySink::Subscribers
                    && !messages.is_empty()
                    && broker.cluster.has(Capability::WaitingLine)
                    && broker.link_of_retried_letters(slot).is_none()
                {
                    standing = broker.take_step_of_turn(slot, &messages, &mut turn);
                    if let Some((limit, blocked)) =
                        broker.find_message_to_wait(slot, &messages, standing, effects)
                    {
                        answer.limit = Some(limit);
                        answer.can_wait = Some(blocked);
                        break;
                    }
                }
                let stored = source.stored(broker, slot, &open);
                answer.limit = sink.take(messages, slot, stored, standing, broker, effects).err();
                if answer.limit.is_some() {
                    break;
                }
                acks.extend(source.end(reason, slot, &mut marks, broker));
            }
            answer.steps += 1;
            if broker.is_entry_at_copy_limit() {
                break;
            }
        }
        broker.receivers.sessions.change(slot, |session| {
            if let Some(link) = &mut session.link {
                link.marks = Arc::new(marks);
            }
        });
        effects.push(send(connection, ServerPacket::Relayed(answer)));
        Acknowledge { connection, session: slot, acks, reader_window: None }.apply(broker, effects);
        broker.pump(slot, effects);
    }
}

impl RelaySource {
    /// Whether this input has not been processed yet. Otherwise the step is a repetition, and is skipped.
    fn is_new(&self, broker: &Broker, slot: SessionSlot, marks: &LinkMarks) -> bool {
        match self {
            Self::Message(id) => broker
                .receivers
                .sessions
                .get(slot)
                .is_some_and(|session| session.outbound.inflight().contains_key(id)),
            Self::Position(position) => !marks.dead_letters.contains(position),
            Self::Offset(..) | Self::Retained | Self::Note(_) => true,
        }
    }

    /// The stored message that this input is. `open` has the packet identifier of each position in flight.
    fn stored(&self, broker: &Broker, slot: SessionSlot, open: &BTreeMap<u64, PacketId>) -> Option<Source> {
        let id = match self {
            _ if broker.cluster.replays(OldRule::BeforeMoves) => return None,
            Self::Message(id) => id,
            Self::Position(position) => open.get(position)?,
            Self::Offset(..) | Self::Retained | Self::Note(_) => return None,
        };
        let sent = broker.receivers.sessions.get(slot)?.outbound.inflight().get(id)?.step.delivery()?;
        Some(Source { time: sent.link_time, lifetime: sent.lifetime() })
    }

    /// Marks this input as processed. For an in-flight message, returns the acknowledgement that the caller must apply.
    fn end(
        self,
        reason: ReasonCode,
        slot: SessionSlot,
        marks: &mut LinkMarks,
        broker: &mut Broker,
    ) -> Option<Ack> {
        match self {
            Self::Message(packet_id) => return Some(Ack { kind: AckKind::Discard, packet_id, reason }),
            Self::Position(_) if mutant!(broker.cluster.mutants, DeadLetterUnmarked) => {}
            Self::Position(position) => marks.dead_letters.extend([position]),
            Self::Offset(partition, next) if let Some(offset) = marks.offsets.get_mut(&partition) => {
                *offset = next
            }
            // Store no offsets beyond the maximum number of Kafka partitions. This is only a safeguard: the task that runs the link already
            // rejects more.
            Self::Offset(..) if marks.offsets.len() >= MAX_PARTITIONS => {}
            Self::Offset(Partition { topic, number }, next) => {
                marks.offsets.extend([(Partition { topic: topic.detach(), number }, next)])
            }
            Self::Note(note) => broker.store_note(slot, note),
            Self::Retained if broker.store.retained.len() == 0 => {}
            Self::Retained => {
                let below = broker.store.retained.next_number();
                broker.receivers.sessions.change(slot, |session| {
                    let filters: Vec<_> = session.filters.iter().map(|(filter, _)| filter.clone()).collect();
                    filters.into_iter().for_each(|filter| session.outbound.replay(filter, below));
                });
            }
        }
        None
    }
}

impl RelaySink {
    /// Queues all messages, or queues none and returns the limit that rejects one. `slot` is the session whose runner moves them.
    fn take(
        self,
        messages: Vec<Message>,
        slot: SessionSlot,
        source: Option<Source>,
        standing: Standing,
        broker: &mut Broker,
        effects: &mut Effects,
    ) -> Result<(), Limit> {
        let outcome = match self {
            Self::Subscribers if let Some(link) = broker.link_of_retried_letters(slot) => {
                broker.publish_retried_letters(link, messages, effects)
            }
            Self::Subscribers => broker.publish_from_link(slot, messages, source, standing, effects),
            Self::DeadLetters => broker.store_dead_letters(slot, messages, source, effects),
            Self::Link(date) => {
                let time = broker.cluster.calendar.first_time_of(date);
                broker.retry_dead_letters(slot, messages, time, source, effects)
            }
            Self::SideQueue(date) | Self::SlowSideQueue(date) => {
                let is_only_slow = matches!(self, Self::SlowSideQueue(_));
                let time = broker.cluster.calendar.first_time_of(date);
                return messages.into_iter().try_for_each(|message| {
                    broker.move_to_side_queue(slot, message, time, source, is_only_slow, effects)
                });
            }
        };
        outcome.err().and_then(Refusal::limit).map_or(Ok(()), Err)
    }
}
