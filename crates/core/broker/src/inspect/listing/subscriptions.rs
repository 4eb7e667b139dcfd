//! Pages of subscriptions: all of them, or those that match a topic.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::ops::Bound::{Included, Unbounded};

use quartet_packet::{Topic, TopicFilter, Utf8String, matches};

use crate::inspect::listing::{Page, STEPS_PER_ITEM};
use crate::inspect::view::GroupView;
use crate::receivers::inspector::Inspector;
use crate::values::connection_id::ConnectionId;
use crate::values::principal::Principal;
use crate::values::receiver::{ReceiverKind, SessionSlot};
use crate::values::subscription::Subscription;

/// The summary of a subscription.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SubscriptionSummary {
    /// Whether the subscriber is a client, or something internal such as a link, stream or work queue.
    pub kind: ReceiverKind,
    /// The client that subscribes.
    pub client_id: Utf8String,
    /// The subscriber's user; `None` for a link, to which no ACL applies.
    pub principal: Option<Principal>,
    /// The subscriber's connection. `None` if the client is offline or its node is down.
    pub connection: Option<ConnectionId>,
    /// The filter.
    pub filter: TopicFilter,
    /// The subscription's options and identifier.
    pub subscription: Subscription,
    /// The consumer count and queue status of the shared subscription. `None` if the filter is not shared.
    pub group: Option<GroupView>,
}

/// The most sessions and filters that one call examines. That takes half a millisecond.
const MAX_STEPS: usize = 4096;

/// Up to so many subscribers of a topic are looked up and sorted, which takes no longer than those steps.
const FEW_SUBSCRIBERS: usize = 1024;

impl Inspector<'_> {
    /// Lists up to `limit` subscriptions, ordered by client id and filter. `from` is the previous page's `next`, or `""` for the first
    /// page. With a `topic`, lists only the filters that match it, ignoring a `$share/NAME/` prefix.
    #[must_use]
    pub fn subscription_page(
        self,
        topic: Option<&Topic>,
        from: &str,
        limit: usize,
    ) -> Page<SubscriptionSummary> {
        let (client, filter) = position(from);
        let mut items = Vec::new();
        let mut steps = 0..limit.saturating_mul(STEPS_PER_ITEM).min(MAX_STEPS);
        let subscribers = topic.and_then(|topic| self.few_subscribers(topic));
        let clients = subscribers.as_ref().unwrap_or(self.receivers.sessions.clients());
        let clients = clients.range::<[u8], _>((Included(client.as_bytes()), Unbounded));
        for (client_id, slot) in clients {
            if steps.next().is_none() {
                return Page { items, next: Some(position_text(client_id, "")) };
            }
            let session =
                self.receivers.sessions.get(*slot).filter(|session| !session.expired(self.cluster.time));
            let Some(session) = session else { continue };
            let first = if client_id.as_str() == client { filter } else { "" };
            for (filter, subscription) in session.filters.beginning_with(first) {
                if items.len() == limit || steps.next().is_none() {
                    return Page { items, next: Some(position_text(client_id, filter.as_str())) };
                }
                if topic.is_none_or(|topic| matches(filter, topic)) {
                    items.push(SubscriptionSummary {
                        client_id: client_id.clone(),
                        kind: session.kind(),
                        principal: session.kind().is_created_by_clients().then(|| session.principal.clone()),
                        connection: self.cluster.live(session),
                        filter: filter.clone(),
                        subscription: *subscription,
                        group: self.group(filter),
                    });
                }
            }
        }
        Page { items, next: None }
    }

    /// The clients that have a filter for this topic. `None` if they are so many that a scan of all clients soon finds a page of them.
    fn few_subscribers(self, topic: &Topic) -> Option<BTreeMap<Utf8String, SessionSlot>> {
        let trie = &self.receivers.subscriptions;
        let levels = || topic.as_bytes().split(|byte| *byte == b'/');
        if trie.count(levels(), None) > FEW_SUBSCRIBERS {
            return None;
        }
        let mut slots = Vec::new();
        let mut members = Vec::new();
        trie.matching_levels(
            levels(),
            |slot, _| slots.push(slot),
            |_, share| members.extend(share.consumers.keys().take(FEW_SUBSCRIBERS + 1 - members.len())),
        );
        if members.len() > FEW_SUBSCRIBERS {
            return None;
        }
        let sessions = &self.receivers.sessions;
        let mut subscribers = BTreeMap::new();
        for slot in slots.into_iter().chain(members) {
            // An ended session stays in the trie until background work has come to it.
            if let Some(session) = sessions.get(slot)
                && !session.ending
            {
                subscribers.insert(session.client_id.clone(), slot);
            }
        }
        Some(subscribers)
    }
}

/// Encodes where the next page begins: the length of the client id, a colon, the client id, and the filter.
fn position_text(client_id: &Utf8String, filter: &str) -> String {
    format!("{}:{client_id}{filter}", client_id.as_bytes().len())
}

/// The inverse of [`position_text`]. An invalid text selects the first page.
fn position(text: &str) -> (&str, &str) {
    let split = text.split_once(':').and_then(|(length, rest)| rest.split_at_checked(length.parse().ok()?));
    split.unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use std::borrow::ToOwned;

    use quartet_packet::{QoS, SubscriptionOptions, Version};

    use super::*;
    use crate::broker::Broker;
    use crate::receivers::session::Session;
    use crate::values::settings::Settings;

    #[test]
    fn paging_lists_each_matching_subscription_once() {
        check_pages(0, "t/x");
        check_pages(FEW_SUBSCRIBERS, "t/x");
        check_pages(FEW_SUBSCRIBERS, "$share/g/t/+");
    }

    /// Besides four clients, there is a `crowd` with this filter.
    fn check_pages(crowd: usize, filter_of_crowd: &str) {
        let mut broker = Broker::new(1, Settings::default());
        let crowd = Vec::from_iter((0..crowd).map(|number| format!("e{number:04}")));
        let mut wanted =
            Vec::from([("a", "t/#"), ("a", "u"), ("b:1", "$share/g/t/+"), ("b:1", "+/x"), ("d", "t/x")]);
        wanted.extend(crowd.iter().map(|client| (client.as_str(), filter_of_crowd)));
        for client in ["a", "b:1", "c", "d"].into_iter().chain(crowd.iter().map(String::as_str)) {
            let client_id = Utf8String::try_from(client).expect("an id");
            let principal = Principal(Utf8String::default());
            let slot =
                broker.receivers.sessions.insert(Session::new(1, client_id, principal, Version::V5, 1));
            for (_, filter) in wanted.iter().filter(|(of, _)| *of == client) {
                let filter = TopicFilter::try_from(*filter).expect("a filter");
                let options = SubscriptionOptions::new(QoS::AtLeastOnce);
                let subscription = Subscription { options, identifier: None };
                broker.receivers.subscriptions.insert(&filter, slot, subscription);
                broker
                    .receivers
                    .sessions
                    .change(slot, |session| session.filters.insert(filter, subscription));
            }
        }
        let topic = Topic::try_from("t/x").expect("a topic");
        let matching = [&wanted[..1], &wanted[2..]].concat();
        for (topic, expected) in [(None, &wanted[..]), (Some(&topic), &matching[..])] {
            let (mut found, mut from) = (Vec::new(), String::new());
            loop {
                let page = broker.inspect().subscription_page(topic, &from, 1);
                let names = |one: &SubscriptionSummary| {
                    (one.client_id.as_str().to_owned(), one.filter.as_str().to_owned())
                };
                found.extend(page.items.iter().map(names));
                let Some(next) = page.next else { break };
                assert!(next != from, "a page goes forward");
                from = next;
            }
            let expected =
                expected.iter().map(|(client, filter)| ((*client).to_owned(), (*filter).to_owned()));
            assert_eq!(found, expected.collect::<Vec<_>>());
        }
    }
}
