//! Finds the dead letters that a request selects and its caller may see, a page at a time.
//!
//! A search ends with the letter that was the newest at its first page. So a retry ends although its messages become dead letters again.

use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use quartet_admin::dead_letters::{AT_ONCE, DeadReason, Selection};
use quartet_broker::{Broker, DeadLetter, Delay, Message, Namespace, TenantId};
use quartet_packet::{Topic, TopicFilter, matches};
use quartet_replica::Replica;
use tonic::Status;

use super::reason_for_operators;
use crate::admin::caller::Caller;
use crate::admin::scan::in_turn;
use crate::admin::service::topic_filter;

/// The time for one page, since each message may be read from disk.
const READING: Duration = Duration::from_secs(1);

/// A page ends once its messages have this many bytes, so that it fits one log entry and one answer.
const PAGE_BYTES: u64 = 512 << 10;

/// The most letters that are looked at while `apply` waits.
const STEP: usize = 1024;

#[derive(Clone)]
pub(super) struct Search {
    replica: Replica,
    /// The tenant of the caller's token, and its name.
    tenant: Option<(TenantId, Box<str>)>,
    /// Sorted.
    numbers: Option<Vec<u64>>,
    /// As the caller sees it. Empty for all.
    client_id: String,
    filter: Option<TopicFilter>,
    reason: Option<DeadReason>,
    range: Range<u64>,
}

pub(super) struct Found {
    pub(super) letter: DeadLetter,
    pub(super) message: Arc<Message>,
}

pub(super) struct Page {
    pub(super) letters: Vec<Found>,
    pub(super) next: Option<String>,
}

impl Search {
    /// Call this in the request's own task, which knows the caller.
    pub(super) fn new(replica: &Replica, selection: Selection) -> Result<Self, Status> {
        let Selection { mut numbers, client_id, filter, reason, from } = selection;
        let mut range = 0..replica.read(|broker| broker.dead_letters().counts().made) + 1;
        if let Some(numbers) = &mut numbers {
            if numbers.len() > AT_ONCE {
                return Err(Status::invalid_argument(format!(
                    "one request names {AT_ONCE} dead letters at most; send several"
                )));
            }
            numbers.sort_unstable();
            range = numbers.first().map_or(0, |first| *first)
                ..numbers.last().map_or(0, |last| last.saturating_add(1));
        }
        if !from.is_empty() {
            let place =
                from.split_once('-').and_then(|(start, end)| Some(start.parse().ok()?..end.parse().ok()?));
            range = place.ok_or_else(|| Status::invalid_argument("from is `next` of the page before"))?;
        }
        let filter = (!filter.is_empty()).then(|| topic_filter(&filter)).transpose()?;
        Ok(Self {
            replica: replica.clone(),
            tenant: Caller::of_request(replica)?.tenant,
            numbers,
            client_id,
            filter,
            reason,
            range,
        })
    }

    /// How many dead letters the caller may see.
    pub(super) fn total(&self) -> u64 {
        self.replica.read(|broker| match &self.tenant {
            Some((id, _)) => broker.dead_letters().count_of(*id),
            None => broker.dead_letters().count(),
        })
    }

    /// Up to `most` letters with their messages.
    pub(super) async fn page(&self, most: usize) -> Result<Page, Status> {
        let search = self.clone();
        in_turn(move || search.read_page(most)).await
    }

    fn read_page(&self, most: usize) -> Page {
        let began = Instant::now();
        let mut letters = Vec::new();
        let mut bytes = 0;
        let mut rest = self.range.clone();
        while !rest.is_empty() {
            let (candidates, end) = self.replica.read(|broker| self.candidates(broker, rest.clone()));
            for letter in candidates {
                if letters.len() == most || bytes >= PAGE_BYTES || began.elapsed() > READING {
                    return Page { letters, next: Some(format!("{}-{}", letter.number, rest.end)) };
                }
                // A letter that was retried or evicted meanwhile has no message.
                if let Some(message) = self.replica.message(letter.delivery.handle)
                    && self.selects_topic(&message.topic)
                {
                    bytes += u64::from(letter.delivery.size);
                    letters.push(Found { letter, message });
                }
            }
            rest.start = end;
        }
        Page { letters, next: None }
    }

    /// Looks at the first letters of `range`. Returns those that may be selected, and the number at which to go on.
    fn candidates(&self, broker: &Broker, range: Range<u64>) -> (Vec<DeadLetter>, u64) {
        let end = range.end;
        let mut letters = broker.dead_letters().within(range);
        let candidates = letters.by_ref().take(STEP).filter(|letter| self.selects(letter)).cloned().collect();
        (candidates, letters.next().map_or(end, |letter| letter.number))
    }

    fn selects(&self, letter: &DeadLetter) -> bool {
        self.tenant.as_ref().is_none_or(|(id, _)| letter.client.tenant == Some(*id))
            && self.numbers.as_ref().is_none_or(|numbers| numbers.binary_search(&letter.number).is_ok())
            && self.reason.is_none_or(|reason| reason == reason_for_operators(letter.reason))
            && (self.client_id.is_empty()
                || self.client_id == self.seen_client_id(letter.client.client_id.as_str()))
    }

    fn selects_topic(&self, stored: &Topic) -> bool {
        if self.namespace().is_some_and(|namespace| !namespace.contains(stored)) {
            return false;
        }
        let Some(filter) = &self.filter else { return true };
        let seen = self.seen_topic(stored);
        matches(filter, &seen) || Delay::of(&seen).is_some_and(|delay| matches(filter, &delay.topic))
    }

    fn namespace(&self) -> Option<Namespace<'_>> {
        self.tenant.as_ref().map(|(_, name)| Namespace(name))
    }

    pub(super) fn seen_topic(&self, stored: &Topic) -> Topic {
        self.namespace().and_then(|namespace| namespace.seen_topic(stored)).unwrap_or_else(|| stored.clone())
    }

    pub(super) fn seen_filter(&self, stored: &TopicFilter) -> TopicFilter {
        self.namespace().and_then(|namespace| namespace.seen_filter(stored)).unwrap_or_else(|| stored.clone())
    }

    pub(super) fn seen_client_id<'a>(&self, stored: &'a str) -> &'a str {
        self.namespace().and(Namespace::split_client_id(stored)).map_or(stored, |(_, seen)| seen)
    }
}
