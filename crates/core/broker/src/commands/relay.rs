//! [`Relay`]: the runner of a link moves messages inside the cluster. Each step ends a message at its source and queues it at its sink in
//! one entry, so it happens exactly once.
//!
//! | task | source | sink |
//! | --- | --- | --- |
//! | dead-letter a message, before the target's position passes it | its position | the dead letters |
//! | retry it | the dead letter | the link |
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
use crate::receivers::link::{LinkMarks, MAXIMUM_PARTITIONS, Partition};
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

/// A link's dead letters may use the budget divided by this number, even if the budget is used up.
const DEAD_LETTER_PART: u64 = 16;

/// Steps that are taken in order, until a limit refuses one or the entry is full. The proposer keeps them few.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Relay {
    /// The runner.
    pub connection: ConnectionId,
    /// The link's session.
    pub session: SessionSlot,
    /// The steps.
    pub steps: Vec<RelayStep>,
}

/// One step of a relay. All of its messages are taken, or none.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct RelayStep {
    /// What the messages were made from.
    pub source: RelaySource,
    /// Who gets the messages.
    pub sink: RelaySink,
    /// The messages.
    pub messages: Vec<Message>,
}

/// What a step ends.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum RelaySource {
    /// A message in flight. It is acknowledged.
    Message(PacketId),
    /// A message in flight at this position. It is marked as a dead letter, and stays until the runner acknowledges it.
    Position(u64),
    /// The records of a partition before this offset.
    Offset(Partition, u64),
    /// Nothing. The link gets the retained messages of its filters again.
    Retained,
    /// Nothing. The link keeps this note.
    Note(LinkNote),
}

/// Who gets the messages of a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum RelaySink {
    /// The messages are published.
    Subscribers,
    /// The link's dead letters.
    DeadLetters,
    /// The link that these dead letters belong to. They keep this time of publishing.
    Link(Timestamp),
}

impl RelayStep {
    /// The bytes of its messages or its note.
    #[must_use]
    pub fn size(&self) -> usize {
        let note = if let RelaySource::Note(note) = &self.source { note.value.len() } else { 0 };
        note + self.messages.iter().map(|message| usize::try_from(message.size()).unwrap_or(0)).sum::<usize>()
    }
}

impl From<RelaySource> for RelayStep {
    /// A step without messages. No limit refuses it.
    fn from(source: RelaySource) -> Self {
        Self { source, sink: RelaySink::Subscribers, messages: Vec::new() }
    }
}

impl Relay {
    pub(crate) fn apply(self, broker: &mut Broker, effects: &mut Effects) {
        let Self { connection, session: slot, steps } = self;
        if !broker.cluster.has(Capability::Relay) || !broker.admits(connection, slot) {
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
                answer.limit = sink.take(messages, (name, slot), broker, effects).err();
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
            // The runner refuses more.
            Self::Offset(..) if marks.offsets.len() >= MAXIMUM_PARTITIONS => {}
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
    /// A link whose queue fills the budget must be able to dead-letter its first message, or it would never free any. A retry only moves
    /// messages.
    fn passes_budget(self, queue: SessionSlot, broker: &Broker) -> bool {
        let weight =
            broker.receivers.queue(QueueName::Session(queue)).map_or(0, |queue| queue.size().weight());
        self != Self::DeadLetters || weight <= broker.ledger().usage().budget.unwrap_or(0) / DEAD_LETTER_PART
    }

    /// Queues all messages, or returns the limit that refuses one.
    fn take(
        self,
        messages: Vec<Message>,
        (name, slot): (&str, SessionSlot),
        broker: &mut Broker,
        effects: &mut Effects,
    ) -> Result<(), Limit> {
        let only = match self {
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
        if only.is_none() && self != Self::Subscribers {
            return Ok(());
        }
        let publisher = only.map_or(Publisher::Link(slot), |(to, time)| Publisher::Moved { to, time });
        let passes_budget =
            |broker: &Broker| only.is_some_and(|(queue, _)| self.passes_budget(queue, broker));
        let refusal = broker.publish_all(publisher, messages, passes_budget, effects).err();
        refusal.and_then(Refusal::limit).map_or(Ok(()), Err)
    }
}
