//! Turns rules of which the first match decides into rules of which a denial wins, with `default deny`.
//!
//! - An allowance is kept, unless an earlier denial covers it.
//! - A denial is needed only where it overlaps a later allowance, and only if no earlier allowance covers that overlap.
//!
//! So every denied action stays denied. An allowed one is lost where a needed denial overlaps an earlier allowance in part. If this hits
//! single users, a second pass gives the later allowances for everyone to each of these users and to a group of the others. Denials can
//! then tell them apart, and a user who is in neither gets too little, not too much.

use std::collections::{BTreeMap, BTreeSet};

use quartet_acl::{Action, MAXIMUM_TEXT, RuleSubject};
use quartet_packet::covers;

use super::pattern::{for_subject, overlap};

/// The group of the users who need no exception.
pub(crate) const GROUP: &str = "users";

/// Bounds the time: rules for users are compared with all rules for client ids.
const MOST_COMPARISONS: usize = 200_000_000;

/// Bounds the memory, at far more than a list can take.
const MOST_BYTES: usize = 64 * MAXIMUM_TEXT;

/// The rules are beyond what an ACL takes.
pub(crate) struct TooMany;

/// The work and memory that a translation has used.
#[derive(Default)]
pub(crate) struct Budget {
    comparisons: usize,
    bytes: usize,
}

impl Budget {
    pub(crate) fn compare(&mut self, count: usize) -> Result<(), TooMany> {
        self.comparisons += count;
        if self.comparisons > MOST_COMPARISONS { Err(TooMany) } else { Ok(()) }
    }

    pub(crate) fn keep(&mut self, subject: &RuleSubject, filter: &str) -> Result<(), TooMany> {
        self.bytes += size_of::<Entry>() + subject.to_string().len() + filter.len();
        if self.bytes > MOST_BYTES { Err(TooMany) } else { Ok(()) }
    }
}

/// A rule for one subject, action and filter.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Entry {
    /// The number of the other broker's rule; it gives the order.
    pub(crate) rule: usize,
    pub(crate) allows: bool,
    pub(crate) subject: RuleSubject,
    pub(crate) action: Action,
    pub(crate) filter: String,
    /// Whether the entry matches only a subscription with this very filter.
    pub(crate) verbatim: bool,
}

#[derive(Default)]
pub(crate) struct Translation {
    pub(crate) entries: Vec<Entry>,
    /// The members of [`GROUP`].
    pub(crate) group: Vec<String>,
    /// Allowing rules that lose something, each with a denying rule that is the cause.
    pub(crate) losses: BTreeMap<usize, usize>,
    /// Allowing rules with an entry that is left out, and the denying rules that cover it.
    pub(crate) covered: BTreeSet<(usize, usize)>,
    /// The users whom a second pass may help, and the rules to split for them.
    exceptions: BTreeSet<String>,
    to_split: BTreeSet<usize>,
}

pub(crate) fn translate<'a>(
    entries: &[Entry],
    users: impl Iterator<Item = &'a String>,
    budget: &mut Budget,
) -> Result<Translation, TooMany> {
    let first = pass(entries, &BTreeSet::new(), budget)?;
    let mut users = users.peekable();
    if first.exceptions.is_empty() || users.peek().is_none() {
        return Ok(first);
    }
    let group: Vec<String> = users.filter(|name| !first.exceptions.contains(*name)).cloned().collect();
    // The group must leave room for the rules.
    if group.iter().map(|name| name.len() + 3).sum::<usize>() > MAXIMUM_TEXT / 2 {
        return Ok(first);
    }
    let mut split = Vec::new();
    for entry in entries {
        if entry.subject != RuleSubject::Everyone || !first.to_split.contains(&entry.rule) {
            split.push(entry.clone());
            continue;
        }
        let exceptions = first.exceptions.iter().cloned().map(RuleSubject::User);
        for subject in exceptions.chain([RuleSubject::Group(GROUP.to_owned())]) {
            budget.keep(&subject, &entry.filter)?;
            split.push(Entry { subject, ..entry.clone() });
        }
    }
    let second = pass(&split, &first.exceptions, budget)?;
    Ok(Translation { group, ..second })
}

/// Entries by their subject, so that the rules of different users are never compared.
struct Index<'a> {
    /// For everyone and for the group.
    general: Vec<&'a Entry>,
    users: BTreeMap<&'a str, Vec<&'a Entry>>,
    clients: BTreeMap<&'a str, Vec<&'a Entry>>,
    /// The users outside of the group.
    exceptions: &'a BTreeSet<String>,
}

impl<'a> Index<'a> {
    fn new(exceptions: &'a BTreeSet<String>) -> Self {
        Self { general: Vec::new(), users: BTreeMap::new(), clients: BTreeMap::new(), exceptions }
    }

    fn add(&mut self, entry: &'a Entry) {
        match &entry.subject {
            RuleSubject::User(name) => self.users.entry(name).or_default().push(entry),
            RuleSubject::Client(id) => self.clients.entry(id).or_default().push(entry),
            _ => self.general.push(entry),
        }
    }

    /// The entries for the same action that may apply to a client of this entry.
    fn meeting(&self, entry: &Entry, budget: &mut Budget) -> Result<Vec<&'a Entry>, TooMany> {
        let mut found = self.general.clone();
        match &entry.subject {
            RuleSubject::User(name) => found.extend(self.users.get(name.as_str()).into_iter().flatten()),
            _ => found.extend(self.users.values().flatten()),
        }
        match &entry.subject {
            RuleSubject::Client(id) => found.extend(self.clients.get(id.as_str()).into_iter().flatten()),
            _ => found.extend(self.clients.values().flatten()),
        }
        budget.compare(found.len())?;
        found.retain(|other| match (&entry.subject, &other.subject) {
            (RuleSubject::User(name), RuleSubject::Group(_))
            | (RuleSubject::Group(_), RuleSubject::User(name))
                if self.exceptions.contains(name) =>
            {
                false
            }
            _ => other.action == entry.action,
        });
        Ok(found)
    }
}

fn pass(
    entries: &[Entry],
    exceptions: &BTreeSet<String>,
    budget: &mut Budget,
) -> Result<Translation, TooMany> {
    let (mut allowances, mut denials) = (Index::new(exceptions), Index::new(exceptions));
    let mut result = Translation::default();
    for entry in entries {
        if !entry.allows {
            denials.add(entry);
            continue;
        }
        let earlier = denials.meeting(entry, budget)?;
        if let Some(denial) = earlier.iter().find(|denial| !denial.verbatim && denial.covers(entry)) {
            result.covered.insert((entry.rule, denial.rule));
            continue;
        }
        if let Some(denial) =
            earlier.iter().find(|denial| entry.verbatim && denial.matches_subscription(&entry.filter))
        {
            result.losses.insert(entry.rule, denial.rule);
            continue;
        }
        for denial in earlier.iter().filter(|denial| !denial.verbatim) {
            let Some(needed) = denial.within(entry) else { continue };
            let mut before = allowances.meeting(&needed, budget)?;
            before.retain(|allowance| allowance.rule < denial.rule && needed.within(allowance).is_some());
            if before.iter().any(|allowance| allowance.covers(&needed)) {
                continue;
            }
            for allowance in before {
                result.losses.entry(allowance.rule).or_insert(denial.rule);
                if let (RuleSubject::User(name), RuleSubject::Everyone) = (&allowance.subject, &entry.subject)
                {
                    let own = Entry { subject: allowance.subject.clone(), ..entry.clone() };
                    if denial.covers(&own) || denial.within(&own).is_some_and(|part| allowance.covers(&part))
                    {
                        result.exceptions.insert(name.clone());
                        result.to_split.insert(entry.rule);
                    }
                }
            }
            budget.keep(&needed.subject, &needed.filter)?;
            result.entries.push(needed);
        }
        allowances.add(entry);
        result.entries.push(entry.clone());
    }
    Ok(result)
}

impl Entry {
    fn covers(&self, other: &Self) -> bool {
        (self.subject == RuleSubject::Everyone || self.subject == other.subject)
            && covers(&for_subject(&self.filter, &other.subject), &for_subject(&other.filter, &other.subject))
    }

    /// The part of this denial that meets an allowance.
    fn within(&self, allowance: &Self) -> Option<Self> {
        let subject = if self.subject == RuleSubject::Everyone { &allowance.subject } else { &self.subject };
        let filter = overlap(&for_subject(&self.filter, subject), &for_subject(&allowance.filter, subject))?;
        Some(Self { subject: subject.clone(), filter, ..*self })
    }

    /// Whether the other broker may apply this rule to a subscription. It compares the filter as if it were a topic.
    fn matches_subscription(&self, filter: &str) -> bool {
        match self.verbatim {
            true => self.filter == filter,
            false => overlap(&self.filter, &filter.replace(['+', '#'], "\0")).is_some(),
        }
    }
}
