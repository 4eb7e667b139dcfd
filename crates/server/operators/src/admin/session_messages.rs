//! Lists the messages of one session: its queue, and its open handshakes. Also lists the queue of a shared subscription.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use quartet_admin::Perform;
use quartet_admin::session_messages::{
    ConnectionReport, ConnectionReportHere, Direction, GetInFlight, InFlight, ListHandshakes, ListQueued,
    ListSharedQueue, Omitted, OpenHandshake, OpenHandshakes, QueuedMessage, QueuedMessages,
};
use quartet_admin::sessions::{Step, page_size};
use quartet_broker::{ConnectionId, Delivery, Message, QueuePage, ReceiverKind};
use quartet_link::message_json::MessageJson;
use serde_json::{Value, json};
use tonic::Status;

use super::caller::Caller;
use super::retained::LISTED_BYTES;
use super::scan::{LONGEST, in_turn};
use super::service::{Service, refused, topic_filter};
use super::session::step;
use super::viewer::Viewer;

/// A page ends after reading this many bytes, and a larger message is not read. As JSON the bytes may grow sixfold, and must fit a gRPC
/// message.
const PAGE_BYTES: u32 = 1 << 20;

/// A list of handshakes shows the payloads of messages up to this size. So the console's 20 rows fit one page.
const LARGEST_IN_HANDSHAKES: u32 = 32 << 10;

/// Reads the messages of one result page, within the page's limits of bytes and time.
struct PageReader {
    viewer: Viewer,
    began: Instant,
    bytes: u32,
}

impl PageReader {
    fn new(service: &Service) -> Self {
        Self { viewer: Viewer::of_request(service.replica()), began: Instant::now(), bytes: 0 }
    }

    /// A page is never full before its first message, so that paging always advances.
    fn is_full(&self) -> bool {
        self.bytes >= PAGE_BYTES || (self.bytes > 0 && self.began.elapsed() > LONGEST)
    }

    /// Loads a delivery's message, possibly from disk. The error says why it cannot be shown.
    fn read(&mut self, delivery: &Delivery) -> Result<Arc<Message>, Omitted> {
        if delivery.size > PAGE_BYTES {
            return Err(Omitted::TooLarge);
        }
        self.bytes += delivery.size;
        let message = self.viewer.replica.message(delivery.handle).filter(|message| !message.is_lost());
        let message = message.ok_or(Omitted::Unavailable)?;
        self.viewer.may_see(message.topic.as_str()).then_some(message).ok_or(Omitted::Denied)
    }
}

pub(super) fn no_session(client_id: &str) -> Status {
    Status::not_found(format!("there is no session {client_id:?}; see quartet client list --all"))
}

impl Perform<ListQueued> for Service {
    async fn perform(
        &self,
        ListQueued { client_id, from, limit, whole }: ListQueued,
    ) -> Result<QueuedMessages, Status> {
        let stored_id = Caller::of_request(self.replica())?.stored_client_id(&client_id);
        let page =
            self.replica().read(|broker| broker.inspect().queue_page(&stored_id, from, page_size(limit)));
        let page = page.ok_or_else(|| no_session(&client_id))?;
        if matches!(page.kind, ReceiverKind::Stream | ReceiverKind::WorkQueue) {
            return Err(refused(format!(
                "this is the session of a {}; quartet queue jobs lists jobs, and a subscription reads a stream",
                page.kind.name()
            )));
        }
        self.read_page(page, whole).await
    }
}

impl Perform<ListSharedQueue> for Service {
    async fn perform(&self, request: ListSharedQueue) -> Result<QueuedMessages, Status> {
        let ListSharedQueue { filter, returned, from, limit, whole } = request;
        let (asked, most) = (topic_filter(&filter)?, page_size(limit));
        let page = self.replica().read(|broker| match returned {
            true => broker.inspect().returned_page(&asked, from, most),
            false => broker.inspect().shared_page(&asked, from, most),
        });
        let missing = || {
            Status::not_found(format!(
                "there is no shared subscription {filter:?}; see quartet subscription list"
            ))
        };
        self.read_page(page.ok_or_else(missing)?, whole).await
    }
}

impl Perform<GetInFlight> for Service {
    async fn perform(&self, GetInFlight { client_id, packet_id }: GetInFlight) -> Result<InFlight, Status> {
        let missing = no_session(&client_id);
        let view = self
            .replica()
            .inspect(move |broker| broker.inspect().session(&client_id))
            .await
            .ok_or(missing)?;
        let sent = view.inflight.iter().find(|(id, _)| u32::from(id.get()) == packet_id);
        let delivery = sent.and_then(|(_, sent)| sent.step.delivery()).cloned().ok_or_else(|| {
            Status::not_found(format!(
                "no message with the id {packet_id} awaits a PUBACK or PUBREC; the client may have answered"
            ))
        })?;
        let mut reader = PageReader::new(self);
        in_turn(move || {
            let message = reader.read(&delivery);
            InFlight {
                message: message.as_ref().ok().map(|message| as_json(message, true)),
                omitted: message.err(),
            }
        })
        .await
    }
}

impl Service {
    /// Loads the messages of a page of a queue, as far as the operator may see them.
    async fn read_page(&self, page: QueuePage, whole: bool) -> Result<QueuedMessages, Status> {
        let (total, replays, mut items, mut next) = (page.total, page.replays, page.in_memory, page.next);
        let (in_memory, seen) = (items.len(), page.next_message);
        let caller = Caller::of_request(self.replica())?;
        if let Some(request) = page.on_disk {
            let found = self.replica().read_items(request).await.map_err(refused)?;
            // If the read returned fewer messages than requested, the next page starts after them. It returns none if they have left the
            // queue in the meantime.
            if (1..request.count).contains(&(found.len() as u64)) {
                next = Some(request.from + found.len() as u64);
            }
            items.extend((request.from..).zip(found));
        }
        let (mut reader, now) = (PageReader::new(self), self.replica().time());
        in_turn(move || {
            let mut messages = Vec::new();
            for (position, delivery) in items {
                if reader.is_full() {
                    return QueuedMessages { total, replays, messages, seen, next: Some(position) };
                }
                let message = reader.read(&delivery).map(|message| Message {
                    topic: caller.seen_topic(&message.topic),
                    ..Message::clone(&message)
                });
                messages.push(QueuedMessage {
                    position,
                    qos: delivery.qos.value(),
                    bytes: delivery.size,
                    on_disk: messages.len() >= in_memory,
                    expires_in_milliseconds: delivery.expires_at.map(|at| at.0.saturating_sub(now.0)),
                    message: message.as_ref().ok().map(|message| as_json(message, whole)),
                    payload_bytes: message.as_ref().ok().map(|message| message.payload.len() as u64),
                    omitted: message.err(),
                });
            }
            QueuedMessages { total, replays, messages, seen, next }
        })
        .await
    }
}

/// Formats a message as JSON, with the payload shortened unless `whole` is set. A UTF-8 payload is cut at a character boundary, so that it
/// remains text.
fn as_json(message: &Message, whole: bool) -> Value {
    let end = message.payload.len().min(if whole { usize::MAX } else { LISTED_BYTES });
    let end = str::from_utf8(&message.payload).map_or(end, |text| text.floor_char_boundary(end));
    json!(MessageJson::from(&Message { payload: message.payload.slice(..end), ..message.clone() }))
}

impl Perform<ListHandshakes> for Service {
    async fn perform(
        &self,
        ListHandshakes { client_id, from, limit }: ListHandshakes,
    ) -> Result<OpenHandshakes, Status> {
        let missing = no_session(&client_id);
        let view = self
            .replica()
            .inspect(move |broker| broker.inspect().session(&client_id))
            .await
            .ok_or(missing)?;
        let (connection, reported) =
            self.report_of(view.connection).await.map(|report| (report.times, report.handshakes)).unzip();
        let mut reported = BTreeMap::from_iter(
            reported.into_iter().flatten().map(|one| ((one.direction, one.packet_id), one)),
        );
        let mut reader = PageReader::new(self);
        in_turn(move || {
            let inbound = view.unreleased.iter().map(|id| (Direction::FromClient, id.get(), None));
            let outbound = view.inflight.iter().map(|(id, sent)| (Direction::ToClient, id.get(), Some(sent)));
            let mut handshakes = Vec::new();
            for (direction, packet_id, sent) in
                inbound.chain(outbound).skip(from as usize).take(page_size(limit))
            {
                if reader.is_full() {
                    break;
                }
                let reported = reported.remove(&(direction, packet_id));
                // A handshake that was resumed from an earlier connection is at least as old as the current connection.
                let resumed = connection.filter(|_| sent.is_some_and(|sent| sent.is_resumed));
                let age = reported.as_ref().map(|one| (one.age_milliseconds, one.age_is_minimum));
                let age = age.or(resumed.map(|connection| (connection.age_milliseconds, true)));
                let delivery = sent.and_then(|sent| sent.step.delivery());
                let small = delivery.filter(|delivery| delivery.size <= LARGEST_IN_HANDSHAKES);
                let message = small.and_then(|delivery| reader.read(delivery).ok());
                let known = message.as_ref().map(|message| message.topic.to_string());
                let topic = match (reported.and_then(|one| one.topic).or(known), delivery) {
                    (Some(topic), _) => reader.viewer.may_see(&topic).then_some(topic).ok_or(Omitted::Denied),
                    (None, Some(delivery)) => reader.read(delivery).map(|message| message.topic.to_string()),
                    (None, None) => Err(Omitted::Unavailable),
                };
                handshakes.push(OpenHandshake {
                    packet_id,
                    direction,
                    step: sent.map_or(Step::AwaitingPubrel, |sent| step(&sent.step)),
                    omitted: topic.as_ref().err().copied(),
                    topic: topic.ok(),
                    age_milliseconds: age.map(|(milliseconds, _)| milliseconds),
                    age_is_minimum: matches!(age, Some((_, true))),
                    message: message.map(|message| as_json(&message, false)),
                });
            }
            let total = (view.unreleased.len() + view.inflight.len()) as u64;
            let next = Some(u64::from(from) + handshakes.len() as u64).filter(|next| *next < total);
            OpenHandshakes { total, handshakes, next, connection }
        })
        .await
    }
}

impl Service {
    /// Fetches a connection's timings and open handshakes from the node that holds it. `None` if that fails.
    pub(super) async fn report_of(&self, connection: Option<ConnectionId>) -> Option<ConnectionReport> {
        let ConnectionId { node, boot, serial } = connection?;
        let member = self.replica().status().members.into_iter().find(|member| member.node == node)?;
        let address = self.address().ok()?.of_member(&member.name, &member.peer_address);
        address.ask(ConnectionReportHere { boot: boot.0, serial }).await.ok()
    }
}

impl Perform<ConnectionReportHere> for Service {
    async fn perform(
        &self,
        ConnectionReportHere { boot, serial }: ConnectionReportHere,
    ) -> Result<ConnectionReport, Status> {
        let (context, ended) = (&self.handle.context, || Status::not_found("the connection has ended"));
        context.origin().filter(|origin| origin.boot.0 == boot).ok_or_else(ended)?;
        context.mailboxes.report(serial).await.ok_or_else(ended)
    }
}
