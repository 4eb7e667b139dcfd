//! The messages that a link has set aside: lists, retries and clears them, and skips those at which it stands.

use std::sync::Arc;

use quartet_admin::Perform;
use quartet_admin::links::{
    ChangedLink, ClearRefused, Cleared, ListRefused, RefusedMessage, RefusedMessages, Retried, RetryRefused,
    SkipMessages,
};
use quartet_broker::{
    LinkChange, LinkView, LogIndex, Message, MessageHandle, RELAY_SINCE, refused_queue_name,
};
use quartet_link::message_json::MessageJson;
use quartet_replica::Replica;
use serde_json::json;
use tonic::Status;

use super::links::{commit, find, look_up, no_such_link};
use super::service::{Service, check_behaviour, refused};
use crate::links::session::TakenLink;

/// Messages of a page, by default and at most.
const USUAL_PAGE: usize = 100;
const LARGEST_PAGE: usize = 1000;
/// Most bytes of a payload in a list. A page then stays below the size of an answer.
const SHOWN_BYTES: usize = 1024;
/// Most messages that one request retries: they take about a second.
const RETRIED_AT_ONCE: u64 = 10_000;

impl Service {
    /// A link and the queue of its refused messages, if it has one.
    fn with_refused(&self, name: &str) -> Result<(LogIndex, LinkView, Option<LinkView>), Status> {
        let (read_at, link) = look_up(&self.handle, name)?;
        Ok((
            read_at,
            link.ok_or_else(|| no_such_link(name))?,
            self.replica().read(|broker| broker.inspect().link(&refused_queue_name(name))),
        ))
    }
}

impl Perform<ListRefused> for Service {
    async fn perform(
        &self,
        ListRefused { name, from, limit }: ListRefused,
    ) -> Result<RefusedMessages, Status> {
        let (replica, (_, link, _)) = (self.replica(), self.with_refused(&name)?);
        let most = if limit == 0 { USUAL_PAGE } else { LARGEST_PAGE.min(limit as usize) };
        let mut page = replica.read(|broker| broker.inspect().refused_page(&name, from, most));
        if let Some(request) = page.on_disk {
            page.handles
                .extend(replica.read_items(request).await.map_err(refused)?.iter().map(|item| item.handle));
        }
        let replica = replica.clone();
        let messages =
            tokio::task::spawn_blocking(move || shown(&replica, &page.handles)).await.map_err(refused)?;
        Ok(RefusedMessages { total: link.set_aside, messages, next: page.next })
    }
}

/// A message that was retried meanwhile is left out.
fn shown(replica: &Replica, handles: &[MessageHandle]) -> Vec<RefusedMessage> {
    let one = |handle: &MessageHandle| {
        let quartet_link::RefusedMessage { position, time, refusal, message } =
            quartet_link::RefusedMessage::read(&*replica.message(*handle)?)?;
        let cut = str::from_utf8(&message.payload)
            .map_or(SHOWN_BYTES.min(message.payload.len()), |text| text.floor_char_boundary(SHOWN_BYTES));
        let properties = if message.properties.as_bytes().len() > SHOWN_BYTES {
            Default::default()
        } else {
            message.properties.clone()
        };
        let name = |text: &quartet_packet::Utf8String| {
            Some(text.as_str().to_owned()).filter(|text| !text.is_empty())
        };
        Some(RefusedMessage {
            position,
            time: time.0,
            reason: json!(refusal.reason).as_str()?.to_owned(),
            answer: refusal.answer,
            client_id: message.published_by.as_ref().and_then(|by| name(&by.client_id)),
            user: message.published_by.as_ref().and_then(|by| name(&by.user)),
            payload_bytes: message.payload.len() as u64,
            message: json!(MessageJson::from(&Message {
                payload: message.payload.slice(..cut),
                properties,
                ..message
            }))
            .to_string(),
        })
    };
    handles.iter().filter_map(one).collect()
}

impl Perform<RetryRefused> for Service {
    async fn perform(&self, RetryRefused { name, count }: RetryRefused) -> Result<Retried, Status> {
        let (_, link, Some(queue)) = self.with_refused(&name)? else {
            return Ok(Retried { retried: 0, stopped: None });
        };
        let taken = TakenLink::hold(Arc::clone(&self.handle.context), queue).await;
        let mut session =
            taken.map_err(|_| refused("another operator retries or clears them at the same time"))?;
        let (retried, stopped) =
            quartet_link_runner::retry(&mut session, count.unwrap_or(link.set_aside).min(RETRIED_AT_ONCE))
                .await;
        tracing::info!(link = name, retried, "an operator has retried refused messages");
        Ok(Retried { retried, stopped })
    }
}

impl Perform<ClearRefused> for Service {
    async fn perform(&self, ClearRefused { name }: ClearRefused) -> Result<Cleared, Status> {
        let (read_at, link, queue) = self.with_refused(&name)?;
        commit(self.replica(), &refused_queue_name(&name), (read_at, queue.as_ref()), LinkChange::Remove)
            .await?;
        Ok(Cleared { dropped: link.set_aside })
    }
}

impl Perform<SkipMessages> for Service {
    async fn perform(&self, SkipMessages { name, count }: SkipMessages) -> Result<ChangedLink, Status> {
        let (read_at, link, _) = self.with_refused(&name)?;
        check_behaviour(self.replica(), RELAY_SINCE, "skipped messages")?;
        let (count, waiting) = (count.unwrap_or(1), link.last_position + link.queued + 1 - link.first_open);
        if !(1..=waiting).contains(&count) {
            return Err(refused(format!(
                "the link has {}, so it cannot skip {count}",
                crate::words::count(link.queued + link.inflight, "waiting message")
            )));
        }
        commit(self.replica(), &name, (read_at, Some(&link)), LinkChange::Skip(link.first_open + count - 1))
            .await?;
        Ok(ChangedLink { link: find(&self.handle, &name).unwrap_or_default(), added: false })
    }
}
