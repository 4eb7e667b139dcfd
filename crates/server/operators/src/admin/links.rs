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
use quartet_link::kafka::OffsetRange;
use quartet_link_runner::RunnerState;
use quartet_packet::Utf8String;
use quartet_replica::Replica;
use tonic::Status;

use super::collectors::has_rules;
use super::plan::Prepared;
use super::resources::ResourceKind;
use super::resources::change_set::ChangeSet;
use super::resources::links::{LinkSpec, Links as LinkKind};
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
        let waiting_messages = report.waiting();
        let LinkReport { view, oldest, progress, losses, side_queues } = report;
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

/// A link, a stream or a work queue as a command has read it, and the changes that the command derives from that.
pub(super) struct SeenLink {
    pub(super) set: ChangeSet,
    pub(super) view: Option<LinkView>,
}

impl SeenLink {
    pub(super) fn new(replica: &Replica, broker: &Broker, stored_name: &str) -> Self {
        Self { set: ChangeSet::new(replica, broker), view: broker.inspect().link(stored_name) }
    }

    /// A command makes one change at most. The log ignores it if the link has changed since it was read.
    pub(super) fn into_draft(self, replica: &Replica, differences: Vec<String>) -> Draft<'_, Intent, ()> {
        let Self { set, view } = self;
        let read_at = set.read_at;
        let changes = set.intent.links.clone();
        Draft::new(differences, set.intent, async move {
            for (name, change) in changes {
                commit(replica, &name, read_at, view.as_ref(), change).await?;
            }
            Ok(())
        })
    }
}

/// Reads a link for a command that changes it.
fn see(handle: &Handle, name: &str) -> Result<(SeenLink, Option<LinkSpec>), Status> {
    let is_link = look_up(handle, name)?.1.is_some();
    let replica = &handle.replica;
    let (mut seen, spec) =
        replica.read(|broker| (SeenLink::new(replica, broker, name), LinkKind.find(broker, name)));
    seen.view = seen.view.filter(|_| is_link);
    Ok((seen, spec.filter(|_| is_link)))
}

/// Drafts a change of a link. Repeating a request changes nothing.
fn change(handle: &Handle, request: ChangeLink) -> Prepared<'_, ChangedLink> {
    let seen = see(handle, &request.name)?;
    change_from(handle, request, seen)
}

fn change_from(
    handle: &Handle,
    request: ChangeLink,
    (mut seen, before): (SeenLink, Option<LinkSpec>),
) -> Prepared<'_, ChangedLink> {
    let replica = &handle.replica;
    let name = request.name.as_str();
    let after = match (request.action(), &before) {
        (LinkAction::Unknown, _) => {
            return Err(Status::invalid_argument("this node does not know this action"));
        }
        (LinkAction::Add | LinkAction::Replace, _) => {
            let definition = definition::checked_plan(replica, &request, seen.view.as_ref())?.definition;
            if let Some(stream) = &definition.from_stream {
                replica
                    .read(|broker| super::streams::find(broker, stream).map(drop))
                    .map_err(|why| refused(why.message()))?;
            }
            Some(LinkSpec::defined(before.as_ref(), definition))
        }
        (_, None) => return Err(no_such_link(name)),
        (action @ (LinkAction::Pause | LinkAction::Resume), Some(before)) => {
            let mut after = before.clone();
            after.is_paused = action == LinkAction::Pause;
            Some(after)
        }
        (LinkAction::Remove, _) => None,
    };
    let last_seen = find(handle, name);
    let added = before.is_none();
    let lines = seen.set.add_and_describe(
        &LinkKind,
        [name, &format!("link {name}")],
        before.as_ref(),
        after.as_ref(),
    )?;
    Ok(seen.into_draft(replica, lines).map(move |()| ChangedLink {
        link: find(handle, &request.name).or(last_seen).unwrap_or_default(),
        added,
    }))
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
