//! Applies the ACL to what the log does not check, and counts what is denied.
//!
//! The replicated state checks everything in the log (`broker/stores/acl.rs`). This node's copy of the list is used for:
//!
//! ```text
//!   PUBLISH at QoS 0 beside the log ──► dropped              if its publisher or its receiver may not
//!   PUBLISH through the log ──────────► proposed empty       the state refuses it, and still answers an identifier that is
//!                                                            in an open handshake
//!   a message from the state ─────────► withheld             if it was published under an earlier list, is from a stream, or is a job;
//!                                                            and if the client's token denies it
//!   SUBSCRIBE to a work queue ────────► proposed as refused  if the client may not receive all of the queue's topics
//! ```
//! Without a list this costs one comparison for each message.

use std::sync::Arc;

use quartet_acl::{AccessList, Decision, Subject};
use quartet_broker::{
    AccessState, Broker, Capability, Cleared, ClientRights, CloseReason, Connect, DeniedBy, FilterRequest,
    Message, Principal, Publish, PublishVerdict, QUEUE_PREFIX, ServerPacket, StoredRights, Subscribe,
    TenantId, UserGroups, subject_of,
};
use quartet_packet::{PublishProperties, ReasonCode, Topic, TopicFilter, Utf8String};
use quartet_replica::Replica;
use tokio::sync::watch;

use super::Task;
use crate::disconnects::{RefusalDetail, RefusedRequest};
use crate::trace::packet_text;
use quartet_metrics::DeniedAction;

/// The ACL in force on this node, and the client.
pub(super) struct Rights {
    source: watch::Receiver<AccessState>,
    access: AccessState,
    client: Client,
    /// The client is an operator who may publish nothing, whatever the list says.
    reads_only: bool,
}

#[derive(Default)]
struct Client {
    /// The client's user and client id, known from CONNECT on.
    names: Option<(Principal, Utf8String)>,
    tenant: Option<TenantId>,
    /// The groups of its user, once they were needed.
    groups: Option<UserGroups>,
}

impl Client {
    fn subject(&mut self, list: &AccessList, replica: &Replica) -> Subject<'_> {
        let Some((principal, client_id)) = &self.names else { return Subject::new("", "") };
        let subject = subject_of(&principal.0, client_id, self.tenant);
        if self.groups.is_none() && list.has_groups() {
            let groups =
                |broker: &Broker| broker.registry().users().get(subject.user).map(|user| user.groups.clone());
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

    /// Notes the identity of the client.
    pub(super) fn know(&mut self, connect: &Connect) {
        self.client.names = Some((connect.principal.clone(), connect.client_id.clone()));
        self.client.tenant = connect.login.tenant;
    }

    /// The user that the client has proved.
    pub(super) fn user(&self) -> Option<&Utf8String> {
        self.client.names.as_ref().map(|(principal, _)| &principal.0)
    }

    fn now(&mut self) -> &AccessState {
        if self.source.has_changed().unwrap_or(false) {
            self.access = self.source.borrow_and_update().clone();
            self.client.groups = None;
        }
        &self.access
    }

    fn may_publish(&mut self, replica: &Replica, topic: &Topic) -> bool {
        !self.reads_only && self.ask(replica, |rights| rights.publish(topic))
    }

    /// Asks the list about this client.
    fn ask(&mut self, replica: &Replica, decide: impl FnOnce(StoredRights<'_>) -> Decision) -> bool {
        if !self.now().list.is_loaded() {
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
    /// Logs a denied will of a client that is let in with it: nobody would learn why it never comes.
    pub(super) fn check_will(&mut self, connect: &Connect) {
        if let Some(will) = &connect.will
            && self.context.replica.drops_denied_wills()
            && !self.rights.may_publish(&self.context.replica, &will.message.topic)
        {
            self.report_refused(RefusedRequest::Will, Some(will.message.topic.as_str()));
        }
        // A change of groups is announced only once the user has a session.
        self.rights.client.groups = None;
    }

    /// Whether the client may publish a QoS 0 message beside the log. Counts a denial.
    pub(super) fn may_publish(&mut self, message: &Message) -> bool {
        let may = self.rights.may_publish(&self.context.replica, &message.topic);
        if !may {
            self.trace(|| packet_text::DENIED.to_owned());
            self.context.metrics.denied(DeniedAction::Publish, 1);
            let refused = RefusedRequest::Message(ReasonCode::NotAuthorized);
            self.report_refused(refused, Some(message.topic.as_str()));
        }
        may
    }

    /// Removes the content of a PUBLISH that the state will refuse, so that the log does not carry it.
    pub(super) fn judge(&mut self, publish: &mut Publish) {
        let topic = &publish.message.topic;
        if publish.verdict != PublishVerdict::Admit || self.rights.may_publish(&self.context.replica, topic) {
            return;
        }
        publish.verdict = PublishVerdict::Refuse(ReasonCode::NotAuthorized);
        // The state needs the content to tell a new message from that of an open handshake.
        if !self.connection.was_open(publish) {
            publish.message.payload = bytes::Bytes::new();
            publish.message.properties = PublishProperties::default();
        }
        // Before MQTT 5.0 the answer does not show the refusal.
        self.trace(|| packet_text::DENIED.to_owned());
        let detail = RefusalDetail { topic: Some(publish.message.topic.as_str()), cause: None };
        self.log_refused(RefusedRequest::Message(ReasonCode::NotAuthorized), detail);
        if publish.packet_id.is_none() {
            // A QoS 0 message has no answer in which the denial would be counted.
            self.context.metrics.denied(DeniedAction::Publish, 1);
        }
    }

    /// Refuses each filter that names a work queue of which the client may not receive every job.
    pub(super) fn judge_workers(&mut self, subscribe: &mut Subscribe) {
        for request in &mut subscribe.filters {
            if matches!(request, FilterRequest::Admit(filter, _) if self.refuses_worker(filter)) {
                *request = FilterRequest::Refuse(ReasonCode::NotAuthorized);
            }
        }
    }

    /// The state refuses no filter for a token. It asks the ACL by itself only from `Capability::WorkerRights` on.
    fn refuses_worker(&mut self, filter: &TopicFilter) -> bool {
        let replica = &self.context.replica;
        let may_be_queue = filter.is_shared() || filter.as_str().starts_with(QUEUE_PREFIX);
        let asks_list =
            !Capability::WorkerRights.is_in(replica.cluster_version()) && self.rights.now().list.is_loaded();
        // Reading the state waits for `apply`, so only clients that could be refused here pay for it.
        if !may_be_queue || !(asks_list || self.connection.grants().is_loaded()) {
            return false;
        }
        let Some(topics) = replica.read(|broker| broker.job_topics(filter)) else { return false };
        !self.connection.is_whole_filter_granted(&topics)
            || asks_list && !self.rights.ask(replica, |rights| rights.subscribe(filter, Some(&topics)))
    }

    /// Passes a message through the gate out, and counts a denial by the ACL.
    pub(super) fn let_out(
        &mut self,
        packet: &ServerPacket,
        message: Arc<Message>,
    ) -> Result<Cleared, DeniedBy> {
        self.rights.now();
        let Rights { access, client, .. } = &mut self.rights;
        let (grants, replica) = (self.connection.grants(), &self.context.replica);
        let cleared =
            access.authorize_delivery(packet, message, grants, || client.subject(&access.list, replica));
        if matches!(cleared, Err(DeniedBy::Acl)) {
            self.context.metrics.denied(DeniedAction::Receive, 1);
        }
        cleared
    }

    /// Counts the denials in an answer of the state.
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

    /// Counts a CONNECT that the state denied.
    pub(super) fn count_closed(&self, reason: CloseReason) {
        if matches!(reason, CloseReason::NotAuthorized | CloseReason::WillNotAuthorized) {
            self.context.metrics.denied(DeniedAction::Connect, 1);
        }
    }
}
