//! [`Relay`]: a link's runner (the task that runs the link) moves messages inside the cluster. Each step consumes a message at its source
//! and queues it at its sink in the same log entry, so the move happens exactly once.
//!
//! | task | source | sink |
//! | --- | --- | --- |
//! | dead-letter a message, before the target commits a later position | the message's position | the dead letters |
//! | retry a dead letter | the dead letter | the link |
//! | republish | the message | subscribers |
//! | read Kafka | the offset | subscribers |

use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;

use quartet_packet::{PacketId, ReasonCode};

use crate::broker::Broker;
use crate::commands::acknowledge::Acknowledge;
use crate::gate::inbound::{Publisher, Refusal};
use crate::mutant;
use crate::receivers::link::notes::LinkNote;
use crate::receivers::link::{LinkMarks, MAX_PARTITIONS, Partition};
use crate::values::ack::{Ack, AckKind};
use crate::values::capability::Capability;
use crate::values::connection_id::ConnectionId;
use crate::values::effect::effects::Effects;
use crate::values::effect::{ServerPacket, send};
use crate::values::limit::Limit;
use crate::values::message::Message;
use crate::values::publish::Relayed;
use crate::values::receiver::{QueueName, ReceiverKind, SessionSlot, link_name};
use crate::values::timestamp::Timestamp;
use crate::values::undelivered::Undelivered;

/// A link's dead letters may use the disk budget divided by this number, even if the budget is used up.
const DEAD_LETTER_BUDGET_DIVISOR: u64 = 16;

/// Moves messages for a link. The steps are applied in order, until a limit rejects one or the log entry reaches its limit of copies.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Relay {
    /// The connection id of the task that runs the link.
    pub connection: ConnectionId,
    /// The link's session.
    pub session: SessionSlot,
    /// The steps to apply. The proposer keeps the list short.
    pub steps: Vec<RelayStep>,
}

/// One step of a relay: consumes a source, and queues the messages made from it. Either all of them are queued, or none.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct RelayStep {
    /// What the messages were made from.
    pub source: RelaySource,
    /// Who gets the messages.
    pub sink: RelaySink,
    /// The messages to queue or publish.
    pub messages: Vec<Message>,
}

/// What a relay step consumes.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum RelaySource {
    /// The link's in-flight message with this packet identifier. The step acknowledges it.
    Message(PacketId),
    /// The link's in-flight message at this position. The step marks it as a dead letter. It stays in flight until the link acknowledges
    /// it.
    Position(u64),
    /// The records of a Kafka partition before this offset. The step stores the offset.
    Offset(Partition, u64),
    /// Consumes nothing. The step replays the retained messages that match the link's filters.
    Retained,
    /// Consumes nothing. The step stores this note (a key and a value) with the link.
    Note(LinkNote),
}

/// Who gets the messages of a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum RelaySink {
    /// The messages are published.
    Subscribers,
    /// The messages go to the link's dead-letter queue.
    DeadLetters,
    /// The messages are dead letters that return to their link for a retry. The value is their original publishing date.
    Link(Timestamp),
}

impl RelayStep {
    /// The size of the step's messages and note, in bytes.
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
        if !broker.cluster.has(Capability::Relay) || !broker.check_owner(connection, slot) {
            return;
        }
        let Some(session) = broker.receivers.sessions.get(slot) else { return };
        let Some(mut marks) = session.link.as_ref().map(|link| LinkMarks::clone(&link.marks)) else { return };
        let client_id = session.client_id.clone();
        let name = link_name(client_id.as_str()).unwrap_or_default();
        if !marks.dead_letters.is_empty() {
            let open: BTreeSet<_> =
                session.outbound.inflight().values().map(|message| message.sequence + 1).collect();
            marks.dead_letters.retain(|position| open.contains(position));
        }
        let (mut acks, mut answer) = (Vec::new(), Relayed { steps: 0, limit: None });
        for RelayStep { source, sink, messages } in steps {
            if source.is_new(broker, slot, &marks) {
                let reason = match sink {
                    RelaySink::DeadLetters => Undelivered::Refused.code(),
                    RelaySink::Subscribers if messages.is_empty() => Ack::FILTERED,
                    RelaySink::Subscribers | RelaySink::Link(_) => ReasonCode::Success,
                };
                answer.limit = sink.take(messages, name, slot, broker, effects).err();
                if answer.limit.is_some() {
                    break;
                }
                acks.extend(source.end(reason, slot, &mut marks, broker));
            }
            answer.steps += 1;
            if broker.is_entry_full() {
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
    /// Whether the source has not been consumed yet. A repeated step is skipped.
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

    /// Consumes the source. For an in-flight message, returns the acknowledgement that the caller must apply.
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
            // Only a safeguard: the task that runs the link already rejects more partitions than this.
            Self::Offset(..) if marks.offsets.len() >= MAX_PARTITIONS => {}
            Self::Offset(Partition { topic, number }, next) => {
                marks.offsets.extend([(Partition { topic: topic.detach(), number }, next)])
            }
            Self::Note(note) => broker.receivers.notes.set(slot, note),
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
    /// Whether the messages may be queued although the disk budget is used up.
    ///
    /// A link whose queue fills the budget must be able to dead-letter its first message, or it would never free any space. A retry is
    /// always allowed, because it only moves messages.
    fn may_exceed_budget(self, queue: SessionSlot, broker: &Broker) -> bool {
        let weight =
            broker.receivers.queue(QueueName::Session(queue)).map_or(0, |queue| queue.size().weight());
        self != Self::DeadLetters
            || weight <= broker.ledger().usage().budget.unwrap_or(0) / DEAD_LETTER_BUDGET_DIVISOR
    }

    /// Queues all messages, or queues none and returns the limit that rejects one. `name` and `slot` identify the link.
    fn take(
        self,
        messages: Vec<Message>,
        name: &str,
        slot: SessionSlot,
        broker: &mut Broker,
        effects: &mut Effects,
    ) -> Result<(), Limit> {
        let sole_receiver = match self {
            Self::Subscribers => None,
            Self::DeadLetters => {
                broker.dead_letter_queue(name, effects).map(|queue| (queue, broker.cluster.time))
            }
            Self::Link(time) => broker
                .receivers
                .sessions
                .get(slot)
                .filter(|source| source.kind() == ReceiverKind::DeadLetters)
                .and_then(|source| broker.receivers.links.get(source.name()))
                .map(|link| (*link, broker.cluster.calendar.first_time_of(time))),
        };
        if sole_receiver.is_none() && self != Self::Subscribers {
            return Ok(());
        }
        let publisher =
            sole_receiver.map_or(Publisher::Link(slot), |(to, time)| Publisher::Moved { to, time });
        let may_exceed_budget =
            |broker: &Broker| sole_receiver.is_some_and(|(queue, _)| self.may_exceed_budget(queue, broker));
        let refusal = broker.publish_all(publisher, messages, may_exceed_budget, effects).err();
        refusal.and_then(Refusal::limit).map_or(Ok(()), Err)
    }
}
