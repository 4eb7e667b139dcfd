//! Lists, retries and clears the cluster's dead letters. `cluster_letters/search.rs` finds those that a request selects.

mod search;

use std::time::Duration;

use quartet_admin::Perform;
use quartet_admin::dead_letters::{
    AT_ONCE, ClearDeadLetters, ClearedLetters, DeadLetter, DeadLetterPage, DeadReason, GetDeadLetter,
    ListDeadLetters, RetriedLetters, RetryDeadLetters, Selection,
};
use quartet_admin::plan::{Draft, Prepare};
use quartet_admin::sessions::page_size;
use quartet_broker::{
    self as state, Broker, Cause, ClearLetters, ClusterCommand, Intent, Loser, Message, MessageLoss,
    RetryLetters, RetryOutcome, ServerPacket,
};
use quartet_clients::internal_connection::{ANSWER_TIMEOUT, InternalConnection};
use tonic::Status;

use super::clock::rfc3339;
use super::dead_letters::{SHOWN_BYTES, shown_message};
use super::plan::Prepared;
use super::retained::MAXIMUM_PAYLOAD;
use super::service::{Service, refused};
use super::viewer::Viewer;
use search::{Found, Search};

const NOT_CONFIRMED: &str = "the change is not committed yet, and may still come; see quartet cluster status";

/// A retry that finds a full queue gives its subscriber this long to read, and so many times in one request.
const PAUSE: Duration = Duration::from_millis(100);
const MOST_PAUSES: u32 = 20;

impl Perform<ListDeadLetters> for Service {
    async fn perform(&self, request: ListDeadLetters) -> Result<DeadLetterPage, Status> {
        let ListDeadLetters { client_id, filter, reason, from, limit } = request;
        let search =
            Search::new(self.replica(), Selection { numbers: None, client_id, filter, reason, from })?;
        let total = search.total();
        let page = search.page(page_size(limit)).await?;
        let viewer = Viewer::of_request(self.replica());
        let messages = page.letters.iter().map(|found| shown(&viewer, &search, found, SHOWN_BYTES)).collect();
        Ok(DeadLetterPage { total, messages, next: page.next })
    }
}

impl Perform<GetDeadLetter> for Service {
    async fn perform(&self, GetDeadLetter { number }: GetDeadLetter) -> Result<DeadLetter, Status> {
        let search =
            Search::new(self.replica(), Selection { numbers: Some(vec![number]), ..Selection::default() })?;
        let Some(found) = search.page(1).await?.letters.pop() else {
            return Err(Status::not_found(format!(
                "there is no dead letter {number}; see quartet dead-letters list"
            )));
        };
        Ok(shown(&Viewer::of_request(self.replica()), &search, &found, MAXIMUM_PAYLOAD))
    }
}

impl Perform<RetryDeadLetters> for Service {
    async fn perform(&self, RetryDeadLetters { body }: RetryDeadLetters) -> Result<RetriedLetters, Status> {
        self.check_serving()?;
        let is_named = body.numbers.is_some() || body.reason.is_some();
        let search = Search::new(self.replica(), body)?;
        let page = search.page(AT_ONCE).await?;
        let mut retried = RetriedLetters { next: page.next, ..RetriedLetters::default() };
        let mut letters = Vec::new();
        for Found { letter, message } in page.letters {
            if letter.reason.is_retried_only_by_name() && !is_named {
                retried.left_out += 1;
            } else {
                letters.push((letter.number, Message::clone(&message)));
            }
        }
        let mut pauses = 0;
        let mut is_waiting = false;
        while !letters.is_empty() && retried.stopped.is_none() {
            // Each try passes the log with its payloads.
            let tried = letters[..if is_waiting { 1 } else { letters.len() }].to_vec();
            let mut outcomes = self.retry_letters(tried).await.ok_or_else(|| refused(NOT_CONFIRMED))?;
            is_waiting = pauses < MOST_PAUSES
                && outcomes.pop_if(|last| matches!(last, RetryOutcome::NoRoom(_))).is_some();
            for ((number, _), outcome) in letters.drain(..outcomes.len()).zip(outcomes) {
                count_outcome(number, outcome, &mut retried);
            }
            if is_waiting {
                pauses += 1;
                tokio::time::sleep(PAUSE).await;
            }
        }
        if retried.stopped.is_some() {
            retried.next = None;
        }
        Ok(retried)
    }
}

impl Prepare<ClearDeadLetters> for Service {
    async fn prepare(&self, ClearDeadLetters { body }: ClearDeadLetters) -> Prepared<'_, ClearedLetters> {
        self.check_serving()?;
        let page = Search::new(self.replica(), body)?.page(AT_ONCE).await?;
        let numbers = Vec::from_iter(page.letters.iter().map(|found| found.letter.number));
        let cleared = numbers.len() as u64;
        let deletions = vec![MessageLoss::new(Loser::DeadLetters, Cause::Deleted, cleared)];
        let preview = Some(ClearedLetters { cleared: 0, next: page.next.clone() });
        let draft = Draft::new(Vec::new(), Intent { deletions, ..Intent::default() }, async move {
            self.clear_letters(numbers).await?;
            Ok(ClearedLetters { cleared, next: page.next })
        });
        Ok(Draft { preview, ..draft })
    }
}

impl Service {
    /// Returns the outcomes of the first letters, at least of one. `None` if the cluster does not answer.
    async fn retry_letters(&self, letters: Vec<(u64, Message)>) -> Option<Vec<RetryOutcome>> {
        let mut connection = InternalConnection::new(&self.handle.context);
        let command = ClusterCommand::RetryLetters(RetryLetters { requester: connection.id, letters });
        match connection.ask(&command).await? {
            ServerPacket::Retried(outcomes) => Some(outcomes),
            _ => None,
        }
    }

    async fn clear_letters(&self, numbers: Vec<u64>) -> Result<(), Status> {
        // Nodes of 0.8.0 do not know the command, and their cluster has no dead letters.
        if numbers.is_empty() {
            return Ok(());
        }
        let command = ClusterCommand::ClearLetters(ClearLetters { numbers: numbers.clone() });
        let is_done =
            |broker: &Broker| numbers.iter().all(|number| broker.dead_letters().get(*number).is_none());
        let applied =
            tokio::time::timeout(ANSWER_TIMEOUT, self.replica().propose_until(&command, is_done)).await;
        applied.map_err(|_| refused(NOT_CONFIRMED))?.map_err(refused)
    }
}

fn count_outcome(number: u64, outcome: RetryOutcome, retried: &mut RetriedLetters) {
    match outcome {
        RetryOutcome::Sent => retried.retried += 1,
        RetryOutcome::Obsolete => retried.obsolete += 1,
        RetryOutcome::Denied => retried.denied += 1,
        RetryOutcome::NoReceiver => retried.without_receiver += 1,
        RetryOutcome::Gone => {}
        RetryOutcome::NoRoom(limit) => {
            let limit = limit.map_or("idempotency_key_memory", |limit| limit.name());
            retried.stopped = Some(format!(
                "the dead letter {number} finds no room at the limit {limit}, so it and the later ones stay; make room (see quartet backlog show), and retry again"
            ));
        }
    }
}

fn shown(
    viewer: &Viewer,
    search: &Search,
    Found { letter, message }: &Found,
    most_bytes: usize,
) -> DeadLetter {
    let cut = |text: &str| text[..text.floor_char_boundary(SHOWN_BYTES)].to_owned();
    let is_hidden = viewer.hides_payload(message.topic.as_str());
    let seen = Message { topic: search.seen_topic(&message.topic), id: None, ..Message::clone(message) };
    let user = letter.client.user.as_str();
    DeadLetter {
        number: letter.number,
        time: rfc3339(letter.date),
        reason: reason_for_operators(letter.reason),
        client_id: cut(search.seen_client_id(letter.client.client_id.as_str())),
        user: (!user.is_empty()).then(|| cut(user)),
        shared_subscription: letter.group.as_ref().map(|filter| cut(search.seen_filter(filter).as_str())),
        expires_in_milliseconds: letter
            .delivery
            .expires_at
            .map(|at| at.0.saturating_sub(viewer.replica.time().0)),
        payload_bytes: message.payload.len() as u64,
        message: shown_message(seen, is_hidden, most_bytes),
    }
}

fn reason_for_operators(reason: state::DeadReason) -> DeadReason {
    match reason {
        state::DeadReason::PublishDenied => DeadReason::PublishDenied,
        state::DeadReason::TokenDenied => DeadReason::TokenDenied,
        state::DeadReason::DelayedDenied => DeadReason::DelayedDenied,
        state::DeadReason::WillDenied => DeadReason::WillDenied,
        state::DeadReason::ReceiveDenied => DeadReason::ReceiveDenied,
        state::DeadReason::MaybeReceived => DeadReason::MaybeReceived,
        state::DeadReason::Repetition => DeadReason::Repetition,
    }
}
