//! The admin operations that show and change links (bridges to other systems).

pub(crate) mod definition;
mod edits;
pub(super) mod risks;

use quartet_admin::links::{
    ChangeLink, ChangedLink, DismissLosses, GetLink, KafkaPlace, Link, LinkAction, LinkState, Links,
    LinksHere, ListLinks, PauseLink, PutLink, RemoveLink, ResumeLink, SideQueue,
};
use quartet_admin::plan::{Draft, Prepare};
use quartet_admin::{Perform, everywhere};
use quartet_broker::Intent;
use quartet_broker::{
    Broker, ClusterCommand, LinkChange, LinkView, LogIndex, QueueName, Receiver, ReceiverKind,
};
use quartet_clients::links::sparkplug::Newcomers;
use quartet_link::LinkDefinition;
use quartet_link::kafka::OffsetRange;
use quartet_link_runner::RunnerState;
use quartet_packet::Utf8String;
use quartet_replica::Replica;
use serde_json::Value;
use tonic::Status;

use super::collectors::has_rules;
use super::plan::{Prepared, differences};
use super::resources::links::spelled;
use super::service::{Service, refused};
use super::status::{milliseconds, node_name};
use super::viewer::Viewer;
use crate::backlog;
use crate::handle::Handle;
use quartet_clients::internal_connection::ANSWER_TIMEOUT;
use quartet_clients::links::LinkReport;
use quartet_clients::links::{side_queues, stream_name};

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
        let mut links = everywhere::links(&self.nodes()?, list(&self.handle)).await;
        Viewer::of_request(self.replica()).hide_errors(&mut links);
        Ok(Links { links, ..Links::default() })
    }
}

impl Perform<GetLink> for Service {
    async fn perform(&self, request: GetLink) -> Result<Link, Status> {
        let found =
            self.perform(ListLinks {}).await?.links.into_iter().find(|link| link.name == request.name);
        found.ok_or_else(|| Status::not_found("there is no such link"))
    }
}

impl Prepare<PutLink> for Service {
    async fn prepare(&self, PutLink { name, body }: PutLink) -> Prepared<'_, ChangedLink> {
        change(&self.handle, ChangeLink { definition: body, ..ChangeLink::new(name, LinkAction::Replace) })
    }
}

impl Prepare<RemoveLink> for Service {
    async fn prepare(&self, RemoveLink { name }: RemoveLink) -> Prepared<'_, ChangedLink> {
        change(&self.handle, ChangeLink::new(name, LinkAction::Remove))
    }
}

impl Prepare<PauseLink> for Service {
    async fn prepare(&self, request: PauseLink) -> Prepared<'_, ChangedLink> {
        change(&self.handle, ChangeLink::new(request.name, LinkAction::Pause))
    }
}

impl Prepare<ResumeLink> for Service {
    async fn prepare(&self, request: ResumeLink) -> Prepared<'_, ChangedLink> {
        change(&self.handle, ChangeLink::new(request.name, LinkAction::Resume))
    }
}

impl Perform<DismissLosses> for Service {
    async fn perform(&self, DismissLosses { name }: DismissLosses) -> Result<ChangedLink, Status> {
        let (read_at, link) = look_up(&self.handle, &name)?;
        let link = link.ok_or_else(|| no_such_link(&name))?;
        // The link comes last, because its change is also one of its side queues.
        for view in side_queues(self.replica(), &name).into_iter().map(|(_, side)| side).chain([link]) {
            let losses = quartet_clients::links::losses(self.replica(), &view);
            if losses.open().is_some() {
                commit(self.replica(), &view.name, read_at, Some(&view), LinkChange::Note(losses.dismiss()))
                    .await?;
            }
        }
        Ok(ChangedLink { link: find(&self.handle, &name).unwrap_or_default(), added: false })
    }
}

impl Prepare<ChangeLink> for Service {
    async fn prepare(&self, request: ChangeLink) -> Prepared<'_, ChangedLink> {
        change(&self.handle, request)
    }
}

/// All links, as this node knows them.
fn list(handle: &Handle) -> Vec<Link> {
    let status = handle.replica.status();
    let link = |report: LinkReport| {
        let (waiting_messages, LinkReport { view, oldest, progress, losses, side_queues }) =
            (report.waiting(), report);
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
            dropped: view.overflowed + view.missed,
            messages_per_second: progress.rate,
            refused: progress.refused,
            dead_letters: view.dead_letters,
            expired: view.expired,
            filtered: progress.filtered,
            terms: progress.terms,
            shortfall: progress.shortfall,
            last_error,
            last_error_milliseconds_ago: at.map(|at| milliseconds(at.elapsed())),
            side_queues: side_queues.into_iter().map(side_queue).collect(),
        }
    };
    handle.links.reports(&handle.replica).into_iter().map(link).collect()
}

fn side_queue((tenant, side): (String, LinkReport)) -> SideQueue {
    SideQueue {
        tenant,
        waiting_messages: side.waiting(),
        waiting_bytes: side.view.waiting_bytes,
        oldest_milliseconds: side.oldest.map(milliseconds),
        last_error: side.progress.and_then(|progress| progress.last_error).map(|(error, _)| error),
    }
}

/// Drafts a change of a link. Repeating a request changes nothing.
fn change(handle: &Handle, request: ChangeLink) -> Prepared<'_, ChangedLink> {
    let seen = look_up(handle, &request.name)?;
    change_from(handle, request, seen)
}

fn change_from(
    handle: &Handle,
    request: ChangeLink,
    (read_at, before): (LogIndex, Option<LinkView>),
) -> Prepared<'_, ChangedLink> {
    let (replica, name) = (&handle.replica, request.name.as_str());
    let change = match (request.action(), &before) {
        (LinkAction::Unknown, _) => {
            return Err(Status::invalid_argument("this node does not know this action"));
        }
        (LinkAction::Add | LinkAction::Replace, _) => {
            let plan = definition::checked_plan(replica, &request, before.as_ref())?;
            replica.read(|broker| {
                if let Some(stream) = &plan.definition.from_stream {
                    super::streams::find(broker, stream).map_err(|status| refused(status.message()))?;
                }

                definition::define(broker, &plan, before.as_ref(), &Newcomers::default())
            })?
        }
        (_, None) => return Err(no_such_link(name)),
        (LinkAction::Pause, _) => LinkChange::Pause,
        (LinkAction::Resume, _) => LinkChange::Resume,
        (LinkAction::Remove, _) => LinkChange::Remove,
    };
    let (last_seen, added, [old, new]) =
        (find(handle, name), before.is_none(), values(before.as_ref(), &change));
    let lines = differences(&format!("link {name}"), &old, &new);
    let draft = draft(replica, lines, name.to_owned(), (read_at, before), change);
    Ok(draft.map(move |()| ChangedLink {
        link: find(handle, &request.name).or(last_seen).unwrap_or_default(),
        added,
    }))
}

/// A link before and after a change, as `quartet export` spells it.
fn values(before: Option<&LinkView>, change: &LinkChange) -> [Value; 2] {
    let (old, is_paused) = before.map_or(("", false), |view| (&*view.link.definition, view.link.paused));
    let after = match change {
        LinkChange::Define { definition, .. } => (&**definition, is_paused),
        LinkChange::Remove => ("", false),
        _ => (old, *change == LinkChange::Pause),
    };
    [(old, is_paused), after].map(|(text, is_paused)| {
        LinkDefinition::from_json(text).map_or(Value::Null, |read| spelled(read, is_paused, None))
    })
}

/// Drafts one change of a link, a stream or a work queue, by its stored name.
pub(super) fn draft(
    replica: &Replica,
    differences: Vec<String>,
    name: String,
    (read_at, before): (LogIndex, Option<LinkView>),
    change: LinkChange,
) -> Draft<'_, Intent, ()> {
    Draft::new(differences, Intent::of_link(&name, change.clone()), async move {
        commit(replica, &name, read_at, before.as_ref(), change).await
    })
}

pub(super) fn find(handle: &Handle, name: &str) -> Option<Link> {
    let mut found = list(handle).into_iter().find(|link| link.name == name);
    Viewer::of_request(&handle.replica).hide_errors(found.as_mut_slice());
    found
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
        match Receiver::from_suffixed_name(name) {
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
        LinkChange::Remove => view.is_none(),
        LinkChange::Rename(new) => view.is_none() && broker.inspect().link(new).is_some(),
        LinkChange::Jobs(request, _) => broker
            .receivers()
            .work_queue(Receiver::from_suffixed_name(name).name.as_str())
            .is_some_and(|queue| queue.progress.last_request == *request),
        LinkChange::Note(note) => {
            view.is_some_and(|view| broker.receivers().notes().get(view.slot, &note.key) == Some(&note.value))
        }
        LinkChange::Skip(until) => view.is_some_and(|view| view.link.marks.skipped == *until),
    }
}
