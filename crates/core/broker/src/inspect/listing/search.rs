//! Searches all sessions in short steps, between which the state may change. There is no index, because updating one would slow clients
//! down.

use alloc::string::String;
use alloc::vec::Vec;
use core::cmp::Reverse;
use core::ops::Bound::{Excluded, Unbounded};

use crate::broker::Broker;
use crate::inspect::listing::{Page, SessionSummary};
use crate::receivers::session::Session;
use crate::values::digest::length;
use crate::values::timestamp::Timestamp;

/// The work limit of one search step, in bytes of names compared. A step takes well under a millisecond.
const STEP_BYTES: usize = 128 << 10;
/// A search step measures its work in bytes of names compared. Each examined session counts this many bytes extra, for its fixed cost.
const SESSION_BYTES: usize = 64;
/// The same for looking up its user.
const USER_BYTES: usize = 256;

/// The value by which sessions are sorted, in descending order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SessionOrder {
    /// The number of queued messages.
    Queued,
    /// The size of the queued messages, in bytes.
    Bytes,
    /// Messages that a full queue has dropped.
    Dropped,
    /// Messages that were sent, and whose handshakes the client has not finished.
    Unanswered,
}

/// The criteria of a session search.
#[derive(Clone, Debug, Default)]
pub struct SessionQuery {
    /// A case-insensitive substring of the client id or user name. An empty text matches all sessions.
    pub text: String,
    /// Lists only sessions with a connection.
    pub connected: bool,
    /// Lists only sessions whose clients have been offline since this date, or longer.
    pub offline_since: Option<Timestamp>,
    /// Lists only sessions whose clients have last logged in with a secret that is not their user's newest.
    pub has_old_secret: bool,
    /// Lists only sessions whose client ids begin with this. The text is searched behind it.
    pub prefix: String,
    /// Also lists the sessions of links, streams and work queues.
    pub includes_internal: bool,
    /// Lists the sessions for which this value is largest, and omits those where it is 0. With `None`, lists by client id.
    pub order: Option<SessionOrder>,
    /// The maximum number of sessions to return.
    pub limit: usize,
}

impl SessionQuery {
    fn selects(&self, broker: &Broker, session: &Session) -> bool {
        let has_left_by = |date| {
            session.is_offline() && broker.inspect().date_of_visit(session).is_some_and(|left| left <= date)
        };
        (self.includes_internal || session.link.is_none())
            && (!self.connected || broker.cluster.live(session).is_some())
            && self.offline_since.is_none_or(has_left_by)
            && (!self.has_old_secret || broker.inspect().has_old_secret(session))
    }
}

/// A session search in progress.
#[derive(Debug)]
pub struct SessionSearch {
    query: SessionQuery,
    /// The last client id examined. `None` once all sessions have been examined.
    after: Option<String>,
    /// The sessions found so far, each with the value by which it is sorted. The list is cut back to the query's limit whenever it reaches
    /// twice that.
    found: Vec<(u64, SessionSummary)>,
    /// The sort value that a session must exceed to enter the results.
    threshold: u64,
}

impl SessionSearch {
    /// Starts a search after the client id `after`. Pass `""` to start at the first session.
    #[must_use]
    pub fn new(query: SessionQuery, after: String) -> Self {
        let mut text = String::new();
        lower_case(&query.text, &mut text);
        let after = after.max(query.prefix.clone());
        Self { query: SessionQuery { text, ..query }, after: Some(after), found: Vec::new(), threshold: 0 }
    }

    /// Examines a bounded number of sessions. Returns false when the search is complete.
    pub fn step(&mut self, broker: &Broker) -> bool {
        let Some(after) = self.after.take() else { return false };
        let (mut work, mut buffer) = (0, String::new());
        for (client_id, slot) in
            broker.receivers.sessions.clients().range::<[u8], _>((Excluded(after.as_bytes()), Unbounded))
        {
            let Some(session) = broker.receivers.sessions.get(*slot) else { continue };
            let SessionQuery { text, prefix, order, limit, .. } = &self.query;
            let Some(seen_id) = client_id.as_str().strip_prefix(prefix.as_str()) else { return false };
            let value = match order {
                None => 1,
                Some(SessionOrder::Queued) => session.outbound.queue().len(),
                Some(SessionOrder::Bytes) => session.outbound.queue().bytes(),
                Some(SessionOrder::Dropped) => session.overflowed,
                Some(SessionOrder::Unanswered) => length(session.outbound.inflight().len()),
            };
            let names = [seen_id, session.principal.0.as_str()];
            if value > self.threshold
                && self.query.selects(broker, session)
                && (text.is_empty()
                    || names.iter().any(|name| lower_case(name, &mut buffer).contains(text.as_str())))
            {
                self.found.extend(broker.inspect().summary(client_id).map(|summary| (value, summary)));
            }
            work += SESSION_BYTES + names.iter().map(|name| name.len()).sum::<usize>();
            if self.query.has_old_secret {
                work += USER_BYTES;
            }
            let is_full = order.is_none() && self.found.len() >= *limit;
            if self.found.len() >= 2 * limit {
                self.keep_largest();
            }
            if is_full || work >= STEP_BYTES {
                self.after = Some(client_id.as_str().into());
                return !is_full;
            }
        }
        false
    }

    /// Returns the sessions found so far, and the client id after which another search can continue.
    #[must_use]
    pub fn into_page(mut self) -> Page<SessionSummary> {
        self.keep_largest();
        Page { items: self.found.into_iter().map(|(_, summary)| summary).collect(), next: self.after }
    }

    fn keep_largest(&mut self) {
        self.found.sort_by_key(|(value, _)| Reverse(*value));
        self.found.truncate(self.query.limit);
        self.threshold = self.found.last().map_or(0, |(value, _)| *value);
    }
}

/// Converts `text` to lower case in `buffer`, one character at a time. `str::to_lowercase` depends on neighbouring letters, which would
/// break substring matching.
fn lower_case<'a>(text: &str, buffer: &'a mut String) -> &'a str {
    buffer.clear();
    if text.is_ascii() {
        buffer.push_str(text);
        buffer.make_ascii_lowercase();
    } else {
        buffer.extend(text.chars().flat_map(char::to_lowercase));
    }
    buffer
}
