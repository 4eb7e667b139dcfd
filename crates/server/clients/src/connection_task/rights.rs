//! Enforces the ACL on one connection where the replicated state machine does not, and counts denials.
//!
//! The state machine checks every command in the Raft log (`broker/stores/acl.rs`). This node's copy of the ACL is used in these cases:
//!
//! ```text
//!   PUBLISH at QoS 0 beside the log ──► dropped              if its publisher or its receiver may not
//!   PUBLISH through the log ──────────► proposed empty       at MQTT 5.0. The state refuses it, and still answers an identifier that
//!                                                            is in an open handshake
//!   a message from the state ─────────► withheld             if it was published under an earlier list, is from a stream, or is a job;
//!                                                            and if the client's token denies it
//!   SUBSCRIBE to a work queue ────────► proposed as refused  if the client may not receive all of the queue's topics
//! ```
//! Without an ACL and without tenants, these checks cost a few comparisons per message.

use quartet_acl::{AccessList, Decision, Subject};
use quartet_broker::{
    AccessState, Broker, Capability, Cleared, ClientRights, CloseReason, Connect, DeniedBy, FilterRequest,
    LogIndex, Message, Principal, Publish, PublishVerdict, QUEUE_PREFIX, ServerPacket, StoredRights,
    Subscribe, TenantId, UserGroups, subject_of,
};
use quartet_packet::{PublishProperties, ReasonCode, Topic, TopicFilter, Utf8String};
use quartet_replica::Replica;
use tokio::sync::watch;

use super::Task;
use crate::context::ClientContext;
use crate::disconnects::{RefusalDetail, RefusedRequest};
use crate::trace::packet_text;
use quartet_metrics::{DeniedAction, MessageDropped};

/// What a connection needs for ACL checks: this node's current copy of the ACL, and the client's identity.
pub(super) struct Rights {
    source: watch::Receiver<AccessState>,
    access: AccessState,
    client: Client,
    /// Whether the client is a read-only operator, who may not publish regardless of the ACL.
    reads_only: bool,
}

#[derive(Default)]
struct Client {
    /// The client's user and client id, known from CONNECT on.
    names: Option<(Principal, Utf8String)>,
    tenant: Option<TenantId>,
    /// The groups of the client's user, looked up on first use.
    groups: Option<UserGroups>,
    /// Whether the node knows that the client depends on `open_tenants`.
    is_noted: bool,
    /// The version of the rules from which the connection has its rate.
    rate_read_at: LogIndex,
}

impl Client {
    fn subject(&mut self, list: &AccessList, replica: &Replica) -> Subject<'_> {
        let Some((principal, client_id)) = &self.names else { return Subject::new("", "") };
        let subject = subject_of(&principal.0, client_id, self.tenant);
        if self.groups.is_none() && list.has_groups() {
            let groups = |broker: &Broker| broker.registry().users().groups_in_force(subject.user).cloned();
            self.groups = Some(replica.read(groups).unwrap_or_default());
        }
        subject.in_groups(self.groups.as_ref().map_or(&[][..], UserGroups::names))
    }
}

impl Rights {
    pub(super) fn new(replica: &Replica, reads_only: bool) -> Self {
        let mut source = replica.access();
        let access = source.borrow_and_update().clone();
        Self { source, access, client: Client::default(), reads_only }
    }

    /// Records the client's user, client id and tenant from its CONNECT.
    pub(super) fn know(&mut self, connect: &Connect) {
        self.client.names = Some((connect.principal.clone(), connect.client_id.clone()));
        self.client.tenant = connect.login.tenant;
    }

    pub(super) fn tenant(&self) -> Option<TenantId> {
        self.client.tenant
    }

    /// The client's authenticated user name. `None` before its CONNECT is handled.
    pub(super) fn user(&self) -> Option<&Utf8String> {
        self.client.names.as_ref().map(|(principal, _)| &principal.0)
    }

    fn now(&mut self) -> &AccessState {
        if self.source.has_changed().unwrap_or(false) {
            self.access = self.source.borrow_and_update().clone();
            self.client.groups = None;
            self.client.is_noted = false;
        }
        &self.access
    }

    fn check_publish(&mut self, context: &ClientContext, topic: &Topic) -> bool {
        let is_allowed = !self.reads_only && self.ask(&context.replica, |rights| rights.publish(topic));
        let list = &self.access.list;
        if is_allowed && list.has_open_tenants() && self.client.tenant.is_none() && !self.client.is_noted {
            let subject = self.client.subject(list, &context.replica);
            self.client.is_noted = context.open_tenant_publishers.note(list, subject, topic);
        }
        is_allowed
    }

    /// Evaluates `decide` for this client against the ACL, and returns whether the action is allowed.
    fn ask(&mut self, replica: &Replica, decide: impl FnOnce(StoredRights<'_>) -> Decision) -> bool {
        let has_tenant = self.client.tenant.is_some();
        if !self.now().list.restricts(has_tenant) {
            return true;
        }
        let list = &self.access.list;
        decide(StoredRights(ClientRights {
            list,
            subject: self.client.subject(list, replica),
            cluster_version: replica.cluster_version(),
        }))
        .allowed
    }
}

impl Task {
    /// Gives the connection the rate that an operator has set for its client, if that may have changed.
    pub(super) fn refresh_rate(&mut self) {
        let changed_at = self.context.replica.rules_changed_at();
        let client = &mut self.rights.client;
        if client.rate_read_at != changed_at
            && let Some((principal, client_id)) = &client.names
        {
            client.rate_read_at = changed_at;
            self.connection.set_own_rate(self.context.replica.rate_of(&principal.0, client_id));
        }
    }

    /// Logs a warning if the client is admitted with a will that the ACL denies. Otherwise nobody would learn why the will is never
    /// published.
    pub(super) fn check_will(&mut self, connect: &Connect) {
        if let Some(will) = &connect.will
            && self.context.replica.drops_denied_wills()
            && !self.rights.check_publish(&self.context, &will.message.topic)
        {
            self.report_refused(RefusedRequest::Will, Some(will.message.topic.as_str()));
        }
        // Discard the cached groups: connections are notified of group changes only once the user has a session.
        self.rights.client.groups = None;
    }

    /// Whether the ACL allows this QoS 0 message, which gets no answer. A denied one is logged, and counted as dropped.
    pub(super) fn authorize_qos0(&mut self, message: &Message) -> bool {
        let may = self.rights.check_publish(&self.context, &message.topic);
        if !may {
            self.trace(|| packet_text::DENIED.to_owned());
            self.context.metrics.denied(DeniedAction::Publish, 1);
            let refused = RefusedRequest::Message(ReasonCode::NotAuthorized);
            self.report_refused(refused, Some(message.topic.as_str()));
            self.context.metrics.dropped(MessageDropped::NotAuthorized);
        }
        may
    }

    /// Checks a PUBLISH against the ACL. A denied one is marked as rejected and stripped of its content, to keep that out of the Raft log.
    /// One whose client cannot be told stays whole: the state machine denies it too, and keeps it as a dead letter.
    pub(super) fn judge(&mut self, publish: &mut Publish) {
        let topic = &publish.message.topic;
        if publish.verdict != PublishVerdict::Admit || self.rights.check_publish(&self.context, topic) {
            return;
        }
        let is_kept = publish.packet_id.is_some()
            && !self.connection.is_v5()
            && Capability::SafeDefaults.is_in(self.context.replica.cluster_version());
        if !is_kept {
            publish.verdict = PublishVerdict::Refuse(ReasonCode::NotAuthorized);
            // With an open handshake, the state machine needs the content to tell a retransmission from a new message.
            if !self.connection.was_open(publish) {
                publish.message.payload = bytes::Bytes::new();
                publish.message.properties = PublishProperties::default();
            }
        } else if self.rights.reads_only {
            // The state machine does not know an operator's role. This code closes the connection, and leaves nothing to retry.
            publish.verdict = PublishVerdict::Refuse(ReasonCode::UnspecifiedError);
        }
        // Trace and log the denial here, because before MQTT 5.0 the acknowledgement cannot show it.
        self.trace(|| packet_text::DENIED.to_owned());
        let detail = RefusalDetail { topic: Some(publish.message.topic.as_str()), cause: None };
        let refused = RefusedRequest::Message(ReasonCode::NotAuthorized);
        if publish.verdict == PublishVerdict::Admit {
            // `remember_command` records only what this node has rejected.
            self.report_refused(refused, detail.topic);
        } else {
            self.log_refused(refused, detail);
        }
        if publish.packet_id.is_none() {
            // Denials are normally counted when the acknowledgement is sent, but QoS 0 has none.
            self.context.metrics.denied(DeniedAction::Publish, 1);
        }
    }

    /// Rejects each subscription to a work queue unless the client may receive all of that queue's topics.
    pub(super) fn judge_workers(&self, subscribe: &mut Subscribe) {
        for request in &mut subscribe.filters {
            if matches!(request, FilterRequest::Admit(filter, _) if self.refuses_worker(filter)) {
                *request = FilterRequest::Refuse(ReasonCode::NotAuthorized);
            }
        }
    }

    /// Whether this node must reject `filter` as an unauthorized subscription to a work queue. The state machine never checks such a filter
    /// against the client's token.
    fn refuses_worker(&self, filter: &TopicFilter) -> bool {
        let replica = &self.context.replica;
        let may_be_queue = filter.is_shared() || filter.as_str().starts_with(QUEUE_PREFIX);
        // Reading the replicated state can block on `apply`, so return early if this client cannot be rejected here.
        if !may_be_queue || !self.connection.grants().is_loaded() {
            return false;
        }
        let Some(topics) = replica.read(|broker| broker.job_topics(filter)) else { return false };
        !self.connection.is_whole_filter_granted(&topics)
    }

    /// Checks that the ACL and the client's token allow the delivery of a message, and counts a denial by the ACL.
    pub(super) fn let_out<'a>(
        &mut self,
        packet: &ServerPacket,
        message: &'a Message,
    ) -> Result<Cleared<&'a Message>, DeniedBy> {
        self.rights.now();
        let Rights { access, client, .. } = &mut self.rights;
        let (grants, replica) = (self.connection.grants(), &self.context.replica);
        let cleared =
            access.authorize_delivery(packet, message, grants, || client.subject(&access.list, replica));
        // A denied message of a stream or a work queue stays there.
        if let Err(by) = &cleared
            && matches!(
                packet,
                ServerPacket::Publish { packet_id: Some(_), label: quartet_broker::Label::None, .. }
            )
        {
            match by {
                DeniedBy::Acl => self.context.metrics.stored_messages_denied.inc(),
                DeniedBy::Grants => self.context.metrics.stored_messages_beyond_token.inc(),
            };
        }
        if matches!(cleared, Err(DeniedBy::Acl)) {
            self.context.metrics.denied(DeniedAction::Receive, 1);
        }
        cleared
    }

    /// Counts the "Not authorized" reason codes in an outgoing PUBACK, PUBREC or SUBACK.
    pub(super) fn count_denied(&self, packet: &ServerPacket) {
        let is_denied = |reason: &&ReasonCode| **reason == ReasonCode::NotAuthorized;
        match packet {
            ServerPacket::PubAck(_, ReasonCode::NotAuthorized)
            | ServerPacket::PubRec(_, ReasonCode::NotAuthorized) => {
                self.context.metrics.denied(DeniedAction::Publish, 1);
            }
            ServerPacket::SubAck(_, reasons) => {
                let denied = reasons.iter().filter(is_denied).count();
                self.context
                    .metrics
                    .denied(DeniedAction::Subscribe, u64::try_from(denied).unwrap_or(u64::MAX));
            }
            _ => {}
        }
    }

    /// Counts a denied CONNECT, if the state machine closed the connection as not authorized.
    pub(super) fn count_closed(&self, reason: CloseReason) {
        if matches!(reason, CloseReason::NotAuthorized | CloseReason::WillNotAuthorized) {
            self.context.metrics.denied(DeniedAction::Connect, 1);
        }
    }
}
