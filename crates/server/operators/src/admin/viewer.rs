//! Decides which topics an operator may see: those that the ACL would deliver to the operator in the web console's Watch view.

use quartet_acl::{ANY_TOPIC, Decision, Rule};
use quartet_admin::access::{Action, TestAccess};
use quartet_admin::links::Link;
use quartet_admin::traffic::ViewerLogin;
use quartet_broker::Delay;
use quartet_link::LinkDefinition;
use quartet_packet::Topic;
use quartet_replica::Replica;

use super::actor::Actor;
use super::decisions;

/// Stands for a text that may quote a denied payload.
pub(super) const HIDDEN: &str = "(hidden by the ACL)";

/// The operator of a request, treated as an MQTT client for ACL checks.
#[derive(Clone)]
pub(super) struct Viewer {
    pub(super) replica: Replica,
    /// The user name and client id for ACL checks. `None` on the cluster port, where an operator may see everything.
    pub(super) login: Option<ViewerLogin>,
}

impl Viewer {
    /// Creates the viewer of the current request. Call this in the request's own task, because the operator is stored in a task-local.
    pub(super) fn of_request(replica: &Replica) -> Self {
        let login = Actor::now().and_then(|actor| actor.operator).map(|operator| ViewerLogin {
            user: format!("console:{}", operator.name),
            client_id: operator.client_id_prefix(),
        });
        Self { replica: replica.clone(), login }
    }

    /// Whether the operator may see messages on `topic`. For a delayed message, the topic that it will be published to is checked.
    pub(super) fn may_see(&self, topic: &str) -> bool {
        let delay = Topic::try_from(topic).ok().and_then(|topic| Delay::of(&topic));
        self.may_receive(delay.as_ref().map_or(topic, |delay| delay.topic.as_str()))
    }

    /// Whether the ACL lets the operator receive `topic`, taken literally.
    pub(super) fn may_receive(&self, topic: &str) -> bool {
        self.decide(topic).allowed
    }

    /// Whether the payloads of `topic` are hidden. A delayed message is hidden by its own name too.
    pub(super) fn hides_payload(&self, topic: &str) -> bool {
        self.is_denied(topic) || !self.may_see(topic)
    }

    /// Whether a `deny` rule hides what is under this name, such as `$queue/NAME`. No ACL needs to allow those names.
    pub(super) fn is_denied(&self, name: &str) -> bool {
        matches!(self.decide(name), Decision { allowed: false, rule: Some(_) })
    }

    /// Removes the errors of links if any payload is hidden from the operator. An error may quote a payload, and does not name its topic.
    pub(super) fn hide_errors(&self, links: &mut [Link]) {
        let has_error = |link: &Link| {
            link.last_error.is_some() || link.side_queues.iter().any(|side| side.last_error.is_some())
        };
        if !links.iter().any(has_error) || self.login.is_none() {
            return;
        }
        let list = self.replica.access().borrow().list.clone();
        let denies = |rule: &Rule| !rule.allows() && self.is_denied(&example_of(&rule.filter));
        if self.hides_payload(ANY_TOPIC)
            || list.rules().iter().any(denies)
            || links.iter().any(|link| self.hides_source(&link.definition))
        {
            for Link { last_error, side_queues, .. } in links {
                for error in
                    side_queues.iter_mut().map(|side| &mut side.last_error).chain([last_error]).flatten()
                {
                    *error = without_quotes(error);
                }
            }
        }
    }

    /// Whether a link takes topics whose payloads are hidden. Even a rule for `#` does not allow those that begin with `$`.
    fn hides_source(&self, definition: &str) -> bool {
        let Ok(LinkDefinition { mut filters, from_stream, .. }) = LinkDefinition::from_json(definition)
        else {
            return true;
        };
        self.replica.read(|broker| {
            if let Some(stream) = from_stream.and_then(|name| broker.receivers().stream(&name)) {
                filters.extend(stream.rules.filters.iter().map(|filter| filter.as_str().to_owned()));
            }
        });
        filters.iter().any(|filter| self.hides_payload(&example_of(filter)))
    }

    fn decide(&self, topic: &str) -> Decision {
        let Some(ViewerLogin { user, client_id }) = self.login.clone() else {
            return Decision { allowed: true, rule: None };
        };
        let (list, action) = (self.replica.access().borrow().list.clone(), Action::Receive);
        decisions::ask(&self.replica, &list, &TestAccess { user, client_id, action, topic: topic.to_owned() })
            .unwrap_or(Decision { allowed: false, rule: None })
    }
}

/// A topic that matches `filter`.
fn example_of(filter: &str) -> String {
    filter.replace(['+', '#'], "any")
}

/// What can be shown of a link's error without quoting a payload: the status with which a web server has answered.
fn without_quotes(error: &str) -> String {
    let status = error.split_once("it answers ").and_then(|(_, rest)| rest.get(..3)?.parse::<u16>().ok());
    status.map_or_else(|| HIDDEN.to_owned(), |status| format!("it answers {status} {HIDDEN}"))
}
