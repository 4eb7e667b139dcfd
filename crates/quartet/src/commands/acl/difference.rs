//! Shows the difference between two ACLs as added and removed rules.

use std::fmt::Write as _;

use quartet_acl::AccessList;

use crate::commands::style::{BAD, FAINT, GOOD};

/// Maximum number of changed rules that are printed. With more changes, the ACL is in effect a new one.
const MOST: usize = 40;

/// A line for each rule that is removed or added; empty if the lists have the same rules.
pub(super) fn difference(old: &AccessList, new: &AccessList) -> String {
    let counts = old.changes_to(new);
    let mut text = String::new();
    for (line, count) in counts.iter().take(MOST) {
        let (sign, style) = if *count > 0 { ("+", GOOD) } else { ("-", BAD) };
        // Writing to a string does not fail.
        let _written = writeln!(text, "{style}{sign} {line}{style:#}");
    }
    if let Some(more) = counts.len().checked_sub(MOST).filter(|more| *more > 0) {
        let _written = writeln!(text, "{FAINT}… and {more} more{FAINT:#}");
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn removed_and_added_rules_are_shown() {
        let list = |text: &str| AccessList::restore(text).expect("a list");
        let shown = |old: &str, new: &str| {
            anstream::adapter::strip_str(&difference(&list(old), &list(new))).to_string()
        };
        let old = "# one\nallow  everyone publish a\ngroup g ann\ndeny group g all b\n";
        assert_eq!(shown(old, "deny group g all b\ngroup g ann\nallow everyone publish a"), "");
        assert_eq!(
            shown(old, "allow everyone publish a\ngroup g ann bob\ndeny group g all b\n"),
            "- group g ann\n+ group g ann bob\n"
        );
        assert_eq!(shown(old, "user ann\ntopic read a\n").lines().count(), 4, "{old}");
        assert_eq!(shown("", "user ann\ntopic read a\n"), "+ allow user ann receive a\n");
    }
}
