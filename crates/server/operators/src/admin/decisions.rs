//! Tells operators what a client may do and why: by the ACL, and by the token of its connection.

use quartet_acl::{AccessList, Subject};
use quartet_admin::access::{Action, Decision, TestAccess};
use quartet_broker::ClientRights;
use quartet_connection::without_key;
use quartet_packet::sparkplug::is_of_broker;
use quartet_packet::{Topic, TopicFilter};
use quartet_replica::Replica;
use tonic::Status;

use super::service::{topic_filter, topic_name};

/// What the ACL says.
pub(super) fn by_acl(replica: &Replica, request: &TestAccess) -> Result<Decision, Status> {
    if matches!(request.action, Action::Publish)
        && is_of_broker(&published_topic(replica, &request.topic)?)
        && replica.read(|broker| broker.settings().sparkplug_aware)
    {
        return Ok(Decision {
            allowed: false,
            reason: "by the setting sparkplug_aware: only the cluster publishes there".to_owned(),
        });
    }
    let list = replica.access().borrow().list.clone();
    let decision = ask(replica, &list, request)?;
    Ok(Decision { allowed: decision.allowed, reason: list.reason(decision) })
}

/// What the ACL says, and the client's token too while it is connected.
pub(super) fn by_acl_and_token(replica: &Replica, request: &TestAccess) -> Result<Decision, Status> {
    let acl = by_acl(replica, request)?;
    let grants = replica.read(|broker| broker.inspect().grants_of(&request.client_id));
    let Some(grants) = grants.filter(|_| acl.allowed) else { return Ok(acl) };
    Ok(match ask(replica, &grants, request)?.allowed {
        true => Decision { allowed: true, reason: format!("by its token, and {}", acl.reason) },
        false => Decision { allowed: false, reason: "by its token".to_owned() },
    })
}

/// A topic without its `$once/KEY/`, if the cluster has keys.
pub(super) fn published_topic(replica: &Replica, text: &str) -> Result<Topic, Status> {
    let topic = topic_name(text)?;
    Ok(without_key(&topic).filter(|_| replica.uses_keys()).unwrap_or(topic))
}

fn ask(replica: &Replica, list: &AccessList, request: &TestAccess) -> Result<quartet_acl::Decision, Status> {
    let TestAccess { user, client_id, action, topic } = request;
    let (groups, has_certificates) = replica.read(|broker| {
        (broker.registry().users().groups_of(user).to_vec(), broker.settings().sparkplug_aware)
    });
    let subject = Subject::new(user, client_id).in_groups(&groups);
    let rights = ClientRights { list, subject, cluster_version: replica.cluster_version() };
    // Who receives a Sparkplug certificate needs the right to its birth too.
    let (decision, certificates) = match action {
        Action::Publish => (rights.publish(&published_topic(replica, topic)?), None),
        Action::Receive => (rights.receive(&topic_name(topic)?), TopicFilter::try_from(topic.as_str()).ok()),
        Action::Subscribe => {
            let filter = topic_filter(topic)?;
            let jobs = replica.read(|broker| broker.job_topics(&filter));
            (
                rights.subscribe(&filter, jobs.as_ref()),
                (filter.is_shared() && jobs.is_none()).then_some(filter),
            )
        }
    };
    let certificates = certificates.filter(|_| has_certificates && decision.allowed);
    Ok(certificates.and_then(|filter| rights.denied_birth(&filter)).unwrap_or(decision))
}
