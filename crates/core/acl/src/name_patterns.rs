//! Matches Mosquitto's `pattern` rules, in which `%u` and `%c` are replaced by the text of the user name and the client id.
//!
//! ```text
//!   pattern read tele/plug_%c/#      client id 7        tele/plug_7/#
//!   pattern deny site/%u/keys        user name a/b      site/a/b/keys
//!   pattern read %c/#                client id $aws     $aws/#
//! ```
//! The rule trie handles only the usual case, in which a plain name fills a whole topic level. For all other cases this module compares the
//! patterns one by one. A comparison allocates nothing and ends at the first difference.
//!
//! Unlike in Mosquitto, a client cannot gain access to a reserved topic by naming itself `$SYS`. In a tenant's rules, a name grants access
//! to no `$` topic at all: below a Mosquitto mount point, deny rules with a leading wildcard covered these topics, and here they do not.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::iter;

use quartet_packet::is_reserved;

use crate::trie::{Level, Levels, Right, RuleVerdict};
use crate::{Rule, Scope, Subject};

/// What `%u` and `%c` stand for in Mosquitto's format. Quartet's format has no such choice.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Substitution {
    /// `%u` and `%c` stand only for a whole topic level. They match no name that contains `/`, and no name that would put `$` at the start
    /// of a topic. This is the behaviour of releases before 0.4.0.
    WholeLevels,
    /// `%u` and `%c` are replaced by the text of the name, anywhere in a pattern.
    Text,
}

/// The Mosquitto patterns of an ACL that contain `%u` or `%c`.
#[derive(Debug, Default)]
pub(crate) struct NamePatterns {
    /// All the patterns. Those in which `%u` or `%c` is only part of a level, as in `plug_%c`, come first.
    all: Box<[NamePattern]>,
    /// The number of patterns, at the start of `all`, in which `%u` or `%c` is only part of a level.
    inside: usize,
}

/// One Mosquitto `pattern` rule that contains `%u` or `%c`.
#[derive(Debug)]
pub(crate) struct NamePattern {
    filter: Box<str>,
    pub(crate) verdict: RuleVerdict,
    publish: bool,
    receive: bool,
    has_user: bool,
    /// Whether the pattern's first level contains `%u` or `%c`.
    begins_with_name: bool,
    /// Whether the pattern is for the clients of tenants only.
    is_for_tenants: bool,
}

/// How many topics of a filter a pattern matches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Overlap {
    Nothing,
    Part,
    All,
}

pub(crate) fn has_name(text: &str) -> bool {
    text.contains("%u") || text.contains("%c")
}

/// Whether `%u` or `%c` is only a part of a level of this filter.
pub(crate) fn has_name_inside_level(filter: &str) -> bool {
    filter.split('/').any(|level| !matches!(level, "%u" | "%c") && has_name(level))
}

impl NamePatterns {
    /// Builds the set from rules in Mosquitto's format that contain `%u` or `%c`.
    pub(crate) fn new(named: Vec<&Rule>) -> Self {
        let (inside, whole): (Vec<_>, Vec<_>) =
            named.into_iter().partition(|rule| has_name_inside_level(&rule.filter));
        Self { inside: inside.len(), all: inside.into_iter().chain(whole).map(NamePattern::new).collect() }
    }

    fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    /// Returns the patterns for `right` that apply to this client and that the trie cannot evaluate.
    pub(crate) fn of(&self, subject: Subject<'_>, right: Right) -> impl Iterator<Item = &NamePattern> {
        let is_plain = |name: &str| !name.starts_with('$') && !name.contains('/');
        let count = if self.is_empty() || subject.is_refused_by_mosquitto() {
            0
        } else if is_plain(subject.user) && is_plain(subject.client_id) {
            self.inside
        } else {
            self.all.len()
        };
        self.all[..count].iter().filter(move |pattern| {
            let concerns = match right {
                Right::Publish => pattern.publish,
                Right::Receive => pattern.receive,
            };
            concerns && !(pattern.has_user && subject.user.is_empty())
        })
    }
}

impl NamePattern {
    fn new(rule: &Rule) -> Self {
        Self {
            filter: rule.filter.as_str().into(),
            verdict: RuleVerdict::new(rule.rank, rule.line),
            publish: rule.publish,
            receive: rule.receive,
            has_user: rule.filter.contains("%u"),
            begins_with_name: rule.filter.split('/').next().is_some_and(has_name),
            is_for_tenants: matches!(rule.scope, Some(Scope::AnyTenant | Scope::Tenant(_))),
        }
    }

    /// Returns the pattern's filter with this client's names substituted for `%u` and `%c`. The names contain no wildcards, and a `%` in
    /// them is plain text.
    pub(crate) fn bytes<'a>(&'a self, subject: Subject<'a>) -> impl Iterator<Item = u8> + Clone + 'a {
        let mut rest = self.filter.as_bytes();
        let pieces = iter::from_fn(move || {
            let (piece, behind) = match rest {
                [] => return None,
                [b'%', b'u', behind @ ..] => (subject.user.as_bytes(), behind),
                [b'%', b'c', behind @ ..] => (subject.client_id.as_bytes(), behind),
                _ => rest.split_at(1),
            };
            rest = behind;
            Some(piece)
        });
        pieces.flatten().copied()
    }

    /// Returns whether the pattern matches all, part or nothing of `levels`, a topic or a filter. In a filter, [`Level::Fresh`] stands for
    /// `+`, and `multi` means that `#` follows the levels.
    pub(crate) fn overlap<L: Levels + ?Sized>(
        &self,
        subject: Subject<'_>,
        levels: &L,
        multi: bool,
    ) -> Overlap {
        let is_closed = || {
            is_reserved(self.bytes(subject))
                || (self.is_for_tenants
                    && !self.filter.starts_with('$')
                    && self.bytes(subject).next() == Some(b'$'))
        };
        if self.begins_with_name && self.verdict.allows() && is_closed() {
            return Overlap::Nothing;
        }
        let mut own = self.bytes(subject).peekable();
        // A topic that begins with `$` matches only a pattern that also begins with `$` [MQTT-4.7.2-1].
        if (own.peek() == Some(&b'$')) != levels.at(0).is_some_and(|(level, _)| level.is_dollar()) {
            return Overlap::Nothing;
        }
        let (mut overlap, mut position) = (Overlap::All, 0);
        while own.peek() != Some(&b'#') {
            let Some((level, next)) = levels.at(position) else {
                return if multi { Overlap::Part } else { Overlap::Nothing };
            };
            let is_wildcard = own.next_if_eq(&b'+').is_some();
            let own_level = iter::from_fn(|| own.next_if(|byte| *byte != b'/'));
            match level {
                _ if is_wildcard => {}
                Level::Named(name) => {
                    if !own_level.eq(name.iter().copied()) {
                        return Overlap::Nothing;
                    }
                }
                Level::Fresh => {
                    if own_level.take(LONGEST + 1).count() > LONGEST {
                        return Overlap::Nothing;
                    }
                    overlap = Overlap::Part;
                }
            }
            position = next;
            if own.next().is_none() {
                return match (levels.at(position), multi) {
                    (Some(_), _) => Overlap::Nothing,
                    (None, true) => Overlap::Part,
                    (None, false) => overlap,
                };
            }
        }
        overlap
    }
}

/// The maximum length in bytes at which a pattern, after substitution, can still match a topic: the longest topic, plus wildcards that
/// match empty levels. Without this bound, long names in a long pattern could expand to gigabytes.
pub(crate) const LONGEST: usize = 65_535 + quartet_packet::MAX_LEVELS + 2;
