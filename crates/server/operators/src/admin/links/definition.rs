//! Checks a link's definition against the cluster, and turns it into a change for the log.

use quartet_admin::links::{ChangeLink, LinkAction};
use quartet_broker::{Broker, LinkChange, LinkView, MAX_LINKS, STARTS, Start, StreamRequest, link_client_id};
use quartet_clients::links::sparkplug::{Newcomers, subscriptions, subscriptions_with_certificates};
use quartet_connection::read_start;
use quartet_link::options::OPTIONS;
use quartet_link::{LinkDefinition, LinkPlan};
use quartet_packet::TopicFilter;
use quartet_replica::Replica;
use tonic::Status;

use crate::admin::service::{refused, topic_filter};
use crate::admin::tenants;

/// Validates a link's new definition, and that it may replace the previous one. A stream that the link reads need not exist yet.
pub(in crate::admin) fn checked_plan(
    replica: &Replica,
    request: &ChangeLink,
    before: Option<&LinkView>,
) -> Result<LinkPlan, Status> {
    let name = request.name.as_str();
    let read = |text: &str| {
        LinkDefinition::from_json(text)
            .and_then(|read| LinkPlan::new(name, read))
            .map_err(|why| why.to_string())
    };
    let mut plan = read(&request.definition).map_err(Status::invalid_argument)?;
    let (fields, cluster_version) = (plan.definition.fields(), replica.cluster_version());
    if let Some(new) =
        OPTIONS.iter().find(|option| option.since > cluster_version && fields.contains_key(option.key))
    {
        return Err(refused(format!(
            "--{} needs behaviour {}, and the cluster has {cluster_version}; finish the upgrade first",
            new.flag.unwrap_or(new.key),
            new.since
        )));
    }
    let old = before.map(|view| read(&view.link.definition).map_err(refused)).transpose()?;
    plan.retire(old.as_ref().map(LinkPlan::remote_subscriptions).unwrap_or_default());
    // Parse the definition again: `retire` added the old remote filters, which may have made it too long for the link's runner to read.
    read(&plan.definition.to_json()).map_err(Status::invalid_argument)?;
    if old.as_ref().is_none_or(|old| old.check_new().is_ok()) {
        plan.check_new().map_err(|why| Status::invalid_argument(why.to_string()))?;
    }
    match old {
        Some(old) if old.definition != plan.definition && request.action() == LinkAction::Add => {
            return Err(refused(format!(
                "the link {name} exists with another definition; change it with --replace"
            )));
        }
        // The kind of target cannot change, because the waiting messages were queued for the handshakes of the old kind.
        Some(old) if old.kind() != plan.kind() => {
            return Err(refused(format!(
                "the link {name} goes {}; for another kind of target, add another link",
                old.kind()
            )));
        }
        // A link that reads a stream must keep its filter and start. Changing them would read old messages again, or skip unread ones.
        Some(old) if old.definition.reading() != plan.definition.reading() => {
            return Err(refused(format!(
                "the link {name} keeps its stream, its start and their filter; for others, add another link"
            )));
        }
        Some(_) => {}
        None => replica.read(|broker| check_room(broker, name))?,
    }
    if let Some(stream) = &plan.definition.from_stream
        && let Start::Position(position) = start_of(&plan)?
    {
        let next = replica
            .read(|broker| broker.receivers().stream(stream).map_or(1, |stream| stream.positions().end));
        if position > next {
            return Err(Status::invalid_argument(format!(
                "since: the next position of {stream} is only {next}"
            )));
        }
    }
    Ok(plan)
}

/// The plan of a definition that has passed its checks before.
pub(crate) fn stored_plan(name: &str, definition: &str) -> Option<LinkPlan> {
    LinkPlan::new(name, LinkDefinition::from_json(definition).ok()?).ok()
}

fn start_of(plan: &LinkPlan) -> Result<Start, Status> {
    let text = plan.definition.since.as_deref().unwrap_or("earliest");
    read_start(text)
        .ok_or_else(|| Status::invalid_argument(format!("since: {text:?} is no start; write {STARTS}")))
}

pub(in crate::admin) fn define(
    broker: &Broker,
    plan: &LinkPlan,
    before: Option<&LinkView>,
    new: &Newcomers<'_>,
) -> Result<LinkChange, Status> {
    Ok(LinkChange::Define {
        definition: plan.definition.to_json().into(),
        options: plan.options(),
        tenants: tenants::links::asked_for(broker, plan, &new.tenants),
        filters: match &plan.definition.from_stream {
            Some(stream) => vec![stream_filter(broker, stream, plan, before, new)?],
            None => subscriptions_with_certificates(broker, plan, new),
        },
    })
}

/// The filter with which a link reads a stream.
fn stream_filter(
    broker: &Broker,
    name: &str,
    plan: &LinkPlan,
    before: Option<&LinkView>,
    new: &Newcomers<'_>,
) -> Result<TopicFilter, Status> {
    let start = start_of(plan)?;
    // Keep the filter of the existing subscription, because a different filter would read the stream's old messages again.
    let kept = before.and_then(|view| broker.receivers().link_epochs(view.slot).pop()?.subscriptions.pop());
    let (start, new) = (Some(start), subscriptions(broker, plan, new));
    let filter = kept
        .as_deref()
        .and_then(StreamRequest::parse)
        .map_or(new.first().map_or("#", TopicFilter::as_str), |kept| kept.filter);
    topic_filter(&StreamRequest { name, start, notifies: false, filter }.text())
}

fn check_room(broker: &Broker, name: &str) -> Result<(), Status> {
    if broker.receivers().link_count() >= MAX_LINKS {
        return Err(refused(format!(
            "a cluster has at most {MAX_LINKS} links; one link can have several filters"
        )));
    }

    check_unused(broker, name)
}

pub(super) fn check_unused(broker: &Broker, name: &str) -> Result<(), Status> {
    match link_client_id(name).filter(|id| broker.inspect().last_connect(id.as_str()).is_some()) {
        Some(id) => Err(refused(format!(
            "a client has the session {id}; choose another name, or delete that session"
        ))),
        None => Ok(()),
    }
}
