//! Lists and cancels delayed messages.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use quartet_admin::Perform;
use quartet_admin::delayed::{
    AT_ONCE, CancelDelayed, Cancelled, DelayedMessage, DelayedMessages, ListDelayed,
};
use quartet_admin::plan::{Draft, Prepare};
use quartet_admin::sessions::page_size;
use quartet_broker::Owner;
use quartet_broker::{Broker, ClusterCommand, Delay, Message, Timestamp};
use quartet_broker::{Cause, Intent, MessageLoss};
use quartet_packet::matches;
use tonic::Status;

use super::plan::Prepared;
use super::scan::in_turn;
use super::service::{Service, refused, topic_filter};
use quartet_clients::internal_connection::ANSWER_TIMEOUT;

/// The time limit for building one page of the list, because each message is read from disk.
const READING: Duration = Duration::from_secs(1);

/// Topics, keys and client ids are cut to this many bytes in a list, so that a page stays below the maximum response size.
const SHOWN_BYTES: usize = 1024;

impl Perform<ListDelayed> for Service {
    async fn perform(
        &self,
        ListDelayed { filter, from, limit }: ListDelayed,
    ) -> Result<DelayedMessages, Status> {
        let filter = (!filter.is_empty()).then(|| topic_filter(&filter)).transpose()?;
        let place = from
            .split_once(':')
            .and_then(|(due, number)| Some((Timestamp(due.parse().ok()?), number.parse().ok()?)));
        if place.is_none() && !from.is_empty() {
            return Err(Status::invalid_argument("from is `next` of the page before"));
        }
        let (replica, most, clock) = (self.replica().clone(), page_size(limit), self.clock());
        let calendar = replica.read(|broker| broker.calendar().clone());
        in_turn(move || {
            let rows = |broker: &Broker| {
                Vec::from_iter(
                    broker.delayed().in_due_order_after(place, &calendar).take(AT_ONCE + 1).cloned(),
                )
            };
            let ((total, rows), began) =
                (replica.read(|broker| (broker.delayed().len() as u64, rows(broker))), Instant::now());
            let mut page = DelayedMessages { total, messages: Vec::new(), next: None };
            for (at, row) in rows.iter().enumerate() {
                if at == AT_ONCE || page.messages.len() == most || at > 0 && began.elapsed() > READING {
                    page.next =
                        Some(format!("{}:{}", rows[at - 1].due_time(&calendar).0, rows[at - 1].number));
                    break;
                }
                // Skip a delayed message that was published in the meantime.
                let Some(message) = replica.message(row.handle()) else { continue };
                let delay = Delay::of(&message.topic)
                    .filter(|delay| filter.as_ref().is_none_or(|filter| matches(filter, &delay.topic)));
                page.messages.extend(delay.map(|delay| {
                    shown(row, &delay, &message, clock.end(Some(calendar.due_date(row.due_time(&calendar)))))
                }));
            }
            page
        })
        .await
    }
}

impl Prepare<CancelDelayed> for Service {
    async fn prepare(&self, CancelDelayed { body }: CancelDelayed) -> Prepared<'_, Cancelled> {
        let (replica, mut numbers) = (self.replica(), body.numbers);
        if numbers.len() > AT_ONCE {
            return Err(Status::invalid_argument(format!(
                "one request cancels {AT_ONCE} messages at most; send several"
            )));
        }
        self.check_serving()?;
        numbers.sort_unstable();
        numbers.dedup();
        let waiting: Vec<_> = replica.read(|broker| {
            numbers.iter().filter_map(|number| broker.delayed().get(*number)).cloned().collect()
        });
        let mut counts = BTreeMap::<_, u64>::new();
        waiting.iter().for_each(|one| *counts.entry(one.qualified_user_name()).or_default() += 1);
        let deletions = counts
            .into_iter()
            .map(|(user, count)| MessageLoss::new(Owner::Delayed(user.into()), Cause::Deleted, count))
            .collect();
        Ok(Draft::new(Vec::new(), Intent { deletions, ..Intent::default() }, self.cancel(waiting)))
    }
}

impl Service {
    async fn cancel(&self, waiting: Vec<quartet_broker::DelayedMessage>) -> Result<Cancelled, Status> {
        let replica = self.replica();
        if !waiting.is_empty() {
            let command = ClusterCommand::CancelDelayed(quartet_broker::CancelDelayed {
                numbers: waiting.iter().map(|one| one.number).collect(),
            });
            let is_done =
                |broker: &Broker| waiting.iter().all(|one| broker.delayed().get(one.number).is_none());
            let late = |_| {
                refused("the change is not committed yet, and may still come; see quartet cluster status")
            };
            tokio::time::timeout(ANSWER_TIMEOUT, replica.propose_until(&command, is_done))
                .await
                .map_err(late)?
                .map_err(refused)?;
        }
        let due_meanwhile = replica.read(|broker| {
            waiting.iter().filter(|one| one.due_time(broker.calendar()) <= broker.time()).count() as u64
        });
        Ok(Cancelled { cancelled: waiting.len() as u64, due_meanwhile })
    }
}

fn shown(
    row: &quartet_broker::DelayedMessage,
    delay: &Delay,
    message: &Message,
    due: Option<String>,
) -> DelayedMessage {
    let cut = |text: &str| text[..text.floor_char_boundary(SHOWN_BYTES)].to_owned();
    DelayedMessage {
        number: row.number,
        due: due.unwrap_or_default(),
        topic: cut(delay.topic.as_str()),
        key: delay.key.as_deref().map(cut),
        qos: message.qos.value(),
        retain: message.retain,
        client_id: message
            .published_by
            .as_ref()
            .map(|by| cut(by.client_id.as_str()))
            .filter(|id| !id.is_empty()),
        payload_bytes: message.payload.len() as u64,
    }
}
