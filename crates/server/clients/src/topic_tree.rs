//! The topics that the clients of this node publish to, with their rates and last values.
//!
//! A message is counted for its topic and for each prefix of it (a "branch"). When the tree is full, a new topic is counted only for
//! existing branches, and the quietest branches are periodically evicted. So busy branches are found however many topics there are.

pub(crate) mod sampler;

use std::collections::{HashMap, HashSet};

use quartet_admin::traffic::{BRANCHES, Branch, LastValue, NotPublished, Topics};
use quartet_broker::TenantId;
use quartet_connection::MonotonicTime;

use sampler::Sample;

/// Maximum number of branches (topics and topic prefixes) in the tree. Without a long value, each takes at most 570 bytes, and typically a
/// third of that.
const MOST_BRANCHES: usize = 12_000;

/// Maximum levels and bytes of a tracked topic. A deeper or longer topic is counted only for its prefixes within these limits.
const DEEPEST: usize = 12;
const LONGEST_PATH: usize = 256;

/// Number of bytes stored from the start of each topic's last payload in any case, and shown in lists.
const VALUE: usize = 120;

/// Up to this many bytes of a payload are stored while there is room. They are copied under the tree's lock, which must stay short.
const LONG_VALUE: usize = 4096;

/// The room for the bytes beyond `VALUE` of all topics together. It gives each topic of a full tree about 470 bytes.
const ROOM_FOR_LONG_VALUES: usize = 4 << 20;

/// Time constant of the rates' exponential decay, in milliseconds: a message this old has about a third of its weight left.
const MEMORY: f32 = 30_000.0;

/// Minimum milliseconds between two evictions of quiet branches from a full tree. Each eviction takes about a millisecond.
const PRUNING: u64 = 10_000;

/// Exponentially decaying sums of messages and bytes, as of the time `at`.
#[derive(Clone, Copy, Debug, Default)]
struct Traffic {
    at: u64,
    messages: f32,
    bytes: f32,
}

impl Traffic {
    fn at(self, now: u64) -> Self {
        let left = (-(now.saturating_sub(self.at) as f32) / MEMORY).exp();
        Self { at: now.max(self.at), messages: self.messages * left, bytes: self.bytes * left }
    }

    fn add(&mut self, more: Self) {
        *self = self.at(more.at);
        (self.messages, self.bytes) = (self.messages + more.messages, self.bytes + more.bytes);
    }
}

/// Identifies one update of the tree. The first has the number 1.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct UpdateId(pub(crate) u64);

#[derive(Debug)]
struct LastMessage {
    update: UpdateId,
    at: u64,
    payload_bytes: usize,
    retain: bool,
    payload_start: Box<[u8]>,
    not_published: Option<NotPublished>,
}

#[derive(Debug, Default)]
struct TreeBranch {
    traffic: Traffic,
    /// The tenant whose client has published here last.
    tenant: Option<TenantId>,
    /// The last message on exactly this topic.
    last: Option<LastMessage>,
}

impl TreeBranch {
    /// What its value takes of `ROOM_FOR_LONG_VALUES`.
    fn long_bytes(&self) -> usize {
        self.last.as_ref().map_or(0, |last| last.payload_start.len().saturating_sub(VALUE))
    }

    fn view(&self, path: &str, now: u64) -> Branch {
        let (traffic, seconds) = (self.traffic.at(now), period_seconds(now));
        Branch {
            path: path.to_owned(),
            messages_per_second: (traffic.messages / seconds).into(),
            bytes_per_second: (traffic.bytes / seconds).into(),
            has_branches: false,
            last: self.last.as_ref().map(|last| LastValue {
                milliseconds_ago: now.saturating_sub(last.at),
                payload_bytes: last.payload_bytes as u64,
                text: text_of(
                    last.payload_start.get(..VALUE).unwrap_or(&last.payload_start),
                    last.payload_bytes,
                ),
                not_published: last.not_published,
                retain: last.retain,
            }),
        }
    }
}

/// Returns the seconds that the sums in [`Traffic`] cover, for converting them to rates. The period is shorter just after the node starts.
fn period_seconds(now: u64) -> f32 {
    MEMORY * (1.0 - (-(now.max(1000) as f32) / MEMORY).exp()) / 1000.0
}

/// This node's traffic statistics by topic. Times are milliseconds since the node started.
#[derive(Debug, Default)]
pub struct TopicTree {
    /// The statistics of each topic and topic prefix.
    branches: HashMap<Box<str>, TreeBranch>,
    all: Traffic,
    pruned_at: u64,
    last_update: UpdateId,
    /// Whether a busy client was sampled, or a topic was too deep or too long, so that topics and last values may be missing.
    has_gap: bool,
    /// The used part of `ROOM_FOR_LONG_VALUES`.
    long_bytes: usize,
    /// The cluster's count of erasures when the values were stored.
    erasures: u32,
}

impl TopicTree {
    /// Deletes all last values if the cluster has begun another erasure. The tree cannot tell which of them are deleted messages.
    pub(crate) fn follow_erasures(&mut self, count: u32) {
        if std::mem::replace(&mut self.erasures, count) != count {
            self.branches.values_mut().for_each(|branch| branch.last = None);
            self.long_bytes = 0;
        }
    }

    /// Counts the messages of `sample` for `topic`. The last of them has `payload`, and `tenant` is that of their publisher.
    pub(crate) fn add(
        &mut self,
        topic: &str,
        payload: &[u8],
        retain: bool,
        tenant: Option<TenantId>,
        sample: Sample,
    ) -> UpdateId {
        self.last_update.0 += 1;
        let MonotonicTime(now) = sample.at;
        if self.branches.len() >= MOST_BRANCHES && now >= self.pruned_at + PRUNING {
            self.prune(now);
        }
        let traffic = Traffic { at: now, messages: sample.messages as f32, bytes: sample.bytes as f32 };
        self.all.add(traffic);
        self.has_gap |= sample.has_gap;
        let ends = topic.match_indices('/').map(|(end, _)| end).chain([topic.len()]);
        for (level, end) in ends.enumerate() {
            let Some(path) = topic.get(..end).filter(|_| level < DEEPEST && end <= LONGEST_PATH) else {
                self.has_gap = true;
                break;
            };
            let has_room = self.branches.len() < MOST_BRANCHES;
            let branch = match self.branches.get_mut(path) {
                Some(branch) => branch,
                None if has_room => self.branches.entry(path.into()).or_default(),
                None => break,
            };
            // A new tenant does not inherit the value of a removed one with the same name.
            if std::mem::replace(&mut branch.tenant, tenant).zip(tenant).is_some_and(|(old, new)| old != new)
            {
                self.long_bytes -= branch.long_bytes();
                branch.last = None;
            }
            branch.traffic.add(traffic);
            if path.len() == topic.len() {
                self.long_bytes -= branch.long_bytes();
                let kept = LONG_VALUE.min(VALUE + ROOM_FOR_LONG_VALUES - self.long_bytes);
                branch.last = Some(LastMessage {
                    update: self.last_update,
                    at: now,
                    payload_bytes: payload.len(),
                    retain,
                    payload_start: payload.get(..kept).unwrap_or(payload).into(),
                    not_published: None,
                });
                self.long_bytes += branch.long_bytes();
            }
        }
        self.last_update
    }

    /// Records that the message of `update` reaches no subscriber, unless `topic` has a later message.
    pub(crate) fn mark(&mut self, topic: &str, update: UpdateId, why: NotPublished) {
        if let Some(TreeBranch { last: Some(last), .. }) = self.branches.get_mut(topic)
            && last.update == update
        {
            last.not_published = Some(why);
        }
    }

    /// The tenants that have branches.
    pub(crate) fn tenants(&self) -> HashSet<TenantId> {
        self.branches.values().filter_map(|branch| branch.tenant).collect()
    }

    /// Deletes the branches of `tenants`, with their values.
    pub(crate) fn forget(&mut self, tenants: &HashSet<TenantId>) {
        self.branches.retain(|_, branch| branch.tenant.is_none_or(|tenant| !tenants.contains(&tenant)));
        self.count_long_bytes();
    }

    fn count_long_bytes(&mut self) {
        self.long_bytes = self.branches.values().map(TreeBranch::long_bytes).sum();
    }

    /// The last message on `topic`, and all that is stored of its payload.
    pub fn value(&self, topic: &str, MonotonicTime(now): MonotonicTime) -> Option<(LastValue, &[u8])> {
        let branch = self.branches.get(topic)?;
        Some((branch.view(topic, now).last?, branch.last.as_ref()?.payload_start.as_ref()))
    }

    /// Evicts the quietest quarter of the branches. A branch has at least the traffic of its children, so children go before their parent.
    fn prune(&mut self, now: u64) {
        let rank = |path: &str, branch: &TreeBranch| {
            (branch.traffic.at(now).messages.to_bits(), usize::MAX - path.len())
        };
        let mut ranks = Vec::from_iter(self.branches.iter().map(|(path, branch)| rank(path, branch)));
        let (_, &mut border, _) = ranks.select_nth_unstable(MOST_BRANCHES / 4);
        let mut ties = MOST_BRANCHES / 4 - ranks.iter().filter(|rank| **rank < border).count();
        self.branches.retain(|path, branch| match rank(path, branch) {
            rank if rank == border && ties > 0 => {
                ties -= 1;
                false
            }
            rank => rank >= border,
        });
        self.count_long_bytes();
        self.pruned_at = now;
    }

    /// Whether topics may be missing, because the tree is full or has been.
    fn is_partial(&self) -> bool {
        self.pruned_at > 0 || self.branches.len() >= MOST_BRANCHES
    }

    /// The branches of all depths under `prefix`, unsorted and without `has_branches`, and whether topics may be missing.
    pub fn below(&self, prefix: &str, MonotonicTime(now): MonotonicTime) -> (Vec<Branch>, bool) {
        let below = self.branches.iter().filter(|(path, _)| path.starts_with(prefix));
        (below.map(|(path, branch)| branch.view(path, now)).collect(), self.is_partial() || self.has_gap)
    }

    /// Returns the direct children of `prefix`, busiest first, and every branch of the tree with more than 1% of all messages.
    pub fn level(&self, prefix: &str, MonotonicTime(now): MonotonicTime) -> Topics {
        let seconds = period_seconds(now);
        let parents = HashSet::<&str>::from_iter(
            self.branches.keys().filter_map(|path| Some(path.rsplit_once('/')?.0)),
        );
        let view = |(path, branch, _): (&str, &TreeBranch, Traffic)| Branch {
            has_branches: parents.contains(path),
            ..branch.view(path, now)
        };
        let all = || self.branches.iter().map(|(path, branch)| (&**path, branch, branch.traffic.at(now)));
        let is_in_level = |path: &str| path.strip_prefix(prefix).is_some_and(|level| !level.contains('/'));
        let mut level = Vec::from_iter(all().filter(|(path, ..)| is_in_level(path)));
        level.sort_unstable_by(|one, other| other.2.messages.total_cmp(&one.2.messages));
        let total = self.all.at(now).messages;
        Topics {
            messages_per_second: (total / seconds).into(),
            has_more: level.len() > BRANCHES || self.is_partial(),
            branches: level.into_iter().take(BRANCHES).map(view).collect(),
            busiest: all().filter(|(.., traffic)| traffic.messages * 100.0 > total).map(view).collect(),
            silent_nodes: Vec::new(),
        }
    }
}

/// Decodes the stored `start` of a payload of `size` bytes as text, dropping a character that truncation cut in two. `None` if it is not
/// UTF-8.
fn text_of(start: &[u8], size: usize) -> Option<String> {
    let end = match str::from_utf8(start) {
        Ok(_) => start.len(),
        Err(error) if error.error_len().is_none() && size > start.len() => error.valid_up_to(),
        Err(_) => return None,
    };
    String::from_utf8(start.get(..end)?.to_vec()).ok()
}

#[cfg(test)]
mod tests {
    use super::sampler::TopicSampler;
    use super::*;

    #[test]
    fn busy_topic_is_found_with_its_rate_even_when_the_tree_is_full() {
        let (mut tree, mut sampler) = (TopicTree::default(), TopicSampler::default());
        for now in 0..150_000 {
            tree.add(
                &format!("fleet/{now}/state"),
                b"on",
                false,
                None,
                Sample::of_one(MonotonicTime(now), 2),
            );
            sampler.set_time(MonotonicTime(now));
            if now > 20_000
                && let Some(sample) = sampler.count(201)
            {
                tree.add("fleet/loud/state", format!("a{}", "ä".repeat(100)).as_bytes(), false, None, sample);
            }
            assert!(tree.branches.len() <= MOST_BRANCHES);
        }
        let level = tree.level("fleet/", MonotonicTime(150_000));
        let loud = &level.branches[0];
        assert_eq!((loud.path.as_str(), loud.has_branches, level.has_more), ("fleet/loud", true, true));
        assert!((950.0..1050.0).contains(&loud.messages_per_second), "{loud:?}");
        assert!((1900.0..2100.0).contains(&level.messages_per_second));
        let last = level.busiest.iter().find_map(|branch| branch.last.clone()).expect("the busy topic");
        assert_eq!(
            (level.busiest.len(), last.payload_bytes, last.text),
            (3, 201, Some(format!("a{}", "ä".repeat(59))))
        );
    }

    #[test]
    fn empty_levels_are_tracked_and_deep_or_long_topics_are_truncated() {
        let mut tree = TopicTree::default();
        for topic in ["/a", &"x/".repeat(1000), &format!("y/{}", "z".repeat(1000))] {
            tree.add(topic, &[0xff], false, None, Sample::of_one(MonotonicTime(0), 1));
        }
        assert_eq!(tree.branches.len(), 2 + DEEPEST + 1);
        assert!(tree.below("", MonotonicTime(5)).1, "the tree says that it is partial");
        let under_empty = tree.level("/", MonotonicTime(5)).branches;
        assert_eq!(
            under_empty[0].last,
            Some(LastValue {
                milliseconds_ago: 5,
                payload_bytes: 1,
                text: None,
                not_published: None,
                retain: false
            })
        );
    }

    #[test]
    fn long_values_are_kept_while_there_is_room() {
        let (mut tree, now) = (TopicTree::default(), MonotonicTime(0));
        let mut kept = |topic: &str, size| {
            tree.add(topic, &vec![b'x'; size], false, None, Sample::of_one(now, size));
            tree.value(topic, now).map(|(_, start)| start.len())
        };
        assert_eq!(kept("first", 5000), Some(LONG_VALUE));
        assert_eq!((0..1100).map(|number| kept(&number.to_string(), 5000)).min(), Some(Some(VALUE)));
        assert_eq!([kept("first", 1), kept("late", 5000)], [Some(1), Some(LONG_VALUE)]);
    }

    #[test]
    fn tree_is_partial_once_a_client_was_sampled() {
        let (mut tree, now) = (TopicTree::default(), MonotonicTime(0));
        for has_gap in [false, true] {
            tree.add("door", b"open", false, None, Sample { has_gap, ..Sample::of_one(now, 4) });
            assert_eq!(tree.below("", now).1, has_gap);
        }
    }

    #[test]
    fn values_of_a_removed_tenant_are_deleted_even_if_its_name_is_reused() {
        let (mut tree, now) = (TopicTree::default(), MonotonicTime(0));
        let [old, new] = [1, 2].map(|id| std::num::NonZeroU32::new(id).map(TenantId));
        for (topic, tenant) in [("acme/a", old), ("acme/b", old), ("acme/a/c", new)] {
            tree.add(topic, b"x", false, tenant, Sample::of_one(now, 1));
        }
        tree.forget(&HashSet::from_iter(old));
        let with_value = tree.below("", now).0.into_iter().filter(|branch| branch.last.is_some());
        assert_eq!(Vec::from_iter(with_value.map(|branch| branch.path)), ["acme/a/c"]);
        assert_eq!(tree.tenants(), HashSet::from_iter(new));
    }

    #[test]
    fn refusal_marks_only_its_own_message() {
        let (mut tree, now) = (TopicTree::default(), MonotonicTime(0));
        let [first, second] =
            [b"1", b"2"].map(|payload| tree.add("door", payload, false, None, Sample::of_one(now, 1)));
        for (update, expected) in [(first, None), (second, Some(NotPublished::Refused))] {
            tree.mark("door", update, NotPublished::Refused);
            assert_eq!(tree.below("", now).0[0].last.as_ref().map(|last| last.not_published), Some(expected));
        }
    }
}
