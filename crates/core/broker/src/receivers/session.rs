//! A session: everything that MQTT calls Session State (section 4.1), and its *owner*, the connection that currently uses it. A session
//! with an owner is *attached*. A *boot* is one run of a node's process.
//!
//! ```text
//!                   CONNECT                    connection or its boot ends
//!   (none) ───────────────────► attached ◄──────────────────────────────────► detached, until expires_at
//!                                  │                     CONNECT                      │
//!                                  │ Clean Start by a new connection,                 │ it expires, or
//!                                  │ or end of a connection with expiry 0,            │ Clean Start, or
//!                                  │ or an operator                                   │ an operator
//!                                  └───────────────► ending ◄─────────────────────────┘
//!                                   content released in bounded steps, no longer matched or found
//! ```

pub(crate) mod cursors;
pub(crate) mod deduplication;
pub(crate) mod filters;
pub(crate) mod inbound;
pub(crate) mod inflight;
pub(crate) mod outbound;
pub(crate) mod pulls;
pub(crate) mod pump_context;
pub(crate) mod replays;
pub(crate) mod will;

use alloc::boxed::Box;
use alloc::sync::Arc;
use core::num::NonZeroU32;

use quartet_packet::{PacketId, TopicFilter, Utf8String, Version};

use crate::receivers::link::Link;
use crate::receivers::reading::Reading;
use crate::receivers::session::filters::Filters;
use crate::receivers::session::inbound::Inbound;
use crate::receivers::session::outbound::Outbound;
use crate::receivers::session::will::SessionWill;
use crate::stores::acl::ClientIdentity;
use crate::stores::acl::client_rights::ClientRights;
use crate::stores::acl::grants::Grants;
use crate::stores::acl::stored_rights::{StoredRights, subject_of};
use crate::stores::cluster::ClusterState;
use crate::stores::registry::admission::Login;
use crate::stores::user_usage::{ANONYMOUS, in_tenant, user};
use crate::values::cluster_version::NEWEST_CLUSTER_VERSION;
use crate::values::collections::lazy_box::LazyBox;
use crate::values::connection_id::ConnectionId;
use crate::values::digest::{DigestHasher, DigestKind, length};
use crate::values::habits::Habits;
use crate::values::message::PublishedBy;
use crate::values::principal::Principal;
use crate::values::receiver::{Receiver, ReceiverKind, link_name_from_client_id};
use crate::values::tenant::TenantId;
use crate::values::tenant::link_tenants::LinkTenants;
use crate::values::timestamp::{LogIndex, Timestamp};
use crate::values::undelivered::{UndeliveredCounts, mix_counts};
use crate::values::visit::Visit;
use crate::values::waiting::Wait;

/// Marks a session that was imported from another broker without its user, or with one that is in doubt. It is stored as `last_connect`,
/// and no real CONNECT can have this log index.
pub(crate) const UNCLAIMED: LogIndex = LogIndex(0);

/// One client's session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Session {
    pub(crate) client_id: Utf8String,
    pub(crate) principal: Principal,
    pub(crate) version: Version,
    /// The connection that owns the session. After its node has died, it stays set until background work detaches the session.
    pub(crate) connection: Option<ConnectionId>,
    /// The index of the log entry that applied the last CONNECT of this client id.
    pub(crate) last_connect: LogIndex,
    /// Session Expiry Interval in force, in seconds.
    pub(crate) session_expiry: u32,
    /// When the session expires. `None` while its client is connected, or if it never expires.
    pub(crate) expires_at: Option<Timestamp>,
    /// When the client disconnected. It is recorded only where a timer needs it: to limit how long publishers wait for its full queue, or
    /// to return its unacknowledged messages to a shared subscription.
    pub(crate) left_at: Option<Timestamp>,
    /// The session is deleted, and its content is being released.
    pub(crate) ending: bool,
    /// Background work has to continue sending, because a log entry's work budget ran out before the send window was full.
    pub(crate) unpumped: bool,
    /// The number of messages that were not queued because the queue was at a limit.
    pub(crate) overflowed: u64,
    /// Counts the messages that the session will never get, by reason. `None` for most sessions.
    pub(crate) undelivered: Option<Box<UndeliveredCounts>>,
    /// Used to compute how many messages the session has missed while offline. Filters with many subscribers count misses once per filter
    /// (`subscriptions/crowds.rs`). This is the sum of those counters when the client left, so any later growth is the session's loss.
    pub(crate) missed_before: u64,
    /// The Maximum Packet Size of the session's last connection, in bytes. `None` means no limit.
    pub(crate) maximum_packet_size: Option<NonZeroU32>,
    /// How the session's last connection logged in. For a tenant's stream or work queue, only the tenant is set.
    pub(crate) login: Login,
    pub(crate) visit: Visit,
    /// The topic rights from the token of the connected client. `None` if there is no token that lists topics.
    pub(crate) grants: Option<Box<Grants>>,
    /// Whether the last connection's token listed topics. If so, the next connection's token may deny messages that are already queued.
    pub(crate) had_grants: bool,
    pub(crate) habits: Habits,
    /// Set while the connection has messages that wait for room. Change it with `Receivers::set_wait`.
    pub(crate) wait: Option<Box<Wait>>,
    /// In place of `wait` before cluster version 9: the identifier of the first PUBLISH that waits.
    pub(crate) deferred: Option<PacketId>,
    pub(crate) inbound: LazyBox<Inbound>,
    pub(crate) outbound: Outbound,
    pub(crate) filters: Filters,
    /// Published when the connection ends without DISCONNECT; most sessions have none.
    pub(crate) will: Option<Box<SessionWill>>,
    /// Set if the session belongs to a link, a stream or a work queue instead of an MQTT client.
    pub(crate) link: Option<Box<Link>>,
    /// The kind and name under which operators see the session, if `link` is set. Derived from the client id.
    pub(crate) linked: Option<Box<Receiver>>,
    /// Hash of the principal, for the limits of one user ([`Users`](crate::stores::user_usage::Users)).
    pub(crate) user: u64,
    /// The cached hash of the client id and the user, for the session's digest.
    pub(crate) identity: u64,
}

impl Session {
    /// Creates an empty session. `seed` is the hash seed of the replicated state.
    pub(crate) fn new(
        seed: u64,
        client_id: Utf8String,
        principal: Principal,
        version: Version,
        window: u16,
    ) -> Self {
        let identity = identity(&client_id, &principal);
        Self {
            user: user(seed, principal.0.as_bytes()),
            client_id,
            principal,
            version,
            connection: None,
            last_connect: LogIndex(0),
            session_expiry: 0,
            expires_at: None,
            left_at: None,
            ending: false,
            unpumped: false,
            overflowed: 0,
            undelivered: None,
            missed_before: 0,
            maximum_packet_size: None,
            login: Login::default(),
            visit: Visit::default(),
            grants: None,
            had_grants: false,
            habits: Habits::default(),
            wait: None,
            deferred: None,
            inbound: LazyBox::default(),
            outbound: Outbound::new(window),
            filters: Filters::default(),
            will: None,
            link: None,
            linked: None,
            identity,
        }
    }

    /// Whether a queued message of `size` bytes is certain to survive a disconnect and to be deliverable afterwards. It is not certain if a
    /// later connection's token may deny the message, or a link may filter it out.
    pub(crate) fn surely_keeps(&self, size: u32) -> bool {
        self.session_expiry > 0 && !self.had_grants && !self.kind().has_runner() && self.surely_fits(size)
    }

    /// Whether a message of this size is clearly below the client's Maximum Packet Size.
    fn surely_fits(&self, size: u32) -> bool {
        self.maximum_packet_size().is_none_or(|max| max / 2 > size)
    }

    pub(crate) fn maximum_packet_size(&self) -> Option<u32> {
        self.maximum_packet_size.map(NonZeroU32::get)
    }

    /// Sets the client's Maximum Packet Size. 0 is treated as no limit: it is never a valid size, and `NonZeroU32`
    /// saves memory in every session.
    pub(crate) fn set_maximum_packet_size(&mut self, size: Option<u32>) {
        self.maximum_packet_size = size.and_then(NonZeroU32::new);
    }

    /// Frees the memory of empty tables. `Sessions::change` skips this for a connected session, which would soon need them again.
    pub(crate) fn shrink(&mut self) {
        self.inbound.shrink();
        self.outbound.shrink();
    }

    pub(crate) fn kind(&self) -> ReceiverKind {
        self.linked.as_ref().map_or(ReceiverKind::Client, |receiver| receiver.kind)
    }

    /// The client id or, for a link, stream or work queue, the name that the operator gave it.
    pub(crate) fn name(&self) -> &Utf8String {
        self.linked.as_ref().map_or(&self.client_id, |receiver| &receiver.name)
    }

    pub(crate) fn receiver(&self) -> Receiver {
        Receiver { kind: self.kind(), name: self.name().clone() }
    }

    pub(crate) fn client(&self) -> ClientIdentity<'_> {
        let grants = self.grants.as_deref();
        ClientIdentity {
            principal: &self.principal,
            client_id: &self.client_id,
            kind: self.kind(),
            grants,
            tenant: self.login.tenant,
            link: self.link_tenants(),
        }
    }

    /// The tenants that the session may reach, if it is that of a link to another system.
    #[inline]
    pub(crate) fn link_tenants(&self) -> Option<&LinkTenants> {
        self.link.as_deref()?.tenants_as(self.kind())
    }

    pub(crate) fn as_publisher(&self) -> Arc<PublishedBy> {
        let (client_id, user) = (self.client_id.clone(), self.principal.0.clone());
        Arc::new(PublishedBy { client_id, user, is_republished: false, saved_at: None, key: None })
    }

    /// Whether the session is this user's, or is an imported one whose user is in doubt. See also `Broker::may_resume`.
    pub(crate) fn admits(&self, principal: &Principal) -> bool {
        let is_unclaimed =
            self.last_connect == UNCLAIMED && (self.user == ANONYMOUS || principal.0.is_empty());
        self.kind().is_created_by_clients() && (self.principal == *principal || is_unclaimed)
    }

    /// Makes this user the session's user. The caller must have checked [`admits`](Self::admits).
    pub(crate) fn claim(&mut self, seed: u64, principal: &Principal) {
        if self.principal != *principal {
            self.principal = Principal(principal.0.detach());
            self.user = in_tenant(user(seed, principal.0.as_bytes()), self.login.tenant);
            self.identity = identity(&self.client_id, principal);
        }
    }

    /// Assigns a new session to a tenant. The tenant never changes afterwards.
    pub(crate) fn set_tenant(&mut self, tenant: Option<TenantId>) {
        self.login.tenant = tenant;
        self.user = in_tenant(self.user, tenant);
    }

    /// Makes this the internal session of a link (a bridge to another system), a stream or a work queue, instead of an MQTT client's.
    pub(crate) fn set_link(&mut self, link: Box<Link>) {
        self.link = Some(link);
        self.linked = Some(Box::new(Receiver::from_suffixed_name(
            link_name_from_client_id(self.client_id.as_str()).unwrap_or_default(),
        )));
        self.outbound.is_link = true;
    }

    /// Replaces the client id, and returns the old one.
    pub(crate) fn rename(&mut self, client_id: Utf8String) -> Utf8String {
        self.identity = identity(&client_id, &self.principal);
        let old = core::mem::replace(&mut self.client_id, client_id);
        if let Some(link) = self.link.take() {
            self.set_link(link);
        }
        old
    }

    /// Whether this is the session of a disconnected client that can still resume it.
    pub(crate) fn is_offline(&self) -> bool {
        self.connection.is_none() && !self.ending && self.link.is_none()
    }

    /// Whether the session has expired.
    pub(crate) fn expired(&self, now: Timestamp) -> bool {
        self.expires_at.is_some_and(|at| at <= now)
    }

    /// The number of the session's messages that the delivery counters ([`Accounts`](crate::stores::counts::Accounts)) treat as neither
    /// delivered nor lost yet. For an ended session, these are only the messages that can return to a shared subscription. The others were
    /// counted as undelivered when it ended.
    pub(crate) fn waiting(&self) -> u64 {
        let held = self.outbound.inflight_totals();
        if self.ending { held.returnable } else { self.outbound.queue().len() + held.messages }
    }

    /// Since when the client has been offline with unacknowledged QoS 1 messages of a shared subscription, which other consumers could take
    /// over. `None` if it is connected or has no such messages.
    pub(crate) fn consumer_away_since(&self) -> Option<Timestamp> {
        let is_away =
            self.connection.is_none() && !self.ending && self.outbound.inflight_totals().returnable > 0;
        // `left_at` is missing if the client disconnected before cluster version 4.
        is_away.then(|| self.left_at.unwrap_or(Timestamp(0)))
    }

    /// The size of the send window, in messages. 0 if the session has no connection.
    pub(crate) fn reader_window(&self) -> u16 {
        self.connection.map_or(0, |_| self.outbound.window())
    }

    /// Whether the session's queue should be refilled from disk, because its items in memory will soon run out.
    pub(crate) fn needs_refill(&self) -> bool {
        let queue = self.outbound.queue();
        queue.needs_refill(2 * u64::from(self.reader_window())) || queue.consumers_need_refill()
    }

    /// The stream subscription that needs more stored messages from disk, as its filter and its progress.
    pub(crate) fn reading_to_refill(&self) -> Option<(&TopicFilter, &Reading)> {
        self.outbound.due_reading().filter(|(_, reading)| reading.needs_refill(self.reader_window()))
    }

    /// Whether the session has no filters, messages or replays left, so that an ended session's slot can be freed.
    pub(crate) fn is_released(&self) -> bool {
        self.filters.len() == 0
            && self.outbound.queue().is_empty()
            && self.outbound.replays().is_empty()
            && self.outbound.inflight().is_empty()
    }

    pub(crate) fn digest(&self) -> u64 {
        self.combine_digests(
            self.identity,
            self.inbound.digest(),
            self.outbound.digest(),
            self.filters.digest(),
        )
    }

    pub(crate) fn recompute_digest(&self) -> u64 {
        self.combine_digests(
            identity(&self.client_id, &self.principal),
            self.inbound.recompute_digest(),
            self.outbound.recompute_digest(),
            self.filters.recompute_digest(),
        )
    }

    fn combine_digests(
        &self,
        identity: u64,
        inbound_digest: u64,
        outbound_digest: u64,
        filters_digest: u64,
    ) -> u64 {
        // The ignored fields come as arguments, are derived, or are not replicated.
        let Self {
            client_id: _,
            principal: _,
            version,
            connection,
            last_connect,
            session_expiry,
            expires_at,
            left_at,
            ending,
            unpumped,
            overflowed,
            undelivered,
            missed_before,
            maximum_packet_size,
            login,
            visit,
            grants,
            had_grants,
            habits,
            wait,
            deferred,
            inbound: _,
            outbound,
            filters,
            will,
            link,
            linked: _,
            user: _,
            identity: _,
        } = self;
        let mixer = DigestHasher::new(DigestKind::Session)
            .word(identity)
            .word(u64::from(version.level()))
            .word(last_connect.0)
            .word(u64::from(*session_expiry))
            .optional(expires_at.map(|at| at.0))
            .flag(*ending)
            .flag(*unpumped)
            .word(*overflowed)
            .word(inbound_digest)
            .word(outbound_digest)
            .word(filters_digest)
            .word(length(filters.len()))
            .optional(will.as_ref().map(|will| will.digest_part()));
        // The following fields are hashed only when they are set, so that older releases get the same digest.
        let mixer = left_at.iter().fold(mixer, |mixer, at| mixer.word(at.0));
        let mixer = link.iter().fold(mixer, |mixer, link| mixer.word(link.digest_part()));
        let mixer = maximum_packet_size.iter().map(|size| size.get().into()).fold(mixer, DigestHasher::word);
        let mixer = deferred.iter().fold(mixer, |mixer, first| mixer.word(first.get().into()));
        let mixer = wait.iter().fold(mixer, |mixer, wait| mixer.word(wait.digest_part()));
        let mixer = login.add_to_digest(mix_counts(undelivered.as_deref(), mixer));
        let mixer = grants.iter().fold(mixer, |mixer, grants| mixer.word(grants.digest));
        let mixer = if *missed_before > 0 { mixer.word(*missed_before) } else { mixer };
        let mixer = if *had_grants { mixer.flag(true) } else { mixer };
        let mixer = if outbound.resumed_handshakes > 0 {
            mixer.word(outbound.resumed_handshakes.into())
        } else {
            mixer
        };
        let mixer = visit.add_to_digest(habits.add_to_digest(mixer));
        match *connection {
            Some(ConnectionId { node, boot, serial }) => {
                mixer.word(1).word(node.0).word(boot.0).word(serial).finish()
            }
            None => mixer.word(0).finish(),
        }
    }

    /// The shared subscriptions that the client's current token does not allow. An earlier connection made them with another token.
    pub(crate) fn shares_not_granted(&self) -> Box<[TopicFilter]> {
        let Some(grants) = &self.grants else { return Box::default() };
        let subject = subject_of(&self.principal.0, &self.client_id, self.login.tenant);
        let rights = ClientRights { list: &grants.list, subject, cluster_version: NEWEST_CLUSTER_VERSION };
        let shares = self.filters.shared().map(|(filter, _)| filter);
        shares.filter(|filter| !StoredRights(rights).share(filter).allowed).cloned().collect()
    }
}

fn identity(client_id: &Utf8String, principal: &Principal) -> u64 {
    DigestHasher::new(DigestKind::Identity).bytes(client_id.as_bytes()).bytes(principal.0.as_bytes()).finish()
}

impl ClusterState {
    /// The session's connection, unless its node has died or restarted since. Only such a connection can receive packets.
    pub(crate) fn live(&self, session: &Session) -> Option<ConnectionId> {
        session.connection.filter(|connection| self.proposal_cursors.alive(connection.origin()))
    }
}
