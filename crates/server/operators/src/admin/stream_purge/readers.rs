//! The last pages of a purge. They delete the copies that the stream's readers have in their queues, or read ahead.
//!
//! They come after the stream's own pages, from when on no reader gets a new copy. A purge that is repeated finds the rest.

use std::time::Instant;

use quartet_admin::streams::Purged;
use quartet_broker::{
    BacklogId, Broker, Cursor, Delivery, MAX_WITHDRAWN, Mark, Page, RegistryChange, RejectReason,
    SessionChange, Withdrawal, matches_in_stream,
};
use quartet_packet::TopicFilter;
use tonic::Status;

use super::LOOKUPS;
use crate::admin::queue_items;
use crate::admin::scan::{self, LONGEST, in_turn};
use crate::admin::service::Service;

const PREFIX: &str = "readers/";

/// Where a page begins: a position in the queue of a reader. The empty client id comes before all.
#[derive(Default)]
pub(super) struct Place {
    client_id: String,
    position: u64,
}

impl Place {
    pub(super) fn parse(text: &str) -> Option<Self> {
        let (position, client_id) = text.strip_prefix(PREFIX)?.split_once('/')?;
        Some(Self { client_id: client_id.to_owned(), position: position.parse().ok()? })
    }

    pub(super) fn text(&self) -> String {
        format!("{PREFIX}{}/{}", self.position, self.client_id)
    }
}

pub(super) struct Readers<'a> {
    pub(super) service: &'a Service,
    pub(super) name: String,
    pub(super) stream: BacklogId,
    pub(super) filter: TopicFilter,
}

impl Readers<'_> {
    /// Finds the next readers with copies. Those that the stream no longer has are in no other page's plan.
    pub(super) async fn find(&self, from: &Place) -> Result<Page<(String, u64)>, Status> {
        let stream = self.stream;
        let step = move |broker: &Broker, from: &str, _| broker.readers_with_copies(stream, from);
        scan::fill(self.service.replica(), from.client_id.clone(), 1, step).await
    }

    /// Deletes copies for about a second. The last page has the nodes erase them.
    pub(super) async fn purge(&self, readers: Page<(String, u64)>, from: Place) -> Result<Purged, Status> {
        let began = Instant::now();
        let mut page = Purged::default();
        for (client_id, _) in readers.items {
            let mut next = Some(if client_id == from.client_id { from.position } else { 0 });
            if next == Some(0) {
                self.purge_read_ahead(&client_id).await?;
            }
            while let Some(position) = next {
                next = self.purge_queue(&client_id, position, &mut page.kept_by).await?;
                // No queue has an item at the last position, so that one stands for a reader that is done.
                if began.elapsed() > LONGEST && position < u64::MAX {
                    let place = Place { client_id, position: next.unwrap_or(u64::MAX) };
                    return Ok(Purged { next: Some(place.text()), ..page });
                }
            }
        }
        page.next = readers.next.map(|client_id| Place { client_id, position: 0 }.text());
        if page.next.is_none() {
            self.service.commit(None, RegistryChange::Erase).await?;
        }
        Ok(page)
    }

    async fn purge_read_ahead(&self, client_id: &str) -> Result<(), Status> {
        let items = self.service.replica().read(|broker| broker.read_ahead_for(client_id, self.stream));
        let deleted = self.deleted((0..).zip(items).collect()).await?;
        let mut positions = Vec::from_iter(deleted.iter().filter_map(|(_, item)| position_in_stream(item)));
        positions.sort();
        if !positions.is_empty() {
            let change = SessionChange::SkipInStream(self.stream, positions);
            self.service.commit(None, RegistryChange::ChangeSession(client_id.into(), change)).await?;
        }
        Ok(())
    }

    /// Withdraws the copies in one part of a queue. Returns where the next part begins.
    async fn purge_queue(
        &self,
        client_id: &str,
        from: u64,
        kept_by: &mut Vec<String>,
    ) -> Result<Option<u64>, Status> {
        let replica = self.service.replica();
        let Some((all, _)) = replica.read(|broker| broker.inspect().withdrawal(client_id, from..from)) else {
            return Ok(None);
        };
        let mut part = queue_items::read(replica, client_id, from, MAX_WITHDRAWN as usize).await?;
        part.items
            .retain(|(_, item)| matches!(item.mark, Mark::Live(_, tag) if tag == Cursor::tag(self.stream)));
        let only = Vec::from_iter(
            self.deleted(part.items).await?.iter().map(|(position, item)| (*position, item.size)),
        );
        let Some(&(last, _)) = only.last() else { return Ok(part.next) };
        let change = SessionChange::Withdraw(Withdrawal { positions: from..last + 1, only, ..all });
        let answer =
            self.service.commit(None, RegistryChange::ChangeSession(client_id.into(), change)).await?;
        if answer.outcome.is_err_and(|unchanged| unchanged.why == RejectReason::Full) {
            kept_by.push(client_id.to_owned());
            return Ok(None);
        }
        Ok(part.next)
    }

    /// The copies of purged messages, and of those that match and that the stream had deleted by its limits already.
    async fn deleted(&self, mut items: Vec<(u64, Delivery)>) -> Result<Vec<(u64, Delivery)>, Status> {
        let replica = self.service.replica().clone();
        let positions = Vec::from_iter(items.iter().filter_map(|(_, item)| position_in_stream(item)));
        let Some((first, last)) = positions.iter().min().zip(positions.iter().max()) else {
            return Ok(Vec::new());
        };
        let (oldest, purged) = replica.read(|broker| {
            let oldest = broker.receivers().stream(&self.name).map_or(0, |stream| stream.positions().start);
            (oldest, broker.receivers().purged_positions(self.stream, *first..last + 1))
        });
        let older = Vec::from_iter(items.extract_if(.., |(_, item)| position_in_stream(item) < Some(oldest)));
        items.retain(|(_, item)| position_in_stream(item).is_some_and(|position| purged.contains(position)));
        let filter = self.filter.clone();
        in_turn(move || {
            let mut rest = older.as_slice();
            while !rest.is_empty() {
                let messages = replica
                    .find_messages(&Vec::from_iter(rest.iter().take(LOOKUPS).map(|(_, item)| item.handle)));
                for (item, message) in rest.iter().zip(&messages) {
                    if message
                        .as_ref()
                        .is_some_and(|message| matches_in_stream(&filter, message.topic.as_str()))
                    {
                        items.push(item.clone());
                    }
                }
                rest = &rest[messages.len()..];
            }
            items.sort_by_key(|(position, _)| *position);
            items
        })
        .await
    }
}

fn position_in_stream(item: &Delivery) -> Option<u64> {
    match item.mark {
        Mark::Position(position) | Mark::Live(position, _) => Some(position),
        _ => None,
    }
}
