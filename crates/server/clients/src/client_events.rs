//! Remembers each client's recent disconnects and rejected requests, for `quartet why`.
//!
//! Clients are stored in two generations; when the newer one is full, the older one is discarded. Each client keeps only a few events, and
//! repeats just increment a counter, so one client cannot evict the others.
//!
//! None of this enters the Raft log: a refused client must not cost the cluster a sync. The node that an operator asks merges the answers
//! of all nodes, as it does for the tree of topics.

use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};
use std::net::SocketAddr;
use std::time::Instant;

use quartet_connection::DisconnectReason;

use crate::disconnects::RefusedRequest;
use quartet_units::words::shortened;

/// Maximum bytes in each of the two generations of remembered events, enough for about 15,000 clients.
const GENERATION: usize = 4 << 20;

/// Maximum number of events remembered per client. An operator would not read more.
const EACH: usize = 8;

/// Maximum characters stored of a client id, user name or topic.
const LONGEST: usize = 200;

/// Estimated allocator and hash table overhead per client, in bytes.
const OVERHEAD: usize = 96;

/// What has happened to a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Happened {
    /// The connection ended after its CONNACK.
    Ended(DisconnectReason),
    /// A connection ended without a CONNACK that accepts it.
    NotAccepted(DisconnectReason),
    /// A request was refused.
    Refused(RefusedRequest),
    /// QoS 0 messages were dropped because the client read too slowly. `RememberedEvent::times` counts the messages.
    FellBehind,
    /// The client published messages over HTTP. `RememberedEvent::times` counts the messages.
    PublishedOverHttp,
    /// The connection ended while its messages had waited for room for a while.
    LeftWhileWaiting,
}

/// One thing that has happened to a client, once or several times.
#[derive(Clone, Debug)]
pub struct RememberedEvent {
    /// The event.
    pub happened: Happened,
    /// The topic or topic filter that the event concerns, if any.
    pub topic: Option<Box<str>>,
    /// The exact cause of a refusal whose reason code has several.
    pub cause: Option<&'static str>,
    /// The client's user.
    pub user: Box<str>,
    /// The client's network address.
    pub address: SocketAddr,
    /// When the event last occurred.
    pub at: Instant,
    /// How many times the event has occurred.
    pub times: u64,
    /// Whether the client's credentials, such as a JWT, restricted it to listed topics.
    pub had_grants: bool,
}

impl RememberedEvent {
    pub(crate) fn new(
        happened: Happened,
        topic: Option<&str>,
        user: &str,
        address: SocketAddr,
        at: Instant,
    ) -> Self {
        let cut = |text| shortened(text, LONGEST);
        Self {
            happened,
            topic: topic.map(cut),
            cause: None,
            user: cut(user),
            address,
            at,
            times: 1,
            had_grants: false,
        }
    }

    fn bytes(&self) -> usize {
        size_of::<Self>() + self.user.len() + self.topic.as_ref().map_or(0, |topic| topic.len())
    }
}

#[derive(Debug)]
struct EventsOfClient {
    client_id: Box<str>,
    /// The client's events, oldest first.
    client_events: Vec<RememberedEvent>,
}

impl EventsOfClient {
    fn bytes(&self) -> usize {
        OVERHEAD + self.client_id.len() + self.client_events.iter().map(RememberedEvent::bytes).sum::<usize>()
    }

    fn add(&mut self, mut new: RememberedEvent) {
        // A rejection seen in an acknowledgement has no topic. Skip it if the same rejection was already recorded with a topic, from the
        // request.
        if new.topic.is_none()
            && self.client_events.iter().any(|old| old.happened == new.happened && old.topic.is_some())
        {
            return;
        }
        let is_same = |old: &RememberedEvent| {
            (old.happened, &old.topic, &old.user) == (new.happened, &new.topic, &new.user)
        };
        if let Some(same) = self.client_events.iter().position(is_same) {
            new.times += self.client_events.remove(same).times;
        } else if self.client_events.len() >= EACH {
            // A new rejection evicts the oldest rejection, so that many rejected topics cannot evict the record of a disconnect.
            let refusal =
                self.client_events.iter().position(|old| matches!(old.happened, Happened::Refused(_)));
            self.client_events
                .remove(refusal.filter(|_| matches!(new.happened, Happened::Refused(_))).unwrap_or(0));
        }
        self.client_events.reserve_exact(1);
        self.client_events.push(new);
    }
}

#[derive(Debug)]
struct Generation {
    /// The events of each client, by the hash of the whole client id.
    clients: HashMap<u64, EventsOfClient>,
    began: Instant,
}

/// The recent client events that this node remembers, bounded in size.
#[derive(Debug)]
pub struct ClientEventMemory {
    hasher: RandomState,
    newer: Generation,
    older: Generation,
    /// The size of the newer generation, in bytes.
    bytes: usize,
}

impl ClientEventMemory {
    pub(crate) fn new(now: Instant) -> Self {
        let empty = || Generation { clients: HashMap::new(), began: now };
        Self { hasher: RandomState::new(), newer: empty(), older: empty(), bytes: 0 }
    }

    pub(crate) fn add(&mut self, client_id: &str, event: RememberedEvent) {
        if self.bytes >= GENERATION {
            let next = Generation { clients: HashMap::new(), began: event.at };
            (self.older, self.bytes) = (std::mem::replace(&mut self.newer, next), 0);
        }
        let key = self.hasher.hash_one(client_id);
        let known = self.newer.clients.remove(&key).inspect(|known| self.bytes -= known.bytes());
        let known = known.or_else(|| self.older.clients.remove(&key));
        let mut client = known.unwrap_or_else(|| EventsOfClient {
            client_id: shortened(client_id, LONGEST),
            client_events: Vec::new(),
        });
        client.add(event);
        self.bytes += client.bytes();
        self.newer.clients.insert(key, client);
    }

    /// Returns how far back the memory reaches: every client with an event after this time is still remembered.
    pub fn since(&self) -> Instant {
        self.older.began
    }

    /// The events of one client.
    pub fn of(&self, client_id: &str) -> &[RememberedEvent] {
        let key = self.hasher.hash_one(client_id);
        let client = self.newer.clients.get(&key).or_else(|| self.older.clients.get(&key));
        client.map_or(&[], |client| &client.client_events)
    }

    /// The clients that had an event under this user name, the latest first.
    pub fn clients_of(&self, user: &str) -> impl Iterator<Item = &str> {
        let all = self.newer.clients.values().chain(self.older.clients.values());
        let mut found = Vec::from_iter(all.filter_map(|client| {
            Some((client.client_events.iter().rfind(|event| *event.user == *user)?.at, &*client.client_id))
        }));
        found.sort_unstable();
        found.into_iter().rev().map(|(_, client_id)| client_id)
    }

    /// Returns the rejected publishes of all clients other than `except`, each with its client id.
    pub fn refused_messages(&self, except: &str) -> impl Iterator<Item = (&str, &RememberedEvent)> {
        let except = self.hasher.hash_one(except);
        let others =
            self.newer.clients.iter().chain(&self.older.clients).filter(move |(key, _)| **key != except);
        others
            .flat_map(|(_, client)| client.client_events.iter().map(|event| (&*client.client_id, event)))
            .filter(|(_, event)| {
                matches!(
                    event.happened,
                    Happened::Refused(RefusedRequest::Message(_) | RefusedRequest::Http(_))
                )
            })
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use quartet_packet::ReasonCode;

    use super::*;

    const DENIED: Happened = Happened::Refused(RefusedRequest::Message(ReasonCode::NotAuthorized));
    const LOST: Happened = Happened::Ended(DisconnectReason::PeerClosed);

    fn event(happened: Happened, topic: Option<&str>, at: Instant) -> RememberedEvent {
        RememberedEvent::new(happened, topic, "ann", ([127, 0, 0, 1], 1).into(), at)
    }

    #[test]
    fn many_rejections_evict_neither_other_clients_nor_the_clients_own_disconnect() {
        let now = Instant::now();
        let mut memory = ClientEventMemory::new(now);
        memory.add("quiet", event(LOST, None, now));
        memory.add("busy", event(LOST, None, now));
        for number in 0..100_000 {
            for topic in [Some("same"), Some(&*number.to_string()), None] {
                memory.add("busy", event(DENIED, topic, now));
            }
        }
        let busy = memory.of("busy");
        assert_eq!((memory.of("quiet").len(), busy.len(), busy[0].happened), (1, EACH, LOST));
        assert_eq!(busy.iter().map(|event| event.times).max(), Some(100_000));
        assert_eq!(
            (memory.refused_messages("quiet").count(), memory.refused_messages("busy").count()),
            (EACH - 1, 0)
        );
    }

    #[test]
    fn event_memory_is_bounded_and_reports_how_far_back_it_is_complete() {
        let (began, long) = (Instant::now(), "é".repeat(1000));
        let mut memory = ClientEventMemory::new(began);
        let at = |number| began + Duration::from_secs(number);
        for number in 0..20_000 {
            memory.add(&format!("{long}{number}"), event(DENIED, Some(&long), at(number)));
        }
        let all = memory.newer.clients.values().chain(memory.older.clients.values());
        assert!(all.map(EventsOfClient::bytes).sum::<usize>() < 2 * GENERATION + 4096);
        let first = (memory.since() - began).as_secs();
        assert_eq!([first - 1, first].map(|number| memory.of(&format!("{long}{number}")).len()), [0, 1]);
    }
}
