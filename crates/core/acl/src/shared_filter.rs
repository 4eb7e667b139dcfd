//! Decides about shared subscriptions and work queues, which need the right to receive everything that their filter matches.
//!
//! Any member of a shared subscription may be given any of its messages, so it must be allowed to receive all of them. `$share/g/a/#` is
//! allowed if a single allow rule or the default covers `a/#`, and no rule of higher priority denies a topic below it. Several rules that
//! cover the filter only together are not enough: checking that would cost too much, and the operator can write one rule for the whole
//! filter.

use alloc::vec::Vec;

use quartet_packet::TopicFilter;

use crate::filter::Pattern;
use crate::list::Compiled;
use crate::name_patterns::Overlap;
use crate::trie::{Level, NodeIndex, Right, RuleVerdict, TrieNode, first};
use crate::{Decision, Subject};

/// The maximum number of trie nodes visited in the search for deny rules, about ten microseconds of work. It is low because the check is
/// repeated for the messages of a shared subscription. A filter that needs more steps is denied, though a narrower one may pass.
const MAXIMUM_STEPS: usize = 1_000;

/// Decides whether the client may receive every topic that `filter` matches, as a shared subscription requires.
pub(crate) fn decide(list: &Compiled, subject: Subject<'_>, filter: &TopicFilter) -> Decision {
    let pattern = Pattern::new(filter);
    let walk = Walk { list, subject, dollar: pattern.is_dollar(), pattern: &pattern };
    let overlaps = || {
        let patterns = list.name_patterns(subject, Right::Receive);
        patterns.map(|named| (named.verdict, named.overlap(subject, &pattern.levels[..], pattern.multi)))
    };
    let covers = overlaps().filter(|(verdict, overlap)| verdict.allows() && *overlap == Overlap::All);
    let cover = covers.map(|(verdict, _)| verdict).min();
    let cover = list.roots(subject).fold(cover, |found, root| first(found, walk.covering(root)));
    let granted = list.decision(cover);
    if !granted.allowed {
        return granted;
    }
    if let Some((denial, _)) =
        overlaps().find(|(verdict, overlap)| beats(*verdict, cover) && *overlap != Overlap::Nothing)
    {
        return list.decision(Some(denial));
    }
    let mut steps = 0;
    for root in list.roots(subject) {
        match walk.denying(root, cover, &mut steps) {
            Ok(None) => {}
            Ok(Some(denial)) => return list.decision(Some(denial)),
            Err(TooMany) => return Decision { allowed: false, rule: None },
        }
    }
    granted
}

/// Whether `verdict` is a denial that takes precedence over `cover`, the allow rule that covers the filter (`None` for the default).
fn beats(verdict: RuleVerdict, cover: Option<RuleVerdict>) -> bool {
    !verdict.allows() && cover.is_none_or(|cover| verdict < cover)
}

/// The error that the search for deny rules has visited more than `MAXIMUM_STEPS` trie nodes.
struct TooMany;

struct Walk<'a> {
    list: &'a Compiled,
    subject: Subject<'a>,
    pattern: &'a Pattern<'a>,
    /// The filter begins with `$`: rules that begin with a wildcard do not match it.
    dollar: bool,
}

impl<'a> Walk<'a> {
    /// Returns the highest-priority rule below this trie root that allows every topic of the filter.
    fn covering(&self, root: NodeIndex) -> Option<RuleVerdict> {
        let mut found = None;
        let mut open = Vec::from([(root, 0_usize)]);
        while let Some((place, depth)) = open.pop() {
            let node = self.list.trie.node(place);
            let allows = |verdict: Option<RuleVerdict>| verdict.filter(|verdict| verdict.allows());
            let wild = !(self.dollar && depth == 0);
            if wild {
                found = first(found, allows(node.multi.of(Right::Receive)));
            }
            let Some(level) = self.pattern.levels.get(depth) else {
                if !self.pattern.multi {
                    found = first(found, allows(node.exact.of(Right::Receive)));
                }
                continue;
            };
            if let Level::Named(name) = level {
                open.extend(self.list.trie.child(node, name).map(|place| (place, depth + 1)));
                let placeholder =
                    self.placeholder(node).filter(|(_, placeholder)| wild && placeholder == name);
                open.extend(placeholder.map(|(place, _)| (place, depth + 1)));
            }
            open.extend(node.plus.filter(|_| wild).map(|place| (place, depth + 1)));
        }
        found
    }

    /// Finds a rule below this trie root that denies some topic of the filter and takes precedence over the allow rule `cover`.
    fn denying(
        &self,
        root: NodeIndex,
        cover: Option<RuleVerdict>,
        steps: &mut usize,
    ) -> Result<Option<RuleVerdict>, TooMany> {
        let denies = |verdict: Option<RuleVerdict>| verdict.filter(|verdict| beats(*verdict, cover));
        let mut open = Vec::from([(root, 0_usize)]);
        while let Some((place, depth)) = open.pop() {
            let node = self.list.trie.node(place);
            if !node.denies {
                continue;
            }
            *steps += 1;
            if *steps > MAXIMUM_STEPS {
                return Err(TooMany);
            }
            let wild = !(self.dollar && depth == 0);
            let whole = depth > 0 && depth >= self.pattern.levels.len();
            let multi = denies(node.multi.of(Right::Receive)).filter(|_| wild);
            let found = multi.or(denies(node.exact.of(Right::Receive)).filter(|_| whole));
            if found.is_some() {
                return Ok(found);
            }
            match self.pattern.levels.get(depth) {
                Some(Level::Named(name)) => {
                    open.extend(self.list.trie.child(node, name).map(|place| (place, depth + 1)));
                    let placeholder =
                        self.placeholder(node).filter(|(_, placeholder)| wild && placeholder == name);
                    open.extend(placeholder.map(|(place, _)| (place, depth + 1)));
                }
                None if !self.pattern.multi => continue,
                // The filter has a wildcard here, so follow all children, except for names that begin with `$` at the first level.
                Some(Level::Fresh) | None => {
                    let dollar = |name: &[u8]| depth == 0 && name.first() == Some(&b'$');
                    let named = self.list.trie.named(node).filter(|(name, _)| !dollar(name));
                    open.extend(named.map(|(_, place)| (place, depth + 1)));
                    let placeholder = self.placeholder(node).filter(|(_, name)| !dollar(name));
                    open.extend(placeholder.map(|(place, _)| (place, depth + 1)));
                }
            }
            open.extend(node.plus.filter(|_| wild).map(|place| (place, depth + 1)));
        }
        Ok(None)
    }

    /// The node's children for `%u` and `%c`, with the names that they stand for.
    fn placeholder(&self, node: &TrieNode) -> impl Iterator<Item = (NodeIndex, &'a [u8])> + use<'a> {
        let names = [(node.user, self.subject.user_level()), (node.client, self.subject.client_level())];
        names.into_iter().filter_map(|(place, name)| place.zip(name))
    }
}
