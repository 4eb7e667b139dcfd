//! The published copy of the subscriptions, which matches QoS 0 messages and answers inspection without waiting for `apply`.
//!
//! Each node keeps one beside its [`Broker`](crate::broker::Broker) and updates it with the [`RouteChange`] effects, in order. It knows which
//! connection owns which session, but no queues or handshakes.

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

/// Most copies of one message for one session. The last copy carries the identifiers of all further matching subscriptions. This bounds how
/// far a client can multiply a PUBLISH with overlapping filters.
pub(crate) const MAXIMUM_COPIES: usize = 64;

/// One copy of a message for one session: for all its matching subscriptions, or for those with one identifier.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct MessageCopy {
    /// The highest granted QoS among the matching subscriptions ([MQTT-3.3.4-2]).
    pub qos: QoS,
    /// Whether any of the matching subscriptions has Retain As Published.
    pub retain_as_published: bool,
    /// The identifiers of the matching subscriptions, ascending, each once ([MQTT-3.3.4-3], [MQTT-3.3.4-4]).
    pub subscription_identifiers: Vec<u32>,
}

/// Subscriptions and owners of sessions.
#[derive(Clone, Debug)]
pub struct Routes {
    subscriptions: Subscriptions,
    /// The owners by slot. They are boxed, so that an absent session costs one word.
    owners: Vec<Option<Box<SlotOwner>>>,
    /// Number of owned sessions with QoS 0 messages in their queue.
    holding: usize,
    /// The shared subscriptions that the token of a session's owner does not allow. Few sessions have any.
    not_granted: BTreeMap<SessionSlot, Box<[TopicFilter]>>,
    /// The sessions of links.
    links: BTreeSet<SessionSlot>,
    /// Whether QoS 0 messages are queued for sessions without an owner.
    queues_qos0: bool,
    /// Whether sessions get one copy for each subscription identifier.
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
        let holding = owners.iter().flatten().filter(|owner| owner.holds_qos0).count();
        Self {
            subscriptions,
            owners,
            holding,
            not_granted: BTreeMap::new(),
            links,
            queues_qos0: settings.queue_qos0_messages,
            sparkplug_aware: settings.sparkplug_aware,
            copies: settings.copy_for_each_identifier,
            control_characters: settings.control_characters_in_properties,
        }
    }

    /// Applies one change. Apply all effects of one entry together, in order.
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
        let place = session.index();
        if self.owners.len() <= place {
            self.owners.resize(place + 1, None);
        }
        let before = core::mem::replace(&mut self.owners[place], owner.map(Box::new));
        self.holding -= usize::from(before.is_some_and(|before| before.holds_qos0));
        self.holding += usize::from(owner.is_some_and(|owner| owner.holds_qos0));
    }

    fn slot_owner(&self, session: SessionSlot) -> Option<&SlotOwner> {
        self.owners.get(session.index())?.as_deref()
    }

    /// Whether a QoS 0 message must go through the log: because a matching session is away and queues such messages, or already has some in
    /// its queue, or is a link. So must one that the gate of a Sparkplug Aware cluster has to copy or refuse.
    #[must_use]
    pub fn takes_log(&self, topic: &Topic, publisher: Option<SessionSlot>) -> bool {
        if self.sparkplug_aware && (sparkplug::may_be_birth(topic) || sparkplug::is_of_broker(topic)) {
            return true;
        }
        if !self.queues_qos0 && self.holding == 0 && self.links.is_empty() {
            return false;
        }
        let mut takes = false;
        let visit = |session: SessionSlot, subscription: &Subscription| {
            let own = subscription.options.no_local && Some(session) == publisher;
            takes |= self.links.contains(&session);
            takes |= !own && self.slot_owner(session).map_or(self.queues_qos0, |owner| owner.holds_qos0);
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

    /// The most receivers that a message on this topic has, the readers of streams included. With its QoS, crowds of offline
    /// subscribers that do not get it are left out.
    #[must_use]
    pub fn receivers(&self, topic: &Topic, qos: Option<QoS>) -> u64 {
        let (all, levels) = (&self.subscriptions, || topic.as_bytes().split(|byte| *byte == b'/'));
        let readers =
            all.read_streams().map(|name| all.count([b"$stream", name].into_iter().chain(levels()), None));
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

    /// Chooses one attached consumer of each matching shared subscription, in turn, and passes on its connection and subscription
    /// identifier. The publisher's node chooses for the whole cluster; if every node chose, each would choose a consumer of its own.
    pub fn share(&self, message: &Message, mut visit: impl FnMut(ConnectionId, Option<NonZeroU32>)) {
        if self.subscriptions.shares() == 0 {
            return;
        }
        self.subscriptions.matching(
            &message.topic,
            |_, _| {},
            |filter, share| {
                let is_granted =
                    |session| self.not_granted.get(&session).is_none_or(|shares| !shares.contains(filter));
                let above = |size| {
                    share.next(|session| self.owner_above(session, size).filter(|_| is_granted(session)))
                };
                // A message that is too large for all is counted at one of them.
                if let Some((_, subscription, connection)) =
                    large_enough(message.size(), above).or_else(|| above(0))
                {
                    visit(connection, subscription.identifier);
                }
            },
            |_| {},
        );
    }

    /// The connection that owns the session, if any.
    #[must_use]
    pub fn owner(&self, session: SessionSlot) -> Option<ConnectionId> {
        self.owner_above(session, 0)
    }

    /// The connection that owns the session, if it accepts packets larger than `size` bytes.
    fn owner_above(&self, session: SessionSlot, size: u32) -> Option<ConnectionId> {
        let owner = self.slot_owner(session)?;
        owner.maximum_packet_size.is_none_or(|most| most > size).then_some(owner.id)
    }

    /// The number of subscriptions.
    #[must_use]
    pub fn subscriptions(&self) -> usize {
        self.subscriptions.len()
    }
}

/// Passes on what each session gets, in ascending slots: one copy with the highest QoS and all identifiers. With `copies`, one for each
/// identifier, after one for the subscriptions without an identifier. No Local subscriptions of the publisher's session are left out
/// ([MQTT-3.8.3-3]).
pub(crate) fn merge(
    found: &mut MatchedSubscriptions,
    publisher: Option<SessionSlot>,
    copies: bool,
    mut visit: impl FnMut(SessionSlot, MessageCopy),
) {
    found.retain(|(session, subscription)| !(subscription.options.no_local && Some(*session) == publisher));
    found.sort_by_key(|(session, subscription)| (*session, subscription.identifier));
    for mut rest in found.chunk_by(|(one, _), (other, _)| one == other) {
        let most = if copies { MAXIMUM_COPIES } else { 1 };
        for copy in 1..=most {
            let Some((session, first)) = rest.first() else {
                break;
            };
            let same = match copy < most {
                true => rest.partition_point(|(_, other)| other.identifier == first.identifier),
                false => rest.len(),
            };
            let (one, further) = rest.split_at(same);
            visit(*session, MessageCopy::of(one));
            rest = further;
        }
    }
}

/// The subscriptions that match one message. A few need no allocation.
pub(crate) type MatchedSubscriptions = smallvec::SmallVec<[(SessionSlot, Subscription); 4]>;

impl MessageCopy {
    /// One copy for these subscriptions, which are sorted by identifier.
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
    fn each_identifier_has_a_copy_of_its_own() {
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
    fn thousands_of_overlapping_subscriptions_share_the_last_copy() {
        let found: Vec<_> = (1..=5000).map(|id| subscription(id, QoS::AtLeastOnce)).collect();
        let copies = copies(found, true);
        assert_eq!(copies.len(), MAXIMUM_COPIES);
        assert!(copies.iter().take(MAXIMUM_COPIES - 1).all(|(_, identifiers)| identifiers.len() == 1));
        let all: Vec<u32> = copies.into_iter().flat_map(|(_, identifiers)| identifiers).collect();
        assert_eq!(all, (1..=5000).collect::<Vec<_>>());
    }
}
