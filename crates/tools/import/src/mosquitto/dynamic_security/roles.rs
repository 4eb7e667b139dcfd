//! Translates an ordered list of roles of Mosquitto's dynamic security plugin into ACL rules.
//!
//! In Mosquitto a client gets a message only if it may both subscribe to the topic and receive it. Where Quartet's ACL cannot express a
//! rule exactly, an allow rule is made narrower and a deny rule is made wider.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use quartet_acl::{Action, RuleSubject};
use quartet_packet::TopicFilter;
use serde_json::Value;

use super::{items, name};
use crate::first_match::{self, Budget, Entry, TooMany};
use crate::pattern::common;

/// The roles and default rights defined in a dynamic security file.
pub(super) struct Roles<'a> {
    by_name: BTreeMap<&'a str, &'a Value>,
    defaults: &'a Value,
    /// Whether the file comes from Mosquitto 2.1 or later, where `%u` and `%c` in rules stand for the user name and the client id.
    has_patterns: bool,
    /// For the report: each rule whose translation behaves differently, with an explanation.
    pub(super) remarks: BTreeSet<(String, &'static str)>,
}

/// One line of the generated ACL, without its subject.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Rule {
    is_publish: bool,
    denies: bool,
    pub(super) filter: String,
}

impl Rule {
    pub(super) fn line(&self, subject: &RuleSubject) -> String {
        // An ACL quotes filters in the same way as user names, so reuse the formatting of `RuleSubject::User`.
        let filter = RuleSubject::User(self.filter.clone()).to_string();
        let (verb, right) = (
            if self.denies { "deny " } else { "allow" },
            if self.is_publish { "publish" } else { "receive" },
        );
        format!("{verb} {subject} {right} {}\n", filter.trim_start_matches("user").trim_start())
    }
}

impl<'a> Roles<'a> {
    pub(super) fn new(file: &'a Value) -> Self {
        let has = |list: &str, field: &str| items(&file[list]).any(|one| one.get(field).is_some());
        Self {
            by_name: items(&file["roles"]).map(|role| (name(role, "rolename"), role)).collect(),
            defaults: &file["defaultACLAccess"],
            has_patterns: has("clients", "encoded_password") || has("roles", "allowwildcardsubs"),
            remarks: BTreeSet::new(),
        }
    }

    pub(super) fn rules(
        &mut self,
        roles: &[&str],
        has_odd_names: bool,
        budget: &mut Budget,
    ) -> Result<BTreeSet<Rule>, TooMany> {
        let roles: Vec<&Value> = roles.iter().filter_map(|role| self.by_name.get(role).copied()).collect();
        let mut of = |kinds: &[&str], default, budget: &mut Budget| {
            self.decided(&roles, (kinds, default), has_odd_names, budget)
        };
        let publish = of(&["publishClientSend"], "publishClientSend", budget)?;
        let subscribe = of(&["subscribeLiteral", "subscribePattern"], "subscribe", budget)?;
        let receive = of(&["publishClientReceive"], "publishClientReceive", budget)?;
        let rule = |is_publish, entry: &Entry| Rule {
            is_publish,
            denies: !entry.allows,
            filter: entry.filter.clone(),
        };
        let mut rules: BTreeSet<Rule> = publish.iter().map(|entry| rule(true, entry)).collect();
        budget.compare(subscribe.len() * receive.len())?;
        for one in subscribe.iter().filter(|entry| entry.allows) {
            let both = receive
                .iter()
                .filter(|entry| entry.allows)
                .filter_map(|other| common(&one.filter, &other.filter));
            rules.extend(both.map(|filter| Rule { is_publish: false, denies: false, filter }));
        }
        if rules.iter().any(|rule| !rule.is_publish) {
            rules.extend(
                subscribe
                    .iter()
                    .chain(&receive)
                    .filter(|entry| !entry.allows)
                    .map(|entry| rule(false, entry)),
            );
        }
        Ok(rules)
    }

    /// Collects the roles' rules whose `acltype` is in `kinds`, followed by the default access named `default`. Converts them from
    /// first-match order into entries where a denial wins.
    fn decided(
        &mut self,
        roles: &[&Value],
        (kinds, default): (&[&str], &str),
        has_odd_names: bool,
        budget: &mut Budget,
    ) -> Result<Vec<Entry>, TooMany> {
        let (mut entries, mut originals, mut bans_wildcards) = (Vec::<Entry>::new(), Vec::new(), false);
        let mut add = |original: String, allows, filter: String, verbatim| {
            entries.push(Entry {
                rule: originals.len(),
                allows,
                subject: RuleSubject::Everyone,
                action: Action::Receive,
                filter,
                verbatim,
            });
            originals.push(original);
        };
        let mut has_denied = false;
        for role in roles {
            bans_wildcards |= default == "subscribe" && role["allowwildcardsubs"] == false;
            for kind in kinds {
                let mut rules: Vec<_> = items(&role["acls"])
                    .filter(|rule| name(rule, "acltype").eq_ignore_ascii_case(kind))
                    .collect();
                // Sort by descending priority. Mosquitto's order among equal priorities is undefined, so put denials first.
                rules.sort_by_key(|rule| {
                    (Reverse(rule["priority"].as_i64().unwrap_or(0)), rule["allow"] == true)
                });
                for rule in rules {
                    let (topic, allows, is_literal) =
                        (name(rule, "topic"), rule["allow"] == true, *kind == "subscribeLiteral");
                    let original = format!("role {:?}: {kind} {topic}", name(role, "rolename"));
                    let has_names = self.has_patterns && !is_literal && (allows || !has_odd_names);
                    match filter(topic, allows, has_names, has_denied) {
                        _ if topic.starts_with("$CONTROL") => {}
                        Ok(filter) if allows && bans_wildcards && filter.contains(['+', '#']) => {
                            self.remarks.insert((
                                original,
                                "left out: here nothing keeps a client from subscribing with wildcards",
                            ));
                        }
                        Ok(filter) => {
                            if filter != topic && !allows {
                                self.remarks.insert((
                                    original.clone(),
                                    "it denies every level in the place of %u and %c",
                                ));
                            }
                            add(original, allows, filter, is_literal && topic.contains(['+', '#']));
                        }
                        Err(why) => _ = self.remarks.insert((original, why)),
                    }
                    has_denied |= !allows;
                }
            }
        }
        if self.defaults[default] == true && !bans_wildcards {
            let topics = roles
                .iter()
                .flat_map(|role| items(&role["acls"]))
                .filter_map(|rule| name(rule, "topic").split('/').next());
            let is_own = |first: &&str| {
                first.starts_with('$')
                    && !["$CONTROL", "$share"].contains(first)
                    && !first.contains(['+', '#', '%'])
            };
            for first in topics.chain(["$SYS"]).filter(is_own).collect::<BTreeSet<_>>() {
                add(format!("default {default}"), true, format!("{first}/#"), false);
            }
            add(format!("default {default}"), true, "#".to_owned(), false);
        }
        let translation = first_match::translate(&entries, std::iter::empty(), budget)?;
        for allowance in translation.losses.keys() {
            self.remarks
                .insert((originals[*allowance].clone(), "it allows less, since here a denial wins over it"));
        }
        Ok(translation.entries)
    }
}

/// Translates a rule's topic into an ACL filter, or returns why the rule is left out. `has_names` says whether `%u` and `%c` mean the same
/// in Quartet as in the rule.
fn filter(topic: &str, allows: bool, has_names: bool, has_denied: bool) -> Result<String, &'static str> {
    let topic = match topic.strip_prefix("$share/").map(|rest| rest.split_once('/')) {
        Some(Some((_, topic))) if allows && !has_denied => topic,
        Some(_) => return Err("left out: here the right to a shared subscription is that to its topics"),
        None => topic,
    };
    let is_text =
        |level: &str| (level.contains("%u") || level.contains("%c")) && !(has_names && level.len() == 2);
    let filter = match topic.split('/').position(is_text) {
        None => topic.to_owned(),
        Some(_) if allows => {
            return Err("left out: Mosquitto takes this %u or %c as plain text, which an ACL cannot say");
        }
        // Deny everything from the placeholder's level on, because a name that contains `/` spans several levels.
        Some(at) => topic.split('/').take(at).chain(["#"]).collect::<Vec<_>>().join("/"),
    };
    TopicFilter::try_from(filter.as_str())
        .map(|_| filter.clone())
        .map_err(|_| "left out: it is no topic filter")
}
