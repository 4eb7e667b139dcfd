//! Tells operators what a client may do and why: by the ACL, and by the token of its connection.

use quartet_acl::{AccessList, Subject};
use quartet_admin::access::{Action, Decision, TestAccess};
use quartet_broker::{Broker, ClientRights, Namespace};
use quartet_connection::without_key;
use quartet_packet::sparkplug::is_of_broker;
use quartet_packet::{Topic, TopicFilter};
use quartet_replica::Replica;
use tonic::Status;

use super::service::{topic_filter, topic_name};

/// An ACL test request, with the client id and the topic as the client sees them: without the tenant's prefix.
struct SeenRequest {
    tenant: Option<Box<str>>,
    client_id: String,
    topic: String,
}

impl SeenRequest {
    /// Finds the request's tenant and strips its prefix. If the client id is `TENANT/ID`, the topic must have that prefix too, or `None` is
    /// returned. For any other id, the user's tenant is used.
    fn of(broker: &Broker, TestAccess { user, client_id, topic, .. }: &TestAccess) -> Option<Self> {
        let (users, tenants) = (broker.registry().users(), broker.registry().tenants());
        let Some((namespace, seen_id)) =
            tenants.of_client(client_id).and(Namespace::split_client_id(client_id))
        else {
            let tenant = tenants.name_of(users.get(user).and_then(|user| user.tenant)).map(Box::from);
            return Some(Self { tenant, client_id: client_id.clone(), topic: topic.clone() });
        };
        let as_filter = TopicFilter::try_from(topic.as_str())
            .ok()
            .and_then(|filter| Some(namespace.seen_filter(&filter)?.to_string()));
        let topic = as_filter
            .or_else(|| Some(namespace.seen_topic(&topic.as_str().try_into().ok()?)?.to_string()))?;
        Some(Self { tenant: Some(namespace.0.into()), client_id: seen_id.to_owned(), topic })
    }
}

/// Decides whether the ACL allows the action in `request`, and gives the reason.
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
    if replica.read(|broker| SeenRequest::of(broker, request)).is_none() {
        return Ok(Decision {
            allowed: false,
            reason: "since the topic does not begin with the client's tenant".to_owned(),
        });
    }
    let list = replica.access().borrow().list.clone();
    let decision = ask(replica, &list, request)?;
    Ok(Decision { allowed: decision.allowed, reason: list.reason(decision) })
}

/// Like `by_acl`, but for a connected client the permissions in its token must allow the action too.
pub(super) fn by_acl_and_token(replica: &Replica, request: &TestAccess) -> Result<Decision, Status> {
    let acl = by_acl(replica, request)?;
    let grants = replica.read(|broker| broker.inspect().grants_of(&request.client_id));
    let Some(grants) = grants.filter(|_| acl.allowed) else { return Ok(acl) };
    Ok(match ask(replica, &grants, request)?.allowed {
        true => Decision { allowed: true, reason: format!("by its token, and {}", acl.reason) },
        false => Decision { allowed: false, reason: "by its token".to_owned() },
    })
}

/// Parses a topic, and strips its `$once/KEY/` prefix if the cluster uses idempotency keys.
pub(super) fn published_topic(replica: &Replica, text: &str) -> Result<Topic, Status> {
    let topic = topic_name(text)?;
    Ok(without_key(&topic).filter(|_| replica.uses_keys()).unwrap_or(topic))
}

/// Evaluates `request` against one access list. It does not look up the source line of the deciding rule.
pub(super) fn ask(
    replica: &Replica,
    list: &AccessList,
    request: &TestAccess,
) -> Result<quartet_acl::Decision, Status> {
    let TestAccess { user, action, .. } = request;
    let Some(SeenRequest { tenant, client_id, topic }) =
        &replica.read(|broker| SeenRequest::of(broker, request))
    else {
        return Ok(quartet_acl::Decision { allowed: false, rule: None });
    };
    let (groups, has_certificates) = replica.read(|broker| {
        (broker.registry().users().groups_of(user).to_vec(), broker.settings().sparkplug_aware)
    });
    let subject = Subject { tenant: tenant.as_deref(), ..Subject::new(user, client_id).in_groups(&groups) };
    let rights = ClientRights { list, subject, cluster_version: replica.cluster_version() };
    // To receive a Sparkplug certificate (the cluster's copy of a birth message), a client must also be allowed to receive the birth's own
    // topic.
    let (decision, certificates) = match action {
        Action::Publish => (rights.publish(&published_topic(replica, topic)?), None),
        Action::Receive => (rights.receive(&topic_name(topic)?), TopicFilter::try_from(topic.as_str()).ok()),
        Action::Subscribe => {
            let filter = topic_filter(topic)?;
            let jobs = replica.read(|broker| match subject.tenant.map(Namespace) {
                Some(namespace) => {
                    namespace.seen_filter(&broker.job_topics(&namespace.stored_filter(&filter)?)?)
                }
                None => broker.job_topics(&filter),
            });
            (
                rights.subscribe(&filter, jobs.as_ref()),
                (filter.is_shared() && jobs.is_none()).then_some(filter),
            )
        }
    };
    // A rule that denies the birth says more than the default that denies its copy.
    let birth = certificates.filter(|_| has_certificates).and_then(|filter| rights.denied_birth(&filter));
    Ok(birth
        .filter(|birth| decision.allowed || decision.rule.is_none() && birth.rule.is_some())
        .unwrap_or(decision))
}
