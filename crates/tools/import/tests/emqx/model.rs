//! Imports random access rules and compares the ACL with a model of EMQX, in which the first matching rule decides. The ACL must never
//! allow more than EMQX, and may allow less only if the report says so.

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::RngSeed;
use quartet_acl::{AccessList, Action, Subject};
use quartet_import::Outcome;
use quartet_packet::Topic;

use crate::archives::{USERS, authorization, configured};

#[derive(Clone, Copy, Debug)]
struct Request {
    user: &'static str,
    client: &'static str,
    publishes: bool,
    /// Whether the request meets the conditions that Quartet's ACL cannot check: IP address, QoS and RETAIN.
    hidden: bool,
    /// Whether a leading wildcard matches `$…` topics, as in older releases of EMQX.
    old: bool,
}

/// The text of a condition in `acl.conf`, and a predicate that evaluates it.
type Condition = (&'static str, fn(Request) -> bool);

/// The building blocks of random rules. `WHO`, `ACTIONS` and `LEVELS` each begin with the items that an ACL can express exactly.
const WHO: &[Condition] = &[
    ("all", |_| true),
    ("{'and', []}", |_| true),
    (r#"{user, "ann"}"#, |r| r.user == "ann"),
    (r#"{username, {re, "^bob$"}}"#, |r| r.user == "bob"),
    (r#"{clientid, "c"}"#, |r| r.client == "c"),
    (r#"{'or', [{user, "bob"}, {client, "ann"}]}"#, |r| r.user == "bob" || r.client == "ann"),
    (r#"{'and', [{user, "ann"}, {client, "c"}]}"#, |r| r.user == "ann" && r.client == "c"),
    (r#"{user, {re, "^a"}}"#, |r| r.user.starts_with('a')),
    (r#"{user, {re, "n"}}"#, |r| r.user.contains('n')),
    (r#"{ipaddr, "192.0.2.1"}"#, |r| r.hidden),
];
const ACTIONS: &[Condition] = &[
    ("all", |_| true),
    ("publish", |r| r.publishes),
    ("{subscribe, [{qos, [0, 1, 2]}]}", |r| !r.publishes),
    ("{all, [{retain, true}]}", |r| !r.publishes || r.hidden),
    ("{all, [{qos, 1}]}", |r| r.hidden),
];
const LEVELS: &[&str] = &["+", "ann", "c", "$SYS", "${username}", "${clientid}", "x${username}", "%u", ""];

#[derive(Clone, Debug)]
struct Rule {
    allows: bool,
    who: Condition,
    action: Condition,
    filter: String,
    equal: bool,
}

fn rules(exact: bool) -> impl Strategy<Value = Vec<Rule>> {
    let (who, actions, levels) =
        if exact { (&WHO[..6], &ACTIONS[..3], &LEVELS[..5]) } else { (WHO, ACTIONS, LEVELS) };
    let filter = (vec(select(levels), 0..3), any::<bool>()).prop_map(|(mut levels, multi)| {
        if multi || levels.is_empty() {
            levels.push("#");
        }
        levels.join("/")
    });
    let parts = (any::<bool>(), select(who), select(actions), filter, 0..4);
    vec(
        parts.prop_map(move |(allows, who, action, filter, equal)| Rule {
            allows,
            who,
            action,
            filter,
            equal: !exact && equal == 0,
        }),
        1..8,
    )
}

fn matches(filter: &str, topic: &str, old: bool) -> bool {
    if !old && topic.starts_with('$') && filter.starts_with(['+', '#']) {
        return false;
    }
    let mut levels = topic.split('/');
    for wanted in filter.split('/') {
        if wanted == "#" {
            return true;
        }
        if !levels.next().is_some_and(|level| wanted == "+" || wanted == level) {
            return false;
        }
    }
    levels.next().is_none()
}

/// Whether EMQX would allow this PUBLISH or SUBSCRIBE. `no_match` is the answer if no rule matches.
fn first_match(rules: &[Rule], no_match: bool, request: Request, topic: &str) -> bool {
    let found = rules.iter().filter(|rule| rule.who.1(request) && rule.action.1(request)).find(|rule| {
        if rule.equal {
            return rule.filter == topic;
        }
        let filter = rule.filter.replace("${username}", request.user).replace("${clientid}", request.client);
        (!request.user.is_empty() || !rule.filter.contains("${username}"))
            && matches(&filter, topic, request.old)
    });
    request.user == "root" || found.map_or(no_match, |rule| rule.allows)
}

/// Whether EMQX lets the client publish or receive `topic`. To receive, it may subscribe to the topic itself, or to a matching filter that
/// an `eq` rule allows.
fn emqx_allows(rules: &[Rule], no_match: bool, request: Request, topic: &str) -> bool {
    let filters = rules.iter().filter(|rule| {
        !request.publishes && rule.allows && rule.equal && matches(&rule.filter, topic, false)
    });
    filters
        .map(|rule| rule.filter.as_str())
        .chain([topic])
        .any(|asked| first_match(rules, no_match, request, asked))
}

fn check(rules: &[Rule], no_match: bool) {
    let verb = |allows| if allows { "allow" } else { "deny" };
    let line = |rule: &Rule| {
        let equal = if rule.equal { "eq " } else { "" };
        format!(
            "{{{}, {}, {}, [\"{equal}{}\"]}}.\n",
            verb(rule.allows),
            rule.who.0,
            rule.action.0,
            rule.filter
        )
    };
    let text: String = rules.iter().map(line).collect();
    let export = configured(&authorization(&text, verb(no_match)), &[USERS]);
    let list = AccessList::parse_typed(export.access_list.as_deref().expect("a list")).expect("a valid list");
    let notes: Vec<_> = export
        .notes
        .iter()
        .filter(|note| ["{", "superuser", "no_match"].iter().any(|begin| note.original.starts_with(begin)))
        .collect();
    assert_eq!(notes.len(), rules.len() + 2, "{text}");
    let same = notes.iter().all(|note| note.outcome == Outcome::Same);
    let tails = ["", "/", "/ann", "/c", "/bob", "/xann", "/ann/c"];
    for name in
        ["ann", "c", "bob", "xann", "$SYS"].iter().flat_map(|head| tails.map(|tail| format!("{head}{tail}")))
    {
        let topic = Topic::try_from(name.as_str()).expect("a topic");
        for user in ["ann", "bob", "eve", "root", "new", ""] {
            for (client, publishes) in
                ["c", "ann", "d"].into_iter().flat_map(|client| [(client, true), (client, false)])
            {
                let action = if publishes { Action::Publish } else { Action::Receive };
                let here = list.decide(Subject::new(user, client), action, &topic).allowed;
                if !here && (!same || name.starts_with('$')) {
                    continue;
                }
                for (hidden, old) in [(false, false), (false, true), (true, false), (true, true)] {
                    let request = Request { user, client, publishes, hidden, old };
                    assert_eq!(
                        here,
                        emqx_allows(rules, no_match, request, &name),
                        "{request:?} {name}\n{text}{}",
                        list.text()
                    );
                }
            }
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 3000, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn imported_acl_never_allows_more_than_the_emqx_rules(rules in prop_oneof![rules(true), rules(false)], no_match: bool) {
        check(&rules, no_match);
    }
}
