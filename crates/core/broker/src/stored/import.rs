//! The first state of a cluster that replaces another broker: its sessions, open handshakes and retained messages.
//!
//! An import does not go through the Raft log: it builds the state before any node runs. The imported data may exceed the configured
//! limits, just as existing data may after an operator has lowered them.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

use quartet_packet::{PacketId, QoS, TopicFilter, Utf8String, Version};

use crate::broker::Broker;
use crate::commands::ClusterCommand;
use crate::commands::link::{ChangeLink, LinkChange};
use crate::commands::registry::tenants::TenantEdit;
use crate::gate::inbound::{Content, Publisher};
use crate::receivers::all::Receivers;
use crate::receivers::session::deduplication::KnownMessage;
use crate::receivers::session::inbound::content_hash;
use crate::receivers::session::inflight::Inflight;
use crate::receivers::session::{Session, UNCLAIMED};
use crate::stores::cluster::ClusterState;
use crate::stores::registry::RegistryHead;
use crate::stores::registry::rows::RegistryRow;
use crate::stores::registry::user_edit::UserEdit;
use crate::stores::retained;
use crate::stores::retained::RetainedMessage;
use crate::stores::store::Store;
use crate::stores::user_usage::ANONYMOUS;
use crate::values::delivery::{Delivery, ExtraLifetime};
use crate::values::effect::Effect;
use crate::values::effect::effects::Effects;
use crate::values::faults::FaultKind;
use crate::values::mark::Mark;
use crate::values::message::{Message, MessageHandle};
use crate::values::principal::Principal;
use crate::values::receiver::SessionSlot;
use crate::values::settings::Settings;
use crate::values::subscription::Subscription;
use crate::values::timestamp::{LogIndex, NEVER, Timestamp};

/// The data read from another broker. All fields refer to messages by their index in `messages`.
#[derive(Clone, Debug, Default)]
pub struct ImportedState {
    /// All messages, oldest first, each with its remaining expiry interval.
    pub messages: Vec<Message>,
    /// The indexes of the retained messages. They must not have reserved topics, such as `$SYS/…`.
    pub retained: Vec<usize>,
    /// The sessions. Their client ids must be distinct.
    pub sessions: Vec<ImportedSession>,
    /// The other broker's bridges, converted to links (Quartet's connections to other systems).
    pub links: Vec<ImportedLink>,
    /// The users. Their names and their client ids must be distinct.
    pub users: Vec<UserEdit>,
    /// The names of the tenants, which must be valid. Client ids, filters and topics in the other fields already have their tenant
    /// prefixes.
    pub tenants: Vec<Box<str>>,
}

/// An imported session. Its client is offline at first.
#[derive(Clone, Debug)]
pub struct ImportedSession {
    /// The client's id.
    pub client_id: Utf8String,
    /// The session's user. Without one, the session is that of an anonymous client, until an operator gives its client id to a user.
    pub user: Option<Utf8String>,
    /// Whether the other broker may have stored that user for an anonymous client.
    pub may_be_anonymous: bool,
    /// Session Expiry Interval in seconds; not 0.
    pub session_expiry: u32,
    /// The session's subscriptions.
    pub subscriptions: Vec<(TopicFilter, Subscription)>,
    /// The session's queue and handshakes.
    pub traffic: ImportedTraffic,
}

/// A bridge of the other broker, converted to a link (Quartet's connection to another system).
#[derive(Clone, Debug)]
pub struct ImportedLink {
    /// The link's name.
    pub name: Utf8String,
    /// The link's definition.
    pub define: LinkChange,
    /// The bridge's queue and open handshakes. With `None` the link starts like a new one, by sending the retained messages.
    pub traffic: Option<ImportedTraffic>,
}

/// The messages on their way to and from one client.
#[derive(Clone, Debug, Default)]
pub struct ImportedTraffic {
    /// The packet identifier for the next message to the client. `None` starts at 1.
    pub next_packet_id: Option<PacketId>,
    /// Identifiers for which the client has sent PUBREC, and not yet PUBCOMP.
    pub received: Vec<PacketId>,
    /// The queued and unacknowledged messages to the client, in order.
    pub deliveries: Vec<ImportedDelivery>,
    /// The client's QoS 2 publishes that still await PUBREL. Each has its packet identifier and, if subscribers have yet to get the
    /// message, its index in `ImportedState::messages`.
    pub unreleased: Vec<(PacketId, Option<usize>)>,
}

/// A message for one client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ImportedDelivery {
    /// The message's index in `ImportedState::messages`.
    pub message: usize,
    /// The packet identifier, if the message may already have been sent.
    pub packet_id: Option<PacketId>,
    /// The QoS towards this client.
    pub qos: QoS,
    /// RETAIN towards this client.
    pub retain: bool,
    /// The Subscription Identifiers to send with the message.
    pub subscription_identifiers: Vec<u32>,
}

impl ImportedState {
    /// Whether there is nothing to import.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.retained.is_empty()
            && self.sessions.is_empty()
            && self.links.is_empty()
            && self.users.is_empty()
            && self.tenants.is_empty()
    }

    /// Builds the cluster's first state at the time `now`. Also returns the messages that the state refers to, for the caller to store.
    ///
    /// # Panics
    /// If a message index is out of range, or if the tenants are invalid or too many.
    #[must_use]
    pub fn build(
        self,
        seed: u64,
        settings: Settings,
        now: Timestamp,
    ) -> (Broker, BTreeMap<MessageHandle, Message>) {
        let mut broker = Broker::of_new_cluster(seed, settings);
        broker.begin_entry(LogIndex(1), now);
        // Add the tenants first: a tenant is rejected once a client id or topic uses its prefix.
        let tenants = self.tenants.into_iter().map(|name| TenantEdit { name, ..TenantEdit::default() });
        let added = broker.edit_tenants(tenants.collect(), now, &mut Effects::all());
        assert!(added.is_ok(), "an empty state takes all valid tenants");
        for user in self.users {
            broker
                .registry
                .put(RegistryRow::User(Arc::new(user.applied_to(None, now).with_expiry_applied(now))));
            broker.registry.set_head(RegistryHead { has_had_users: true, ..broker.registry.head });
        }
        let messages = self
            .messages
            .into_iter()
            .map(|message| (broker.store.messages.allocate_handle(), message))
            .collect();
        let mut import = Import { broker, messages, unrouted: Vec::new() };
        // The order matters. Sessions, and bridges that were imported with their queues, subscribe before the retained messages are added,
        // so that they do not get them again. Other bridges subscribe afterwards, and do get them.
        let (continued, new): (Vec<_>, Vec<_>) =
            self.links.into_iter().partition(|link| link.traffic.is_some());
        self.sessions.into_iter().for_each(|session| import.session(session));
        continued.into_iter().for_each(|link| import.link(link));
        self.retained.into_iter().for_each(|message| import.retain(message));
        new.into_iter().for_each(|link| import.link(link));
        import.finish()
    }
}

struct Import {
    broker: Broker,
    messages: Vec<(MessageHandle, Message)>,
    /// Imported QoS 2 messages that subscribers have yet to get, because the other broker routes only at PUBREL. Each entry is an index
    /// into `messages`, with the publisher's session.
    unrouted: Vec<(usize, SessionSlot)>,
}

impl Import {
    fn session(&mut self, imported: ImportedSession) {
        let ImportedSession { client_id, user, may_be_anonymous, session_expiry, subscriptions, traffic } =
            imported;
        let broker = &mut self.broker;
        // The protocol version is a guess, which the next CONNECT corrects.
        let version = if session_expiry == NEVER { Version::V3_1_1 } else { Version::V5 };
        let last_connect = if user.is_some() && !may_be_anonymous { broker.cluster.index } else { UNCLAIMED };
        let principal = Principal(user.unwrap_or_default());
        let tenant = broker.registry.tenants.of_client(&client_id).map(|tenant| tenant.id);
        let mut session = Session::new(broker.cluster.seed, client_id, principal, version, 1);
        session.set_tenant(tenant);
        let expiry = broker.cluster.settings.session_expiry(version, session_expiry);
        session.last_connect = last_connect;
        session.session_expiry = expiry;
        session.expires_at = (expiry != NEVER).then(|| broker.cluster.time.plus_seconds(expiry));
        let slot = broker.receivers.sessions.insert(session);
        broker.receivers.subscriptions.set_offline(slot, true);
        for (filter, subscription) in subscriptions {
            broker.add_subscription(slot, filter, subscription, &mut Effects::all());
        }
        self.traffic(slot, traffic);
    }

    fn link(&mut self, ImportedLink { name, define, traffic }: ImportedLink) {
        let change = ChangeLink { name: name.clone(), read_at: self.broker.cluster.index, change: define };
        self.broker.apply(ClusterCommand::ChangeLink(change), &mut Effects::all());
        if let Some((link, traffic)) = self.broker.inspect().link(name.as_str()).zip(traffic) {
            self.traffic(link.slot, traffic);
        }
    }

    fn traffic(&mut self, slot: SessionSlot, traffic: ImportedTraffic) {
        let Broker {
            receivers: Receivers { sessions, .. },
            store: Store { messages: references, .. },
            cluster: ClusterState { time: now, seed, .. },
            ..
        } = &mut self.broker;
        sessions.change(slot, |session| {
            let outbound = &mut session.outbound;
            for packet_id in traffic.received {
                if outbound.can_inherit(packet_id) {
                    outbound.inherit(packet_id, Inflight::AwaitingPubComp);
                }
            }
            for imported in traffic.deliveries {
                let (handle, message) = &self.messages[imported.message];
                // A bridge to another system forwards each message at the QoS with which it was published.
                let qos = if session.link.is_some() { message.qos } else { imported.qos };
                let delivery = Delivery {
                    handle: *handle,
                    qos: outbound.delivery_qos(qos, QoS::ExactlyOnce),
                    retain: imported.retain,
                    expires_at: message.message_expiry.map(|seconds| now.plus_seconds(seconds)),
                    size: message.size(),
                    subscription_identifiers: imported.subscription_identifiers,
                    link_time: outbound.arrival_time_if_link(*now),
                    passed_on: false,
                    extra_lifetime: ExtraLifetime::NONE,
                    mark: Mark::None,
                };
                references.add_references(delivery.handle, delivery.size, 1);
                match (imported.packet_id.filter(|id| outbound.can_inherit(*id)), delivery.qos) {
                    (Some(id), QoS::ExactlyOnce) => outbound.inherit(id, Inflight::AwaitingPubRec(delivery)),
                    (Some(id), QoS::AtLeastOnce) => outbound.inherit(id, Inflight::AwaitingPubAck(delivery)),
                    (None, _) | (_, QoS::AtMostOnce) => {
                        outbound.send_or_queue(delivery, None, *now, &mut Effects::all());
                    }
                }
            }
            outbound.continue_with(traffic.next_packet_id.unwrap_or(PacketId::MIN));
            for (packet_id, message) in traffic.unreleased {
                // A resent QoS 2 PUBLISH is recognised by a hash of its content. Store no hash for a message with properties: the other
                // broker may have reordered them, so the client's resend would not match.
                let known = message
                    .map(|message| &self.messages[message].1)
                    .filter(|message| message.properties.is_empty());
                let content = known.map(|message| content_hash(*seed, message));
                if session.inbound.hold(packet_id, KnownMessage { content, ..KnownMessage::default() }) {
                    self.unrouted.extend(message.map(|message| (message, slot)));
                }
            }
        });
    }

    fn retain(&mut self, message: usize) {
        let (broker, (handle, message)) = (&mut self.broker, &self.messages[message]);
        broker.store.messages.add_references(*handle, message.size(), 1);
        let retained = RetainedMessage {
            handle: *handle,
            qos: message.qos,
            expires_at: message.message_expiry.map(|seconds| broker.cluster.time.plus_seconds(seconds)),
            size: message.size(),
            number: broker.store.retained.allocate_number(),
            publisher: retained::publisher(broker.cluster.seed, &[]),
            user: ANONYMOUS,
            set_at: None,
        };
        if let Some(replaced) = broker.store.retained.set(&message.topic, retained) {
            broker.store.messages.release(replaced, &mut Effects::all());
        }
    }

    /// Routes the QoS 2 messages that still await their PUBREL, and returns the finished state. The other broker would have routed them
    /// at the PUBREL, but Quartet routes at the PUBLISH.
    fn finish(mut self) -> (Broker, BTreeMap<MessageHandle, Message>) {
        self.broker.queues().open_accounts();
        let mut effects = Effects::all();
        self.unrouted.sort_unstable();
        for (message, publisher) in self.unrouted {
            let message = self.messages[message].1.clone();
            let published =
                self.broker.publish(Publisher::Imported(publisher), Content::New(message), &mut effects);
            self.broker.counts.faults.require(published.is_ok(), FaultKind::Message);
        }
        for effect in effects.drain() {
            if let Effect::Store { handle, message } = effect {
                self.messages.push((handle, message));
            }
        }
        let broker = self.broker;
        let messages = self.messages.into_iter().filter(|(handle, _)| broker.refers_to(*handle)).collect();
        (broker, messages)
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use super::*;
    use crate::commands::ConnectionCommand;
    use crate::commands::cluster::NodeUp;
    use crate::commands::connect::Connect;
    use crate::invariants;
    use crate::values::connection_id::{Boot, CommandNumber, ConnectionId, NodeId, Origin};

    #[test]
    fn imported_session_without_a_user_is_refused_to_every_user() {
        let text = |text: &str| Utf8String::try_from(text).expect("a string");
        let session = |client_id, user: Option<&str>| ImportedSession {
            may_be_anonymous: false,
            client_id: text(client_id),
            user: user.map(text),
            session_expiry: NEVER,
            subscriptions: Vec::new(),
            traffic: ImportedTraffic::default(),
        };
        let state = ImportedState {
            sessions: vec![session("a", Some("ann")), session("b", None)],
            ..ImportedState::default()
        };
        let (mut broker, _) = state.build(7, Settings::default(), Timestamp(1));
        let origin = Origin { node: NodeId(1), boot: Boot(1) };
        broker.apply(ClusterCommand::NodeUp(NodeUp { origin }), &mut Effects::all());
        let tries = [
            ("a", "bob", false),
            ("a", "ann", true),
            ("b", "bob", false),
            ("b", "", true),
            ("b", "ann", false),
        ];
        for (serial, (client_id, user, is_admitted)) in (1..).zip(tries) {
            broker.begin_entry(LogIndex(serial + 1), Timestamp(1));
            broker.admit(origin, CommandNumber(serial));
            let connection = ConnectionId { node: origin.node, boot: origin.boot, serial };
            let connect = Connect {
                connection,
                read_at: broker.index(),
                client_id: text(client_id),
                principal: Principal(text(user)),
                version: Version::V5,
                clean_start: false,
                session_expiry: 60,
                receive_maximum: 10,
                will: None,
                address: None,
                maximum_packet_size: None,
                login: Default::default(),
                grants: Default::default(),
                certificate: None,
            };
            broker.apply(ConnectionCommand::Connect(connect), &mut Effects::all());
            assert_eq!(
                broker.inspect().owner_of(&text(client_id)) == Some(connection),
                is_admitted,
                "{user} for {client_id}"
            );
            assert_eq!(invariants::check_all(&broker), Ok(()));
        }
    }
}
