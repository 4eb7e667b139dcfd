//! Warns of ACL rules that allow more than they seem to.

use quartet_acl::{AccessList, Rule, RuleSubject};
use quartet_replica::Replica;

pub(in crate::admin) fn of(replica: &Replica, list: &AccessList) -> Vec<String> {
    find(list, replica.read(|broker| !broker.registry().tenants().is_empty()))
}

/// Names the first rule of each kind.
fn find(list: &AccessList, has_tenants: bool) -> Vec<String> {
    let rules = list.rules();
    let leaves_open =
        list.default_allows() && !rules.iter().any(|rule| !rule.allows() && rule.filter.starts_with('$'));
    let first = |test: &dyn Fn(&Rule) -> bool, text: &str| {
        Some(format!("line {} of the ACL {text}", rules.iter().find(|rule| test(rule))?.line))
    };
    [
        first(&|rule| leaves_open && !rule.allows() && rule.filter == "#", "does not deny $SYS, $events or other topics that begin with $, and the default allows them; deny those too"),
        first(&|rule| has_tenants && rule.allows() && rule.scope.is_none() && matches!(rule.subject, RuleSubject::Client(_)), "allows a client id in every tenant; give the rule a scope"),
        first(&|rule| has_tenants && rule.gives_right_to_tenants() && rule.subject == RuleSubject::Everyone && AccessList::spans_tenants(&rule.filter), "lets every client without a tenant reach all tenants; name a user or a group"),
    ].into_iter().flatten().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rule_that_allows_more_than_it_seems_gets_a_warning() {
        for (text, has_tenants, warnings) in [
            ("default allow\ndeny anonymous all #", false, 1),
            ("default allow\ndeny anonymous all #\ndeny anonymous all $SYS/#", false, 0),
            ("deny anonymous all #\nallow client c all #", false, 0),
            ("allow client c all #", true, 1),
            ("allow no-tenant all #", true, 1),
            ("allow no-tenant user archive all #\nallow no-tenant all office/#", true, 0),
        ] {
            assert_eq!(find(&AccessList::parse(text).expect("valid"), has_tenants).len(), warnings, "{text}");
        }
    }
}
