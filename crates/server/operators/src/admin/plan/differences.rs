//! Says in lines of text how a stream, a user or another resource changes.

use quartet_admin::resources::changed_fields;
use serde_json::Value;

/// A plan lists this many differences. An import or an ACL can have thousands.
const LISTED: usize = 200;

/// The fields of a link that may hold a key.
const HIDDEN: [&str; 3] = ["to", "from", "headers"];

/// Compares two values as `quartet export` spells them. Null means that the resource does not exist.
pub(in crate::admin) fn differences(title: &str, before: &Value, after: &Value) -> Vec<String> {
    let shown = |value: &Value| if value.is_null() { "(default)".to_owned() } else { value.to_string() };
    let line = |field: &str| match HIDDEN.contains(&field) {
        true => format!("~ {title}: {field} changes"),
        false => format!("~ {title}: {field}: {} -> {}", shown(&before[field]), shown(&after[field])),
    };
    match (before, after) {
        _ if before == after => Vec::new(),
        (Value::Null, _) => vec![format!("+ {title}")],
        (_, Value::Null) => vec![format!("- {title}")],
        _ => changed_fields(before, after).into_iter().map(line).collect(),
    }
}

pub(in crate::admin) fn shortened_list(mut lines: impl Iterator<Item = String>) -> Vec<String> {
    let mut first = Vec::from_iter(lines.by_ref().take(LISTED));
    first.extend(Some(lines.count()).filter(|more| *more > 0).map(|more| format!("and {more} more")));
    first
}
