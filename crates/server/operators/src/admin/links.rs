//! The admin operations that show and change links (bridges to other systems).

use quartet_admin::links::{
    ChangeLink, ChangedLink, DismissLosses, GetLink, KafkaPlace, Link, LinkAction, LinkState, Links,
    LinksHere, ListLinks, PauseLink, PutLink, RemoveLink, ResumeLink,
};
use quartet_admin::{Perform, everywhere};
use quartet_broker::{
    Broker, Capability, ClusterCommand, LinkChange, LinkView, LogIndex, MAX_LINKS, QueueName, Receiver,
    ReceiverKind, STARTS, Start, StreamRequest, link_client_id,
};
use quartet_connection::read_start;
use quartet_link::kafka::OffsetRange;
use quartet_link::{LinkDefinition, LinkPlan};
use quartet_link_runner::RunnerState;
use quartet_packet::{TopicFilter, Utf8String};
use quartet_replica::Replica;
use tonic::Status;

use super::collectors::has_rules;
use super::service::{Service, check_cluster_version, refused, topic_filter};
use super::status::{milliseconds, node_name};
use crate::backlog;
use crate::handle::Handle;
use quartet_clients::internal_connection::ANSWER_TIMEOUT;
use quartet_clients::links::sparkplug::{subscriptions, subscriptions_with_certificates};
use quartet_clients::links::stream_name;
use quartet_metrics::links::LinkReport;
use quartet_units::words;

impl Perform<LinksHere> for Service {
    async fn perform(&self, _: LinksHere) -> Result<Links, Status> {
        Ok(Links {
            cluster_id: self.cluster_id(),
            applied: self.replica().status().applied.0,
            links: list(&self.handle),
        })
    }
}

impl Perform<ListLinks> for Service {
    async fn perform(&self, _: ListLinks) -> Result<Links, Status> {
        Ok(Links { links: everywhere::links(&self.nodes()?, list(&self.handle)).await, ..Links::default() })
    }
}

impl Perform<GetLink> for Service {
    async fn perform(&self, request: GetLink) -> Result<Link, Status> {
        let found =
            self.perform(ListLinks {}).await?.links.into_iter().find(|link| link.name == request.name);
        found.ok_or_else(|| Status::not_found("there is no such link"))
    }
}

impl Perform<PutLink> for Service {
    async fn perform(&self, PutLink { name, body }: PutLink) -> Result<ChangedLink, Status> {
        change(&self.handle, ChangeLink { definition: body, ..ChangeLink::new(name, LinkAction::Replace) })
            .await
    }
}

impl Perform<RemoveLink> for Service {
    async fn perform(&self, RemoveLink { name, force }: RemoveLink) -> Result<ChangedLink, Status> {
        change(&self.handle, ChangeLink { force, ..ChangeLink::new(name, LinkAction::Remove) }).await
    }
}

impl Perform<PauseLink> for Service {
    async fn perform(&self, request: PauseLink) -> Result<ChangedLink, Status> {
        change(&self.handle, ChangeLink::new(request.name, LinkAction::Pause)).await
    }
}

impl Perform<ResumeLink> for Service {
    async fn perform(&self, request: ResumeLink) -> Result<ChangedLink, Status> {
        change(&self.handle, ChangeLink::new(request.name, LinkAction::Resume)).await
    }
}

impl Perform<DismissLosses> for Service {
    async fn perform(&self, DismissLosses { name }: DismissLosses) -> Result<ChangedLink, Status> {
        let (read_at, link) = look_up(&self.handle, &name)?;
        let losses =
            quartet_clients::links::losses(self.replica(), link.as_ref().ok_or_else(|| no_such_link(&name))?);
        if losses.open().is_some() {
            commit(self.replica(), &name, read_at, link.as_ref(), LinkChange::Note(losses.dismiss())).await?;
        }
        Ok(ChangedLink { link: find(&self.handle, &name).unwrap_or_default(), added: false })
    }
}

impl Perform<ChangeLink> for Service {
    async fn perform(&self, request: ChangeLink) -> Result<ChangedLink, Status> {
        change(&self.handle, request).await
    }
}

/// All links, as this node knows them.
fn list(handle: &Handle) -> Vec<Link> {
    let status = handle.replica.status();
    let link = |report: LinkReport| {
        let (waiting_messages, LinkReport { view, oldest, progress, losses }) = (report.waiting(), report);
        let state = match (progress.as_ref().map(|progress| progress.state), view.runner) {
            _ if view.link.paused => LinkState::Paused,
            (Some(RunnerState::Connecting), _) | (None, None) => LinkState::Starting,
            (Some(RunnerState::Running), _) => LinkState::Running,
            (Some(RunnerState::Failing), _) => LinkState::Failing,
            (None, Some(_)) => LinkState::Unknown,
        };
        let progress = progress.unwrap_or_default();
        let (last_error, at) = progress.last_error.unzip();
        let queue = handle.replica.read(|broker| broker.ledger().holding(QueueName::Session(view.slot)));
        Link {
            messages_on_disk: queue.as_ref().map_or(0, |queue| queue.on_disk),
            limits: queue.map(|queue| backlog::limits(queue.limits)),
            name: view.name.as_str().to_owned(),
            definition: view.link.definition.to_string(),
            stream: stream_name(status.cluster_id, &view),
            state: state.into(),
            node: view.runner.map(|runner| node_name(&status.members, runner.node.0)),
            position: view.position(),
            waiting_messages,
            lost: losses.open().map_or(0, |loss| loss.count),
            last_loss: losses.open().map(|loss| loss.what),
            stands_at: progress.lag.stands_at.map(|OffsetRange { topic, partition, first, end }| {
                KafkaPlace { topic, partition, offset: first, waiting: end - first }
            }),
            waiting_bytes: view.waiting_bytes,
            oldest_milliseconds: oldest.map(milliseconds),
            dropped: view.overflowed,
            messages_per_second: progress.rate,
            refused: progress.refused,
            dead_letters: view.dead_letters,
            expired: view.expired,
            filtered: progress.filtered,
            last_error,
            last_error_milliseconds_ago: at.map(|at| milliseconds(at.elapsed())),
        }
    };
    handle.links.reports(&handle.replica).into_iter().map(link).collect()
}

/// Changes a link, and waits until that is applied here. Repeating a request changes nothing.
async fn change(handle: &Handle, request: ChangeLink) -> Result<ChangedLink, Status> {
    let (replica, name) = (&handle.replica, request.name.as_str());
    let (read_at, before) = look_up(handle, name)?;
    check_cluster_version(replica, Capability::Links.since(), "links")?;
    let change = match (request.action(), &before) {
        (LinkAction::Unknown, _) => {
            return Err(Status::invalid_argument("this node does not know this action"));
        }
        (LinkAction::Add | LinkAction::Replace, _) => define(replica, &request, before.as_ref())?,
        (_, None) => return Err(no_such_link(name)),
        (LinkAction::Pause, _) => LinkChange::Pause,
        (LinkAction::Resume, _) => LinkChange::Resume,
        (LinkAction::Remove, Some(view)) if view.queued + view.inflight > 0 && !request.force => {
            let messages = words::count(view.queued + view.inflight, "waiting message");
            return Err(refused(format!(
                "the link has {messages}; to drop them, add --force (over HTTP: ?force=true)"
            )));
        }
        (LinkAction::Remove, Some(view)) if view.dead_letters > 0 && !request.force => {
            let messages = words::count(view.dead_letters, "refused message");
            return Err(refused(format!(
                "the link keeps {messages}; to drop them, add --force (over HTTP: ?force=true)"
            )));
        }
        (LinkAction::Remove, _) => LinkChange::Remove,
    };
    let last_seen = find(handle, name);
    commit(replica, name, read_at, before.as_ref(), change).await?;
    Ok(ChangedLink { link: find(handle, name).or(last_seen).unwrap_or_default(), added: before.is_none() })
}

pub(super) fn find(handle: &Handle, name: &str) -> Option<Link> {
    list(handle).into_iter().find(|link| link.name == name)
}

/// Returns this node's applied log index, and the link `name` as of that index if it exists.
pub(super) fn look_up(handle: &Handle, name: &str) -> Result<(LogIndex, Option<LinkView>), Status> {
    if !handle.context.serves() {
        return Err(refused("this node has no leader or lags behind; see quartet cluster status"));
    }
    // Ignore names that an operator could not give a link. They belong to internal links such as dead-letter queues.
    let is_name = quartet_link::check_name("link", name).is_ok();
    Ok(handle.replica.read(|broker| (broker.index(), broker.inspect().link(name).filter(|_| is_name))))
}

pub(super) fn no_such_link(name: &str) -> Status {
    Status::not_found(format!("there is no link {name:?}; see quartet link list"))
}

/// Proposes a change to a link, and waits until this node has applied it. `before` is the link as read at index `read_at`. Fails if a
/// concurrent change got there first.
pub(super) async fn commit(
    replica: &Replica,
    name: &str,
    read_at: LogIndex,
    before: Option<&LinkView>,
    change: LinkChange,
) -> Result<(), Status> {
    if !replica.read(|broker| is_done(&change, broker, name)) {
        let text = Utf8String::try_from(name).map_err(refused)?;
        let command = ClusterCommand::ChangeLink(quartet_broker::ChangeLink {
            name: text,
            read_at,
            change: change.clone(),
        });
        let seen = before.map(|view| view.link.changed_at);
        let is_decided =
            |broker: &Broker| broker.inspect().link(name).map(|view| view.link.changed_at) != seen;
        let decided = tokio::time::timeout(ANSWER_TIMEOUT, replica.propose_until(&command, is_decided)).await;
        decided
            .map_err(|_| {
                refused("the change is not committed yet, and may still come; see quartet cluster status")
            })?
            .map_err(refused)?;
        if !replica.read(|broker| is_done(&change, broker, name)) {
            return Err(refused(
                "another operator has changed it at the same time; look at it, and try again",
            ));
        }
        match Receiver::of_link(name) {
            Receiver { kind: kind @ (ReceiverKind::Stream | ReceiverKind::WorkQueue), name } => {
                tracing::info!(
                    name = name.as_str(),
                    action = change.name(),
                    "an operator has changed a {}",
                    kind.name()
                )
            }
            _ => tracing::info!(link = name, action = change.name(), "an operator has changed a link"),
        }
    }
    Ok(())
}

fn is_done(change: &LinkChange, broker: &Broker, name: &str) -> bool {
    let view = broker.inspect().link(name);
    match change {
        LinkChange::Collect(rules) => has_rules(broker, name, rules),
        LinkChange::Define { definition, .. } => view.is_some_and(|view| view.link.definition == *definition),
        LinkChange::Pause => view.is_some_and(|view| view.link.paused),
        LinkChange::Resume => view.is_some_and(|view| !view.link.paused),
        LinkChange::Remove | LinkChange::Rename(_) => view.is_none(),
        LinkChange::Jobs(request, _) => broker
            .receivers()
            .work_queue(Receiver::of_link(name).name.as_str())
            .is_some_and(|queue| queue.progress.last_request == *request),
        LinkChange::Note(note) => {
            view.is_some_and(|view| broker.receivers().notes().get(view.slot, &note.key) == Some(&note.value))
        }
        LinkChange::Skip(until) => view.is_some_and(|view| view.link.marks.skipped == *until),
    }
}

/// Validates a link's new definition, and that it may replace the previous one. A stream that the link reads need not exist yet.
pub(super) fn checked_plan(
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
    if let Some((option, since)) = plan.definition.new_option() {
        check_cluster_version(replica, since, &format!("links with the option {option}"))?;
    }
    if plan.reads_tenant() {
        check_cluster_version(replica, Capability::Tenants.since(), "links with fields of tenants")?;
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

fn start_of(plan: &LinkPlan) -> Result<Start, Status> {
    let text = plan.definition.since.as_deref().unwrap_or("earliest");
    read_start(text)
        .ok_or_else(|| Status::invalid_argument(format!("since: {text:?} is no start; write {STARTS}")))
}

fn define(replica: &Replica, request: &ChangeLink, before: Option<&LinkView>) -> Result<LinkChange, Status> {
    let plan = checked_plan(replica, request, before)?;
    Ok(LinkChange::Define {
        definition: plan.definition.to_json().into(),
        options: plan.options(),
        filters: match &plan.definition.from_stream {
            Some(stream) => vec![replica.read(|broker| stream_filter(broker, stream, &plan, before))?],
            None => replica.read(|broker| subscriptions_with_certificates(broker, &plan)),
        },
    })
}

/// The filter with which a link reads a stream.
fn stream_filter(
    broker: &Broker,
    name: &str,
    plan: &LinkPlan,
    before: Option<&LinkView>,
) -> Result<TopicFilter, Status> {
    super::streams::find(broker, name).map_err(|status| refused(status.message()))?;
    let start = start_of(plan)?;
    // Keep the filter of the existing subscription, because a different filter would read the stream's old messages again.
    let kept = before.and_then(|view| broker.receivers().link_epochs(view.slot).pop()?.subscriptions.pop());
    let (start, new) = (Some(start), subscriptions(broker, plan));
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
    match link_client_id(name).filter(|id| broker.inspect().last_connect(id.as_str()).is_some()) {
        Some(id) => Err(refused(format!(
            "a client has the session {id}; choose another name, or delete that session"
        ))),
        None => Ok(()),
    }
}
