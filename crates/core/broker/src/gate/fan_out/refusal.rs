//! Whether a publisher is refused because of a full queue. This is checked before anything changes.

use alloc::collections::BTreeMap;

use quartet_packet::{QoS, Topic};

use crate::broker::Broker;
use crate::gate::fan_out::FanOut;
use crate::gate::fan_out::matching::matching;
use crate::receivers::groups::consumers::ConsumerChoice;
use crate::receivers::ledger::limits::QueueLoad;
use crate::values::digest::length;
use crate::values::effect::effects::Effects;
use crate::values::limit::Limit;
use crate::values::receiver::{QueueName, SessionSlot};
use crate::values::settings::WhenQueueFull;

/// What happens to a message, as far as queues matter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum QueueAdmission {
    /// The message is delivered. Full queues that publishers do not wait for drop it.
    Free,
    /// The message is delivered, and full queues store it in their reserve. Its publisher cannot be refused and is slowed down.
    Reserve,
    /// The message's publisher is refused because of this limit, and nobody gets it.
    Full(Limit),
}

impl FanOut {
    /// Looks for a full queue that the publisher must wait for.
    pub(crate) fn queue_admission(
        &mut self,
        publisher: Option<SessionSlot>,
        broker: &mut Broker,
        effects: &mut Effects,
    ) -> QueueAdmission {
        if !(broker.cluster.awaits_full_queues() || broker.ledger().may_keep()) || self.qos == QoS::AtMostOnce
        {
            return QueueAdmission::Free;
        }
        let can_be_refused = publisher
            .and_then(|slot| broker.receivers.sessions.get(slot))
            .is_none_or(|session| session.version.is_v5());
        // A client whose socket is not read cannot acknowledge either: before 5.0 a publisher does not wait for its own queue.
        let exempt = publisher.filter(|_| !can_be_refused);
        match self.full_queue(exempt, false, broker, effects) {
            None => {
                self.admitted = Some(Admitted { exempt });
                QueueAdmission::Free
            }
            Some(limit) if can_be_refused => {
                broker.queues().count_refused(limit);
                QueueAdmission::Full(limit)
            }
            Some(limit) => {
                broker.counts.counters.reached.count(limit);
                self.takes_reserve = true;
                QueueAdmission::Reserve
            }
        }
    }

    /// Admits a message that has passed [`queue_admission`](Self::queue_admission) together with others.
    pub(crate) fn admitted(self) -> Self {
        Self { admitted: (self.qos > QoS::AtMostOnce).then_some(Admitted { exempt: None }), ..self }
    }

    /// The limit that a keeping receiver of this topic has passed already. Due messages may pass it, so no further ones are delayed for it.
    pub(crate) fn passed_limit(topic: &Topic, broker: &Broker) -> Option<Limit> {
        let (ledger, matched) = (
            broker.ledger(),
            broker.ledger().may_keep().then(|| matching(broker, topic, QoS::AtLeastOnce, (None, None)))?,
        );
        let sessions = matched.sessions.iter().map(|(slot, ..)| QueueName::Session(*slot));
        let all = sessions.chain(matched.groups.iter().copied().map(QueueName::Group));
        let nothing = QueueLoad::new(0, 0);
        all.filter(|name| ledger.limits(*name).when_full == WhenQueueFull::Keep).find_map(|name| {
            let limit = ledger.excess(name, nothing, 0)?.limit;
            ledger.loser(name, limit).is_none().then_some(limit)
        })
    }

    /// The limit of a full queue that keeps, for a publisher before 5.0.
    pub(crate) fn kept_out(
        &self,
        publisher: SessionSlot,
        broker: &mut Broker,
        effects: &mut Effects,
    ) -> Option<Limit> {
        self.full_queue(Some(publisher), true, broker, effects)
    }

    fn full_queue(
        &self,
        exempt: Option<SessionSlot>,
        only_keeping: bool,
        broker: &mut Broker,
        effects: &mut Effects,
    ) -> Option<Limit> {
        if broker
            .cluster
            .expires_at_once(self.message_expiry.map(|seconds| broker.cluster.time.plus_seconds(seconds)))
        {
            return None;
        }
        let is_asked = |broker: &Broker, name| match broker.ledger().limits(name).when_full {
            WhenQueueFull::Keep => true,
            WhenQueueFull::Refuse => !only_keeping,
            WhenQueueFull::Drop | WhenQueueFull::DropOldest => false,
        };
        // New messages for other sessions, by user.
        let mut others = BTreeMap::new();
        for copies in self.matched.sessions.chunk_by(|(one, ..), (other, ..)| one == other) {
            let Some((slot, ..)) =
                copies.first().filter(|(slot, ..)| is_asked(broker, QueueName::Session(*slot)))
            else {
                continue;
            };
            let is_link = broker.receivers.sessions.get(*slot).is_some_and(|session| session.link.is_some());
            let keeps = broker.ledger().limits(QueueName::Session(*slot)).when_full == WhenQueueFull::Keep;
            // A link acknowledges every message, whatever its filter asks for.
            let kept =
                copies.iter().filter(|(_, merged, _)| merged.qos > QoS::AtMostOnce || (is_link && keeps));
            let count = length(kept.count());
            if let Some(limit) = self.full_session(*slot, count, &mut others, broker, effects)
                && exempt != Some(*slot)
                && self.is_awaited(QueueName::Session(*slot), limit, count, broker)
            {
                return Some(limit);
            }
        }
        self.matched.groups.iter().find_map(|id| {
            let name = Some(QueueName::Group(*id)).filter(|name| is_asked(broker, *name))?;
            let has_to_wait = match broker.shared_groups().choose_consumer(*id, self.qos) {
                // New messages go behind those that wait.
                ConsumerChoice::Begin(_) if broker.ledger().may_keep() => {
                    broker.receivers.groups.get(*id)?.waits()
                }
                ConsumerChoice::Begin(_) | ConsumerChoice::Wait => true,
                ConsumerChoice::Once(_) | ConsumerChoice::Nobody => false,
            };
            let limit =
                has_to_wait.then(|| broker.queues().queue_limit(name, self.load(1), 0, effects))??;
            self.is_awaited(name, limit, 1, broker).then_some(limit)
        })
    }

    /// Whether publishers wait for this full queue.
    fn is_awaited(&self, name: QueueName, limit: Limit, count: u64, broker: &mut Broker) -> bool {
        let could_take = broker.ledger().could_take(name, self.load(count));
        if broker.ledger().limits(name).when_full != WhenQueueFull::Keep {
            return could_take && broker.queues().awaits(name);
        }
        // An empty queue takes one message that is larger than its limit. It would be refused for ever.
        could_take || limit.is_shared_room() || broker.ledger().size(name).messages > 0
    }

    /// The limit that keeps one of `copies` messages out of a session's queue. QoS 0 copies are not counted, since they may be dropped.
    fn full_session(
        &self,
        slot: SessionSlot,
        copies: u64,
        others: &mut BTreeMap<u64, u64>,
        broker: &mut Broker,
        effects: &mut Effects,
    ) -> Option<Limit> {
        let session = broker.receivers.sessions.get(slot)?;
        let live = broker.cluster.live(session).is_some();
        let count = if live {
            session.outbound.would_wait(copies, self.size)
        } else {
            copies + if copies > 0 { length(broker.receivers.broadcasts.owed(slot)) } else { 0 }
        };
        if count == 0 {
            return None;
        }
        let others = others.entry(session.user).or_default();
        let limit = broker.queues().queue_limit(QueueName::Session(slot), self.load(count), *others, effects);
        *others += if limit.is_none() { count } else { 0 };
        limit
    }

    fn load(&self, count: u64) -> QueueLoad {
        QueueLoad { takes_reserve: self.takes_reserve, ..QueueLoad::new(count, self.size) }
    }
}

/// The message has passed [`FanOut::queue_admission`]: queues that keep take it, even if other copies have used the room since.
#[derive(Clone, Copy, Debug)]
pub(super) struct Admitted {
    /// This session was not asked.
    pub(super) exempt: Option<SessionSlot>,
}
