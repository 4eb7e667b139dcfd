//! The trie of topic filters that messages are matched against.
//!
//! The trie has one node for each topic level, stored in an arena. One hash table maps (parent, level) to the child. Clients choose the
//! levels, so the hash is keyed with a seed from the replicated state. `+` has its own edge. The subscribers of `…/#` are stored in the
//! node before the `#`, so that `sport/#` matches `sport` too.
//!
//! ```text
//!   root ─ "sport" ─┬─ "tennis" ─ + ─ "score"     subscribers of sport/tennis/+/score
//!                   └ multi: subscribers of sport/#
//! ```
//!
//! Shared subscriptions are in the same trie, so that one walk finds both kinds of subscription.
//!
//! The code does not recurse and does not iterate over the hash table. The order of the arena affects no result, because callers sort the
//! matches by session. The trie is derived from the sessions' filters, and is rebuilt when a state is loaded.

pub(crate) mod crowds;
mod level;
mod reach;
pub(crate) mod share;
mod subscribers;

use alloc::vec::Vec;
use core::hash::Hasher;
use core::num::NonZeroU32;

use hashbrown::HashTable;
use quartet_packet::{QoS, Topic, TopicFilter};
use siphasher::sip::SipHasher13;

use crate::receivers::subscriptions::crowds::{CROWD, CrowdId, Crowds};
use crate::receivers::subscriptions::level::Level;
use crate::receivers::subscriptions::reach::Reach;
use crate::receivers::subscriptions::share::Share;
use crate::receivers::subscriptions::subscribers::{NodeSubscribers, Subscribers};
use crate::values::receiver::SessionSlot;
use crate::values::subscription::Subscription;
use crate::values::tenant::namespace::Namespace;

/// The index of a node in the arena.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct NodeIndex(u32);

const ROOT: NodeIndex = NodeIndex(0);

#[derive(Clone, Debug)]
struct TrieNode {
    parent: NodeIndex,
    level: Level,
    /// The number of children other than `+`. They are looked up in the hash table `Subscriptions::named`.
    named: u32,
    /// The XOR of their indexes. That is the index of an only child, which is thus found without a hash.
    named_xor: u32,
    /// The child for `+`. The root is nobody's child, so the index is not 0.
    plus: Option<NonZeroU32>,
    subscribers: NodeSubscribers,
}

impl TrieNode {
    fn plus_child(&self) -> Option<NodeIndex> {
        self.plus.map(|index| NodeIndex(index.get()))
    }
}

/// The subscriptions of all sessions, as a trie of their topic filters.
#[derive(Clone, Debug)]
pub(crate) struct Subscriptions {
    seed: u64,
    nodes: Vec<TrieNode>,
    free: Vec<NodeIndex>,
    named: HashTable<NodeIndex>,
    count: usize,
    shares: usize,
    max_receivers: Reach,
    pub(crate) crowds: Crowds,
}

impl Subscriptions {
    pub(crate) fn new(seed: u64) -> Self {
        Self {
            seed,
            nodes: Vec::from([node(ROOT, b"")]),
            free: Vec::new(),
            named: HashTable::new(),
            count: 0,
            shares: 0,
            max_receivers: Reach::default(),
            crowds: Crowds::default(),
        }
    }

    /// The number of subscriptions.
    pub(crate) fn len(&self) -> usize {
        self.count
    }

    /// The number of shared subscriptions.
    pub(crate) fn shares(&self) -> usize {
        self.shares
    }

    /// An upper bound for the number of subscriptions and shared groups that one message can match.
    pub(crate) fn max_receivers(&self) -> usize {
        self.max_receivers.get() + self.shares
    }

    /// Whether a filter begins with this level.
    pub(crate) fn has_first_level(&self, level: &[u8]) -> bool {
        self.child(ROOT, level).is_some()
    }

    /// Adds or replaces a subscription.
    pub(crate) fn insert(&mut self, filter: &TopicFilter, session: SessionSlot, subscription: Subscription) {
        let (levels, multi) = levels(filter);
        let mut node_index = ROOT;
        for level in levels {
            node_index = match self.child(node_index, level) {
                Some(child) => child,
                None => self.add_child(node_index, level),
            };
        }
        self.nodes[index(node_index)].subscribers.change(multi, |subscribers| {
            if filter.is_shared() {
                let share = subscribers.shares.entry(filter.clone()).or_default();
                self.shares += usize::from(share.consumers.is_empty());
                self.count += usize::from(share.consumers.insert(session, subscription).is_none());
                return;
            }
            let is_new = subscribers.take(session, &mut self.crowds).is_none();
            subscribers.add(session, subscription, &mut self.crowds);
            let all = subscribers.len(&self.crowds);
            if is_new {
                self.count += 1;
                self.max_receivers.changed(filter, all - 1, all);
            }
            let hash = hash(self.seed, ROOT, filter.as_bytes());
            if subscribers.crowd.is_none() && (all >= CROWD || self.crowds.missed.contains_key(&hash)) {
                subscribers.become_crowd(CrowdId(node_index, multi), hash, &mut self.crowds);
            }
        });
    }

    /// Records whether a session is offline, so that QoS 0 messages can skip it. This takes one step for each of its filters that has many
    /// subscribers.
    pub(crate) fn set_offline(&mut self, session: SessionSlot, is_offline: bool) {
        if !self.crowds.set_offline(session, is_offline) {
            return;
        }
        for CrowdId(node_index, multi) in Vec::from_iter(self.crowds.of(session)) {
            self.nodes[index(node_index)].subscribers.change(multi, |subscribers| {
                if let Some(subscription) = subscribers.take(session, &mut self.crowds) {
                    subscribers.add(session, subscription, &mut self.crowds);
                }
            });
        }
    }

    /// Removes a subscription, and the trie nodes that are unused afterwards. Returns false if the subscription or a node was missing.
    pub(crate) fn remove(&mut self, filter: &TopicFilter, session: SessionSlot) -> bool {
        let (levels, multi) = levels(filter);
        let mut node_index = ROOT;
        for level in levels {
            match self.child(node_index, level) {
                Some(child) => node_index = child,
                None => return false,
            }
        }
        let removed = self.nodes[index(node_index)].subscribers.change(multi, |subscribers| {
            if filter.is_shared() {
                let consumers = &mut subscribers.shares.get_mut(filter)?.consumers;
                consumers.remove(&session)?;
                if consumers.is_empty() {
                    subscribers.shares.remove(filter);
                    self.shares -= 1;
                }
            } else {
                subscribers.take(session, &mut self.crowds)?;
                let all = subscribers.len(&self.crowds);
                self.max_receivers.changed(filter, all + 1, all);
                subscribers.crowd.take_if(|_| all == 0).inspect(|id| self.crowds.end(*id));
            }
            self.count -= 1;
            Some(())
        });
        removed.is_some() && self.prune(node_index)
    }

    /// Visits the subscriptions and shared subscriptions that match a topic, in no particular order. For a filter with many subscribers,
    /// `visit` gets only the online sessions, and `visit_crowd` gets an id that stands for all the offline ones.
    pub(crate) fn matching(
        &self,
        topic: &Topic,
        mut visit: impl FnMut(SessionSlot, &Subscription),
        mut visit_share: impl FnMut(&TopicFilter, &Share),
        mut visit_crowd: impl FnMut(CrowdId),
    ) {
        self.walk(topic.as_bytes().split(|byte| *byte == b'/'), |Subscribers { sessions, crowd, shares }| {
            sessions.iter().for_each(|(session, subscription)| visit(*session, subscription));
            shares.iter().for_each(|(filter, share)| visit_share(filter, share));
            crowd.iter().for_each(|id| visit_crowd(*id));
        });
    }

    /// Visits all subscriptions and shared subscriptions that match the topic with these levels, including those of offline sessions.
    pub(crate) fn matching_levels<'a>(
        &self,
        levels: impl Iterator<Item = &'a [u8]>,
        mut visit: impl FnMut(SessionSlot, &Subscription),
        mut visit_share: impl FnMut(&TopicFilter, &Share),
    ) {
        self.walk(levels, |subscribers| {
            subscribers.each(&self.crowds, &mut visit);
            subscribers.shares.iter().for_each(|(filter, share)| visit_share(filter, share));
        });
    }

    /// The number of subscriptions and shared groups that match a topic. If `qos` is given, the count excludes the offline sessions that a
    /// message with this QoS skips (see `Crowds::split`). The cost does not depend on the number of subscribers.
    pub(crate) fn count<'a>(&self, levels: impl Iterator<Item = &'a [u8]>, qos: Option<QoS>) -> usize {
        let mut count = 0;
        self.walk(levels, |subscribers| {
            let skipped =
                subscribers.crowd.zip(qos).map_or(0, |(id, qos)| crowds::count(self.crowds.split(id, qos).0));
            count += subscribers.len(&self.crowds) - skipped + subscribers.shares.len();
        });
        count
    }

    /// The names of the streams that have readers.
    pub(crate) fn streams_with_readers(&self, topic: &Topic) -> impl Iterator<Item = &[u8]> {
        self.max_receivers.streams(Namespace::of_topic(topic.as_str()).map_or("", |tenant| tenant.0))
    }

    fn walk<'a>(&self, topic: impl Iterator<Item = &'a [u8]>, mut visit: impl FnMut(&Subscribers)) {
        // `extend` fills the inline array in place, whereas `collect` would copy it.
        let mut levels = smallvec::SmallVec::<&[u8], 16>::new();
        levels.extend(topic);
        let dollar = levels.first().is_some_and(|first| first.starts_with(b"$"));
        let mut open = smallvec::SmallVec::<(NodeIndex, usize), 16>::new();
        open.push((ROOT, 0));
        while let Some((node_index, depth)) = open.pop() {
            let node = self.node(node_index);
            // A filter that begins with a wildcard does not match a topic that begins with `$` [MQTT-4.7.2-1].
            let wild = !(dollar && depth == 0);
            if wild {
                node.subscribers.visit(true, &mut visit);
            }
            let Some(level) = levels.get(depth) else {
                node.subscribers.visit(false, &mut visit);
                continue;
            };
            if wild && let Some(plus) = node.plus_child() {
                open.push((plus, depth + 1));
            }
            if let Some(child) = self.named_child(node_index, level) {
                open.push((child, depth + 1));
            }
        }
    }

    /// Visits all subscriptions in the order of the arena, so that the caller can compare them with the sessions' filters.
    pub(crate) fn for_each(&self, mut visit: impl FnMut(&[u8], SessionSlot, &Subscription)) {
        for start in 0..self.nodes.len() {
            let Ok(start) = u32::try_from(start) else {
                return;
            };
            let node = self.node(NodeIndex(start));
            if node.subscribers.is_empty() {
                continue;
            }
            let mut path: Vec<&[u8]> = Vec::new();
            let mut node_index = NodeIndex(start);
            while node_index != ROOT {
                let node = self.node(node_index);
                path.push(node.level.as_bytes());
                node_index = node.parent;
            }
            path.reverse();
            for multi in [false, true] {
                path.extend(multi.then_some(b"#".as_slice()));
                node.subscribers.visit(multi, |subscribers| {
                    subscribers.each(&self.crowds, |session, subscription| {
                        visit(&path.join(&b'/'), session, subscription)
                    });
                    for (filter, share) in &subscribers.shares {
                        share.consumers.iter().for_each(|(session, subscription)| {
                            visit(filter.as_bytes(), *session, subscription)
                        });
                    }
                });
            }
        }
    }

    /// Number of arena nodes in use, without the root.
    #[cfg(test)]
    pub(crate) fn nodes(&self) -> usize {
        self.nodes.len() - self.free.len() - 1
    }

    fn node(&self, node_index: NodeIndex) -> &TrieNode {
        &self.nodes[index(node_index)]
    }

    fn node_mut(&mut self, node_index: NodeIndex) -> &mut TrieNode {
        &mut self.nodes[index(node_index)]
    }

    fn child(&self, parent: NodeIndex, level: &[u8]) -> Option<NodeIndex> {
        if level == b"+" { self.node(parent).plus_child() } else { self.named_child(parent, level) }
    }

    fn named_child(&self, parent: NodeIndex, level: &[u8]) -> Option<NodeIndex> {
        let is_it = |node_index: &NodeIndex| is_child_at(&self.nodes, *node_index, parent, level);
        let node = self.node(parent);
        match node.named {
            0 => None,
            1 => Some(NodeIndex(node.named_xor)).filter(is_it),
            _ => self.named.find(hash(self.seed, parent, level), is_it).copied(),
        }
    }

    fn add_child(&mut self, parent: NodeIndex, level: &[u8]) -> NodeIndex {
        let plus = level == b"+";
        let fresh = node(parent, level);
        let node_index = match self.free.pop() {
            Some(node_index) => {
                *self.node_mut(node_index) = fresh;
                node_index
            }
            None => {
                let node_index = u32::try_from(self.nodes.len());
                self.nodes.push(fresh);
                NodeIndex(node_index.expect("settings bound subscriptions far below 2^32 levels"))
            }
        };
        if plus {
            self.node_mut(parent).plus = NonZeroU32::new(node_index.0);
            return node_index;
        }
        self.node_mut(parent).named += 1;
        self.node_mut(parent).named_xor ^= node_index.0;
        let (seed, nodes) = (self.seed, &self.nodes);
        let rehash = |node_index: &NodeIndex| {
            let TrieNode { parent, level, .. } = &nodes[index(*node_index)];
            hash(seed, *parent, level.as_bytes())
        };
        self.named.insert_unique(hash(seed, parent, level), node_index, rehash);
        node_index
    }

    /// Removes unused nodes, from `from` up towards the root. Returns false if a removed node was missing from the hash table.
    fn prune(&mut self, from: NodeIndex) -> bool {
        let (mut node_index, mut found_all) = (from, true);
        while node_index != ROOT {
            let node = self.node_mut(node_index);
            let needed = node.named > 0 || node.plus.is_some() || !node.subscribers.is_empty();
            if needed {
                return found_all;
            }
            let parent = node.parent;
            match core::mem::replace(&mut node.level, Level::new(b"")).as_bytes() {
                b"+" => self.node_mut(parent).plus = None,
                level => {
                    let hash = hash(self.seed, parent, level);
                    match self.named.find_entry(hash, |found| *found == node_index) {
                        Ok(entry) => drop(entry.remove()),
                        Err(_) => found_all = false,
                    }
                    self.node_mut(parent).named -= 1;
                    self.node_mut(parent).named_xor ^= node_index.0;
                }
            }
            self.free.push(node_index);
            node_index = parent;
        }
        found_all
    }
}

fn node(parent: NodeIndex, level: &[u8]) -> TrieNode {
    TrieNode {
        parent,
        level: Level::new(level),
        named: 0,
        named_xor: 0,
        plus: None,
        subscribers: NodeSubscribers::None,
    }
}

/// Splits a filter into its levels, without a `$share/NAME/` prefix or a final `#`. The bool is true if the filter ends in `#`.
fn levels(filter: &TopicFilter) -> (impl Iterator<Item = &[u8]>, bool) {
    let bytes = if filter.is_shared() { filter.pattern().as_bytes() } else { filter.as_bytes() };
    let (path, multi) = match bytes {
        b"#" => (None, true),
        _ => match bytes.strip_suffix(b"/#") {
            Some(path) => (Some(path), true),
            None => (Some(bytes), false),
        },
    };
    let levels = path.into_iter().flat_map(|path| path.split(|byte| *byte == b'/'));
    (levels, multi)
}

fn is_child_at(nodes: &[TrieNode], node_index: NodeIndex, parent: NodeIndex, level: &[u8]) -> bool {
    let node = &nodes[index(node_index)];
    node.parent == parent && node.level.as_bytes() == level
}

fn hash(seed: u64, parent: NodeIndex, level: &[u8]) -> u64 {
    let mut hasher = SipHasher13::new_with_keys(seed, u64::from(parent.0));
    hasher.write(level);
    hasher.finish()
}

fn index(node_index: NodeIndex) -> usize {
    usize::try_from(node_index.0).expect("a machine that holds the state has 32 bit addresses at least")
}

#[cfg(test)]
mod tests {
    use alloc::borrow::ToOwned;
    use alloc::collections::BTreeSet;
    use alloc::string::String;

    use proptest::prelude::*;
    use quartet_packet::matches;

    use super::*;
    use quartet_packet::SubscriptionOptions;

    const OPTIONS: Subscription = Subscription {
        options: SubscriptionOptions {
            qos: QoS::AtLeastOnce,
            no_local: false,
            retain_as_published: false,
            retain_handling: quartet_packet::RetainHandling::Send,
        },
        identifier: None,
    };

    fn level(wild: bool) -> impl Strategy<Value = String> {
        let levels = ["", "a", "b", "$x", "+"];
        let choices: usize = if wild { 5 } else { 4 };
        (0..choices).prop_map(move |choice| levels[choice].into())
    }

    prop_compose! {
        fn topic()(levels in prop::collection::vec(level(false), 1..5)) -> String {
            levels.join("/")
        }
    }

    prop_compose! {
        fn filter()(levels in prop::collection::vec(level(true), 1..5), multi: bool, share in 0..4) -> String {
            let path = levels.join("/");
            let pattern = if multi && levels.len() == 1 { "#".into() }
            else if multi { path + "/#" }
            else { path };
            match share {
                0 => "$share/g/".to_owned() + &pattern,
                1 => "$share/h/".to_owned() + &pattern,
                _ => pattern,
            }
        }
    }

    #[test]
    fn thousand_disjoint_filters_add_only_one_to_the_bound_on_receivers_per_message() {
        let mut trie = Subscriptions::new(7);
        for device in 0..1000 {
            for filter in [alloc::format!("devices/{device}/#"), alloc::format!("halls/{}/+", device / 10)] {
                trie.insert(&filter.as_str().try_into().expect("valid"), SessionSlot(device), OPTIONS);
            }
        }
        assert_eq!(trie.max_receivers(), 1 + 10);
    }

    proptest! {
        /// After any series of inserts and removals, the trie finds the same subscriptions as `matches`, which follows MQTT section 4.7.
        #[test]
        fn trie_agrees_with_the_reference_matcher(
            changes in prop::collection::vec((filter(), 0_u32..4, any::<bool>()), 1..60),
            topics in prop::collection::vec(topic(), 1..20),
        ) {
            let mut trie = Subscriptions::new(7);
            let mut plain = BTreeSet::new();
            for (filter, session, add) in changes {
                let Ok(filter) = TopicFilter::try_from(filter.as_str()) else { continue };
                let session = SessionSlot(session);
                if add {
                    trie.insert(&filter, session, OPTIONS);
                    plain.insert((filter, session));
                } else {
                    let removed = trie.remove(&filter, session);
                    prop_assert_eq!(removed, plain.remove(&(filter, session)));
                }
                prop_assert_eq!(trie.len(), plain.len());
            }
            for topic in topics {
                let Ok(topic) = Topic::try_from(topic.as_str()) else { continue };
                let mut found = Vec::new();
                let mut shared = Vec::new();
                trie.matching(&topic, |session, _| found.push(session), |filter, share| {
                    shared.extend(share.consumers.keys().map(|session| (filter.clone(), *session)));
                }, |_| {});
                prop_assert!(found.len() + trie.shares() <= trie.max_receivers(), "{}", topic);
                for (filter, session) in &shared {
                    prop_assert!(filter.is_shared() && plain.contains(&(filter.clone(), *session)));
                    found.push(*session);
                }
                found.sort_unstable();
                let expected = plain.iter().filter(|(filter, _)| matches(filter, &topic));
                let mut expected: Vec<_> = expected.map(|(_, session)| *session).collect();
                expected.sort_unstable();
                prop_assert_eq!(found, expected, "{}", topic);
            }
            for (filter, session) in &plain {
                trie.remove(filter, *session);
            }
            prop_assert_eq!((trie.nodes(), trie.max_receivers()), (0, 0), "removing frees every branch");
            prop_assert!(trie.named.is_empty());
        }
    }
}
