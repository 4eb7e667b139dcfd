//! Decides whether a subscription is allowed.
//!
//! *A filter is allowed if at least one topic that it matches is allowed.* To find out, it is enough to check a few sample topics:
//!
//! - An allowed topic is allowed by a rule or by the default. So it matches both the filter and a rule that allows, or it is any topic of
//!   the filter. What two filters both match is described by one filter, their overlap.
//! - Where a level of the overlap is free, take a name that no rule has ([`Level::Fresh`]): a rule that denies this topic denies every
//!   other name there too. Where the overlap ends with `#`, try each number of further levels, up to one more than the deepest rule has.
//!
//! ```text
//!   filter  presses/+/#     overlap with  allow presses/%u/state     presses/ann/state       one topic to try
//!                                   with  allow presses/#            presses/‹fresh›/…       … 0, 1, 2 more levels
//! ```
//! The search costs one ACL decision for each rule that overlaps the filter. It is bounded by [`MAXIMUM_STEPS`] and by the caller's budget.
//! If the budget runs out, the subscription is granted. That is safe, because each delivery is checked too.

use alloc::vec::Vec;
use core::ops::ControlFlow;

use quartet_packet::{MAX_LEVELS, TopicFilter};

use crate::list::Compiled;
use crate::name_patterns::{LONGEST, Overlap};
use crate::trie::{Level, NodeIndex, Right, RuleVerdict};
use crate::{Decision, Subject};

/// The maximum number of steps (trie nodes visited and topics tried) to check one filter. This bounds the check to a few milliseconds,
/// because it runs while a log entry is applied.
pub(crate) const MAXIMUM_STEPS: usize = 10_000;

/// Comparing this many bytes of a pattern, after `%u` and `%c` are substituted, counts as one step of the search budget.
const BYTES_OF_A_STEP: usize = 32;

/// The decision when the search budget runs out: the subscription is granted, because each delivery is checked anyway.
const UNCHECKED: Decision = Decision { allowed: true, rule: None };

/// A topic filter split into levels. Each `+` becomes [`Level::Fresh`], a level name that no rule mentions.
pub(crate) struct Pattern<'a> {
    pub(crate) levels: Vec<Level<'a>>,
    /// Whether the filter ends with `#`.
    pub(crate) multi: bool,
}

impl<'a> Pattern<'a> {
    pub(crate) fn new(filter: &'a TopicFilter) -> Self {
        let mut levels: Vec<Level<'a>> = Vec::new();
        for level in filter.levels() {
            match level {
                "#" => return Self { levels, multi: true },
                "+" => levels.push(Level::Fresh),
                name => levels.push(Level::Named(name.as_bytes())),
            }
        }
        Self { levels, multi: false }
    }

    /// Whether the filter matches only topics that begin with `$`.
    pub(crate) fn is_dollar(&self) -> bool {
        self.levels.first().is_some_and(|level| level.is_dollar())
    }
}

/// A trie node that overlaps the filter and is still to be visited, with its depth and the topic level that leads to it.
struct OpenNode<'a> {
    place: NodeIndex,
    depth: usize,
    level: Level<'a>,
}

/// The result of one search step: continue, or stop with the decision that allows the filter.
type SearchFlow = ControlFlow<Decision>;

struct Search<'a> {
    list: &'a Compiled,
    subject: Subject<'a>,
    pattern: Pattern<'a>,
    /// The levels of the topic to try.
    topic: Vec<Level<'a>>,
    /// The number of topic levels in the deepest rule.
    deepest: usize,
    /// The cost of checking one sample topic, in steps of the search budget.
    steps_of_a_topic: usize,
    /// The remaining search budget, in steps.
    steps: &'a mut usize,
    /// The denial to report if no sample topic is allowed: the first denial by a rule, or else the one by default.
    denied: Option<Decision>,
}

/// Decides whether the client may subscribe to `filter`. Subtracts the work from the budget `steps`, and allows the filter if the budget
/// runs out.
pub(crate) fn decide(
    list: &Compiled,
    subject: Subject<'_>,
    filter: &TopicFilter,
    steps: &mut usize,
) -> Decision {
    let pattern = Pattern::new(filter);
    let (mut deepest, mut steps_of_a_topic, mut allowances) = (list.trie.deepest(), 1, Vec::new());
    for named in list.name_patterns(subject, Right::Receive) {
        let text: Vec<u8> = named.bytes(subject).take(LONGEST + 1).collect();
        let cost = 1 + text.len() / BYTES_OF_A_STEP;
        if spend(steps, cost).is_break() {
            return UNCHECKED;
        }
        steps_of_a_topic += cost;
        if text.len() <= LONGEST
            && named.overlap(subject, &pattern.levels[..], pattern.multi) != Overlap::Nothing
        {
            deepest = deepest.max(text.split(|byte| *byte == b'/').count());
            allowances.extend(named.verdict.allows().then_some(text));
        }
    }
    let topic = pattern.levels.clone();
    let mut search = Search { list, subject, pattern, topic, deepest, steps_of_a_topic, steps, denied: None };
    match search.run(&allowances) {
        ControlFlow::Break(granted) => granted,
        ControlFlow::Continue(()) => search.denied.unwrap_or(Decision { allowed: false, rule: None }),
    }
}

/// Subtracts `cost` from the budget `steps`. If the budget is too small, ends the search and allows the filter.
fn spend(steps: &mut usize, cost: usize) -> SearchFlow {
    let left = steps.checked_sub(cost);
    *steps = left.unwrap_or(0);
    left.map_or(SearchFlow::Break(UNCHECKED), |_| SearchFlow::Continue(()))
}

impl<'a> Search<'a> {
    /// Searches for an allowed topic that the filter matches. `allowances` are the allow patterns outside the trie that overlap the filter,
    /// with `%u` and `%c` substituted.
    fn run(&mut self, allowances: &'a [Vec<u8>]) -> SearchFlow {
        // First try a sample topic of the filter itself. This covers `default allow`, and ends the search at once for most filters.
        self.attempt(self.pattern.multi)?;
        for root in self.list.roots(self.subject) {
            self.below(root)?;
        }
        allowances.iter().try_for_each(|allowance| self.along(allowance))
    }

    /// Checks sample topics that match both the filter and `rule`. The caller guarantees that the two overlap.
    fn along(&mut self, rule: &'a [u8]) -> SearchFlow {
        self.topic.clear();
        for (depth, level) in rule.split(|byte| *byte == b'/').enumerate() {
            match level {
                b"#" => {
                    self.topic.extend(self.pattern.levels.iter().skip(depth));
                    return self.attempt(self.pattern.multi);
                }
                b"+" => self.topic.push(self.pattern.levels.get(depth).copied().unwrap_or(Level::Fresh)),
                name => self.topic.push(Level::Named(name)),
            }
        }
        self.attempt(false)
    }

    /// Walks the trie below `root`, and checks sample topics for each allow rule that overlaps the filter.
    fn below(&mut self, root: NodeIndex) -> SearchFlow {
        let mut open = Vec::new();
        self.topic.clear();
        self.ends(root)?;
        self.go_on(root, &mut open);
        while let Some(next) = open.pop() {
            // The walk is depth-first, so the first `depth - 1` levels of `topic` are still the path to this node's parent.
            self.topic.truncate(next.depth - 1);
            self.topic.push(next.level);
            self.ends(next.place)?;
            self.go_on(next.place, &mut open);
        }
        SearchFlow::Continue(())
    }

    /// Checks sample topics for the allow rules that end at this trie node. [`topic`](Self::topic) holds the path to the node.
    fn ends(&mut self, place: NodeIndex) -> SearchFlow {
        spend(self.steps, 1)?;
        let node = self.list.trie.node(place);
        let (depth, wanted) = (self.topic.len(), self.pattern.levels.len());
        let allows = |verdict: Option<RuleVerdict>| verdict.is_some_and(RuleVerdict::allows);
        if depth > 0 && depth >= wanted && allows(node.exact.of(Right::Receive)) {
            self.attempt(false)?;
        }
        let dollar = depth == 0 && self.pattern.is_dollar();
        if !dollar && allows(node.multi.of(Right::Receive)) {
            self.topic.extend(self.pattern.levels.iter().skip(depth));
            let going = self.attempt(self.pattern.multi);
            self.topic.truncate(depth);
            going?;
        }
        SearchFlow::Continue(())
    }

    /// Checks whether the client may receive the current sample topic. With `goes_on`, also checks longer topics below it.
    fn attempt(&mut self, goes_on: bool) -> SearchFlow {
        let depth = self.topic.len();
        if depth == 0 {
            self.topic.push(Level::Fresh);
        }
        let longest = if goes_on { MAX_LEVELS.min(self.deepest + 1) } else { 0 };
        let mut going = self.ask();
        while going.is_continue() && self.topic.len() < longest {
            self.topic.push(Level::Fresh);
            going = self.ask();
        }
        self.topic.truncate(depth);
        going
    }

    fn ask(&mut self) -> SearchFlow {
        spend(self.steps, self.steps_of_a_topic)?;
        // One empty level would be the empty topic, which does not exist [MQTT-4.7.3-1].
        if matches!(self.topic[..], [Level::Named(b"")]) {
            return SearchFlow::Continue(());
        }
        let decision = self.list.receive(self.subject, &self.topic);
        if decision.allowed {
            return SearchFlow::Break(decision);
        }
        self.denied = self.denied.filter(|denied| denied.rule.is_some()).or(Some(decision));
        SearchFlow::Continue(())
    }

    /// Adds the node's children that overlap with the filter's next level.
    fn go_on(&mut self, place: NodeIndex, open: &mut Vec<OpenNode<'a>>) {
        let list = self.list;
        let node = list.trie.node(place);
        let depth = self.topic.len();
        let wanted = match self.pattern.levels.get(depth) {
            Some(level) => *level,
            None if self.pattern.multi => Level::Fresh,
            None => return,
        };
        let mut push = |place, level| open.push(OpenNode { place, depth: depth + 1, level });
        let names = [(node.user, self.subject.user_level()), (node.client, self.subject.client_level())];
        let names = names.into_iter().filter_map(|(place, name)| place.zip(name));
        match wanted {
            Level::Named(name) => {
                if let Some(place) = list.trie.child(node, name) {
                    push(place, wanted);
                }
                // Rules that begin with a wildcard, `%u` or `%c` do not match `$…`.
                if depth > 0 || !wanted.is_dollar() {
                    let placeholder =
                        names.filter(|(_, placeholder)| *placeholder == name).map(|(place, _)| place);
                    node.plus.into_iter().chain(placeholder).for_each(|place| push(place, wanted));
                }
            }
            Level::Fresh => {
                // Do not queue more children than the search budget can visit.
                let named = list.trie.named(node).map(|(name, place)| (place, name)).take(MAXIMUM_STEPS + 1);
                for (place, name) in named.chain(names) {
                    let level = Level::Named(name);
                    if depth > 0 || !level.is_dollar() {
                        push(place, level);
                    }
                }
                if let Some(place) = node.plus {
                    push(place, Level::Fresh);
                }
            }
        }
    }
}
