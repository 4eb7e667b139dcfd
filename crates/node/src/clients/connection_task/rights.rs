//! Applies the access list to what the log does not check, and counts what is denied.
//!
//! The replicated state checks everything in the log (`broker/routing/access.rs`). This node's copy of the list is used for:
//!
//! ```text
//!   PUBLISH at QoS 0 beside the log ──► dropped              if its publisher or its receiver may not
//!   PUBLISH through the log ──────────► proposed empty       the state refuses it, and still answers an identifier that is
//!                                                            in an open handshake
//!   a message from the state ─────────► withheld             if it was published under an earlier list, is from a stream, or is a job
//!   SUBSCRIBE to a work queue ────────► proposed as refused  if the client may not receive all of the queue's topics
//! ```
//! Without a list this costs one comparison for each message.

use quartet_access::{AccessList, Action, Decision, Subject};
use quartet_broker::{
    AccessState, Broker, CloseReason, Connect, Delay, FilterRequest, Label, Message, MessageHandle,
    Principal, Publish, PublishVerdict, QUEUE_PREFIX, ServerPacket, Subscribe, UserGroups,
    WORKER_RIGHTS_SINCE, is_notice,
};
use quartet_packet::{PublishProperties, ReasonCode, Topic, TopicFilter, Utf8String};
use quartet_replica::Replica;
use tokio::sync::watch;

use super::Task;
use crate::clients::endings::RefusedRequest;
use crate::clients::trace::packet_text;
use crate::metrics::DeniedAction;

/// The access list in force on this node, and the client.
pub(super) struct Rights {
    source: watch::Receiver<AccessState>,
    access: AccessState,
    /// Known from CONNECT on.
    client: Option<(Principal, Utf8String)>,
    /// The groups of its user, once they were needed.
    groups: Option<UserGroups>,
    /// The client is an operator who may publish nothing, whatever the list says.
    reads_only: bool,
}

impl Rights {
    pub(super) fn new(replica: &Replica, reads_only: bool) -> Self {
        let mut source = replica.access();
        let access = source.borrow_and_update().clone();
        Self { source, access, client: None, groups: None, reads_only }
    }

    /// Notes the identity of the client.
    pub(super) fn know(&mut self, connect: &Connect) {
        self.client = Some((connect.principal.clone(), connect.client_id.clone()));
    }

    /// The user that the client has proved.
    pub(super) fn user(&self) -> Option<&Utf8String> {
        self.client.as_ref().map(|(principal, _)| &principal.0)
    }

    fn now(&mut self) -> &AccessState {
        if self.source.has_changed().unwrap_or(false) {
            self.access = self.source.borrow_and_update().clone();
            self.groups = None;
        }
        &self.access
    }

    /// Whether the client may perform this action on a topic.
    fn allow(&mut self, replica: &Replica, action: Action, topic: &Topic) -> bool {
        if self.reads_only && action == Action::Publish {
            return false;
        }
        self.ask(replica, |list, subject| list.decide(subject, action, topic))
    }

    /// Asks the list about this client.
    fn ask(&mut self, replica: &Replica, decide: impl FnOnce(&AccessList, Subject<'_>) -> Decision) -> bool {
        if !self.now().list.is_loaded() {
            return true;
        }
        let Some((principal, client_id)) = &self.client else { return true };
        let subject = Subject::new(principal.0.as_str(), client_id.as_str());
        if self.groups.is_none() && self.access.list.has_groups() {
            let groups =
                |broker: &Broker| broker.registry().users().get(subject.user).map(|user| user.groups.clone());
            self.groups = Some(replica.read(groups).unwrap_or_default());
        }
        let groups = self.groups.as_ref().map_or(&[][..], UserGroups::names);
        decide(&self.access.list, subject.in_groups(groups)).allowed
    }
}

impl Task {
    /// Logs a denied will of a client that is let in with it: nobody would learn why it never comes.
    pub(super) fn check_will(&mut self, connect: &Connect) {
        if let Some(will) = &connect.will
            && self.context.replica.drops_denied_wills()
            && !self.rights.allow(&self.context.replica, Action::Publish, &will.message.topic)
        {
            self.report_refused(RefusedRequest::Will, Some(will.message.topic.as_str()));
        }
        // A change of groups is announced only once the user has a session.
        self.rights.groups = None;
    }

    /// Whether the client may publish a QoS 0 message beside the log. Counts a denial.
    pub(super) fn may_publish(&mut self, message: &Message) -> bool {
        let may = self.rights.allow(&self.context.replica, Action::Publish, &message.topic);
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
        let delay = Delay::of(&publish.message.topic);
        let topic = delay.as_ref().map_or(&publish.message.topic, |delay| &delay.topic);
        if publish.verdict != PublishVerdict::Admit
            || self.rights.allow(&self.context.replica, Action::Publish, topic)
        {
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
        self.log_refused(RefusedRequest::Message(ReasonCode::NotAuthorized));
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

    /// The state never sees the topics of a token. It asks the list by itself only from [`WORKER_RIGHTS_SINCE`] on.
    fn refuses_worker(&mut self, filter: &TopicFilter) -> bool {
        let replica = &self.context.replica;
        let may_be_queue = filter.is_shared() || filter.as_str().starts_with(QUEUE_PREFIX);
        let asks_list = replica.behaviour() < WORKER_RIGHTS_SINCE && self.rights.now().list.is_loaded();
        // Reading the state waits for `apply`, so only clients that could be refused here pay for it.
        if !may_be_queue || !(asks_list || self.connection.has_grants()) {
            return false;
        }
        let Some(topics) = replica.read(|broker| broker.job_topics(filter)) else { return false };
        !self.connection.is_whole_filter_granted(&topics)
            || asks_list
                && !self.rights.ask(replica, |list, subject| list.decide_whole_filter(subject, &topics))
    }

    /// Whether a delivered message must not be sent to the client, because the list has changed. The topic of a job, or of a message from
    /// the past of a stream, has not been checked for this client at all.
    pub(super) fn withholds(&mut self, handle: MessageHandle, label: Label, topic: &Topic) -> bool {
        let withholds = (self.rights.now().needs_check(handle) || label != Label::None)
            && !is_notice(topic)
            && !self.rights.allow(&self.context.replica, Action::Receive, topic);
        if withholds {
            self.context.metrics.denied(DeniedAction::Receive, 1);
        }
        withholds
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
