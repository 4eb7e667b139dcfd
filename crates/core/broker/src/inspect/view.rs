//! Details of one session and of one shared subscription, for operators.

use alloc::vec::Vec;

use quartet_acl::AccessList;
use quartet_packet::{PacketId, TopicFilter, Utf8String, Version};

use crate::inspect::device::Device;
use crate::receivers::inspector::Inspector;
use crate::receivers::session::inflight::InflightMessage;
use crate::receivers::session::will::SessionWill;
use crate::values::connection_id::ConnectionId;
use crate::values::principal::Principal;
use crate::values::receiver::{ReceiverKind, SessionSlot};
use crate::values::subscription::Subscription;
use crate::values::timestamp::{LogIndex, Timestamp};
use crate::values::undelivered::{Undelivered, UndeliveredCounts};

/// One session as `session show` prints it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SessionView {
    /// Whether the session belongs to a client, or to something internal such as a link, stream or work queue.
    pub kind: ReceiverKind,
    /// The session's index in the table of sessions.
    pub slot: SessionSlot,
    /// The client's id.
    pub client_id: Utf8String,
    /// The user that the session belongs to.
    pub principal: Principal,
    /// The protocol version of the last connection.
    pub version: Version,
    /// The session's connection. `None` if the client is offline or its node is down.
    pub connection: Option<ConnectionId>,
    /// The entry that applied the last CONNECT of this client id.
    pub last_connect: LogIndex,
    /// Session Expiry Interval in force, in seconds; `u32::MAX`: never.
    pub session_expiry: u32,
    /// When the session expires. `None` while the client is connected, or if the session never expires.
    pub expires_at: Option<Timestamp>,
    /// The maximum number of unacknowledged messages to the client.
    pub window: u16,
    /// The current limit on open QoS 2 handshakes, if the limit adapts to how fast the client reads. Otherwise `None`.
    pub reader_window: Option<u16>,
    /// The number of QoS 2 deliveries whose PUBREC came on one connection and which were completed on a later one.
    pub resumed_handshakes: u32,
    /// Whether new packet identifiers may collide with ones that the client still holds from before a restore or a standby's promotion. The
    /// broker normally clears those with PUBRELs, but this client did not answer them.
    pub has_guessed_ids: bool,
    /// Whether the client gets no new messages, because unfinished QoS 2 handshakes of earlier connections fill its send window.
    pub is_stuck: bool,
    /// The packet identifiers of the client's QoS 2 messages that still await their PUBREL.
    pub unreleased: Vec<PacketId>,
    /// The unfinished deliveries with their packet identifiers, in the order in which they were first sent.
    pub inflight: Vec<(PacketId, InflightMessage)>,
    /// Messages in the queue.
    pub queued_messages: u64,
    /// Bytes of the messages' topics, properties and payloads.
    pub queued_bytes: u64,
    /// Filters whose retained messages are still being sent, in order.
    pub replays: Vec<TopicFilter>,
    /// The subscriptions that are still catching up on a stream's history, each with the next position to read.
    pub readings: Vec<(TopicFilter, u64)>,
    /// The number of messages dropped because the session's queue was full.
    pub overflowed: u64,
    /// The numbers of messages that the session will never get, by reason.
    pub undelivered: UndeliveredCounts,
    /// The session's subscriptions, ordered by the bytes of their filters.
    pub subscriptions: Vec<(TopicFilter, Subscription)>,
    /// The session's will, if it has one.
    pub will: Option<SessionWill>,
    /// The session's shared subscriptions, ordered like `subscriptions`.
    pub groups: Vec<GroupView>,
    /// The client's present or last connection.
    pub device: Device,
}

/// One shared subscription.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupView {
    /// `$share/{name}/{filter}`.
    pub filter: TopicFilter,
    /// The number of the group's consumers.
    pub consumers: u64,
    /// Messages that wait for a free consumer.
    pub waiting_messages: u64,
    /// Bytes of the messages' topics, properties and payloads.
    pub waiting_bytes: u64,
    /// The number of messages dropped because the group's queue was full.
    pub overflowed: u64,
    /// The numbers of messages that no consumer will get, by reason.
    pub undelivered: UndeliveredCounts,
}

impl<'a> Inspector<'a> {
    /// The connected clients that get no new messages, because unfinished QoS 2 handshakes from their earlier connections fill their send
    /// windows.
    pub fn stuck_clients(self) -> impl Iterator<Item = (&'a Utf8String, ConnectionId)> {
        let stuck = self.receivers.sessions.indexes().stuck().iter();
        let sessions = stuck.filter_map(move |slot| self.receivers.sessions.get(*slot));
        sessions.filter_map(move |session| Some((&session.client_id, self.cluster.live(session)?)))
    }

    /// The session of a client, unless it has ended or expired.
    #[must_use]
    pub fn session(self, client_id: &str) -> Option<SessionView> {
        let slot = self.receivers.sessions.find(client_id.as_bytes())?;
        let session = self.receivers.sessions.get(slot)?;
        if session.expired(self.cluster.time) {
            return None;
        }
        let outbound = &session.outbound;
        let inflight = outbound.inflight().iter();
        let mut inflight: Vec<_> = inflight.map(|(id, message)| (*id, message.clone())).collect();
        inflight.sort_unstable_by_key(|(_, message)| message.sequence);
        let subscriptions = session.filters.iter();
        let mut undelivered = session.undelivered.as_deref().copied().unwrap_or_default();
        undelivered.add(Undelivered::AwayAtQos0, self.receivers.missed_in_crowds(slot));
        Some(SessionView {
            slot,
            client_id: session.client_id.clone(),
            kind: session.kind(),
            principal: session.principal.clone(),
            version: session.version,
            connection: self.cluster.live(session),
            last_connect: session.last_connect,
            session_expiry: session.session_expiry,
            expires_at: session.expires_at,
            window: outbound.window(),
            reader_window: outbound.window_limits.at_qos2.map(core::num::NonZeroU16::get),
            has_guessed_ids: outbound.freeing_answers.is_guessed,
            resumed_handshakes: session.outbound.resumed_handshakes,
            is_stuck: self.cluster.live(session).is_some() && outbound.is_window_full_of_resumed_qos2(),
            unreleased: session.inbound.held_packet_ids().collect(),
            inflight,
            queued_messages: outbound.queue().len(),
            queued_bytes: outbound.queue().bytes(),
            replays: outbound.replays().iter().map(|(filter, _)| filter.clone()).collect(),
            readings: outbound
                .replays()
                .iter()
                .filter_map(|(filter, replay)| Some((filter.clone(), replay.reading.as_ref()?.position())))
                .collect(),
            overflowed: session.overflowed,
            undelivered,
            subscriptions: subscriptions.map(|(f, s)| (f.clone(), *s)).collect(),
            device: self.device(session),
            will: session.will.as_deref().cloned(),
            groups: session.filters.shared().filter_map(|(filter, _)| self.group(filter)).collect(),
        })
    }

    /// The client whose session this connection owns.
    #[must_use]
    pub fn client_of(self, connection: ConnectionId) -> Option<&'a Utf8String> {
        let session = self.receivers.sessions.get(self.receivers.sessions.indexes().owned_by(connection)?)?;
        Some(&session.client_id)
    }

    /// The log entry of a client's last CONNECT. `None` if the client has no session, or the session has expired.
    #[must_use]
    pub fn last_connect(self, client_id: &str) -> Option<LogIndex> {
        let session = self.receivers.sessions.get(self.receivers.sessions.find(client_id.as_bytes())?)?;
        (!session.expired(self.cluster.time)).then_some(session.last_connect)
    }

    /// The shared subscription with this filter. `None` if it has no consumers.
    #[must_use]
    pub fn group(self, filter: &TopicFilter) -> Option<GroupView> {
        let group = self.receivers.groups.get(self.receivers.groups.find(filter)?)?;
        let (consumers, _) = self.receivers.sessions.consumers().of(filter)?.counts();
        let (waiting_messages, waiting_bytes) = group.waiting();
        let (overflowed, undelivered) =
            (group.overflowed, group.undelivered.as_deref().copied().unwrap_or_default());
        Some(GroupView {
            filter: filter.clone(),
            consumers,
            waiting_messages,
            waiting_bytes,
            overflowed,
            undelivered,
        })
    }

    /// Returns up to `limit` client ids that have a session, ascending. Starts after `after`; pass `""` to start at the first.
    #[must_use]
    pub fn client_ids(self, after: &str, limit: usize) -> Vec<Utf8String> {
        let clients = self.receivers.sessions.clients_after(after.as_bytes());
        clients.take(limit).cloned().collect()
    }

    /// The topics that the token of a connected client allows, if it lists any.
    #[must_use]
    pub fn grants_of(self, client_id: &str) -> Option<AccessList> {
        let slot = self.receivers.sessions.find(client_id.as_bytes())?;
        Some(self.receivers.sessions.get(slot)?.grants.as_ref()?.list.clone())
    }

    /// The connection of a client's session. `None` if the client is offline or its node is down.
    #[must_use]
    pub fn owner_of(self, client_id: &Utf8String) -> Option<ConnectionId> {
        let slot = self.receivers.sessions.find(client_id.as_bytes())?;
        self.cluster.live(self.receivers.sessions.get(slot)?)
    }

    /// Whether a client has a session that outlives its connection.
    #[must_use]
    pub fn has_lasting_session(self, client_id: &Utf8String) -> bool {
        let slot = self.receivers.sessions.find(client_id.as_bytes());
        slot.and_then(|slot| self.receivers.sessions.get(slot))
            .is_some_and(|session| session.session_expiry > 0)
    }
}
