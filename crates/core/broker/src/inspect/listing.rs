//! Pages of sessions, subscriptions and retained messages, for operators.
//!
//! A page begins after the last name of the previous page. So each read of the state is short, and additions or removals between two
//! reads do not shift the pages.

pub(crate) mod search;
pub(crate) mod subscriptions;

use alloc::string::String;
use alloc::vec::Vec;

use quartet_packet::{QoS, Topic, TopicFilter, Utf8String, Version};

use crate::inspect::device::Device;
use crate::receivers::inspector::Inspector;
use crate::stores::retained;
use crate::stores::retained::lookup::LookupStep;
use crate::values::connection_id::ConnectionId;
use crate::values::principal::Principal;
use crate::values::receiver::ReceiverKind;
use crate::values::timestamp::Timestamp;

/// The maximum number of search steps per requested item. It bounds the work for a page when few candidates match.
const STEPS_PER_ITEM: usize = 16;

/// The summary of a session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SessionSummary {
    /// Whether the session belongs to a client, or to something internal such as a link, stream or work queue.
    pub kind: ReceiverKind,
    /// The client's id.
    pub client_id: Utf8String,
    /// The user that the session belongs to.
    pub principal: Principal,
    /// The protocol version of the last connection.
    pub version: Version,
    /// The session's connection. `None` if the client is offline or its node is down.
    pub connection: Option<ConnectionId>,
    /// When the session expires. `None` while the client is connected, or if the session never expires.
    pub expires_at: Option<Timestamp>,
    /// Number of subscriptions.
    pub subscriptions: u64,
    /// Messages in the queue.
    pub queued_messages: u64,
    /// The size of the queued messages, in bytes.
    pub queued_bytes: u64,
    /// Messages that the session's full queue has dropped.
    pub overflowed: u64,
    /// The number of unfinished QoS 1 and 2 deliveries to the client.
    pub inflight: u64,
    /// The number of QoS 2 messages from the client that still await their PUBREL.
    pub unreleased: u64,
    /// The client's present or last connection.
    pub device: Device,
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
    /// The unique number that the message got when it was retained
    /// ([`RetainedMessage::number`](crate::stores::retained::RetainedMessage::number)). An operator's removal names it, so that a newer
    /// message on the topic is not removed.
    pub number: u64,
}

/// One page of a list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Page<T> {
    /// The items. Even a page that is not the last may have fewer than requested, because the work per page is bounded.
    pub items: Vec<T>,
    /// Where the next page begins; `None` on the last one.
    pub next: Option<String>,
}

impl Inspector<'_> {
    /// Lists sessions by client id, starting after `after` (`""` for the first page). Examines up to `limit` sessions. If `connected` is
    /// set, offline sessions are left out.
    #[must_use]
    pub fn session_page(self, after: &str, limit: usize, connected: bool) -> Page<SessionSummary> {
        let clients = self.client_ids(after, limit);
        let next = clients.last().filter(|_| clients.len() == limit).map(|last| String::from(last.as_str()));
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
            device: self.device(session),
        })
    }

    /// Lists up to `limit` retained messages that match a filter, ordered by topic levels. `after` is the previous page's `next`, or `""`
    /// for the first page.
    #[must_use]
    pub fn retained_page(self, filter: &TopicFilter, after: &str, limit: usize) -> Page<RetainedSummary> {
        let mut items = Vec::new();
        let mut from = retained::position(after);
        for _ in 0..limit.saturating_mul(STEPS_PER_ITEM) {
            if items.len() == limit {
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
                LookupStep::SkipTo(to) => from = to,
                LookupStep::Done => return Page { items, next: None },
            }
        }
        Page { items, next: Some(retained::position_text(&from)) }
    }

    /// Lists up to `limit` topics that have a retained message, ordered by topic levels, from the topic `from` on. Topics that start with
    /// `$` are included.
    #[must_use]
    pub fn retained_topics(self, from: &str, limit: usize) -> Vec<String> {
        self.store.retained.topics_from(from).take(limit).collect()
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
    fn paging_lists_each_matching_retained_message_once() {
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
                set_at: None,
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
