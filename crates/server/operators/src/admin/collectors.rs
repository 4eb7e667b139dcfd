//! Code shared by the handlers of streams and work queues, together called collectors. They are added, changed and removed with the same
//! log command as links.

use quartet_broker::TenantEdit;
use quartet_broker::{
    Broker, Collector, CollectorKind, CollectorRules, Namespace, Receiver, WorkRules, link_client_id,
};
use quartet_packet::TopicFilter;
use quartet_units::parse_span;
use tonic::Status;

use super::links::SeenLink;
use super::plan::Prepared;
use super::resources::ResourceKind;
use super::service::{Service, refused, topic_filter};

/// The maximum length in bytes of a filter or topic in the rules of a stream or work queue. Every checkpoint writes these rules.
pub(super) const LONGEST_TOPIC: usize = 1024;

impl Service {
    /// Adds a stream or a work queue. Does nothing if it exists with the same rules, and fails if it exists with other rules.
    pub(super) fn add_collector(&self, name: &str, rules: CollectorRules) -> Prepared<'_, ()> {
        let kind = rules.kind();
        let word = kind.name();
        check_name(name, &rules)?;
        self.change_collector(kind, name, |broker| match kind.find(broker, name) {
            Some(old) if old != rules => {
                Err(refused(format!("the {word} {name} exists with other rules; see quartet {word} change")))
            }
            Some(_) => Ok(Some(rules)),
            None => check_room(broker, kind, name).map(|()| Some(rules)),
        })
    }

    /// Drafts the change of a stream or work queue to the rules that `edit` derives from the current state. `None` removes it.
    pub(super) fn change_collector(
        &self,
        kind: CollectorKind,
        name: &str,
        edit: impl FnOnce(&Broker) -> Result<Option<CollectorRules>, Status>,
    ) -> Prepared<'_, ()> {
        self.check_serving()?;
        let replica = self.replica();
        let (mut seen, before, after) = replica.read(|broker| {
            (
                SeenLink::new(replica, broker, &kind.internal_link_name(name)),
                kind.find(broker, name),
                edit(broker),
            )
        });
        let after = after?;
        if let Some(rules) = &after
            && let Some((tenant, _)) = Namespace::split_name(name)
        {
            check_name(name, rules)?;
            replica.read(|broker| super::tenants::referred_to(broker, tenant.0))?;
        }
        let title = format!("{} {name}", kind.name());
        let lines = seen.set.add_and_describe(&kind, [name, &title], before.as_ref(), after.as_ref())?;
        Ok(seen.into_draft(replica, lines))
    }
}

/// Rejects a dead-letter topic inside a tenant unless the queue's filter is in the same tenant, because a dead letter reveals its job's
/// topic and payload.
pub(super) fn check_dead_letters(
    broker: &Broker,
    rules: &WorkRules,
    new_tenants: &[TenantEdit],
) -> Result<(), Status> {
    let tenant_of = |text: &str| {
        let first = text.split('/').nth(text.starts_with('$').into());
        let new = || new_tenants.iter().map(|edit| &edit.name).find(|name| Some(&***name) == first);
        broker.registry().tenants().of_topic(text).map(|tenant| &tenant.name).or_else(new)
    };
    match rules.dead_letters.as_ref().and_then(|topic| tenant_of(topic.as_str())) {
        Some(name) if tenant_of(rules.filter.as_str()) != Some(name) => {
            Err(Status::invalid_argument(format!(
                "the tenant {name} would read the failed jobs of others; send the dead letters to a topic outside {name}/"
            )))
        }
        _ => Ok(()),
    }
}

/// Checks that the name is `NAME` or `TENANT:NAME`, and that a tenant's stream or work queue uses only topics of that tenant.
pub(super) fn check_name(name: &str, rules: &CollectorRules) -> Result<(), Status> {
    let word = rules.kind().name();
    let (tenant, own) = Namespace::split_name(name).filter(|(tenant, _)| tenant.is_valid()).unzip();
    quartet_link::check_name(word, own.unwrap_or(name))
        .map_err(|why| Status::invalid_argument(why.to_string()))?;
    match tenant.filter(|tenant| !rules.are_inside_namespace(*tenant)) {
        Some(Namespace(tenant)) => Err(Status::invalid_argument(format!(
            "the {word} {name} belongs to the tenant {tenant}; let its filters and its topic of dead letters begin with {tenant}/"
        ))),
        None => Ok(()),
    }
}

/// The number of streams and work queues.
pub(super) fn count(broker: &Broker) -> usize {
    [CollectorKind::Stream, CollectorKind::Queue]
        .map(|kind| broker.receivers().collector_names(kind).count())
        .iter()
        .sum()
}

pub(super) fn check_room(broker: &Broker, kind: CollectorKind, name: &str) -> Result<(), Status> {
    let most = broker.max_collectors();
    if count(broker) >= most {
        return Err(refused(format!(
            "a cluster has at most {most} streams and work queues; use wildcards, or remove one"
        )));
    }
    match link_client_id(&kind.internal_link_name(name))
        .filter(|id| broker.inspect().last_connect(id.as_str()).is_some())
    {
        Some(id) => Err(refused(format!(
            "a client has the session {id}; choose another name, or delete that session"
        ))),
        None => Ok(()),
    }
}

/// Whether the stream or work queue that is stored under the internal link name `link` has exactly these rules.
pub(super) fn has_rules(broker: &Broker, link: &str, rules: &CollectorRules) -> bool {
    broker
        .receivers()
        .collector(rules.kind(), Receiver::from_suffixed_name(link).name.as_str())
        .map(Collector::rules)
        .as_ref()
        == Some(rules)
}

pub(super) fn not_found(kind: CollectorKind, name: &str) -> Status {
    Status::not_found(format!("there is no {0} {name:?}; see quartet {0} list", kind.name()))
}

/// Parses a topic filter, and checks that a stream or work queue may use it.
pub(super) fn collected_filter(text: &str) -> Result<TopicFilter, Status> {
    let filter = topic_filter(text)?;
    match () {
        () if text.len() > LONGEST_TOPIC => Err(format!("a filter has {LONGEST_TOPIC} bytes at most")),
        () if filter.is_shared() => {
            Err(format!("{text:?} is a shared subscription; write {:?}", filter.pattern()))
        }
        () if quartet_packet::is_reserved(text.bytes()) && !text.starts_with("$events/") => {
            Err(format!("{text:?}: of the broker's own topics only $events can be collected"))
        }
        () => Ok(filter),
    }
    .map_err(Status::invalid_argument)
}

/// Parses a duration of whole seconds, which must be at least `least`. If `text` equals the keyword given as `endless`, returns `u32::MAX`.
pub(super) fn seconds(what: &str, text: &str, least: u32, endless: Option<&str>) -> Result<u32, Status> {
    let span = parse_span(text)
        .ok()
        .filter(|span| span.0.subsec_nanos() == 0)
        .and_then(|span| span.0.as_secs().try_into().ok());
    span.filter(|seconds| *seconds >= least).or((Some(text) == endless).then_some(u32::MAX)).ok_or_else(|| {
        let or = endless.map(|word| format!(", or {word}")).unwrap_or_default();
        Status::invalid_argument(format!("{what}: {text:?} is not possible; write a whole number with s, min, h or d, from {least}s on{or}"))
    })
}
