//! Translates access rules in which the first match decides into Quartet's model, in which any matching denial wins and the default is to
//! deny.
//!
//! - An allowance is kept, unless an earlier denial covers it.
//! - A denial is needed only where it overlaps a later allowance, and only if no earlier allowance covers that overlap.
//!
//! So every denied action stays denied. An allowed action is lost where a needed denial partly overlaps an earlier allowance. If that
//! affects individual users, a second pass splits each later allowance for everyone: one copy for each affected user, and one for a group
//! of all other users. A denial can then apply to the group alone. A user who is neither affected nor in the group gets too few rights,
//! never too many.

use std::collections::{BTreeMap, BTreeSet};

use quartet_acl::{Action, MAXIMUM_TEXT, RuleSubject};
use quartet_packet::covers;

use super::pattern::{for_subject, overlap};

/// The name of the generated ACL group that holds all users without an individual exception from a deny rule.
pub(crate) const GROUP: &str = "users";

/// The maximum number of rule comparisons. It bounds the running time, because each rule for a user is compared with all rules for client
/// ids.
const MOST_COMPARISONS: usize = 200_000_000;

/// The maximum memory for the entries of a translation, in bytes. This is far more than an ACL can hold.
const MOST_BYTES: usize = 64 * MAXIMUM_TEXT;

/// The error for rules that are too many or too large to translate into an ACL.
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
    /// The position of the original rule in the other broker's evaluation order.
    pub(crate) rule: usize,
    pub(crate) allows: bool,
    pub(crate) subject: RuleSubject,
    pub(crate) action: Action,
    pub(crate) filter: String,
    /// Whether the entry matches only a subscription whose filter is exactly this text, as with EMQX's `eq`.
    pub(crate) verbatim: bool,
}

#[derive(Default)]
pub(crate) struct Translation {
    pub(crate) entries: Vec<Entry>,
    /// The members of [`GROUP`].
    pub(crate) group: Vec<String>,
    /// Maps the number of each allow rule that allows less after translation to the number of a deny rule that causes this.
    pub(crate) losses: BTreeMap<usize, usize>,
    /// Pairs of rule numbers (allow, deny) where an entry of the allow rule was dropped because the earlier deny rule covers it.
    pub(crate) covered: BTreeSet<(usize, usize)>,
    /// The input of the second pass: the users whose lost rights it may restore, and (`to_split`) the allow rules for everyone that it
    /// splits per user.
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
    // Skip the second pass if the group's member names would take more than half of the maximum ACL size.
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

/// An index of entries by subject, so that the rules of different users are never compared.
struct Index<'a> {
    /// The entries whose subject is everyone or the generated user group.
    general: Vec<&'a Entry>,
    users: BTreeMap<&'a str, Vec<&'a Entry>>,
    clients: BTreeMap<&'a str, Vec<&'a Entry>>,
    /// The users who are not members of the generated group `GROUP`.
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

    /// Returns the indexed entries that have the same action as `entry` and could apply to the same client.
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

    /// Narrows this deny entry to the part that overlaps `allowance`. `None` if their filters do not overlap.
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
