//! Builds the topic tries of an ACL from its parsed rules.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::num::NonZeroU32;

use super::{Child, NodeIndex, RightVerdicts, RuleVerdict, SortedNames, Trie, TrieNode, first};
use crate::Rule;

/// Builds a `Trie`. It first collects all named children in one ordered map, so that they can be stored in sorted order.
#[derive(Debug, Default)]
pub(crate) struct Builder<'a> {
    nodes: Vec<TrieNode>,
    named: BTreeMap<(NodeIndex, &'a str), NodeIndex>,
    deepest: usize,
}

impl<'a> Builder<'a> {
    /// Adds the root of a new trie.
    pub(crate) fn root(&mut self) -> NodeIndex {
        self.nodes.push(TrieNode::default());
        place(self.nodes.len())
    }

    /// Adds a rule below this root.
    pub(crate) fn insert(&mut self, root: NodeIndex, rule: &'a Rule) {
        let mut place = root;
        let mut multi = false;
        let mut depth = 0;
        let denies = rule.receive && !rule.allows();
        self.node(root).denies |= denies;
        for level in rule.filter.split('/') {
            depth += 1;
            if level == "#" {
                multi = true;
                break;
            }
            place = self.grow(place, level, rule.substitutes);
            self.node(place).denies |= denies;
        }
        self.deepest = self.deepest.max(depth);
        let node = self.node(place);
        let ends = if multi { &mut node.multi } else { &mut node.exact };
        let verdict = Some(RuleVerdict::new(rule.rank, rule.line));
        *ends = RightVerdicts {
            publish: first(ends.publish, verdict.filter(|_| rule.publish)),
            receive: first(ends.receive, verdict.filter(|_| rule.receive)),
        };
    }

    pub(crate) fn end(mut self) -> Trie {
        let mut children = Vec::with_capacity(self.named.len());
        let mut names: Vec<u8> = Vec::new();
        for ((parent, name), place) in core::mem::take(&mut self.named) {
            let at = count(children.len());
            let node = self.node(parent);
            // The map is ordered by parent, so the children of each node form a contiguous range.
            let begins = if node.children == (0, 0) { at } else { node.children.0 };
            node.children = (begins, at + 1);
            let start = count(names.len());
            names.extend_from_slice(name.as_bytes());
            children.push(Child { name: (start, count(names.len())), place });
        }
        Trie {
            nodes: self.nodes.into_boxed_slice(),
            children: children.into_boxed_slice(),
            names: names.into_boxed_slice(),
            deepest: self.deepest,
        }
    }

    fn grow(&mut self, parent: NodeIndex, level: &'a str, substitutes: bool) -> NodeIndex {
        let fresh = place(self.nodes.len() + 1);
        let node = self.node(parent);
        let edge = match level {
            "+" => node.plus.get_or_insert(fresh),
            "%u" if substitutes => node.user.get_or_insert(fresh),
            "%c" if substitutes => node.client.get_or_insert(fresh),
            name => self.named.entry((parent, name)).or_insert(fresh),
        };
        let child = *edge;
        if child == fresh {
            self.nodes.push(TrieNode::default());
        }
        child
    }

    fn node(&mut self, place: NodeIndex) -> &mut TrieNode {
        &mut self.nodes[super::index(place.0.get()) - 1]
    }
}

/// Converts a node's 1-based position in the arena to a `NodeIndex`.
fn place(number: usize) -> NodeIndex {
    NodeIndex(NonZeroU32::new(count(number)).expect("nodes are counted from 1"))
}

fn count(number: usize) -> u32 {
    u32::try_from(number).expect("a list is at most MAXIMUM_TEXT long")
}

/// Converts a map to a slice sorted by name, which `find` searches by bisection.
pub(crate) fn sorted<T>(map: BTreeMap<&str, T>) -> SortedNames<T> {
    map.into_iter().map(|(name, value)| (name.into(), value)).collect()
}
