//! Property tests that compare the compiled ACL with a naive model. The model substitutes `%u` and `%c`, matches each rule as a topic
//! filter, and lets the lowest rank decide. It allows a subscription if the filter matches an allowed topic from a small alphabet.

use std::sync::LazyLock;

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::RngSeed;
use quartet_acl::{AccessList, Action, Subject, Substitution};
use quartet_packet::{Topic, TopicFilter, matches};

/// The levels from which test topics are built: names used in rules, a user name, a name with a leading `$`, the empty level, a name that
/// no rule has, and the literal `%u` and `%c`, which Mosquitto's `topic` lines do not substitute.
const ALPHABET: [&str; 8] = ["a", "b", "u", "$s", "", "z", "%u", "%c"];
const RULE_LEVELS: [&str; 8] = ["a", "b", "$s", "", "+", "%u", "%c", "#"];
const FILTER_LEVELS: [&str; 6] = ["a", "b", "$s", "", "+", "#"];
const USERS: [&str; 7] = ["", "a", "u", "u/a", "+", "#", "$s"];
const CLIENTS: [&str; 5] = ["b", "u", "a/b", "#", "$s"];
/// The tenant scopes of generated rules. Half of the entries are empty, so half of the rules have no scope.
const SCOPES: [&str; 8] = ["", "", "", "", "no-tenant", "any-tenant", "tenant a", "tenant b"];

#[derive(Clone, Debug)]
struct Rule {
    scope: &'static str,
    who: Who,
    allows: bool,
    right: Right,
    filter: String,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Right {
    Publish,
    Receive,
    All,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Who {
    Everyone,
    Anonymous,
    User(&'static str),
    Group,
    Client(&'static str),
}

/// The users in `g`, the only group of the generated ACLs.
const MEMBERS: [&str; 2] = ["a", "u"];

fn filter_of(levels: &'static [&'static str]) -> impl Strategy<Value = String> {
    vec(select(levels), 1..=3).prop_filter_map("no filter", |levels| {
        let text = levels.join("/");
        TopicFilter::try_from(text.as_str()).ok().map(|_| text)
    })
}

fn rule() -> impl Strategy<Value = Rule> {
    let who = prop_oneof![
        3 => Just(Who::Everyone),
        1 => Just(Who::Anonymous),
        2 => select(&["a", "u"][..]).prop_map(Who::User),
        1 => Just(Who::Group),
        1 => select(&["b", "u"][..]).prop_map(Who::Client),
    ];
    let right = select(&[Right::Publish, Right::Receive, Right::All][..]);
    (select(&SCOPES[..]), who, any::<bool>(), right, filter_of(&RULE_LEVELS))
        .prop_map(|(scope, who, allows, right, filter)| Rule { scope, who, allows, right, filter })
}

/// Renders the rules as an ACL in Quartet's or Mosquitto's format. In the latter, rules for groups and clients become rules for everyone.
fn text(rules: &[Rule], default_allows: bool, mosquitto: bool) -> String {
    let mut text = String::new();
    if !mosquitto {
        text.push_str(if default_allows { "default allow\n" } else { "default deny\n" });
        text.push_str("group g a u\n");
    }
    let anonymous_first = |rule: &&Rule| (rule.scope, rule.who != Who::Anonymous);
    let mut rules: Vec<&Rule> = rules.iter().collect();
    rules.sort_by_key(anonymous_first);
    let mut scope = "";
    for rule in rules {
        if mosquitto && scope != rule.scope {
            scope = rule.scope;
            text.push_str(&format!("{scope}\n"));
        }
        // Quote the filter, because its last level may be empty.
        let quoted = format!("\"{}\"", rule.filter);
        let verb = format!("{} {}", if rule.allows { "allow" } else { "deny" }, rule.scope);
        let access = match (rule.allows, rule.right) {
            (false, _) => "deny",
            (true, Right::Publish) => "write",
            (true, Right::Receive) => "read",
            (true, Right::All) => "readwrite",
        };
        let right = match rule.right {
            Right::Publish => "publish",
            Right::Receive => "receive",
            Right::All => "all",
        };
        text.push_str(&match (mosquitto, rule.who) {
            (false, Who::Everyone) => format!("{verb} everyone {right} {quoted}\n"),
            (false, Who::Anonymous) => format!("{verb} anonymous {right} {quoted}\n"),
            (false, Who::User(name)) => format!("{verb} user {name} {right} {quoted}\n"),
            (false, Who::Group) => format!("{verb} group g {right} {quoted}\n"),
            (false, Who::Client(name)) => format!("{verb} client {name} {right} {quoted}\n"),
            (true, Who::Anonymous) => format!("topic {access} {}\n", rule.filter),
            (true, Who::User(name)) => format!("user {name}\ntopic {access} {}\n", rule.filter),
            (true, Who::Everyone | Who::Group | Who::Client(_)) => {
                format!("pattern {access} {}\n", rule.filter)
            }
        });
    }
    text
}

/// The rule's filter with names instead of `%u` and `%c`; `None` if it can match nothing.
fn put_in(filter: &str, subject: Subject<'_>) -> Option<String> {
    let mut levels = Vec::new();
    for (depth, level) in filter.split('/').enumerate() {
        let name = match level {
            "%u" => subject.user,
            "%c" => subject.client_id,
            other => {
                levels.push(other);
                continue;
            }
        };
        if name.is_empty() || name.contains(['/', '+', '#']) || depth == 0 && name.starts_with('$') {
            return None;
        }
        levels.push(name);
    }
    Some(levels.join("/"))
}

/// Replaces `%u` and `%c` anywhere in the filter by plain text substitution. `None` if it has `%u` and the client is anonymous.
fn put_in_as_text(filter: &str, subject: Subject<'_>) -> Option<String> {
    let lacks_user = filter.contains("%u") && subject.user.is_empty();
    (!lacks_user).then(|| filter.replace("%u", subject.user).replace("%c", subject.client_id))
}

/// A rule that applies to one subject and one action.
struct Applied {
    filter: TopicFilter,
    /// Whether the rule must not match `$` topics because it began with `%u` or `%c`. The ordinary topic matcher does not know this.
    skips_dollar: bool,
    /// The rule's priority, where 0 is the highest. Even ranks deny and odd ranks allow.
    rank: usize,
}

/// Returns the rules that apply to a subject and an action, with `%u` and `%c` substituted in their filters.
fn applied(
    rules: &[Rule],
    (mosquitto, substitution): (bool, Substitution),
    subject: Subject<'_>,
    publish: bool,
) -> Vec<Applied> {
    let of_right = |rule: &&Rule| match rule.right {
        Right::All => true,
        Right::Publish => publish || mosquitto && !rule.allows,
        Right::Receive => !publish || mosquitto && !rule.allows,
    };
    let ranked = rules.iter().filter(of_right).filter_map(|rule| {
        let pattern = mosquitto && !matches!(rule.who, Who::Anonymous | Who::User(_));
        let is_for = match rule.who {
            Who::Everyone => true,
            Who::Anonymous => subject.user.is_empty(),
            Who::User(name) => subject.user == name,
            Who::Group => mosquitto || MEMBERS.contains(&subject.user),
            Who::Client(name) => mosquitto || subject.client_id == name,
        };
        let dangerous = subject.user.contains(['+', '#']) || subject.client_id.contains(['+', '#']);
        let is_in_scope = match rule.scope {
            "" => true,
            "no-tenant" => subject.tenant.is_none(),
            "any-tenant" => subject.tenant.is_some(),
            named => subject.tenant == named.strip_prefix("tenant "),
        };
        if !is_for || !is_in_scope || pattern && dangerous {
            return None;
        }
        // In Mosquitto's format, `%u` and `%c` are substituted only in `pattern` lines.
        let filter = match (mosquitto, pattern, substitution) {
            (true, false, _) => Some(rule.filter.clone()),
            (true, true, Substitution::Text) => put_in_as_text(&rule.filter, subject),
            (true, true, Substitution::WholeLevels) | (false, _, _) => put_in(&rule.filter, subject),
        }?;
        let filter = TopicFilter::try_from(filter.as_str()).ok()?;
        let is_for_tenants = !rule.scope.is_empty() && subject.tenant.is_some();
        let skips_dollar = (!mosquitto || is_for_tenants && rule.allows) && rule.filter.starts_with('%');
        Some(Applied { filter, skips_dollar, rank: usize::from(rule.allows) + if pattern { 2 } else { 0 } })
    });
    ranked.collect()
}

/// Whether the naive model allows the topic. The matching rule with the lowest rank decides, or else the default.
fn allowed(rules: &[Applied], (mosquitto, default): (bool, bool), topic: &Topic) -> bool {
    let is_match =
        |rule: &&Applied| matches(&rule.filter, topic) && !(rule.skips_dollar && topic.is_dollar());
    match rules.iter().filter(is_match).map(|rule| rule.rank).min() {
        Some(rank) => rank % 2 == 1,
        None => default && !mosquitto,
    }
}

/// All topics of up to four levels, one more than rules and filters have.
static TOPICS: LazyLock<Vec<Topic>> = LazyLock::new(|| {
    let mut all: Vec<String> = ALPHABET.iter().map(|level| (*level).to_owned()).collect();
    let mut last = all.clone();
    for _ in 1..4 {
        last = last
            .iter()
            .flat_map(|front| ALPHABET.iter().map(move |level| format!("{front}/{level}")))
            .collect();
        all.extend(last.iter().cloned());
    }
    all.iter().filter_map(|text| Topic::try_from(text.as_str()).ok()).collect()
});

proptest! {
    #![proptest_config(ProptestConfig { cases: 1000, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn compiled_acl_decides_like_the_naive_model(
        rules in vec(rule(), 1..11),
        tenant in select(&[None, Some("a"), Some("c")][..]),
        format in (any::<bool>(), any::<bool>()),
        substitution in select(&[Substitution::WholeLevels, Substitution::Text][..]),
        user in select(&USERS[..]),
        client_id in select(&CLIENTS[..]),
        filters in vec(filter_of(&FILTER_LEVELS), 8),
    ) {
        let text = text(&rules, format.1, format.0);
        let list = AccessList::parse(&text).map_err(|problems| TestCaseError::fail(format!("{text}: {problems:?}")))?;
        // Substituting a name with slashes as text would make patterns deeper than the topics tested here. `name_patterns.rs` tests that
        // case.
        let has_slash = user.contains('/') || client_id.contains('/');
        let substitution = if has_slash { Substitution::WholeLevels } else { substitution };
        let list = list.with(substitution).unwrap_or(list);
        let subject = Subject { tenant, ..Subject::new(user, client_id) };
        let mut receivable = Vec::new();
        for (publish, action) in [(true, Action::Publish), (false, Action::Receive)] {
            let rules = applied(&rules, (format.0, substitution), subject, publish);
            for topic in TOPICS.iter() {
                let decision = list.decide(subject, action, topic);
                let wanted = allowed(&rules, format, topic);
                prop_assert_eq!(decision.allowed, wanted, "{} {:?} {} {}", text, subject, action, topic);
                if !publish {
                    prop_assert_eq!(list.decide(subject, Action::Subscribe, topic), decision);
                    receivable.push((topic, wanted));
                }
            }
        }
        for filter in filters {
            let filter = TopicFilter::try_from(filter.as_str()).map_err(|problem| TestCaseError::fail(problem.to_string()))?;
            let wanted = receivable.iter().any(|(topic, is_allowed)| *is_allowed && matches(&filter, topic));
            let decision = list.decide_filter(subject, &filter);
            prop_assert_eq!(decision.allowed, wanted, "{} {:?} subscribe {}", text, subject, filter);
            let shared = TopicFilter::try_from(format!("$share/group/{filter}").as_str());
            let shared = shared.map_err(|problem| TestCaseError::fail(problem.to_string()))?;
            // A shared subscription may be granted only if all its topics are allowed. The converse holds only with `default allow`,
            // because otherwise a single rule must cover the whole filter.
            let all = receivable.iter().all(|(topic, is_allowed)| *is_allowed || !matches(&filter, topic));
            let granted = list.decide_filter(subject, &shared).allowed;
            prop_assert!(all || !granted, "{} {:?} subscribe {}", text, subject, shared);
            // `/#` is an exception: a deny rule with a single level also rejects it as a shared filter, although its parent, the empty
            // topic, does not exist.
            let is_exact = list.default_allows() && filter.as_str() != "/#";
            prop_assert!(granted || !all || !is_exact, "{} {:?} subscribe {}", text, subject, shared);
        }
    }

    /// A printed rule is parsed as the same rule.
    #[test]
    fn printed_rules_parse_back_to_the_same_rules(rules in vec(rule(), 1..8), names in vec("\\PC{1,8}", 3)) {
        let mut text = text(&rules, false, false);
        for name in &names {
            let name = name.replace('\\', "\\\\").replace('"', "\\\"");
            text.push_str(&format!("allow user \"{name}\" all #\n"));
        }
        let list = AccessList::parse(&text).map_err(|problems| TestCaseError::fail(format!("{text}: {problems:?}")))?;
        let mut again = String::from("default deny\ngroup g a u\n");
        for rule in list.rules() {
            again.push_str(&format!("{rule}\n"));
        }
        let again = AccessList::parse(&again).map_err(|problems| TestCaseError::fail(format!("{again}: {problems:?}")))?;
        prop_assert_eq!(list.rules(), again.rules());
    }

    #[test]
    fn parser_does_not_panic_on_arbitrary_text(text in "(allow|deny|topic|pattern|user|group|default|tenant|no-tenant|[a-z%/#+\" \\n\\\\é])*") {
        match AccessList::parse(&text) {
            Ok(list) => prop_assert_eq!(list.text(), &text),
            Err(problems) => prop_assert!(!problems.is_empty()),
        }
    }
}
