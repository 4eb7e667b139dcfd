//! Pages of sessions, subscriptions and retained messages, for operators.
//!
//! A page begins after the last name of the page before. So each look at the state is short, and additions and removals between two pages
//! move nothing.

pub(crate) mod search;
pub(crate) mod subscriptions;

use alloc::string::String;
use alloc::vec::Vec;

use quartet_packet::{QoS, Topic, TopicFilter, Utf8String, Version};

use crate::receivers::inspector::Inspector;
use crate::stores::retained;
use crate::stores::retained::lookup::LookupStep;
use crate::values::connection_id::ConnectionId;
use crate::values::principal::Principal;
use crate::values::receiver::ReceiverKind;
use crate::values::timestamp::Timestamp;

/// The summary of a session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SessionSummary {
    /// The kind of receiver.
    pub kind: ReceiverKind,
    /// The client's id.
    pub client_id: Utf8String,
    /// The user that the session belongs to.
    pub principal: Principal,
    /// The protocol version last spoken.
    pub version: Version,
    /// The session's connection, if the boot of its node is alive.
    pub connection: Option<ConnectionId>,
    /// When the session expires; only without a connection.
    pub expires_at: Option<Timestamp>,
    /// Number of subscriptions.
    pub subscriptions: u64,
    /// Messages in the queue.
    pub queued_messages: u64,
    /// The size of the queued messages, in bytes.
    pub queued_bytes: u64,
    /// Messages that the session's full queue has dropped.
    pub overflowed: u64,
    /// Packet identifiers in use towards the client.
    pub inflight: u64,
    /// QoS 2 identifiers that the client has not released.
    pub unreleased: u64,
}

/// The summary of a retained message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RetainedSummary {
    /// The message's topic.
    pub topic: Topic,
    /// The QoS the message was published with.
    pub qos: QoS,
    /// Topic, properties and payload, in bytes.
    pub size: u32,
    /// When the message expires.
    pub expires_at: Option<Timestamp>,
    /// The message's number ([`RetainedMessage::number`](crate::stores::retained::RetainedMessage::number)).
    pub number: u64,
}

/// One page of a list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Page<T> {
    /// The items; fewer than requested where others were skipped.
    pub items: Vec<T>,
    /// Where the next page begins; `None` on the last one.
    pub next: Option<String>,
}

/// Steps of the walk for each requested item, since some do not match.
const STEPS: usize = 16;

impl Inspector<'_> {
    /// Sessions in the order of their client ids, after the client `after` (`""`: from the first). Looks at `most` sessions; with
    /// `connected` it skips those without a connection.
    #[must_use]
    pub fn session_page(self, after: &str, most: usize, connected: bool) -> Page<SessionSummary> {
        let clients = self.client_ids(after, most);
        let next = clients.last().filter(|_| clients.len() == most).map(|last| String::from(last.as_str()));
        let summaries = clients.iter().filter_map(|client_id| self.summary(client_id));
        let items = summaries.filter(|summary| summary.connection.is_some() || !connected).collect();
        Page { items, next }
    }

    fn summary(self, client_id: &Utf8String) -> Option<SessionSummary> {
        let session = self.receivers.sessions.get(self.receivers.sessions.find(client_id.as_bytes())?)?;
        if session.expired(self.cluster.time) {
            return None;
        }
        let length = |length: usize| u64::try_from(length).unwrap_or(u64::MAX);
        Some(SessionSummary {
            client_id: client_id.clone(),
            kind: session.kind(),
            principal: session.principal.clone(),
            version: session.version,
            connection: self.cluster.live(session),
            expires_at: session.expires_at,
            subscriptions: length(session.filters.len()),
            queued_messages: session.outbound.queue().len(),
            queued_bytes: session.outbound.queue().bytes(),
            overflowed: session.overflowed,
            inflight: length(session.outbound.inflight().len()),
            unreleased: u64::from(session.inbound.len()),
        })
    }

    /// Retained messages that match a filter, ordered by topic, level by level, from where the page before ended (`""`: from the
    /// first). At most `most`.
    #[must_use]
    pub fn retained_page(self, filter: &TopicFilter, after: &str, most: usize) -> Page<RetainedSummary> {
        let mut items = Vec::new();
        let mut from = retained::position(after);
        for _ in 0..most.saturating_mul(STEPS) {
            if items.len() == most {
                break;
            }
            match self.store.retained.step(filter.as_bytes(), &from) {
                LookupStep::Match { retained: found, next } => {
                    if !found.expired(self.cluster.time) {
                        items.push(RetainedSummary {
                            topic: retained::topic_before(&next),
                            qos: found.qos,
                            size: found.size,
                            expires_at: found.expires_at,
                            number: found.number,
                        });
                    }
                    from = next;
                }
                LookupStep::Leap(to) => from = to,
                LookupStep::Over => return Page { items, next: None },
            }
        }
        Page { items, next: Some(retained::position_text(&from)) }
    }
}

#[cfg(test)]
mod tests {
    use quartet_packet::TopicFilter;

    use super::*;
    use crate::broker::Broker;
    use crate::stores::retained::RetainedMessage;
    use crate::values::message::MessageHandle;
    use crate::values::settings::Settings;

    #[test]
    fn pages_of_retained_messages_hold_each_once() {
        let mut broker = Broker::new(1, Settings::default());
        let topics = ["a", "a/b", "a/b/c", "a!", "b/x/y", "c/x", "d/x/y"];
        for (handle, topic) in (1..).zip(topics) {
            let retained = RetainedMessage {
                handle: MessageHandle(handle),
                qos: QoS::AtLeastOnce,
                expires_at: None,
                size: 1,
                number: handle,
                publisher: 0,
                user: 0,
            };
            broker.store.retained.set(&Topic::try_from(topic).expect("a topic"), retained);
        }
        for (filter, expected) in [("#", &topics[..]), ("+/x/y", &["b/x/y", "d/x/y"]), ("a/b", &["a/b"])] {
            let filter = TopicFilter::try_from(filter).expect("a filter");
            let (mut found, mut from) = (Vec::new(), String::new());
            loop {
                let page = broker.inspect().retained_page(&filter, &from, 1);
                found.extend(page.items.iter().map(|one| String::from(one.topic.as_str())));
                let Some(next) = page.next else { break };
                assert!(next != from, "a page goes forward");
                from = next;
            }
            assert_eq!(found, expected, "{}", filter.as_str());
        }
    }
}
