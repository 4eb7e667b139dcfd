//! Decides whether a message is rejected because a receiver's queue is full. This is checked before any copy is delivered.
//!
//! Only queues with the policy `Keep` or `Refuse` (see `WhenQueueFull`) push back on publishers. The others drop messages when full.

use alloc::collections::BTreeMap;

use quartet_packet::{QoS, Topic};

use crate::broker::Broker;
use crate::gate::fan_out::FanOut;
use crate::gate::fan_out::matching::matching;
use crate::receivers::groups::consumers::ConsumerChoice;
use crate::receivers::ledger::limits::QueueLoad;
use crate::values::capability::Capability;
use crate::values::digest::length;
use crate::values::effect::effects::Effects;
use crate::values::limit::Limit;
use crate::values::old_rule::OldRule;
use crate::values::receiver::{QueueName, SessionSlot};
use crate::values::settings::WhenQueueFull;

/// The result of checking a message against the queues of its receivers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum QueueAdmission {
    /// The message is accepted. A receiver's queue may still be full, but then it drops a message instead of holding up the publisher.
    Free,
    /// The message is accepted although a queue is full, because MQTT 3.x cannot reject it. It goes into extra space above the queue's
    /// limit, and the publisher is throttled.
    Reserve,
    /// The message is rejected because of this limit, and no receiver gets it.
    Full(Limit),
}

/// Shows that a message was checked against its receivers' queue limits ([`FanOut::queue_admission`]). Queues that must not drop messages
/// (policy `Keep`) then accept it, even if other copies have used up the space since.
#[derive(Clone, Copy, Debug)]
pub(super) struct Admitted {
    /// Before cluster version 8, the publisher's own session if it uses MQTT 3.x. Its queue was not checked.
    pub(super) exempt: Option<SessionSlot>,
}

impl FanOut {
    /// Checks whether a full queue rejects the message or throttles its publisher.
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
        if broker.cluster.has(Capability::WaitingLine) && broker.has_ample_room(self.size) {
            self.admitted = Some(Admitted { exempt: None });
            return QueueAdmission::Free;
        }
        let can_be_refused = publisher
            .and_then(|slot| broker.receivers.sessions.get(slot))
            .is_none_or(|session| session.version.is_v5());
        // An MQTT 3.x publisher is throttled by not reading its socket, which also blocks its acknowledgements. So it must not wait for its
        // own queue, which could never drain.
        let exempt = publisher.filter(|_| !can_be_refused);
        let full = self.full_queue(exempt, false, broker, effects);
        // Such a publisher gets success from here on. It would have been deferred if a queue with `keep` had no room.
        if exempt.is_some() && !broker.cluster.replays(OldRule::BeforeKeepDropsNothing) {
            self.admitted = Some(Admitted { exempt: None });
        }
        match full {
            None => {
                self.admitted.get_or_insert(Admitted { exempt });
                QueueAdmission::Free
            }
            Some((_, limit)) if can_be_refused => {
                broker.queues().count_refused(limit);
                QueueAdmission::Full(limit)
            }
            Some((_, limit)) => {
                broker.counts.counters.reached.count(limit);
                self.takes_reserve = true;
                QueueAdmission::Reserve
            }
        }
    }

    /// Skips the check for full queues ([`queue_admission`](Self::queue_admission)), and treats it as passed. This is for a message that
    /// was checked earlier, such as one of a batch.
    pub(crate) fn admitted(self) -> Self {
        Self { admitted: (self.qos > QoS::AtMostOnce).then_some(Admitted { exempt: None }), ..self }
    }

    /// Lets the message into each queue that drops nothing, and into the retained store, however full they are.
    pub(crate) fn pass_all_limits(&mut self) {
        self.admitted = Some(Admitted { exempt: None });
        self.is_always_retained = true;
    }

    /// Finds a queue that drops nothing and has no room for the message, with its limit. This may evict from other queues.
    pub(crate) fn find_full_queue(
        &self,
        broker: &mut Broker,
        effects: &mut Effects,
    ) -> Option<(QueueName, Limit)> {
        if broker.has_ample_room(self.size) {
            return None;
        }
        self.full_queue(None, true, broker, effects)
    }

    /// Returns the queue and its limit, if a subscriber of `topic` has an overfull queue that must not drop messages (policy `Keep`). New
    /// delayed messages for the topic are rejected meanwhile, because once they are due they are queued regardless of the limit.
    pub(crate) fn exceeded_keep_limit(topic: &Topic, broker: &Broker) -> Option<(QueueName, Limit)> {
        let (ledger, matched) = (
            broker.ledger(),
            broker.ledger().may_keep().then(|| matching(broker, topic, QoS::AtLeastOnce, None, None))?,
        );
        if let Some(full) = matched.full_links.first() {
            return Some((QueueName::Session(full.slot), full.limit));
        }
        // As in `full_queue`, a copy at QoS 0 holds up no publisher, unless it is for a link.
        let kept = matched.sessions.iter().filter(|(.., kind)| !kind.can_be_read_later(broker)).filter(
            |(slot, merged, _)| {
                merged.qos > QoS::AtMostOnce
                    || broker.cluster.replays(OldRule::BeforeQos0AtFullQueue)
                    || broker.receivers.sessions.get(*slot).is_some_and(|session| session.link.is_some())
            },
        );
        let sessions = kept.map(|(slot, ..)| QueueName::Session(*slot));
        let streams = matched.streams.iter().map(|(slot, _)| QueueName::Session(*slot));
        let all = sessions.chain(streams).chain(matched.groups.iter().copied().map(QueueName::Group));
        let nothing = QueueLoad::new(0, 0);
        all.filter(|name| ledger.limits(*name).when_full == WhenQueueFull::Keep).find_map(|name| {
            let limit = ledger.excess(name, nothing, 0)?.limit;
            ledger.eviction_victim(name, limit).is_none().then_some((name, limit))
        })
    }

    /// Before cluster version 9: returns the exceeded limit if an MQTT 3.x `publisher` has to wait for a queue with the policy `Keep`.
    /// Its own queue may be a quarter over the limit first, since its acknowledgements can be behind the messages that wait.
    pub(crate) fn blocking_limit(
        mut self,
        publisher: SessionSlot,
        broker: &mut Broker,
        effects: &mut Effects,
    ) -> Option<Limit> {
        if let Some((_, limit)) = self.full_queue(Some(publisher), true, broker, effects) {
            return Some(limit);
        }
        let is_receiver = self.matched.sessions.iter().any(|(slot, ..)| *slot == publisher);
        if !is_receiver || broker.cluster.replays(OldRule::BeforeKeepDropsNothing) {
            return None;
        }
        self.takes_reserve = true;
        self.full_queue(None, true, broker, effects).map(|(_, limit)| limit)
    }

    /// Checks for a full queue, which may evict messages. Returns true if one rejects this message, and only the messages of its tenant.
    pub(crate) fn evict_or_find_tenant_full(&self, broker: &mut Broker, effects: &mut Effects) -> bool {
        let full =
            (self.qos > QoS::AtMostOnce).then(|| self.full_queue(None, false, broker, effects)).flatten();
        full.is_some_and(|(name, _)| {
            !self.matched.full_links.is_empty() || broker.ledger().tenant_of(name).is_some()
        })
    }

    /// Finds a receiver whose full queue rejects or throttles publishers, and returns it with the exceeded limit. The queue of `exempt` is ignored.
    /// With `only_keeping`, only queues that never drop messages (policy `Keep`) are checked.
    fn full_queue(
        &self,
        exempt: Option<SessionSlot>,
        only_keeping: bool,
        broker: &mut Broker,
        effects: &mut Effects,
    ) -> Option<(QueueName, Limit)> {
        if broker
            .cluster
            .expires_at_once(self.message_expiry.map(|seconds| broker.cluster.time.plus_seconds(seconds)))
        {
            return None;
        }
        if let Some(full) = self.matched.full_links.first() {
            full.note(broker);
            return Some((QueueName::Session(full.slot), full.limit));
        }
        let may_push_back = |broker: &Broker, name| match broker.ledger().limits(name).when_full {
            WhenQueueFull::Keep => true,
            WhenQueueFull::Refuse => !only_keeping,
            WhenQueueFull::Drop | WhenQueueFull::DropOldest => false,
        };
        for (slot, _) in &self.matched.streams {
            let name = QueueName::Session(*slot);
            if may_push_back(broker, name)
                && let Some(limit) = self.limit_at(name, 1, 0, broker, effects)
            {
                return Some((name, limit));
            }
        }
        // Several receivers may belong to one user and share its limits. So count, for each user, the copies that the sessions checked so
        // far will queue.
        let mut others = BTreeMap::new();
        for copies in self.matched.sessions.chunk_by(|(one, ..), (other, ..)| one == other) {
            let Some((slot, ..)) = copies.first() else { continue };
            if self.is_sent_at_once(*slot, length(copies.len()), broker)
                || !may_push_back(broker, QueueName::Session(*slot))
            {
                continue;
            }
            let is_link = broker.receivers.sessions.get(*slot).is_some_and(|session| session.link.is_some());
            let keeps = broker.ledger().limits(QueueName::Session(*slot)).when_full == WhenQueueFull::Keep;
            // Count only the copies that must not be dropped: those at QoS 1 or 2, and all copies for a link with the policy `Keep`,
            // because a link acknowledges every message whatever the QoS of its filter.
            let kept = copies.iter().filter(|(_, merged, kind)| {
                (merged.qos > QoS::AtMostOnce || (is_link && keeps)) && !kind.can_be_read_later(broker)
            });
            let count = length(kept.count());
            if let Some(limit) = self.full_session(*slot, count, &mut others, broker, effects)
                && exempt != Some(*slot)
                && self.pushes_back(QueueName::Session(*slot), limit, count, broker)
            {
                return Some((QueueName::Session(*slot), limit));
            }
        }
        self.matched.groups.iter().find_map(|id| {
            let name = Some(QueueName::Group(*id)).filter(|name| may_push_back(broker, *name))?;
            let has_to_wait = match broker.shared_groups().choose_consumer(*id, self.qos) {
                // Even with an idle consumer, the message is queued if older messages are waiting.
                ConsumerChoice::Begin(_) if broker.ledger().may_keep() => {
                    broker.receivers.groups.get(*id)?.has_messages()
                }
                ConsumerChoice::Begin(_) | ConsumerChoice::Wait => true,
                ConsumerChoice::SendQos0(_) | ConsumerChoice::Nobody => false,
            };
            let limit = has_to_wait.then(|| self.limit_at(name, 1, 0, broker, effects))??;
            self.pushes_back(name, limit, 1, broker).then_some((name, limit))
        })
    }

    /// Whether this full queue pushes back on publishers, who then have to wait until it has space.
    fn pushes_back(&self, name: QueueName, limit: Limit, count: u64, broker: &mut Broker) -> bool {
        let could_take = broker.ledger().could_take(name, self.load(count));
        if broker.ledger().limits(name).when_full != WhenQueueFull::Keep {
            return could_take && broker.queues().blocks_publishers(name);
        }
        // An empty queue accepts one message that is larger than its limit. Otherwise that message would be rejected forever.
        could_take || limit.is_shared_budget() || broker.ledger().size_charged_to(name).messages > 0
    }

    /// Returns the limit that `copies` more messages would exceed in a session's queue, if any. The caller leaves QoS 0 copies out of that
    /// number, because they may be dropped.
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
            session.outbound.count_that_would_wait(copies, self.size)
        } else {
            copies + if copies > 0 { length(broker.receivers.broadcasts.pending_for(slot)) } else { 0 }
        };
        if count == 0 {
            return None;
        }
        let others = others.entry(session.user).or_default();
        let limit = self.limit_at(QueueName::Session(slot), count, *others, broker, effects);
        *others += if limit.is_none() { count } else { 0 };
        limit
    }

    /// Whether so many copies for a session need no room in its queue. That is true for most receivers, and quick to see.
    fn is_sent_at_once(&self, slot: SessionSlot, copies: u64, broker: &Broker) -> bool {
        let Some(session) = broker.receivers.sessions.get(slot) else { return false };
        session.outbound.count_that_would_wait(copies, self.size) == 0
            && broker.cluster.live(session).is_some()
    }

    /// The limit at which a queue has no room for `count` copies, or none beside the messages that have waited longer.
    fn limit_at(
        &self,
        name: QueueName,
        count: u64,
        others: u64,
        broker: &mut Broker,
        effects: &mut Effects,
    ) -> Option<Limit> {
        let load = self.load(count).with_leeway(self.standing.leeway);
        let limit = broker.queues().queue_limit(name, load, others, effects);
        limit.or_else(|| broker.ledger().limit_behind_others(name, load, self.standing))
    }

    fn load(&self, count: u64) -> QueueLoad {
        QueueLoad { takes_reserve: self.takes_reserve, ..QueueLoad::new(count, self.size) }
    }
}
