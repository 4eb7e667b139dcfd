//! Decides which topics an operator may see: those that the console's Watch would deliver.

use quartet_admin::access::{Action, TestAccess};
use quartet_admin::traffic::ViewerLogin;
use quartet_broker::Delay;
use quartet_packet::Topic;
use quartet_replica::Replica;

use super::actor::Actor;
use super::decisions;

/// The operator of a request, as a client under the ACL.
#[derive(Clone)]
pub(super) struct Viewer {
    pub(super) replica: Replica,
    /// `None` on the cluster's port, where an operator may see everything.
    pub(super) login: Option<ViewerLogin>,
}

impl Viewer {
    /// Call this in the task of the request: other threads do not know its operator.
    pub(super) fn of_request(replica: &Replica) -> Self {
        let login = Actor::now().and_then(|actor| actor.operator).map(|operator| ViewerLogin {
            user: format!("console:{}", operator.name),
            client_id: operator.client_id_prefix(replica.cluster_version()),
        });
        Self { replica: replica.clone(), login }
    }

    /// A delayed message is judged by the topic that it will be published to.
    pub(super) fn may_see(&self, topic: &str) -> bool {
        let delay = Topic::try_from(topic).ok().and_then(|topic| Delay::of(&topic));
        self.may_receive(delay.as_ref().map_or(topic, |delay| delay.topic.as_str()))
    }

    /// What the ACL says about this very topic.
    pub(super) fn may_receive(&self, topic: &str) -> bool {
        let Some(ViewerLogin { user, client_id }) = self.login.clone() else { return true };
        let (list, action) = (self.replica.access().borrow().list.clone(), Action::Receive);
        decisions::ask(&self.replica, &list, &TestAccess { user, client_id, action, topic: topic.to_owned() })
            .is_ok_and(|decision| decision.allowed)
    }
}
