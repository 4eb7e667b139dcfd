//! [`Routes`]: a copy of the subscriptions. A node uses it to route QoS 0 messages and to answer queries without waiting for `apply`.
//!
//! Each node keeps the copy beside its [`Broker`](crate::broker::Broker), and updates it with the [`RouteChange`] effects, in order. The
//! copy knows which connection owns which session, but has no queues or handshakes.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::num::NonZeroU32;

use quartet_packet::{QoS, Topic, TopicFilter, sparkplug};

use crate::receivers::subscriptions::share::large_enough;
use crate::receivers::subscriptions::{Subscriptions, crowds};
use crate::values::connection_id::ConnectionId;
use crate::values::digest::length;
use crate::values::effect::RouteChange;
use crate::values::message::Message;
use crate::values::receiver::SessionSlot;
use crate::values::settings::Settings;
use crate::values::subscription::Subscription;

/// The maximum number of copies of one message for one session. The last copy carries the identifiers of all further matching
/// subscriptions. This bounds how far a client can multiply a PUBLISH with overlapping filters.
pub(crate) const MAX_COPIES: usize = 64;

/// The subscriptions that match one message. Up to four are stored without an allocation.
pub(crate) type MatchedSubscriptions = smallvec::SmallVec<(SessionSlot, Subscription), 4>;

/// One copy of a message for one session. It covers all matching subscriptions, or only those with the same Subscription Identifier.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct MessageCopy {
    /// The highest granted QoS among the matching subscriptions ([MQTT-3.3.4-2]).
    pub qos: QoS,
    /// Whether any of the matching subscriptions has Retain As Published.
    pub retain_as_published: bool,
    /// The identifiers of the matching subscriptions, ascending, each once ([MQTT-3.3.4-3], [MQTT-3.3.4-4]).
    pub subscription_identifiers: Vec<u32>,
}

/// A node's routing table for QoS 0 messages: all subscriptions, and the connection that owns each session.
#[derive(Clone, Debug)]
pub struct Routes {
    subscriptions: Subscriptions,
    /// The connection of each session, indexed by slot. Boxed, so that an offline session costs only one pointer.
    owners: Vec<Option<Box<SlotOwner>>>,
    /// The number of connected sessions that have QoS 0 messages in their queue.
    sessions_with_qos0: usize,
    /// For each session, the shared subscriptions that its client's current token does not allow. Few sessions have any.
    not_granted: BTreeMap<SessionSlot, Box<[TopicFilter]>>,
    /// The sessions that belong to links (bridges to other systems).
    links: BTreeSet<SessionSlot>,
    /// Whether QoS 0 messages are queued for offline sessions.
    queues_qos0: bool,
    /// Whether a session with overlapping subscriptions gets a message once per Subscription Identifier, instead of once in total.
    copies: bool,
    /// Whether messages may have control characters in their properties.
    control_characters: bool,
    sparkplug_aware: bool,
}

/// The connection that owns a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SlotOwner {
    pub(crate) id: ConnectionId,
    /// Whether QoS 0 messages wait in the session's queue.
    pub(crate) holds_qos0: bool,
    pub(crate) maximum_packet_size: Option<u32>,
}

impl Routes {
    pub(crate) fn new(
        subscriptions: Subscriptions,
        owners: Vec<Option<Box<SlotOwner>>>,
        links: BTreeSet<SessionSlot>,
        settings: &Settings,
    ) -> Self {
        let sessions_with_qos0 = owners.iter().flatten().filter(|owner| owner.holds_qos0).count();
        Self {
            subscriptions,
            owners,
            sessions_with_qos0,
            not_granted: BTreeMap::new(),
            links,
            queues_qos0: settings.queue_qos0_messages,
            sparkplug_aware: settings.sparkplug_aware,
            copies: settings.copy_for_each_identifier,
            control_characters: settings.control_characters_in_properties,
        }
    }

    /// Applies one change to the routes. The caller must apply all changes of one log entry together, in order.
    pub fn apply(&mut self, change: &RouteChange) {
        match change {
            RouteChange::Subscribed { session, filter, subscription } => {
                self.subscriptions.insert(filter, *session, *subscription)
            }
            RouteChange::Unsubscribed { session, filter } => {
                self.subscriptions.remove(filter, *session);
            }
            &RouteChange::Attached { session, connection: id, holds_qos0, maximum_packet_size } => {
                self.set_owner(session, Some(SlotOwner { id, holds_qos0, maximum_packet_size }));
            }
            RouteChange::NotGranted { session, shares } => self.set_not_granted(*session, shares.clone()),
            RouteChange::Detached { session } => {
                self.not_granted.remove(session);
                self.set_owner(*session, None);
            }
            RouteChange::Drained { session } => {
                self.set_owner(
                    *session,
                    self.slot_owner(*session).map(|owner| SlotOwner { holds_qos0: false, ..*owner }),
                );
            }
            RouteChange::Link { session, exists: true } => {
                self.links.insert(*session);
                self.subscriptions.set_offline(*session, false);
            }
            RouteChange::Link { session, exists: false } => {
                self.links.remove(session);
            }
            RouteChange::QueuesQos0(queues) => self.queues_qos0 = *queues,
            RouteChange::SparkplugAware(is_aware) => self.sparkplug_aware = *is_aware,
            RouteChange::CopyForEachIdentifier(copies) => self.copies = *copies,
            RouteChange::ControlCharactersInProperties(may) => self.control_characters = *may,
        }
    }

    /// Whether messages may have control characters and non-characters in the strings of their properties.
    #[must_use]
    pub fn control_characters_in_properties(&self) -> bool {
        self.control_characters
    }

    pub(crate) fn set_not_granted(&mut self, session: SessionSlot, shares: Box<[TopicFilter]>) {
        match shares.is_empty() {
            true => self.not_granted.remove(&session),
            false => self.not_granted.insert(session, shares),
        };
    }

    fn set_owner(&mut self, session: SessionSlot, owner: Option<SlotOwner>) {
        self.subscriptions.set_offline(session, owner.is_none() && !self.links.contains(&session));
        let index = session.index();
        if self.owners.len() <= index {
            self.owners.resize(index + 1, None);
        }
        let before = core::mem::replace(&mut self.owners[index], owner.map(Box::new));
        self.sessions_with_qos0 -= usize::from(before.is_some_and(|before| before.holds_qos0));
        self.sessions_with_qos0 += usize::from(owner.is_some_and(|owner| owner.holds_qos0));
    }

    fn slot_owner(&self, session: SessionSlot) -> Option<&SlotOwner> {
        self.owners.get(session.index())?.as_deref()
    }

    /// Whether a QoS 0 message must go through the Raft log instead of being routed directly. That is the case if:
    ///
    /// - a matching session is offline, and QoS 0 messages are queued for offline sessions;
    /// - a matching session already has QoS 0 messages in its queue, or belongs to a link;
    /// - the cluster is Sparkplug Aware, and may have to copy or reject the message.
    #[must_use]
    pub fn needs_log(&self, topic: &Topic, publisher: Option<SessionSlot>) -> bool {
        if self.sparkplug_aware && (sparkplug::may_be_birth(topic) || sparkplug::is_of_broker(topic)) {
            return true;
        }
        if !self.queues_qos0 && self.sessions_with_qos0 == 0 && self.links.is_empty() {
            return false;
        }
        let mut takes = false;
        let visit = |session: SessionSlot, subscription: &Subscription| {
            let is_no_local = subscription.options.no_local && Some(session) == publisher;
            takes |= self.links.contains(&session);
            takes |=
                !is_no_local && self.slot_owner(session).map_or(self.queues_qos0, |owner| owner.holds_qos0);
        };
        let mut offline = 0;
        self.subscriptions.matching(
            topic,
            visit,
            |_, _| {},
            |id| offline += crowds::count(self.subscriptions.crowds.offline(id)),
        );
        takes || self.queues_qos0 && offline > 0
    }

    /// An upper bound for the number of receivers of a message on this topic, including the readers of streams. If `qos` is given, the
    /// bound excludes large sets of offline subscribers that do not get such a message.
    #[must_use]
    pub fn receivers(&self, topic: &Topic, qos: Option<QoS>) -> u64 {
        let (all, levels) = (&self.subscriptions, || topic.as_bytes().split(|byte| *byte == b'/'));
        let readers = all
            .streams_with_readers(topic)
            .map(|name| all.count([b"$stream", name].into_iter().chain(levels()), None));
        let of_certificate = if self.sparkplug_aware && sparkplug::may_be_birth(topic) {
            all.count(sparkplug::certificate_of(topic.as_str()).split('/').map(str::as_bytes), None)
        } else {
            0
        };
        length(
            all.count(levels(), qos.filter(|_| !self.queues_qos0)) + of_certificate + readers.sum::<usize>(),
        )
    }

    /// Passes each copy of a message on `topic` to `visit`, with the session and connection that get it, in ascending slots. Shared
    /// subscriptions are left out. `publisher` is the publishing session, for No Local.
    pub fn route(
        &self,
        topic: &Topic,
        publisher: Option<SessionSlot>,
        mut visit: impl FnMut(SessionSlot, MessageCopy, ConnectionId),
    ) {
        let owner = |session: SessionSlot| self.owner(session);
        let mut found = MatchedSubscriptions::new();
        let mut visit_session = |session, subscription: &Subscription| {
            if owner(session).is_some() {
                found.push((session, *subscription));
            }
        };
        self.subscriptions.matching(topic, &mut visit_session, |_, _| {}, |_| {});
        merge(&mut found, publisher, self.copies, |session, merged| {
            if let Some(connection) = owner(session) {
                visit(session, merged, connection);
            }
        });
    }

    /// Chooses one connected consumer of each matching shared subscription, round-robin, and calls `visit` with its connection and
    /// subscription identifier. The publisher's node chooses for the whole cluster. Otherwise each node could choose a different consumer.
    /// `may_receive` applies the ACL to a consumer.
    pub fn share(
        &self,
        message: &Message,
        may_receive: impl Fn(ConnectionId) -> bool,
        mut visit: impl FnMut(ConnectionId, Option<NonZeroU32>),
    ) {
        if self.subscriptions.shares() == 0 {
            return;
        }
        self.subscriptions.matching(
            &message.topic,
            |_, _| {},
            |filter, share| {
                let is_granted =
                    |session| self.not_granted.get(&session).is_none_or(|shares| !shares.contains(filter));
                let granted = |session, size| self.owner_above(session, size).filter(|_| is_granted(session));
                let above =
                    |size| share.next(|session| granted(session, size).filter(|owner| may_receive(*owner)));
                // A message that no consumer can take is still routed to one, so that the drop is counted there.
                if let Some((_, subscription, connection)) =
                    large_enough(message.size(), above).or_else(|| share.next(|session| granted(session, 0)))
                {
                    visit(connection, subscription.identifier);
                }
            },
            |_| {},
        );
    }

    /// The connection that owns the session, if any.
    #[must_use]
    #[inline]
    pub fn owner(&self, session: SessionSlot) -> Option<ConnectionId> {
        self.owner_above(session, 0)
    }

    /// The connection that owns the session, if it accepts packets larger than `size` bytes.
    fn owner_above(&self, session: SessionSlot, size: u32) -> Option<ConnectionId> {
        let owner = self.slot_owner(session)?;
        owner.maximum_packet_size.is_none_or(|max| max > size).then_some(owner.id)
    }

    /// The number of subscriptions.
    #[must_use]
    pub fn subscriptions(&self) -> usize {
        self.subscriptions.len()
    }
}

/// Merges the matching subscriptions into message copies, and visits them in the order of the session slots.
///
/// A session normally gets one copy, with the highest QoS and all subscription identifiers. If `copies` is true, it gets one copy for its
/// subscriptions without an identifier, then one for each identifier. The publisher's No Local subscriptions are skipped ([MQTT-3.8.3-3]).
pub(crate) fn merge(
    found: &mut MatchedSubscriptions,
    publisher: Option<SessionSlot>,
    copies: bool,
    mut visit: impl FnMut(SessionSlot, MessageCopy),
) {
    found.retain(|(session, subscription)| !(subscription.options.no_local && Some(*session) == publisher));
    found.sort_by_key(|(session, subscription)| (*session, subscription.identifier));
    for mut rest in found.chunk_by(|(one, _), (other, _)| one == other) {
        let max = if copies { MAX_COPIES } else { 1 };
        for copy in 1..=max {
            let Some((session, first)) = rest.first() else {
                break;
            };
            let same = match copy < max {
                true => rest.partition_point(|(_, other)| other.identifier == first.identifier),
                false => rest.len(),
            };
            let (one, further) = rest.split_at(same);
            visit(*session, MessageCopy::of(one));
            rest = further;
        }
    }
}

impl MessageCopy {
    /// Merges subscriptions into one copy. They must be sorted by identifier.
    fn of(subscriptions: &[(SessionSlot, Subscription)]) -> Self {
        let mut merged =
            Self { qos: QoS::AtMostOnce, retain_as_published: false, subscription_identifiers: Vec::new() };
        for (_, subscription) in subscriptions {
            merged.qos = merged.qos.max(subscription.options.qos);
            merged.retain_as_published |= subscription.options.retain_as_published;
            merged.subscription_identifiers.extend(subscription.identifier.map(NonZeroU32::get));
        }
        merged.subscription_identifiers.dedup();
        merged
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use quartet_packet::SubscriptionOptions;

    use super::*;

    fn subscription(identifier: u32, qos: QoS) -> (SessionSlot, Subscription) {
        let options = SubscriptionOptions { qos, ..SubscriptionOptions::default() };
        (SessionSlot(4), Subscription { options, identifier: NonZeroU32::new(identifier) })
    }

    fn copies(found: Vec<(SessionSlot, Subscription)>, copies: bool) -> Vec<(QoS, Vec<u32>)> {
        let mut given = Vec::new();
        merge(&mut found.into(), None, copies, |_, merged| {
            given.push((merged.qos, merged.subscription_identifiers))
        });
        given
    }

    #[test]
    fn session_gets_one_merged_copy_or_one_per_subscription_identifier() {
        use QoS::{AtLeastOnce, AtMostOnce, ExactlyOnce};
        let found = [(7, AtMostOnce), (0, AtLeastOnce), (3, ExactlyOnce), (7, AtLeastOnce), (0, AtMostOnce)];
        let found: Vec<_> = found.into_iter().map(|(id, qos)| subscription(id, qos)).collect();
        assert_eq!(copies(found.clone(), false), [(ExactlyOnce, vec![3, 7])]);
        assert_eq!(
            copies(found, true),
            [(AtLeastOnce, vec![]), (ExactlyOnce, vec![3]), (AtLeastOnce, vec![7])]
        );
    }

    #[test]
    fn last_copy_carries_all_identifiers_beyond_the_copy_limit() {
        let found: Vec<_> = (1..=5000).map(|id| subscription(id, QoS::AtLeastOnce)).collect();
        let copies = copies(found, true);
        assert_eq!(copies.len(), MAX_COPIES);
        assert!(copies.iter().take(MAX_COPIES - 1).all(|(_, identifiers)| identifiers.len() == 1));
        let all: Vec<u32> = copies.into_iter().flat_map(|(_, identifiers)| identifiers).collect();
        assert_eq!(all, (1..=5000).collect::<Vec<_>>());
    }
}
