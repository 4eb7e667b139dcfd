//! Finds the clients from whom a new ACL may take a right.
//!
//! The order of rules decides nothing. So a client loses a right only if one of its `allow` rules is gone, or it has a new `deny` rule.

use alloc::collections::BTreeSet;
use alloc::string::{String, ToString};

use crate::{AccessList, Format, Rule, RuleSubject, Subject};

/// The clients that may lose a right. It can name too many, but never too few.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Narrowing {
    everyone: bool,
    users: BTreeSet<String>,
    clients: BTreeSet<String>,
    groups: BTreeSet<String>,
}

impl Narrowing {
    /// Compares the ACL in force with a new one.
    #[must_use]
    pub fn between(old: &AccessList, new: &AccessList) -> Self {
        if new.is_loaded() { Self::of_changed_rules(old, new, true) } else { Self::default() }
    }

    /// Like [`Self::between`], without the clients that only get a new `deny` rule.
    #[must_use]
    pub fn by_withdrawal(old: &AccessList, new: &AccessList) -> Self {
        // The default stands in for every `allow`, except for one that gives the right to tenants.
        if new.default_allows() && !old.gives_right_to_tenants() {
            return Self::default();
        }
        Self::of_changed_rules(old, new, false)
    }

    fn of_changed_rules(old: &AccessList, new: &AccessList, counts_denials: bool) -> Self {
        let everyone = old.format() != new.format()
            || old.default_allows() && !new.default_allows()
            || old
                .changes_to(new)
                .keys()
                .any(|line| !line.starts_with("allow ") && !line.starts_with("deny "));
        let mut all = Self { everyone, ..Self::default() };
        for (list, other, narrows_if_allows) in [(old, new, true), (new, old, false)] {
            let meaning = |rule: &Rule| (rule.rank, rule.substitutes, rule.to_string());
            let common = BTreeSet::from_iter(other.rules().iter().map(meaning));
            let undeclared = BTreeSet::from_iter(list.undeclared_groups());
            for rule in list.rules().into_iter().filter(|rule| !common.contains(&meaning(rule))) {
                if !counts_denials && !rule.allows() {
                    continue;
                }
                // With any pattern, Mosquitto denies names that contain wildcards.
                all.everyone |= rule.substitutes && list.format() == Some(Format::Mosquitto);
                if rule.allows() != narrows_if_allows {
                    continue;
                }
                match rule.subject {
                    RuleSubject::Anonymous => _ = all.users.insert(String::new()),
                    RuleSubject::User(name) => _ = all.users.insert(name),
                    RuleSubject::Client(id) => _ = all.clients.insert(id),
                    RuleSubject::Group(name) if undeclared.contains(&name) => _ = all.groups.insert(name),
                    RuleSubject::Group(_) | RuleSubject::Everyone => all.everyone = true,
                }
            }
        }
        all
    }

    /// Whether every client keeps all its rights.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// The users that may lose a right, if it can name them all. Anonymous clients, client ids and groups have no such list.
    #[must_use]
    pub fn users(&self) -> Option<impl Iterator<Item = &str>> {
        let Self { everyone, users, clients, groups } = self;
        if *everyone || users.contains("") || !clients.is_empty() || !groups.is_empty() {
            return None;
        }
        Some(users.iter().map(String::as_str))
    }

    /// Whether this client may lose a right.
    #[must_use]
    pub fn concerns(&self, subject: Subject<'_>) -> bool {
        let mut groups = subject.groups.iter().map(|name| &**name).chain(subject.role_group());
        self.everyone
            || self.users.contains(subject.user)
            || self.clients.contains(subject.client_id)
            || groups.any(|name| self.groups.contains(name))
    }
}

impl AccessList {
    /// Whether `new` has all the rules of this ACL, and besides them only `deny` rules.
    #[must_use]
    pub fn only_gains_denials_in(&self, new: &Self) -> bool {
        let changes = self.changes_to(new);
        !changes.is_empty()
            && changes.iter().all(|(line, count)| *count > 0 && line.starts_with("deny "))
            && self.is_loaded()
    }

    /// Returns a rule by which `new` takes back a restriction that this ACL has gained since `earlier`: a `deny` that it lacks, or an
    /// `allow` that it still has. Any other line that differs, such as the members of a group, counts too.
    #[must_use]
    pub fn restriction_undone_by(&self, new: &Self, earlier: &Self) -> Option<String> {
        let since = earlier.changes_to(self);
        let undone = self.changes_to(new).into_iter().find(|(line, count)| {
            let restricts = line.starts_with(if *count > 0 { "deny " } else { "allow " });
            !restricts && since.get(line).is_some_and(|before| before * count < 0)
        });
        undone.map(|(line, _)| line).filter(|_| self.is_loaded())
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use super::*;
    use crate::Action;

    #[test]
    fn old_file_undoes_only_the_restrictions_that_came_after_it() {
        let undone = |texts: [&str; 3]| {
            let [earlier, now, new] = texts
                .map(|text| AccessList::parse(&["allow everyone all a\n", text].concat()).expect("valid"));
            now.restriction_undone_by(&new, &earlier)
        };
        let (deny, allow) = ("deny user u all a", "allow user u all b");
        assert_eq!(
            [undone(["", deny, "# note"]), undone([allow, "", allow])],
            [Some(deny.into()), Some(allow.into())]
        );
        for harmless in [[deny, deny, ""], ["", deny, deny], ["", allow, ""], ["", "", allow]] {
            assert_eq!(undone(harmless), None, "{harmless:?}");
        }
    }

    #[test]
    fn every_client_that_loses_a_right_is_named() {
        let lines = [
            "default allow\n",
            "allow user ann all t\n",
            "deny client c all t\n",
            "allow group g all #\n",
            "group g bob\n",
            "deny anonymous all +\n",
        ];
        let list = |chosen: u32| {
            let text =
                String::from_iter((0..).zip(lines).filter(|(at, _)| chosen >> at & 1 == 1).map(|one| one.1));
            AccessList::parse(&(text + "allow everyone all other")).expect("valid")
        };
        let lists = Vec::from_iter((0..64).map(list).chain([AccessList::default()]));
        let (topic, groups) = ("t".try_into().expect("valid"), ["g".into()]);
        let subjects =
            [("ann", "a"), ("ann", "c"), ("bob", "b"), ("", "d")].map(|(user, id)| Subject::new(user, id));
        for (old, new) in lists.iter().flat_map(|old| lists.iter().map(move |new| (old, new))) {
            let narrowing = Narrowing::between(old, new);
            let withdrawals = Narrowing::by_withdrawal(old, new);
            for subject in subjects.into_iter().chain([Subject::new("eve", "e").in_groups(&groups)]) {
                let [before, after] =
                    [old, new].map(|list| list.decide(subject, Action::Receive, &topic).allowed);
                assert!(after || !before || narrowing.concerns(subject), "{} -> {}", old.text(), new.text());
                let is_withdrawn =
                    before && !after && new.decide(subject, Action::Receive, &topic).rule.is_none();
                assert!(!is_withdrawn || withdrawals.concerns(subject), "{} -> {}", old.text(), new.text());
            }
        }
        assert!(Narrowing::between(&list(0b100), &list(0b1010)).is_empty());
        assert!(Narrowing::by_withdrawal(&list(0b10), &list(0b110)).is_empty());
        assert!(
            list(0b10).only_gains_denials_in(&list(0b110)) && !list(0b10).only_gains_denials_in(&list(0b100))
        );
        assert!(!Narrowing::between(&list(0b10), &list(0)).concerns(subjects[2]));
    }
}
