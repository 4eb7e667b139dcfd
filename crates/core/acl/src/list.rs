//! The compiled ACL and its decisions.

mod tenants;

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;
use core::hash::{Hash, Hasher};

use quartet_packet::{Topic, TopicFilter};

use crate::list::tenants::{TenantNames, compile_tenant_rules};
use crate::name_patterns::{NamePattern, NamePatterns, Overlap, has_name, has_name_inside_level};
use crate::parse::{self, Parsed};
use crate::rule::Quoted;
use crate::scope::{ScopedRules, Scopes};
use crate::trie::{
    Builder, Level, Levels, NodeIndex, Right, RuleVerdict, SortedNames, TopicName, Trie, find, first, sorted,
};
use crate::{
    Action, Decision, Format, LineNumber, Problem, Rule, RuleSubject, Subject, Substitution, typed_text,
};

/// An ACL, or none ([`Default`]), which allows everything but the topics of [tenants](Self::add_tenant). Cheap to clone; compared and
/// hashed by its text.
#[derive(Clone, Default)]
pub struct AccessList {
    rules: Option<Arc<Compiled>>,
    /// `None` without tenants.
    tenants: Option<Arc<TenantNames>>,
}

/// A parsed ACL, with its rules arranged in a trie for fast decisions.
pub(crate) struct Compiled {
    text: Box<str>,
    format: Format,
    default_allows: bool,
    rules: usize,
    pub(crate) trie: Trie,
    /// The Mosquitto patterns in which `%u` or `%c` is substituted as text. Empty with [`Substitution::WholeLevels`].
    name_patterns: NamePatterns,
    /// The rules that are limited to a scope (one tenant, any tenant or no tenant). `None` if no line names a scope.
    scopes: Option<Box<Scopes>>,
    /// How `%u` and `%c` are substituted. `None` if it makes no difference, because the ACL has no Mosquitto pattern with either.
    substitution: Option<Substitution>,
    everyone: NodeIndex,
    anonymous: Option<NodeIndex>,
    /// For each user name, the trie roots of the user's own rules and of the rules of the user's groups.
    users: SortedNames<Box<[NodeIndex]>>,
    clients: SortedNames<NodeIndex>,
    /// The trie root of each group's rules. Used when membership comes from the cluster's user records, not from a `group` line.
    groups: SortedNames<NodeIndex>,
    /// The names of groups that rules refer to, but that no `group` line declares.
    undeclared: Vec<String>,
    /// The rules that give the right to the topics of tenants, if there are any.
    tenant_rules: Option<AccessList>,
}

impl AccessList {
    fn of(rules: Compiled) -> Self {
        Self { rules: Some(Arc::new(rules)), tenants: None }
    }

    /// Parses a hand-written ACL in either format, after the corrections and checks of the module `typed_text`. Every release parses the
    /// corrected [`text`](Self::text) in the same way.
    ///
    /// # Errors
    /// Returns the same problems as [`parse`](Self::parse), and also reports characters that are probably typing mistakes.
    pub fn parse_typed(text: &str) -> Result<Self, Vec<Problem>> {
        Self::parse(&typed_text::correct(text)?)
    }

    /// Parses an ACL in either format, with [`Substitution::Text`]. Every release derives the same rules from the same text.
    ///
    /// # Errors
    /// Returns all problems found, up to [`MAXIMUM_PROBLEMS`](crate::MAXIMUM_PROBLEMS). A text without any rule is an error too, so that a
    /// truncated file does not allow everything.
    pub fn parse(text: &str) -> Result<Self, Vec<Problem>> {
        let parsed = parse::parse(text)?;
        Ok(Self::of(Compiled::new(text, &parsed, Substitution::Text)))
    }

    /// Returns a copy of the ACL with this substitution, or `None` if the ACL already uses it.
    #[must_use]
    pub fn with(&self, substitution: Substitution) -> Option<Self> {
        let list =
            self.rules.as_deref().filter(|list| list.substitution.is_some_and(|own| own != substitution))?;
        let parsed = parse::parse(&list.text).ok()?;
        Some(Self::of(Compiled::new(&list.text, &parsed, substitution)).with_tenants_of(self))
    }

    /// Rebuilds an ACL from its stored [`text`](Self::text). An empty text means that there is no ACL.
    ///
    /// # Errors
    /// Fails if the text is not a valid ACL.
    pub fn restore(text: &str) -> Result<Self, Vec<Problem>> {
        if text.is_empty() { Ok(Self::default()) } else { Self::parse(text) }
    }

    /// Builds an ACL from the topic filters in a token's claims: it allows these filters and denies everything else. `%u` and `%c` may
    /// stand for levels.
    ///
    /// # Errors
    /// A filter is invalid, or there are too many.
    pub fn granting<'a>(
        publish: impl IntoIterator<Item = &'a str>,
        receive: impl IntoIterator<Item = &'a str>,
    ) -> Result<Self, Vec<Problem>> {
        let mut text = String::from("default deny\n");
        let publish = publish.into_iter().map(|filter| ("publish", filter));
        for (right, filter) in publish.chain(receive.into_iter().map(|filter| ("receive", filter))) {
            text.push_str(&format!("allow everyone {right} {}\n", Quoted(filter)));
        }
        Self::parse(&text)
    }

    /// The text that the ACL was read from; empty if there is no list.
    #[must_use]
    pub fn text(&self) -> &str {
        self.rules.as_deref().map_or("", |list| &list.text)
    }

    /// Whether there is a list. See also [`restricts`](Self::restricts).
    #[must_use]
    pub fn is_loaded(&self) -> bool {
        self.rules.is_some()
    }

    /// The ACL's format; `None` if there is no list.
    #[must_use]
    pub fn format(&self) -> Option<Format> {
        self.rules.as_deref().map(|list| list.format)
    }

    /// Whether actions without a matching rule are allowed.
    #[must_use]
    pub fn default_allows(&self) -> bool {
        self.rules.as_deref().is_none_or(|list| list.default_allows)
    }

    /// The number of rules.
    #[must_use]
    pub fn len(&self) -> usize {
        self.rules.as_deref().map_or(0, |list| list.rules)
    }

    /// Whether the ACL has no rules: there is no list, or only a default.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Whether a rule is for a group, so that the groups of a [`Subject`] matter.
    #[must_use]
    pub fn has_groups(&self) -> bool {
        self.rules.as_deref().is_some_and(|list| !list.groups.is_empty())
    }

    /// The groups that rules name without a `group` line. Their members come from the cluster's users alone. Releases before 0.4.0 refuse
    /// such a list.
    #[must_use]
    pub fn undeclared_groups(&self) -> &[String] {
        self.rules.as_deref().map_or(&[], |list| &list.undeclared)
    }

    /// Whether a line names a [`Scope`](crate::Scope). Releases before 0.6.0 refuse such a list.
    #[must_use]
    pub fn has_scopes(&self) -> bool {
        self.rules.as_deref().is_some_and(|list| list.scopes.is_some())
    }

    /// The text of a line, without the spaces around it.
    #[must_use]
    pub fn line(&self, line: LineNumber) -> Option<&str> {
        let before = usize::try_from(line.number()).ok()?.checked_sub(1)?;
        self.text().split('\n').nth(before).map(str::trim)
    }

    /// All rules, parsed again from the text.
    #[must_use]
    pub fn rules(&self) -> Vec<Rule> {
        match parse::parse(self.text()) {
            Ok(parsed) if self.is_loaded() => parsed.rules,
            Ok(_) | Err(_) => Vec::new(),
        }
    }

    /// Decides whether a client may publish to a topic, or receive a message on it. Does not allocate. The cost is the number of topic
    /// levels times the number of matching trie branches, plus one comparison for each pattern with `%u` or `%c` inside a level.
    #[must_use]
    pub fn decide(&self, subject: Subject<'_>, action: Action, topic: &Topic) -> Decision {
        let right = match action {
            Action::Publish => Right::Publish,
            Action::Receive | Action::Subscribe => Right::Receive,
        };
        let decision = match self.rules.as_deref() {
            Some(list) => list.decision(list.verdict(subject, right, &TopicName(topic.as_bytes()))),
            None => Decision { allowed: true, rule: None },
        };
        let is_of_tenant = || self.tenant_of(topic.as_str()).is_some();
        self.guard_tenants(decision, subject, is_of_tenant, |rules| rules.decide(subject, action, topic))
    }

    /// Whether a client may subscribe: if it may receive at least one topic that the filter matches. Each delivery must be checked too
    /// ([`Action::Receive`]).
    ///
    /// A shared subscription needs the right to *all* topics of its filter, because any member may be given any of its messages. Its
    /// deliveries need no further check. One that has a wildcard in place of a tenant's name needs no right to tenants, or the first
    /// tenant would end every `$share/g/#`. Such a member is not given the tenants' messages.
    #[must_use]
    pub fn decide_filter(&self, subject: Subject<'_>, filter: &TopicFilter) -> Decision {
        let mut steps = usize::MAX;
        self.decide_filter_within(subject, filter, &mut steps)
    }

    /// Decides whether a client may receive *all* topics that the filter matches. This is required where consumers compete for messages, as
    /// in a shared subscription.
    #[must_use]
    pub fn decide_whole_filter(&self, subject: Subject<'_>, filter: &TopicFilter) -> Decision {
        let decision = match self.rules.as_deref() {
            Some(list) => crate::shared_filter::decide(list, subject, filter),
            None => Decision { allowed: true, rule: None },
        };
        let is_of_tenant = || self.may_match_tenants(filter.pattern());
        self.guard_tenants(decision, subject, is_of_tenant, |rules| {
            rules.decide_whole_filter(subject, filter)
        })
    }

    /// Like [`decide_filter`](Self::decide_filter), but subtracts the work from `steps`, a budget that many filters share. A step takes
    /// about 0.1 µs or more. Once the budget is spent, non-shared filters are granted, because their deliveries are checked anyway.
    #[must_use]
    pub fn decide_filter_within(
        &self,
        subject: Subject<'_>,
        filter: &TopicFilter,
        steps: &mut usize,
    ) -> Decision {
        let decision = self.decide_filter_by_rules(subject, filter, steps);
        let is_of_tenant = || self.tenant_of(filter.pattern()).is_some();
        self.guard_tenants(decision, subject, is_of_tenant, |rules| {
            rules.decide_filter_by_rules(subject, filter, steps)
        })
    }

    fn decide_filter_by_rules(
        &self,
        subject: Subject<'_>,
        filter: &TopicFilter,
        steps: &mut usize,
    ) -> Decision {
        let Some(list) = self.rules.as_deref() else {
            return Decision { allowed: true, rule: None };
        };
        if filter.is_shared() {
            return crate::shared_filter::decide(list, subject, filter);
        }
        let given = crate::filter::MAXIMUM_STEPS.min(*steps);
        let mut left = given;
        let decision = crate::filter::decide(list, subject, filter, &mut left);
        *steps -= given - left;
        decision
    }
}

impl Compiled {
    fn new(text: &str, parsed: &Parsed, substitution: Substitution) -> Self {
        let mut named: BTreeMap<_, Vec<&Rule>> = BTreeMap::new();
        for rule in &parsed.rules {
            if parsed.format == Format::Mosquitto && rule.substitutes && has_name(&rule.filter) {
                named.entry(&rule.scope).or_default().push(rule);
            }
        }
        let tenant_rules = compile_tenant_rules(parsed, substitution);
        let substitution = (!named.is_empty()).then_some(substitution);
        let is_text = substitution == Some(Substitution::Text);
        let (mut name_patterns, mut scopes) = (NamePatterns::default(), Scopes::default());
        for (scope, rules) in named.into_iter().filter(|_| is_text) {
            match scope {
                None => name_patterns = NamePatterns::new(rules),
                Some(scope) => scopes.entry(scope).name_patterns = NamePatterns::new(rules),
            }
        }
        let mut builder = Builder::default();
        let everyone = builder.root();
        let mut anonymous = None;
        let mut users: BTreeMap<&str, Vec<NodeIndex>> = BTreeMap::new();
        let mut groups: BTreeMap<&str, NodeIndex> = BTreeMap::new();
        let mut clients: BTreeMap<&str, NodeIndex> = BTreeMap::new();
        for rule in &parsed.rules {
            if is_text && rule.substitutes && has_name_inside_level(&rule.filter) {
                continue;
            }
            let root = match &rule.subject {
                RuleSubject::Everyone => everyone,
                RuleSubject::Anonymous => *anonymous.get_or_insert_with(|| builder.root()),
                RuleSubject::User(name) => {
                    let roots = users.entry(name).or_default();
                    match roots.first() {
                        Some(root) => *root,
                        None => {
                            let root = builder.root();
                            roots.push(root);
                            root
                        }
                    }
                }
                RuleSubject::Group(name) => *groups.entry(name).or_insert_with(|| builder.root()),
                RuleSubject::Client(name) => *clients.entry(name).or_insert_with(|| builder.root()),
            };
            let root = match &rule.scope {
                None => root,
                Some(scope) => *scopes.entry(scope).roots.entry(root).or_insert_with(|| builder.root()),
            };
            builder.insert(root, rule);
        }
        for (group, members) in &parsed.groups {
            let Some(root) = groups.get(group.as_str()) else { continue };
            for member in members {
                users.entry(member).or_default().push(*root);
            }
        }
        let users = users.into_iter().map(|(name, mut roots)| {
            roots.sort_unstable();
            roots.dedup();
            (name, roots.into_boxed_slice())
        });
        let undeclared = groups.keys().filter(|group| !parsed.groups.contains_key(**group));
        Self {
            undeclared: undeclared.map(|group| String::from(*group)).collect(),
            groups: sorted(groups),
            text: text.into(),
            format: parsed.format,
            default_allows: parsed.default_allows,
            rules: parsed.rules.len(),
            everyone,
            anonymous,
            users: sorted(users.collect()),
            clients: sorted(clients),
            trie: builder.end(),
            name_patterns,
            scopes: parsed.has_scopes.then(|| Box::new(scopes)),
            substitution,
            tenant_rules,
        }
    }

    /// Returns the trie roots of all rule sets that apply to a client.
    pub(crate) fn roots(&self, subject: Subject<'_>) -> impl Iterator<Item = NodeIndex> {
        let scoped = self.scopes(subject).flat_map(move |scope| self.roots_in(scope, subject));
        self.unscoped_roots(subject).chain(scoped)
    }

    /// Returns the `%u` and `%c` patterns that apply to a client and that the trie cannot evaluate.
    pub(crate) fn name_patterns(
        &self,
        subject: Subject<'_>,
        right: Right,
    ) -> impl Iterator<Item = &NamePattern> {
        let scoped = self.scopes(subject).flat_map(move |scope| scope.name_patterns.of(subject, right));
        self.name_patterns.of(subject, right).chain(scoped)
    }

    fn scopes(&self, subject: Subject<'_>) -> impl Iterator<Item = &ScopedRules> {
        self.scopes.iter().flat_map(move |scopes| scopes.of(subject))
    }

    fn roots_in(&self, scope: &ScopedRules, subject: Subject<'_>) -> impl Iterator<Item = NodeIndex> {
        self.unscoped_roots(subject).filter_map(|root| scope.roots.get(&root).copied())
    }

    fn unscoped_roots(&self, subject: Subject<'_>) -> impl Iterator<Item = NodeIndex> {
        let (own, anonymous) = match subject.user {
            "" => (None, self.anonymous),
            user => (find(&self.users, user), None),
        };
        // In Mosquitto's format the rules for everyone are the `pattern` lines. Mosquitto does not apply them to a client with a wildcard
        // in its name.
        let refused = self.format == Format::Mosquitto && subject.is_refused_by_mosquitto();
        let everyone = (!refused).then_some(self.everyone);
        let client = find(&self.clients, subject.client_id);
        let own = own.map(|roots| roots.iter()).into_iter().flatten();
        let groups = subject
            .groups
            .iter()
            .map(|group| &**group)
            .chain(subject.role_group())
            .filter_map(|group| find(&self.groups, group));
        own.chain(groups).copied().chain(anonymous).chain(client.copied()).chain(everyone)
    }

    pub(crate) fn verdict<L: Levels + ?Sized>(
        &self,
        subject: Subject<'_>,
        right: Right,
        topic: &L,
    ) -> Option<RuleVerdict> {
        let by_patterns = |patterns: &NamePatterns| {
            let matching = patterns
                .of(subject, right)
                .filter(|pattern| pattern.overlap(subject, topic, false) == Overlap::All);
            matching.map(|pattern| pattern.verdict).min()
        };
        let walk = |found, root| first(found, self.trie.decide(root, subject, right, topic));
        let found = self.unscoped_roots(subject).fold(by_patterns(&self.name_patterns), walk);
        // This runs for every message, so return early if the ACL has no tenant scopes.
        let Some(scopes) = &self.scopes else { return found };
        scopes.of(subject).fold(found, |found, scope| {
            self.roots_in(scope, subject).fold(first(found, by_patterns(&scope.name_patterns)), walk)
        })
    }

    pub(crate) fn decision(&self, verdict: Option<RuleVerdict>) -> Decision {
        match verdict {
            Some(verdict) => Decision { allowed: verdict.allows(), rule: verdict.line() },
            None => Decision { allowed: self.default_allows, rule: None },
        }
    }

    /// Decides whether a client may receive a topic that is given as a slice of levels.
    pub(crate) fn receive(&self, subject: Subject<'_>, topic: &[Level<'_>]) -> Decision {
        self.decision(self.verdict(subject, Right::Receive, topic))
    }
}

impl PartialEq for AccessList {
    fn eq(&self, other: &Self) -> bool {
        match (&self.rules, &other.rules) {
            (Some(one), Some(other)) => Arc::ptr_eq(one, other) || one.text == other.text,
            (None, None) => true,
            (Some(_), None) | (None, Some(_)) => false,
        }
    }
}

impl Eq for AccessList {}

impl Hash for AccessList {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.text().hash(state);
    }
}

/// Prints the size, not the text.
impl fmt::Debug for AccessList {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.rules {
            Some(list) => write!(f, "AccessList({} rules, {} bytes)", list.rules, list.text.len()),
            None => f.write_str("AccessList(none)"),
        }
    }
}
