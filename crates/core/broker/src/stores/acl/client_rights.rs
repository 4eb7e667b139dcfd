//! [`ClientRights`]: authorizes one client against one list of rules. The list is the ACL, or the grants of the client's token.
//!
//! `$delayed/…`, `$stream/…` and `$queue/…` refer to other topics, and the client needs the right to those topics. A rule can also deny
//! the `$` name itself, but a rule that allows the `$` name grants nothing.

use alloc::format;

use quartet_acl::{AccessList, Action, Decision, Subject};
use quartet_packet::{Topic, TopicFilter, sparkplug};

use crate::values::delay::Delay;
use crate::values::old_rule::OldRule;
use crate::values::receiver::QUEUE_PREFIX;
use crate::values::stream_request::{STREAM_PREFIX, Start, StreamRequest, respelt_stream_filter};

/// The rights of one client under one list of rules.
#[derive(Clone, Copy, Debug)]
pub struct ClientRights<'a> {
    /// The rules to check: the cluster's ACL, or the topic rules from the client's JWT or login service.
    pub list: &'a AccessList,
    /// The client, with the groups of its user.
    pub subject: Subject<'a>,
    /// The cluster's feature level. Older levels check `$delayed/`, `$stream/` and `$queue/` differently.
    pub cluster_version: u16,
}

/// Returns NAME from a filter `$share/NAME/…` or `$queue/NAME…`. The caller checks whether a work queue has that name.
#[must_use]
pub fn queue_named_by(filter: &TopicFilter) -> Option<&str> {
    filter
        .share()
        .map(|(name, _)| name)
        .or_else(|| filter.as_str().strip_prefix(QUEUE_PREFIX)?.split('/').next())
}

impl ClientRights<'_> {
    /// Whether the client may publish to a topic.
    #[must_use]
    pub fn publish(self, topic: &Topic) -> Decision {
        let decide = |topic| self.list.decide(self.subject, Action::Publish, topic);
        match &Delay::of(topic).filter(|_| !OldRule::BeforeCollectors.holds_at(self.cluster_version)) {
            Some(delay) => self.denying_rule(Action::Publish, topic).unwrap_or_else(|| decide(&delay.topic)),
            None => decide(topic),
        }
    }

    /// Whether the client may receive a message with this topic, through any kind of subscription.
    #[must_use]
    pub fn receive(self, topic: &Topic) -> Decision {
        self.list.decide(self.subject, Action::Receive, topic)
    }

    /// Whether the client may receive all topics that a filter matches.
    pub(crate) fn receive_all(self, filter: &TopicFilter) -> Decision {
        self.list.decide_whole_filter(self.subject, filter)
    }

    /// Whether the client may subscribe to `filter`. If `filter` names a work queue, `jobs` is that queue's topic filter.
    #[must_use]
    pub fn subscribe(self, filter: &TopicFilter, jobs: Option<&TopicFilter>) -> Decision {
        let mut steps = usize::MAX;
        self.subscribe_within(filter, jobs, &mut steps)
    }

    /// Decides whether the client may subscribe. `steps` limits the matching work, so that a costly filter cannot stall the state machine
    /// (see [`AccessList::decide_filter_within`]).
    pub(crate) fn subscribe_within(
        self,
        filter: &TopicFilter,
        jobs: Option<&TopicFilter>,
        steps: &mut usize,
    ) -> Decision {
        if let Some((name, jobs)) = queue_named_by(filter).zip(jobs) {
            return self.work(name, jobs);
        }
        // `$share/$stream:` is another spelling of `$stream/`. A client's connection has already rewritten it, but an operator who tests a
        // filter against the ACL may still use it.
        let respelt = respelt_stream_filter(filter.as_str())
            .filter(|_| !OldRule::BeforeCommonGates.holds_at(self.cluster_version));
        let stream =
            StreamRequest::parse_with(respelt.as_deref().unwrap_or(filter.as_str()), |_| Some(Start::Latest))
                .filter(|_| !OldRule::BeforeCollectors.holds_at(self.cluster_version));
        let topics = stream.as_ref().and_then(|stream| TopicFilter::try_from(stream.filter).ok());
        let denial = stream.and_then(|stream| self.rule_against_stream(stream.name));
        denial.unwrap_or_else(|| {
            self.list.decide_filter_within(self.subject, topics.as_ref().unwrap_or(filter), steps)
        })
    }

    /// Whether the client may take the messages of a shared subscription.
    pub(crate) fn share(self, filter: &TopicFilter) -> Decision {
        if filter.is_shared() {
            self.receive_all(filter)
        } else {
            self.list.decide_filter(self.subject, filter)
        }
    }

    /// The broker republishes Sparkplug birth messages under `$sparkplug/certificates/`. For a filter on those copies, this checks the
    /// right to read the original topics. Returns the first denial, or `None` if the client may read them all.
    #[must_use]
    pub fn denied_birth(self, certificates: &TopicFilter) -> Option<Decision> {
        let mut decisions = sparkplug::births_behind(certificates).map(|births| self.receive_all(&births));
        decisions.find(|decision| !decision.allowed)
    }

    /// Whether the client may be a worker of a work queue. Each job goes to only one worker, so a worker needs all topics of the queue.
    pub(crate) fn work(self, queue: &str, jobs: &TopicFilter) -> Decision {
        self.rule_against(QUEUE_PREFIX, queue).unwrap_or_else(|| self.receive_all(jobs))
    }

    /// Returns the denial if a rule denies the topic `$stream/NAME`.
    pub(crate) fn rule_against_stream(self, name: &str) -> Option<Decision> {
        self.rule_against(STREAM_PREFIX, name)
    }

    fn rule_against(self, prefix: &str, name: &str) -> Option<Decision> {
        self.denying_rule(Action::Receive, &format!("{prefix}{name}").as_str().try_into().ok()?)
    }

    /// Returns the denial if an explicit rule denies the topic. The list's default is ignored: otherwise every ACL that names only
    /// ordinary topics would deny delayed messages, streams and work queues.
    fn denying_rule(self, action: Action, topic: &Topic) -> Option<Decision> {
        let decision = (!OldRule::BeforeCommonGates.holds_at(self.cluster_version))
            .then(|| self.list.decide(self.subject, action, topic))?;
        (!decision.allowed && decision.rule.is_some()).then_some(decision)
    }
}
