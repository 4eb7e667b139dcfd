//! Set operations on the topic filters of access rules, which may contain the placeholders `%u` (user name) and `%c` (client id).

use std::borrow::Cow;

use quartet_acl::RuleSubject;

/// Whether `name` is non-empty and free of special characters, so that it can replace `%u` or `%c` at any topic level.
pub(crate) fn is_plain(name: &str) -> bool {
    !name.is_empty() && !name.contains(['/', '+', '#', '%', '$']) && !name.contains(char::is_control)
}

fn is_name(level: &str) -> bool {
    matches!(level, "%u" | "%c")
}

/// Replaces `%u` or `%c` in `filter` with the subject's user name or client id, unless that name has special characters.
pub(crate) fn for_subject<'a>(filter: &'a str, subject: &RuleSubject) -> Cow<'a, str> {
    match subject {
        RuleSubject::User(name) if filter.contains("%u") && is_plain(name) => {
            filter.replace("%u", name).into()
        }
        RuleSubject::Client(id) if filter.contains("%c") && is_plain(id) => filter.replace("%c", id).into(),
        _ => filter.into(),
    }
}

/// Returns a filter for the topics that both filters match, whatever the client's `%u` and `%c` are. `None` if there are no such topics.
pub(crate) fn common(one: &str, other: &str) -> Option<String> {
    let is_dollar = |filter: &str| filter.starts_with('$');
    let agree = |(one, other): (&str, &str)| {
        one == other || [one, other].iter().any(|level| matches!(*level, "+" | "#"))
    };
    let is_certain = is_dollar(one) == is_dollar(other) && one.split('/').zip(other.split('/')).all(agree);
    overlap(one, other).filter(|_| is_certain)
}

/// Narrows the filter `denied` to a filter that still covers every topic that it shares with `allowed`. `None` if they share no topic.
///
/// Releases of EMQX differ in whether a leading wildcard matches `$…` topics. To be safe, it matches them in `denied` but not in `allowed`.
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
