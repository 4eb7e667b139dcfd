//! Lists, retries and clears the dead letters of a link, and skips the messages at its current position.

use std::sync::Arc;

use quartet_admin::Perform;
use quartet_admin::links::{
    ChangedLink, ClearRefused, Cleared, GetLink, KafkaPlace, ListRefused, RefusedMessage, RefusedMessages,
    Retried, RetryRefused, SkipMessages,
};
use quartet_admin::plan::{Draft, Prepare};
use quartet_broker::{
    Broker, Intent, LinkChange, LinkView, LogIndex, Message, MessageHandle, QueueName, WhenQueueFull,
    dead_letter_queue_name, side_queue_name,
};
use quartet_host::thread::spawn_blocking;
use quartet_link::kafka::OffsetRange;
use quartet_link::message_json::MessageJson;
use quartet_link::mqtt::Unkept;
use quartet_link::{LinkPlan, note, read_note};
use quartet_link_runner::LinkProgress;
use quartet_replica::Replica;
use serde_json::json;
use tonic::Status;

use super::links::definition::stored_plan;
use super::links::{commit, find, look_up, no_such_link};
use super::plan::Prepared;
use super::retained::MAXIMUM_PAYLOAD;
use super::service::{Service, refused};
use super::viewer::{HIDDEN, Viewer};
use quartet_clients::links::session::TakenLink;

/// The default number of dead letters on one page of the list.
const USUAL_PAGE: usize = 100;
const LARGEST_PAGE: usize = 1000;
/// Payloads are cut to this many bytes in a list, so that a page stays below the maximum response size.
pub(super) const SHOWN_BYTES: usize = 1024;
/// The maximum number of dead letters that one request retries. That many take about a second.
const RETRIED_AT_ONCE: u64 = 10_000;

impl Service {
    /// A link and its dead-letter queue, if it has one.
    fn with_refused(&self, name: &str) -> Result<(LogIndex, LinkView, Option<LinkView>), Status> {
        let (read_at, link) = look_up(&self.handle, name)?;
        Ok((
            read_at,
            link.ok_or_else(|| no_such_link(name))?,
            self.replica().read(|broker| broker.inspect().link(&dead_letter_queue_name(name))),
        ))
    }

    fn changed_link(&self, name: &str) -> ChangedLink {
        ChangedLink { link: find(&self.handle, name).unwrap_or_default(), added: false }
    }

    /// The message of the other broker at which a bridge stands, since it is too large even for a dead letter.
    fn unkept_message(&self, link: &LinkView) -> Option<Unkept> {
        let noted =
            self.replica().read(|broker| broker.receivers().notes().get(link.slot, Unkept::NOTE).cloned());
        read_note::<Unkept>(&noted?).filter(|unkept| !unkept.is_skipped)
    }

    fn side_queue_to_skip(&self, link: &LinkView, tenant: &str) -> Result<LinkView, Status> {
        let side = self.replica().read(|broker| broker.inspect().link(&side_queue_name(&link.name, tenant)));
        side.filter(|side| side.queued + side.inflight > 0).ok_or_else(|| {
            refused(format!(
                "no message of the tenant {tenant:?} waits in a side queue; see quartet link show {}",
                link.name
            ))
        })
    }
}

fn plan(link: &LinkView) -> Option<LinkPlan> {
    stored_plan(&link.name, &link.link.definition)
}

impl Perform<ListRefused> for Service {
    async fn perform(
        &self,
        ListRefused { name, from, limit, whole }: ListRefused,
    ) -> Result<RefusedMessages, Status> {
        let (replica, (_, link, _)) = (self.replica(), self.with_refused(&name)?);
        let (most, shown_bytes) = match limit {
            _ if whole => (1, MAXIMUM_PAYLOAD),
            0 => (USUAL_PAGE, SHOWN_BYTES),
            _ => (LARGEST_PAGE.min(limit as usize), SHOWN_BYTES),
        };
        let mut page = replica.read(|broker| broker.inspect().dead_letter_page(&name, from, most));
        if let Some(request) = page.on_disk {
            page.handles
                .extend(replica.read_items(request).await.map_err(refused)?.iter().map(|item| item.handle));
        }
        let viewer = Viewer::of_request(replica);
        let messages =
            spawn_blocking(move || shown(&viewer, &page.handles, shown_bytes)).await.map_err(refused)?;
        Ok(RefusedMessages { total: link.dead_letters, messages, next: page.next })
    }
}

/// Loads these dead letters and formats them for the list. One that was retried in the meantime is left out.
fn shown(viewer: &Viewer, handles: &[MessageHandle], most_bytes: usize) -> Vec<RefusedMessage> {
    let one = |handle: &MessageHandle| {
        let quartet_link::DeadLetter { position, time, refusal, message } =
            quartet_link::DeadLetter::read(&*viewer.replica.message(*handle)?)?;
        let is_denied = viewer.hides_payload(message.topic.as_str());
        let name = |text: &quartet_packet::Utf8String| {
            Some(text.as_str().to_owned()).filter(|text| !text.is_empty())
        };
        Some(RefusedMessage {
            position,
            time: time.0,
            reason: json!(refusal.reason).as_str()?.to_owned(),
            // A target may quote the payload in its answer.
            answer: if is_denied { HIDDEN.to_owned() } else { refusal.answer },
            client_id: message.published_by.as_ref().and_then(|by| name(&by.client_id)),
            user: message.published_by.as_ref().and_then(|by| name(&by.user)),
            payload_bytes: message.payload.len() as u64,
            message: shown_message(message, is_denied, most_bytes).to_string(),
        })
    };
    handles.iter().filter_map(one).collect()
}

/// A dead letter's message as JSON, with at most `most_bytes` of its payload. If it is hidden, it has neither payload nor properties.
pub(super) fn shown_message(mut message: Message, is_hidden: bool, most_bytes: usize) -> serde_json::Value {
    let cut = str::from_utf8(&message.payload)
        .map_or(most_bytes.min(message.payload.len()), |text| text.floor_char_boundary(most_bytes));
    message.payload.truncate(if is_hidden { 0 } else { cut });
    if is_hidden || message.properties.as_bytes().len() > most_bytes {
        message.properties = Default::default();
    }
    json!(MessageJson::from(&message))
}

/// Whether the topic of a retained message has another value by now.
fn is_replaced(replica: &Replica, message: &Message) -> bool {
    let present = replica.read(|broker| broker.retained(&message.topic).map(|retained| retained.handle));
    present
        .and_then(|handle| replica.message(handle))
        .map(|present| present.payload.clone())
        .unwrap_or_default()
        != message.payload
}

/// Whether the topic of an incoming message has got a retained value since that message became this dead letter.
fn has_newer_value(replica: &Replica, message: &Message, letter: MessageHandle) -> bool {
    replica.read(|broker| {
        broker.retained(&message.topic).is_some_and(|retained| retained.handle.number() > letter.number())
    })
}

impl Prepare<RetryRefused> for Service {
    async fn prepare(&self, RetryRefused { name, count }: RetryRefused) -> Prepared<'_, Retried> {
        self.draft_retry(name, count.unwrap_or(u64::MAX).min(RETRIED_AT_ONCE))
    }

    /// A retry of many requests gets its one plan here.
    async fn prepare_dry_run(&self, RetryRefused { name, count }: RetryRefused) -> Prepared<'_, Retried> {
        self.draft_retry(name, count.unwrap_or(RETRIED_AT_ONCE))
    }
}

impl Service {
    fn draft_retry(&self, name: String, most: u64) -> Prepared<'_, Retried> {
        let (_, link, _) = self.with_refused(&name)?;
        let count = most.min(link.dead_letters);
        let lines = vec![format!("~ link {name}: it retries {count}")];
        let warning = self.replica().read(|broker| lack_of_room(broker, &link, count));
        let intent = Intent { retried: Some((name.clone(), count)), ..Intent::default() };
        Ok(Draft::new(lines, intent, async move { self.retry(&name, count).await }).with_warnings(warning))
    }

    async fn retry(&self, name: &str, count: u64) -> Result<Retried, Status> {
        let (_, link, Some(queue)) = self.with_refused(name)? else {
            return Ok(Retried { retried: 0, stopped: None });
        };
        let taken = TakenLink::hold(Arc::clone(&self.handle.context), queue).await;
        let mut session =
            taken.map_err(|_| refused("another operator retries or clears them at the same time"))?;
        let plan = plan(&link).ok_or_else(|| refused("this node cannot read the link's definition"))?;
        let retains = plan.retains();
        let is_outdated = |message: &Message, incoming| match incoming {
            Some(letter) => has_newer_value(self.replica(), message, letter),
            None => retains && is_replaced(self.replica(), message),
        };
        let progress = Arc::new(LinkProgress::new(name));
        let runner = self.handle.links.runner(name.to_owned(), String::new(), plan, progress);
        let (retried, stopped) = quartet_link_runner::retry(&runner, &mut session, count, is_outdated).await;
        tracing::info!(link = name, retried, "an operator has retried dead letters");
        Ok(Retried { retried, stopped: stopped.map(|why| why.to_string()) })
    }
}

/// Warns of a retry that may fill a queue whose rule then drops messages.
fn lack_of_room(broker: &Broker, link: &LinkView, count: u64) -> Option<String> {
    let limits = broker.ledger().holding(QueueName::Session(link.slot))?.limits;
    if count == 0
        || limits.when_full == WhenQueueFull::Keep
        || broker.ledger().has_room_for_retry(link.slot, count)
    {
        return None;
    }
    Some(format!(
        "the dead letters may fill the queue of the link {}; the rest then stay dead letters, but each new message makes the full \
         queue drop one, so retry fewer with --count, or raise its limit",
        link.name
    ))
}

/// Drafts one change of what waits for a link. `before` is the link as read at `read_at`.
fn draft(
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

impl Prepare<ClearRefused> for Service {
    async fn prepare(&self, ClearRefused { name }: ClearRefused) -> Prepared<'_, Cleared> {
        let (read_at, link, queue) = self.with_refused(&name)?;
        let draft = draft(
            self.replica(),
            Vec::new(),
            dead_letter_queue_name(&name),
            (read_at, queue),
            LinkChange::Remove,
        );
        Ok(draft.map(move |()| Cleared { dropped: link.dead_letters }))
    }
}

impl Prepare<SkipMessages> for Service {
    async fn prepare(&self, SkipMessages { name, count, tenant }: SkipMessages) -> Prepared<'_, ChangedLink> {
        let (read_at, mut link, _) = self.with_refused(&name)?;
        if let Some(tenant) = &tenant {
            link = self.side_queue_to_skip(&link, tenant)?;
        }
        let (count, mut here) = (count.unwrap_or(1), link.queued + link.inflight);
        if let Some(unkept) = self.unkept_message(&link) {
            if count != 1 {
                return Err(refused(
                    "the link stands at one message of the other broker; skip that one first",
                ));
            }
            let line = format!("~ link {name}: it skips 1 of the other broker");
            let change = LinkChange::Note(note(Unkept::NOTE, &unkept.skipped()));
            let draft = draft(self.replica(), vec![line], name.clone(), (read_at, Some(link)), change);
            return Ok(draft.map(move |()| self.changed_link(&name)));
        }
        let in_kafka =
            if here == 0 { self.perform(GetLink { name: name.clone() }).await?.stands_at } else { None };
        let (waiting, change) = match in_kafka {
            Some(KafkaPlace { topic, partition, offset, waiting }) => {
                here = waiting;
                (
                    waiting,
                    LinkChange::Note(note(
                        OffsetRange::SKIPPED,
                        &OffsetRange { topic, partition, first: offset, end: offset.saturating_add(count) },
                    )),
                )
            }
            None => (
                link.last_position + link.queued + 1 - link.first_open,
                LinkChange::Skip((link.first_open - 1).saturating_add(count)),
            ),
        };
        if here == 0
            && tenant.is_none()
            && self.replica().read(|broker| broker.inspect().waiting_aside(&name)) > 0
        {
            return Err(refused(format!(
                "its messages wait in side queues; add --tenant with a name from quartet link show {name}"
            )));
        }
        if !(1..=waiting).contains(&count) {
            return Err(refused(format!(
                "the link has {}, so it cannot skip {count}",
                quartet_units::words::count(here, "waiting message")
            )));
        }
        let draft = draft(
            self.replica(),
            vec![format!("~ link {name}: it skips {count}")],
            link.name.as_str().to_owned(),
            (read_at, Some(link)),
            change,
        );
        Ok(draft.map(move |()| self.changed_link(&name)))
    }
}
