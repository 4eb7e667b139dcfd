//! Finds one page of the topic tree in a sorted set of topics.
//!
//! Listing one level costs one lookup per branch, because the walk skips the rest of a branch once it has found a topic in it. A search has
//! to examine every topic.

use std::time::Instant;

use quartet_admin::sessions::page_size;
use quartet_admin::traffic::ListTopicTree;
use quartet_packet::{Topic, TopicFilter, matches};

use crate::admin::scan::contains_lowered;

/// The maximum number of topics fetched at once. Log entries cannot be applied while retained topics are copied.
const MAX_BATCH: usize = 512;

/// Returns a key that sorts topics level by level, in the order of the retained messages.
pub(super) fn sort_key(topic: &str) -> String {
    topic.replace('/', "\0")
}

#[derive(Debug, Default)]
pub(super) struct Found {
    /// Each path, and whether there are topics below it.
    pub(super) paths: Vec<(String, bool)>,
    pub(super) next: Option<String>,
}

/// Finds one page of the tree. `topics_from(position, n)` must return up to `n` sorted topics from `position` on. A branch is listed only
/// if `is_visible` accepts one of its topics.
pub(super) fn walk(
    request: &ListTopicTree,
    deadline: Instant,
    topics_from: impl Fn(&str, usize) -> Vec<String>,
    is_visible: impl Fn(&str) -> bool,
) -> Found {
    let ListTopicTree { prefix, search, from, limit } = request;
    let is_match = matcher(search);
    let mut position = std::cmp::max_by_key(from, prefix, |text| sort_key(text)).clone();
    let (mut paths, mut batch) = (Vec::<(String, bool)>::new(), 1);
    loop {
        let topics = topics_from(&position, batch);
        let Some(last) = topics.last() else { return Found { paths, next: None } };
        (position, batch) = (format!("{last}/"), MAX_BATCH.min(2 * batch));
        for topic in &topics {
            let Some(rest) = topic.strip_prefix(prefix.as_str()) else { return Found { paths, next: None } };
            if !is_match(topic) || !is_visible(topic) {
                continue;
            }
            let level_end = rest.find('/').filter(|_| search.is_empty());
            let path = level_end.map_or(topic.as_str(), |end| &topic[..prefix.len() + end]);
            paths.pop_if(|(last, _)| last == path);
            if paths.len() == page_size(*limit) {
                return Found { paths, next: Some(path.to_owned()) };
            }
            paths.push((path.to_owned(), level_end.is_some()));
            if level_end.is_some() {
                // Skip the rest of this branch: the new position sorts after all topics below `path`.
                (position, batch) = (format!("{path}\u{1}"), 1);
                break;
            }
        }
        if Instant::now() >= deadline {
            return Found { paths, next: Some(position) };
        }
    }
}

/// Returns a predicate on topics. `search` is used as a topic filter if it has wildcards, and otherwise as a case-insensitive substring.
fn matcher(search: &str) -> impl Fn(&str) -> bool {
    let filter = TopicFilter::try_from(search).ok().filter(|_| search.contains(['+', '#']));
    let part = search.to_lowercase();
    move |topic| match &filter {
        Some(filter) => Topic::try_from(topic).is_ok_and(|topic| matches(filter, &topic)),
        None => part.is_empty() || contains_lowered(topic, &part),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::time::Duration;

    use super::*;

    const TOPICS: [&str; 9] = ["/x", "a", "a/", "a/b", "a/b/C", "a/secret/c", "a!", "b/c", "secret/c"];

    #[test]
    fn paging_yields_the_same_paths_for_any_page_size_and_deadline() {
        let topics_from = |from: &str, most| {
            let later = TOPICS.into_iter().filter(|topic| sort_key(topic) >= sort_key(from));
            later.take(most).map(str::to_owned).collect()
        };
        for (prefix, search, expected) in [
            ("", "", "> a> a! b>"),
            ("a/", "", "a/ a/b>"),
            ("/", "", "/x"),
            ("", "/c", "a/b/C b/c"),
            ("", "+/c", "b/c"),
            ("none/", "", ""),
        ] {
            for (limit, seconds) in [(1, 3600), (0, 3600), (0, 0)] {
                let (mut all, mut next) = (BTreeMap::new(), Some(String::new()));
                while let Some(from) = next {
                    let request = ListTopicTree { prefix: prefix.into(), search: search.into(), from, limit };
                    let deadline = Instant::now() + Duration::from_secs(seconds);
                    let found = walk(&request, deadline, topics_from, |topic| !topic.contains("secret"));
                    all.extend(found.paths);
                    next = found.next;
                }
                let shown = all.into_iter().map(|(path, is_parent)| path + if is_parent { ">" } else { "" });
                assert_eq!(Vec::from_iter(shown).join(" "), expected, "{prefix} {search} {limit} {seconds}");
            }
        }
    }
}
