//! Lists, reads and removes retained messages.

use base64::prelude::{BASE64_STANDARD, Engine};
use quartet_admin::Perform;
use quartet_admin::retained::{
    GetRetained, ListRetained, RemoveRetained, Removed, Retained, RetainedMessage, RetainedSummary,
};
use quartet_admin::sessions::page_size;
use quartet_broker::{Broker, Message};
use quartet_link::message_json::MessageJson;
use quartet_packet::Topic;
use quartet_replica::Replica;
use tonic::Status;

use super::scan;
use super::service::{Service, refused, topic_filter, topic_name};

/// Most bytes of a payload in an answer. As JSON they may grow sixfold, and must fit a gRPC message.
const MAXIMUM_PAYLOAD: usize = 2 << 20;

/// A list shows so many bytes of a payload. It reads no larger message than the second number for that.
const LISTED_BYTES: usize = 512;
const LARGEST_LISTED: u32 = 64 << 10;

/// The first bytes of a retained message's payload, in base64. This may read the disk.
fn start_of(replica: &Replica, topic: &Topic) -> Option<String> {
    let whole = replica.message(replica.read(|broker| Some(broker.retained(topic)?.handle))?)?;
    whole.payload.chunks(LISTED_BYTES).next().map(|start| BASE64_STANDARD.encode(start))
}

impl Perform<ListRetained> for Service {
    async fn perform(&self, request: ListRetained) -> Result<Retained, Status> {
        let filter = topic_filter(if request.filter.is_empty() { "#" } else { &request.filter })?;
        let (index, now) = self.replica().read(|broker| (broker.index(), broker.time()));
        let look =
            move |broker: &Broker, from: &str, most| broker.inspect().retained_page(&filter, from, most);
        let page = scan::fill(self.replica(), request.from, page_size(request.limit), look).await?;
        let replica = self.replica().clone();
        let messages = page.items.into_iter().map(move |message| RetainedSummary {
            start_base64: (request.values && message.size <= LARGEST_LISTED)
                .then(|| start_of(&replica, &message.topic))
                .flatten()
                .unwrap_or_default(),
            topic: message.topic.as_str().to_owned(),
            qos: message.qos.value().into(),
            bytes: message.size.into(),
            expires_in_milliseconds: message.expires_at.map(|at| at.0.saturating_sub(now.0)),
        });
        Ok(Retained {
            cluster_id: self.cluster_id(),
            applied: index.0,
            messages: scan::in_turn(move || messages.collect()).await?,
            next: page.next,
        })
    }
}

impl Perform<GetRetained> for Service {
    async fn perform(&self, GetRetained { topic }: GetRetained) -> Result<RetainedMessage, Status> {
        let (replica, asked) = (self.replica().clone(), topic_name(&topic)?);
        let read = move || {
            let whole = replica.message(replica.read(|broker| Some(broker.retained(&asked)?.handle))?)?;
            let payload = whole.payload.slice(..whole.payload.len().min(MAXIMUM_PAYLOAD));
            let message =
                serde_json::json!(MessageJson::from(&Message { payload, ..(*whole).clone() })).to_string();
            Some(RetainedMessage { message, payload_bytes: whole.payload.len() as u64 })
        };
        scan::in_turn(read)
            .await?
            .ok_or_else(|| Status::not_found(format!("{topic:?} has no retained message")))
    }
}

/// The command for the log names the messages one by one, not by a filter, which could match a million of them within one entry. So a
/// removal is not one moment: messages that are published meanwhile stay.
impl Perform<RemoveRetained> for Service {
    async fn perform(&self, request: RemoveRetained) -> Result<Removed, Status> {
        let RemoveRetained { filter, from, limit } = request;
        // The cluster makes these messages from its state: a removed one would be missing until its value changes.
        if filter == "$SYS" || filter.starts_with("$SYS/") {
            return Err(refused(
                "messages under $SYS cannot be removed: the cluster makes them; sys.interval = \"0s\" on every node ends them",
            ));
        }
        let asked = topic_filter(&filter)?;
        let page = self
            .replica()
            .inspect(move |broker| broker.inspect().retained_page(&asked, &from, page_size(limit)))
            .await;
        let messages: Vec<_> =
            page.items.into_iter().map(|message| (message.topic, message.number)).collect();
        let removed = messages.len() as u64;
        if removed > 0 {
            self.replica().remove_retained(messages).await.map_err(refused)?;
            tracing::info!(filter, removed, "an operator has removed retained messages");
        }
        Ok(Removed { removed, next: page.next })
    }
}
