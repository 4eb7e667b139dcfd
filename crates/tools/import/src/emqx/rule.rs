//! Reads one access rule of EMQX: `{allow | deny, Who, Action, Topics}`.
//!
//! Where Quartet's ACL cannot express a rule exactly, an allow rule is made narrower and a deny rule is made wider.

use std::collections::BTreeSet;

use quartet_acl::{Action, RuleSubject};
use quartet_packet::TopicFilter;

use super::term::Term;
use super::users::Users;
use crate::first_match::{Budget, Entry, TooMany};
use crate::pattern::is_plain;

const USER: &str = "${username}";
const CLIENT: &str = "${clientid}";
const IMPORTED: &str = "it holds for the imported users only";

pub(super) struct Rule {
    pub(super) place: String,
    pub(super) original: String,
    pub(super) allows: bool,
    /// Remarks for the import report on how the translated rule differs from the original.
    pub(super) remarks: BTreeSet<&'static str>,
    /// Whether the translation denies more than the original rule did.
    pub(super) widened: bool,
    /// The user or client whose record in EMQX's built-in database holds the rule, or `Everyone`. The rule applies only to this subject.
    owner: RuleSubject,
    who: Term,
    action: Term,
    topics: Vec<Term>,
}

impl Rule {
    /// A rule for all actions and topics.
    pub(super) fn total(place: &str, original: String, allows: bool, owner: RuleSubject) -> Self {
        let all = || Term::Atom("all".to_owned());
        Self {
            place: place.to_owned(),
            original,
            allows,
            remarks: BTreeSet::new(),
            widened: false,
            owner,
            who: all(),
            action: all(),
            topics: vec![all()],
        }
    }

    pub(super) fn superuser(place: &str, name: &str) -> Self {
        let mut rule =
            Self::total(place, format!("superuser {name:?}"), true, RuleSubject::User(name.to_owned()));
        rule.topics.push(Term::Binary("$SYS/#".into()));
        rule
    }

    /// Parses an Erlang term as an access rule. `None` if the term is not a rule.
    pub(super) fn read(place: &str, term: &Term, owner: RuleSubject) -> Option<Self> {
        let (verb, rest) =
            term.fields().split_first().filter(|(verb, _)| verb.is("allow") || verb.is("deny"))?;
        let rule = Self::total(place, term.to_string(), verb.is("allow"), owner);
        let listed = |topics: &Term| {
            if let Term::List(topics) = topics { topics.clone() } else { vec![topics.clone()] }
        };
        match rest {
            [who] => Some(Self { who: who.clone(), ..rule }),
            [action, topics] => Some(Self { action: action.clone(), topics: listed(topics), ..rule }),
            [who, action, topics] => {
                Some(Self { who: who.clone(), action: action.clone(), topics: listed(topics), ..rule })
            }
            _ => None,
        }
    }

    /// Expands the rule into one `Entry` per subject, action and filter, each tagged with the rule's `number`. Inexact translations are
    /// recorded in `remarks`.
    pub(super) fn entries(
        &mut self,
        number: usize,
        users: &Users,
        budget: &mut Budget,
    ) -> Result<Vec<Entry>, TooMany> {
        let allows = self.allows;
        let mut reader = Reader { allows, users, budget, remarks: &mut self.remarks, widened: false };
        let subjects = reader.subjects(&self.who)?;
        let subjects = reader.both(&[reader.proven(self.owner.clone())], &subjects)?;
        let actions = reader.actions(&self.action);
        let mut entries = Vec::new();
        for subject in &subjects {
            for topic in &self.topics {
                let (filters, verbatim) = reader.filters(subject, topic)?;
                for (subject, filter) in filters {
                    for &action in actions.iter().filter(|action| !verbatim || **action == Action::Receive) {
                        entries.push(Entry {
                            rule: number,
                            allows,
                            subject: subject.clone(),
                            action,
                            filter: filter.clone(),
                            verbatim,
                        });
                    }
                }
            }
        }
        self.widened |= reader.widened;
        Ok(entries)
    }
}

struct Reader<'a> {
    allows: bool,
    users: &'a Users,
    budget: &'a mut Budget,
    remarks: &'a mut BTreeSet<&'static str>,
    widened: bool,
}

impl Reader<'_> {
    /// Handles a part of a rule that an ACL cannot express, and records the remark `why`. Returns `None` for an allow rule, which drops the
    /// part, and the replacement `wider` for a deny rule.
    fn inexact<T>(&mut self, why: &'static str, wider: T) -> Option<T> {
        self.remarks.insert(why);
        self.widened = !self.allows;
        (!self.allows).then_some(wider)
    }

    /// Turns a client-id subject into a user subject if EMQX tied passwords to client ids. After the import the password authenticates the
    /// user name instead, and anyone may choose that client id.
    fn proven(&self, subject: RuleSubject) -> RuleSubject {
        match subject {
            RuleSubject::Client(id) if self.users.by_client_id => RuleSubject::User(id),
            other => other,
        }
    }

    fn imported(&mut self, wanted: impl Fn(&str) -> bool) -> Result<Vec<RuleSubject>, TooMany> {
        let mut found = Vec::new();
        for name in self.users.names() {
            self.budget.compare(1)?;
            if wanted(name) {
                let subject = RuleSubject::User(name.clone());
                self.budget.keep(&subject, "")?;
                found.push(subject);
            }
        }
        Ok(found)
    }

    fn subjects(&mut self, who: &Term) -> Result<Vec<RuleSubject>, TooMany> {
        let why = match who.tagged() {
            None if who.is("all") => return Ok(vec![RuleSubject::Everyone]),
            Some(("user" | "username", name)) => return self.named(RuleSubject::User, name),
            Some(("client" | "clientid", id)) => return self.named(RuleSubject::Client, id),
            Some(("or", Term::List(parts))) => {
                return Ok(parts
                    .iter()
                    .map(|part| self.subjects(part))
                    .collect::<Result<Vec<_>, _>>()?
                    .concat());
            }
            Some(("and", Term::List(parts))) => {
                return parts.iter().try_fold(vec![RuleSubject::Everyone], |so_far, part| {
                    let next = self.subjects(part)?;
                    self.both(&so_far, &next)
                });
            }
            Some(("ipaddr" | "ipaddrs", _)) => "ACLs have no conditions on addresses",
            Some(("security_profile", _)) => {
                "the backup does not show the security profile; if the rule applied, write `all` for this condition in EMQX and export again"
            }
            _ => "ACLs know clients only by user name and client id",
        };
        Ok(self.inexact(why, RuleSubject::Everyone).into_iter().collect())
    }

    /// Translates a condition on the user name or client id into ACL subjects. Understands a literal name, and the regular expressions
    /// `^name$` and `^prefix`.
    fn named(&mut self, kind: fn(String) -> RuleSubject, name: &Term) -> Result<Vec<RuleSubject>, TooMany> {
        let is_literal = |text: &&str| !text.contains(|c| "\\^$.|?*+()[]{}".contains(c));
        let anchored = name
            .tagged()
            .filter(|(tag, _)| *tag == "re")
            .and_then(|(_, text)| text.text()?.strip_prefix('^'));
        let exact = name.text().or_else(|| anchored?.strip_suffix('$').filter(is_literal));
        if let Some(name) = exact.filter(|name| !name.is_empty()) {
            return Ok(vec![self.proven(kind(name.to_owned()))]);
        }
        let prefix =
            anchored.map(|text| text.strip_suffix(".*$").or(text.strip_suffix(".*")).unwrap_or(text));
        match prefix.filter(is_literal).map(|prefix| self.proven(kind(prefix.to_owned()))) {
            Some(RuleSubject::User(prefix)) if self.allows => {
                self.remarks.insert(IMPORTED);
                self.imported(|name| name.starts_with(&prefix))
            }
            _ => Ok(self
                .inexact("ACLs have no regular expressions or empty names", RuleSubject::Everyone)
                .into_iter()
                .collect()),
        }
    }

    /// Intersects two lists of subjects: the result describes the clients that match both lists.
    fn both(&mut self, some: &[RuleSubject], others: &[RuleSubject]) -> Result<Vec<RuleSubject>, TooMany> {
        use RuleSubject::{Client, Everyone, User};
        self.budget.compare(some.len().saturating_mul(others.len()))?;
        let mut found = BTreeSet::new();
        for pair in some.iter().flat_map(|one| others.iter().map(move |other| (one, other))) {
            found.extend(match pair {
                (Everyone, subject) | (subject, Everyone) => Some(subject),
                (User(_), client @ Client(_)) | (client @ Client(_), User(_)) => {
                    self.inexact("a line of an ACL names a user or a client id, not both", client)
                }
                (one, other) => (one == other).then_some(one),
            });
        }
        Ok(found.into_iter().cloned().collect())
    }

    fn actions(&mut self, action: &Term) -> Vec<Action> {
        let (name, options) = match action.tagged() {
            Some((name, Term::List(options))) => (Some(name), options.as_slice()),
            _ => (action.text(), [].as_slice()),
        };
        let both = vec![Action::Publish, Action::Receive];
        let mut actions = match name {
            Some("publish") => vec![Action::Publish],
            Some("subscribe") => vec![Action::Receive],
            Some("all") => both,
            _ => self.inexact("its action is unknown", both).unwrap_or_default(),
        };
        actions.retain(|action| {
            let always = options.iter().all(|option| match option.tagged() {
                Some(("qos", Term::List(levels))) => (0..=2).all(|qos| levels.contains(&Term::Integer(qos))),
                Some(("retain", flag)) => flag.is("all") || *action == Action::Receive,
                _ => false,
            });
            always || self.inexact("ACLs have no conditions on QoS or RETAIN", ()).is_some()
        });
        actions
    }

    /// Translates one topic of a rule into (subject, filter) pairs. The returned bool says whether they are [`Entry::verbatim`].
    fn filters(
        &mut self,
        subject: &RuleSubject,
        topic: &Term,
    ) -> Result<(Vec<(RuleSubject, String)>, bool), TooMany> {
        let text = if topic.is("all") { "#" } else { topic.text().unwrap_or_default() };
        let equal = topic.tagged().filter(|(tag, _)| *tag == "eq").and_then(|(_, text)| text.text());
        if let Some(text) = equal.or(text.strip_prefix("eq ")) {
            let filter = self.filter(text, false);
            let verbatim = text.contains(['+', '#']) && filter.as_deref() == Some(text);
            if verbatim {
                self.remarks.insert(match self.allows {
                    true => "`eq` allows other filters for the same topics too",
                    false => "a filter with `eq` is not refused: such a subscription gets the topics that the client may receive",
                });
            }
            self.budget.keep(subject, text)?;
            return Ok((filter.map(|filter| (subject.clone(), filter)).into_iter().collect(), verbatim));
        }
        let text = if self.users.by_client_id { text.replace(CLIENT, USER) } else { text.to_owned() };
        let mut subjects = vec![subject.clone()];
        if !self.allows && text.contains(USER) && !matches!(subject, RuleSubject::User(_)) {
            // `%u` does not match user names that contain `/`, `+` or `#`, so deny those users by name.
            subjects.extend(self.imported(|name| !is_plain(name))?);
        } else if *subject == RuleSubject::Everyone
            && text.split('/').any(|level| level != USER && level.contains(USER))
        {
            self.remarks.insert(IMPORTED);
            subjects = self.imported(is_plain)?;
        }
        let mut filters = Vec::new();
        for subject in subjects {
            let text = self.with_name(&text, &subject);
            self.budget.keep(&subject, &text)?;
            filters.extend(self.filter(&text, true).map(|filter| (subject, filter)));
        }
        Ok((filters, false))
    }

    /// Replaces the `${username}` or `${clientid}` placeholder in `text` with the subject's name.
    fn with_name(&self, text: &str, subject: &RuleSubject) -> String {
        let (placeholder, name) = match subject {
            RuleSubject::User(name) => (USER, name),
            RuleSubject::Client(id) => (CLIENT, id),
            _ => return text.to_owned(),
        };
        // Skip the replacement if the inserted names alone would exceed the maximum topic length.
        let fits = text.matches(placeholder).count().saturating_mul(name.len()) <= usize::from(u16::MAX);
        if fits && (!self.allows || is_plain(name)) {
            text.replace(placeholder, name)
        } else {
            text.to_owned()
        }
    }

    fn filter(&mut self, text: &str, placeholders: bool) -> Option<String> {
        let mut levels = Vec::new();
        for level in text.split('/') {
            match level {
                USER if placeholders => levels.push("%u"),
                CLIENT if placeholders => {
                    if !self.allows {
                        self.remarks.insert(
                            "%c does not match a client id with /, + or #, so such a client is not denied",
                        );
                    }
                    levels.push("%c");
                }
                _ if placeholders && level.contains("${") => {
                    levels.push(self.inexact(
                        "a placeholder must be a whole level with the user name or the client id",
                        "#",
                    )?);
                    break;
                }
                _ if level.contains("%u") || level.contains("%c") || level.contains(char::is_control) => {
                    levels.push(self.inexact(
                        "a filter cannot have control characters, or %u and %c as plain text",
                        "+",
                    )?);
                }
                _ => levels.push(level),
            }
        }
        let filter = levels.join("/");
        match TopicFilter::try_from(filter.as_str()) {
            Ok(valid) if !valid.is_shared() => Some(filter),
            _ if filter.starts_with("$share/") => {
                self.remarks.insert("rules are about topics, without $share and the name of a group");
                None
            }
            _ => self.inexact("its topic filter is not valid here", "#".to_owned()),
        }
    }
}
