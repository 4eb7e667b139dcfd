//! [`Caller`]: the token of a tenant names things as that tenant's clients do. Any other caller uses the stored names.

use quartet_broker::{Namespace, TenantId, TokenRole, respelt_stream_filter};
use quartet_packet::{Topic, TopicFilter};
use quartet_replica::Replica;
use tonic::Status;

use super::actor::Actor;
use super::service::topic_filter;

#[derive(Clone, Debug)]
pub(super) struct Caller {
    /// The tenant to which the caller is limited, and its name.
    pub(super) tenant: Option<(TenantId, Box<str>)>,
}

impl Caller {
    /// Call this in the request's own task, which knows the caller.
    pub(super) fn of_request(replica: &Replica) -> Result<Self, Status> {
        let operator = Actor::now().and_then(|actor| actor.operator);
        let Some(operator) = operator.filter(|operator| operator.role == TokenRole::Users) else {
            return Ok(Self { tenant: None });
        };
        let id = operator.tenant;
        let name = replica.read(|broker| broker.registry().tenants().name_of(id).map(Box::from));
        match id.zip(name) {
            None => Err(Status::permission_denied("the tenant of this token is removed")),
            tenant => Ok(Self { tenant }),
        }
    }

    fn namespace(&self) -> Option<Namespace<'_>> {
        self.tenant.as_ref().map(|(_, name)| Namespace(name))
    }

    pub(super) fn stored_client_id(&self, seen: &str) -> String {
        self.namespace().map_or_else(|| seen.to_owned(), |Namespace(tenant)| format!("{tenant}/{seen}"))
    }

    /// `stored` must be an id of the caller's tenant.
    pub(super) fn seen_client_id<'a>(&self, stored: &'a str) -> &'a str {
        self.namespace().and(Namespace::split_client_id(stored)).map_or(stored, |(_, seen)| seen)
    }

    /// For a stream or a work queue.
    pub(super) fn stored_name(&self, seen: &str) -> String {
        self.namespace().map_or_else(|| seen.to_owned(), |Namespace(tenant)| format!("{tenant}:{seen}"))
    }

    /// `None` if the stream or the work queue is not the caller's.
    pub(super) fn seen_name<'a>(&self, stored: &'a str) -> Option<&'a str> {
        match self.namespace() {
            Some(namespace) => namespace.seen_name(stored),
            None => Some(stored),
        }
    }

    pub(super) fn stored_filter(&self, seen: &str) -> Result<TopicFilter, Status> {
        let filter = topic_filter(respelt_stream_filter(seen).as_deref().unwrap_or(seen))?;
        let Some(namespace) = self.namespace() else { return Ok(filter) };
        let reserved = || Status::invalid_argument(format!("{seen:?} is no topic filter of a tenant"));
        namespace.stored_filter(&filter).ok_or_else(reserved)
    }

    /// `stored` must be a filter of the caller's tenant.
    pub(super) fn seen_filter(&self, stored: &str) -> String {
        let seen = self.namespace().and_then(|namespace| namespace.seen_filter(&stored.try_into().ok()?));
        seen.map_or_else(|| stored.to_owned(), |seen| seen.as_str().to_owned())
    }

    /// `stored` must be a topic of the caller's tenant.
    pub(super) fn seen_topic(&self, stored: &Topic) -> Topic {
        self.namespace().and_then(|namespace| namespace.seen_topic(stored)).unwrap_or_else(|| stored.clone())
    }
}
