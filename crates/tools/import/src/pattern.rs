//! Compares the filters of rules, with `%u` and `%c`, as sets of topics.

use std::borrow::Cow;

use quartet_acl::RuleSubject;

/// Whether `%u` or `%c` stands for this name at every level.
pub(crate) fn is_plain(name: &str) -> bool {
    !name.is_empty() && !name.contains(['/', '+', '#', '%', '$']) && !name.contains(char::is_control)
}

fn is_name(level: &str) -> bool {
    matches!(level, "%u" | "%c")
}

/// The filter as it holds for one user or client.
pub(crate) fn for_subject<'a>(filter: &'a str, subject: &RuleSubject) -> Cow<'a, str> {
    match subject {
        RuleSubject::User(name) if filter.contains("%u") && is_plain(name) => {
            filter.replace("%u", name).into()
        }
        RuleSubject::Client(id) if filter.contains("%c") && is_plain(id) => filter.replace("%c", id).into(),
        _ => filter.into(),
    }
}

/// The topics that both filters match for every client; `None` if there are none.
pub(crate) fn common(one: &str, other: &str) -> Option<String> {
    let is_dollar = |filter: &str| filter.starts_with('$');
    let agree = |(one, other): (&str, &str)| {
        one == other || [one, other].iter().any(|level| matches!(*level, "+" | "#"))
    };
    let is_certain = is_dollar(one) == is_dollar(other) && one.split('/').zip(other.split('/')).all(agree);
    overlap(one, other).filter(|_| is_certain)
}

/// A part of `denied` that has all its topics in `allowed`; `None` if there are none.
///
/// Releases of EMQX differ in whether a leading wildcard matches `$…`. So it does in a denial, and does not in an allowance.
pub(crate) fn overlap(denied: &str, allowed: &str) -> Option<String> {
    if denied.starts_with('$') && !allowed.starts_with('$') {
        return None;
    }
    let (mut denied, mut allowed) = (denied.split('/'), allowed.split('/'));
    let mut levels = Vec::new();
    loop {
        match (denied.next(), allowed.next()) {
            (Some("#"), level) => {
                levels.extend(level.into_iter().chain(allowed));
                break;
            }
            (level, Some("#")) => {
                levels.extend(level.into_iter().chain(denied));
                break;
            }
            (None, None) => break,
            (Some("+"), Some(level)) | (Some(level), Some("+")) => levels.push(level),
            (Some(one), Some(other)) if one == other || is_name(one) || is_name(other) => levels.push(one),
            _ => return None,
        }
    }
    Some(levels.join("/")).filter(|filter| !filter.is_empty())
}
