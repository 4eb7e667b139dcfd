//! Applies a CONNECT, which creates, resumes or takes over a session [MQTT-3.1.2-4], [MQTT-3.1.2-5], [MQTT-3.1.4-3].
//!
//! `Connect::apply` finds the session of the client id, checks whether the client must be refused, and closes the old connection. Then it
//! attaches the new one to that session or to a new one.
//!
//! A CONNECT may be applied long after it was read, if its node is slow. So the command carries the log index that the node had applied
//! when it read the packet. It is rejected if another CONNECT with the same client id was applied after that index. Otherwise a stale
//! CONNECT could take the session from the client's newer connection, and a stale PUBLISH could follow it.

use alloc::boxed::Box;

use quartet_acl::AccessList;
use quartet_packet::{QoS, Utf8String, Version};

use crate::broker::Broker;
use crate::gate::events::{NODE_LOST, SessionEnd};
use crate::mutant;
use crate::receivers::session::Session;
use crate::receivers::session::outbound::window::WindowTerms;
use crate::stores::acl::ClientIdentity;
use crate::stores::acl::grants::Grants;
use crate::stores::cluster::ClusterState;
use crate::stores::registry::admission::Login;
use crate::stores::user_usage::{ANONYMOUS, in_tenant, user};
use crate::values::capability::Capability;
use crate::values::connection_id::ConnectionId;
use crate::values::digest::length;
use crate::values::effect::effects::Effects;
use crate::values::effect::{CloseReason, Effect, RouteChange, ServerPacket, send};
use crate::values::limit::Limit;
use crate::values::message::Message;
use crate::values::old_rule::OldRule;
use crate::values::principal::Principal;
use crate::values::receiver::{ReceiverKind, SessionSlot};
use crate::values::settings::WhenWillDenied;
use crate::values::tenant::Quota;
use crate::values::timestamp::LogIndex;
use crate::values::undelivered::UndeliveredCounts;
use crate::values::visit::{CertificateSerial, Visit};

/// The maximum number of `$SYS` filters whose current values are replayed to a resumed session. Further filters get a value when it next
/// changes. The limit exists because all these replays are set up in one log entry, and a dashboard needs only a few.
const MAX_RESUMED_REPLAYS: usize = 64;

/// A CONNECT that has passed the checks on the client's node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Connect {
    /// The new connection.
    pub connection: ConnectionId,
    /// The last log index that the client's node had applied when it read the packet. This CONNECT is rejected as stale if another one with
    /// the same client id was applied after that index.
    pub read_at: LogIndex,
    /// The client's id, or the one that the node assigned.
    pub client_id: Utf8String,
    /// The client's identity.
    pub principal: Principal,
    /// The protocol version the client speaks.
    pub version: Version,
    /// Clean Start (5.0) or Clean Session (3.x).
    pub clean_start: bool,
    /// Session Expiry Interval in seconds; 0 ends the session with the connection, `u32::MAX` never. Before 5.0: 0 with Clean Session, else
    /// `u32::MAX`. The settings may grant less.
    pub session_expiry: u32,
    /// The maximum number of unacknowledged QoS 1 and 2 messages that the client accepts. 65,535 if the client sent no limit.
    pub receive_maximum: u16,
    /// The client's will, which replaces the session's previous one.
    pub will: Option<Will>,
    /// The client's network address, for the `connected` event. `None` while events are off. Boxed, because this is the largest command.
    pub address: Option<Box<Utf8String>>,
    /// The client's Maximum Packet Size in bytes, if it sent one. Written to the log from cluster version 4 on.
    pub maximum_packet_size: Option<u32>,
    /// How the client logged in. Written to the log from cluster version 4 on.
    pub login: Login,
    /// The topics that the client's token allows. If no list is loaded, it allows all. Written to the log from cluster version 6 on.
    pub grants: AccessList,
    /// The certificate that the client has shown. Written to the log from cluster version 9 on.
    pub certificate: Option<Box<CertificateSerial>>,
}

/// The will of a CONNECT.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Will {
    /// The will message. Its expiry interval starts when it is published.
    pub message: Message,
    /// Will Delay Interval in seconds; 0 before 5.0.
    pub delay_interval: u32,
}

impl Broker {
    /// Whether a client of this user may connect to the session. Anybody can choose a client id, so that alone gives no session whose user
    /// an import has left in doubt. A user needs an operator to assign the id, and an anonymous client the right to all subscriptions.
    pub(crate) fn may_resume(&self, session: &Session, principal: &Principal) -> bool {
        if !session.admits(principal) {
            return false;
        }
        if session.principal == *principal || !self.cluster.has(Capability::SafeDefaults) {
            return true;
        }
        if principal.0.is_empty() {
            let client = ClientIdentity { principal, ..session.client() };
            return session.filters.iter().all(|(filter, _)| self.rights().may_receive_all(client, filter));
        }
        self.is_id_assigned(&session.client_id, session.login, principal)
    }

    /// Whether an operator has given this client id to this user.
    fn is_id_assigned(&self, client_id: &str, login: Login, principal: &Principal) -> bool {
        let owner = self.registry.users.owner_of(login.tenant, login.seen_id(client_id));
        owner.is_some_and(|owner| *owner.name == *principal.0.as_str())
    }
}

impl Connect {
    pub(crate) fn apply(self, broker: &mut Broker, effects: &mut Effects) {
        if !broker.cluster.proposal_cursors.alive(self.connection.origin())
            && !mutant!(broker.cluster.mutants, NoFencing)
        {
            broker.counts.counters.fenced += 1;
            return;
        }
        if broker.receivers.sessions.indexes().owned_by(self.connection).is_some() {
            // A second CONNECT on one connection [MQTT-3.1.0-2]. The client's node should have closed the connection already.
            broker.counts.counters.refused += 1;
            broker.close(self.connection, CloseReason::ProtocolError, effects);
            return;
        }
        let existing = self.find_session_or_expire_it(broker, effects);
        if let Some(reason) = self.reason_to_refuse(broker, existing) {
            return self.refuse(reason, broker, effects);
        }
        let Some(slot) = existing else {
            return self.create_session(broker, None, effects);
        };
        // A session with expiry 0 cannot be resumed: it ends when the takeover closes its connection ([MQTT3-3.1.2-6]).
        let is_persistent =
            broker.receivers.sessions.get(slot).is_some_and(|session| session.session_expiry > 0);
        // The old connection is closed before the new one gets the session ([MQTT-3.1.4-3]).
        broker.take_from_owner(slot, CloseReason::SessionTakenOver, effects);
        if is_persistent
            && !self.clean_start
            && broker
                .receivers
                .sessions
                .get(slot)
                .is_some_and(|session| broker.may_resume(session, &self.principal))
        {
            broker.publish_due_will(slot, effects);
            return self.attach_to_session(broker, slot, true, effects);
        }
        broker.end_session(
            slot,
            if is_persistent { SessionEnd::CleanStart } else { SessionEnd::WithConnection },
            effects,
        );
        // The new session inherits the counts of undelivered messages, so that operators can still see what the client has missed.
        let undelivered =
            broker.receivers.sessions.change(slot, |session| session.undelivered.take()).flatten();
        broker.queues().release_session(slot, effects);
        self.create_session(broker, undelivered, effects);
    }

    /// Closes the connection without a session, and counts why.
    fn refuse(&self, reason: CloseReason, broker: &mut Broker, effects: &mut Effects) {
        if reason == CloseReason::Superseded {
            broker.counts.counters.superseded += 1;
        } else {
            broker.counts.counters.refused += 1;
        }
        if let CloseReason::QuotaExceeded(limit) = reason {
            broker.counts.counters.reached.count(limit);
            broker.counts.at_quotas.note(limit, self.login.tenant, broker.cluster.time);
        }
        effects.push(Effect::Close { connection: self.connection, reason });
    }

    /// Finds the session of this client id. If it has expired but background work has not removed it yet, deletes it and returns `None`.
    fn find_session_or_expire_it(&self, broker: &mut Broker, effects: &mut Effects) -> Option<SessionSlot> {
        let slot = broker.receivers.sessions.find(self.client_id.as_bytes())?;
        let owner = broker.receivers.sessions.get(slot)?.connection;
        if let Some(owner) = owner
            && let Some(at) = broker.cluster.ended_boots.get(&owner.origin())
        {
            broker.detach(slot, *at, NODE_LOST, effects);
        }
        // The session may have ended with its connection, and its slot may be free.
        let session = broker.receivers.sessions.get(slot).filter(|session| !session.ending)?;
        if session.expired(broker.cluster.time) {
            broker.counts.counters.sessions_expired += 1;
            broker.end_session(slot, SessionEnd::Expired, effects);
            broker.queues().release_session(slot, effects);
            return None;
        }
        Some(slot)
    }

    /// Why this CONNECT is rejected, or `None` if it is accepted. `existing` is the existing session with its client id.
    fn reason_to_refuse(&self, broker: &Broker, existing: Option<SessionSlot>) -> Option<CloseReason> {
        let session = existing.and_then(|slot| broker.receivers.sessions.get(slot));
        let superseded = match session {
            Some(session) => session.last_connect > self.read_at,
            None => broker.receivers.ends.supersedes(self.client_id.as_bytes(), self.read_at),
        };
        if superseded && !mutant!(broker.cluster.mutants, NoReadAt) {
            return Some(CloseReason::Superseded);
        }
        // Check the login again: users and bans may have changed since the client's node authenticated it.
        let revocation = broker.registry.refusal(
            self.client_id.as_str(),
            self.principal.0.as_str(),
            self.login,
            broker.cluster.date(),
        );
        if let Some(why) = revocation
            && !mutant!(broker.cluster.mutants, ConnectNotRechecked)
        {
            return Some(CloseReason::Revoked(why));
        }
        let own = session.filter(|session| broker.may_resume(session, &self.principal));
        if let Some(foreign) = session
            && own.is_none()
            && (foreign.link.is_some() || !self.may_replace_other_users_session(broker, foreign))
        {
            return Some(CloseReason::NotAuthorized);
        }
        let client = ClientIdentity {
            principal: &self.principal,
            client_id: &self.client_id,
            kind: ReceiverKind::Client,
            // The client's node has already checked the will against the client's token.
            grants: None,
            tenant: self.login.tenant,
            link: None,
        };
        if let Some(will) = &self.will
            && broker.cluster.settings.when_will_denied == WhenWillDenied::Refuse
            && !broker.rights().may_publish(client, &will.message.topic)
        {
            return Some(CloseReason::WillNotAuthorized);
        }
        if let Some(will) = &self.will
            && let Some(limit) = broker.limit_for_will(
                self.client_id.as_bytes(),
                self.principal.0.as_bytes(),
                existing,
                self.session_expiry > 0,
                will,
            )
        {
            return Some(CloseReason::WillsPileUp(limit));
        }
        // Ended sessions use memory until background work releases them, so a client that ends large sessions quickly could fill the node's
        // memory. `maximum_sessions` therefore limits them too. They are counted apart from live sessions, so that a session can still be
        // replaced at the limit.
        let max = u64::from(broker.cluster.settings.maximum_sessions);
        let full = session.is_none() && length(broker.receivers.sessions.len()) >= max;
        if full || length(broker.receivers.sessions.indexes().ending()) > max {
            return Some(CloseReason::QuotaExceeded(Limit::Sessions));
        }
        if session.is_none() && broker.cluster.proposal_cursors.short_of_disk() {
            return Some(CloseReason::QuotaExceeded(Limit::DiskReserve));
        }
        self.exceeded_tenant_limit(broker, session)
            .or_else(|| self.exceeded_user_limit(broker, own))
            .map(CloseReason::QuotaExceeded)
    }

    /// Whether the client may replace the session of another user. It may if an operator has assigned the client id to its user, and it
    /// asks for a Clean Start or the session has no messages. Before cluster version 9, a setting can make a Clean Start enough.
    fn may_replace_other_users_session(&self, broker: &Broker, session: &Session) -> bool {
        let is_assigned = !broker.cluster.replays(OldRule::BeforeScopes)
            && broker.is_id_assigned(&self.client_id, self.login, &self.principal);
        self.clean_start && broker.cluster.settings.clean_start_across_users
            || is_assigned && (self.clean_start || session.waiting() == 0)
    }

    /// The tenant quota that this CONNECT would exceed, if any. Taking over an existing `session` or its connection uses no further quota.
    fn exceeded_tenant_limit(&self, broker: &Broker, session: Option<&Session>) -> Option<Limit> {
        let tenant = broker.registry.tenants.get(self.login.tenant?)?;
        let counts = broker.receivers.sessions.indexes().tenants().counts(tenant.id);
        let is_reached = |quota, used| tenant.quota(quota).is_some_and(|max| used >= max);
        if session.is_none() && is_reached(Quota::Sessions, counts.sessions) {
            return Some(Limit::TenantSessions);
        }
        let replaces = session.is_some_and(|session| session.connection.is_some());
        if !replaces && is_reached(Quota::Connections, counts.connections) {
            return Some(Limit::TenantConnections);
        }
        None
    }

    /// The per-user limit that this CONNECT would exceed, if any. Taking over the user's own `session` or its connection adds no usage.
    fn exceeded_user_limit(&self, broker: &Broker, session: Option<&Session>) -> Option<Limit> {
        let user = in_tenant(user(broker.cluster.seed, self.principal.0.as_bytes()), self.login.tenant);
        if user == ANONYMOUS {
            return None;
        }
        let usage = broker.receivers.sessions.indexes().users().of(user);
        let settings = &broker.cluster.settings;
        if session.is_none() && usage.sessions >= u64::from(settings.maximum_user_sessions) {
            return Some(Limit::UserSessions);
        }
        let replaces = session.is_some_and(|session| session.connection.is_some());
        if !replaces && usage.connections >= u64::from(settings.maximum_user_connections) {
            return Some(Limit::UserConnections);
        }
        None
    }

    /// Creates a new session and attaches the connection to it.
    fn create_session(
        self,
        broker: &mut Broker,
        undelivered: Option<Box<UndeliveredCounts>>,
        effects: &mut Effects,
    ) {
        broker.receivers.ends.remove(self.client_id.as_bytes());
        let mut session = Session::new(
            broker.cluster.seed,
            self.client_id.detach(),
            Principal(self.principal.0.detach()),
            self.version,
            broker.cluster.settings.window(self.receive_maximum),
        );
        session.undelivered = undelivered;
        session.set_tenant(self.login.tenant);
        let slot = broker.receivers.sessions.insert(session);
        self.attach_to_session(broker, slot, false, effects);
    }

    /// Makes this connection the session's owner. Sends CONNACK, then the unacknowledged and the queued messages.
    fn attach_to_session(
        self,
        broker: &mut Broker,
        slot: SessionSlot,
        session_present: bool,
        effects: &mut Effects,
    ) {
        let connection = self.connection;
        let session_expiry = broker.cluster.settings.session_expiry(self.version, self.session_expiry);
        let tenant = self.login.tenant.and_then(|id| broker.registry.tenants.get(id)).map(|tenant| &**tenant);
        let terms = WindowTerms::new(&broker.cluster, self.receive_maximum, tenant);
        let ClusterState { era, time: now, index, seed, mutants, .. } = broker.cluster;
        let next_retained = broker.store.retained.next_number();
        let keeps_qos0 = broker.cluster.settings.queue_qos0_messages;
        // Older cluster versions do not store these three.
        let maximum_packet_size =
            if broker.cluster.replays(OldRule::BeforePassingOn) { None } else { self.maximum_packet_size };
        let login =
            if broker.cluster.replays(OldRule::BeforeRegistry) { Login::default() } else { self.login };
        let grants =
            if broker.cluster.replays(OldRule::BeforeGrants) { None } else { Grants::new(self.grants) };
        let mut visit = Visit::default();
        if broker.cluster.has(Capability::DeviceControl) {
            visit = Visit::begun(broker.cluster.date(), self.certificate);
        }

        let skips_silent = broker.cluster.settings.recognise_repetitions_without_dup;
        broker.replace_will(slot, self.will, effects);
        broker.catch_up(slot, effects);
        let holds_qos0 =
            broker.receivers.sessions.get(slot).is_some_and(|session| session.outbound.has_queued_qos0());
        effects.push(Effect::Route(RouteChange::Attached {
            session: slot,
            connection,
            holds_qos0,
            maximum_packet_size,
        }));
        broker.receivers.sessions.change(slot, |session| {
            session.claim(seed, &self.principal);
            session.connection = Some(connection);
            session.left_at = None;
            session.deferred = None;
            session.last_connect = index;
            session.version = self.version;
            session.set_maximum_packet_size(maximum_packet_size);
            session.login = login;
            session.visit = visit;
            session.had_grants = grants.is_some();
            session.grants = grants;
            let shares = session.shares_not_granted();
            if !shares.is_empty() {
                effects.push(Effect::Route(RouteChange::NotGranted { session: slot, shares }));
            }
            session.session_expiry = session_expiry;
            session.expires_at = None;
            if let Some(deduplication) = session.inbound.deduplication_mut() {
                deduplication.connect(skips_silent);
            }
            let unreleased = session.inbound.held_packet_ids().collect();
            let releases = session.outbound.pending_pubrel_count();
            let packet = ServerPacket::ConnAck {
                session: slot,
                session_present,
                session_expiry,
                unreleased,
                releases,
                follows_reader: terms.follows_reader,
                habits: session.habits,
                era,
            };
            effects.push(send(connection, packet));
            let resends =
                mutant!(mutants, InflightNotResent, right = &mut *effects, wrong = &mut Effects::of(None));
            session.outbound.reset_window_and_resend_unacked(terms, connection, now, resends);
            for (filter, subscription) in session.filters.of_system().take(MAX_RESUMED_REPLAYS) {
                if subscription.options.qos > QoS::AtMostOnce || keeps_qos0 {
                    session.outbound.replay(filter.clone(), next_retained);
                }
            }
        });
        broker.queues().update_presence(slot, effects);
        broker.system.clients_maximum =
            broker.system.clients_maximum.max(length(broker.receivers.sessions.indexes().attached()));
        broker.work_queues().worker_resumed(slot);
        broker.pump(slot, effects);
        broker.session_event("connected", slot, effects, |json| {
            json.text("address", self.address.as_deref().map_or("", Utf8String::as_str));
            json.value("node_id", connection.node.0);
            json.value("protocol_level", self.version.level());
            json.value("session_present", session_present);
            json.value("session_expiry", session_expiry);
        });
    }
}
