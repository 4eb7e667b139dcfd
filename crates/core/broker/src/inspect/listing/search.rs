//! A search through all sessions, in short steps between which the state may change. There is no index, so clients pay nothing for it.

use alloc::string::String;
use alloc::vec::Vec;
use core::cmp::Reverse;
use core::ops::Bound::{Excluded, Unbounded};

use crate::broker::Broker;
use crate::inspect::listing::{Page, SessionSummary};

/// The work of one step, in bytes of names. It takes well under a millisecond.
const STEP_BYTES: usize = 128 << 10;
/// What a look at a session counts besides its names.
const SESSION_BYTES: usize = 64;

/// What sessions are ranked by, the largest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SessionOrder {
    /// Queued messages.
    Queued,
    /// The size of the queued messages, in bytes.
    Bytes,
    /// Messages that a full queue has dropped.
    Dropped,
}

/// Which sessions are wanted.
#[derive(Clone, Debug, Default)]
pub struct SessionQuery {
    /// A part of the client id or of the user's name, in upper or lower case.
    pub text: String,
    /// Lists only sessions with a connection.
    pub connected: bool,
    /// Lists only the sessions with the largest values, and none with 0. `None`: the first by client id.
    pub order: Option<SessionOrder>,
    /// How many.
    pub most: usize,
}

/// A search under way.
#[derive(Debug)]
pub struct SessionSearch {
    query: SessionQuery,
    /// The last client that was looked at; `None` at the end.
    after: Option<String>,
    /// The sessions found, each with its sort value; at most twice as many as are wanted.
    found: Vec<(u64, SessionSummary)>,
    /// A session needs a larger value to be among the wanted ones.
    threshold: u64,
}

impl SessionSearch {
    /// Begins after this client (`""`: with the first).
    #[must_use]
    pub fn new(query: SessionQuery, after: String) -> Self {
        let mut text = String::new();
        lower_case(&query.text, &mut text);
        Self { query: SessionQuery { text, ..query }, after: Some(after), found: Vec::new(), threshold: 0 }
    }

    /// Looks at some more sessions. Returns whether another step could find more.
    pub fn step(&mut self, broker: &Broker) -> bool {
        let Some(after) = self.after.take() else { return false };
        let (mut work, mut buffer) = (0, String::new());
        for (client_id, slot) in
            broker.receivers.sessions.clients().range::<[u8], _>((Excluded(after.as_bytes()), Unbounded))
        {
            let Some(session) = broker.receivers.sessions.get(*slot) else { continue };
            let SessionQuery { text, connected, order, most } = &self.query;
            let value = match order {
                None => 1,
                Some(SessionOrder::Queued) => session.outbound.queue().len(),
                Some(SessionOrder::Bytes) => session.outbound.queue().bytes(),
                Some(SessionOrder::Dropped) => session.overflowed,
            };
            let names = [client_id, &session.principal.0];
            if value > self.threshold
                && (!connected || broker.cluster.live(session).is_some())
                && (text.is_empty()
                    || names
                        .iter()
                        .any(|name| lower_case(name.as_str(), &mut buffer).contains(text.as_str())))
            {
                self.found.extend(broker.inspect().summary(client_id).map(|summary| (value, summary)));
            }
            work += SESSION_BYTES + names.iter().map(|name| name.as_bytes().len()).sum::<usize>();
            let is_full = order.is_none() && self.found.len() >= *most;
            if self.found.len() >= 2 * most {
                self.keep_largest();
            }
            if is_full || work >= STEP_BYTES {
                self.after = Some(client_id.as_str().into());
                return !is_full;
            }
        }
        false
    }

    /// What was found so far, and where a further search begins.
    #[must_use]
    pub fn into_page(mut self) -> Page<SessionSummary> {
        self.keep_largest();
        Page { items: self.found.into_iter().map(|(_, summary)| summary).collect(), next: self.after }
    }

    fn keep_largest(&mut self) {
        self.found.sort_by_key(|(value, _)| Reverse(*value));
        self.found.truncate(self.query.most);
        self.threshold = self.found.last().map_or(0, |(value, _)| *value);
    }
}

/// Letter by letter, so that a part of a name stays a part of it.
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
