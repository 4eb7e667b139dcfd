//! Keeps the names of customers in `/metrics` from strangers.
//!
//! A link, a stream or a work queue often has the name of the tenant that it serves. So once a cluster has a tenant, all those names need
//! loopback or the token of `http.metrics_token`. Everybody else gets one series for each metric, on which alerts still fire.

use std::collections::HashMap;
use std::fmt::Write as _;

use hyper::HeaderMap;
use hyper::header::FORWARDED;
use quartet_configuration::tokens::is_metrics_token;

use super::api::{Api, HttpPeer, bearer_token};

/// The labels whose values are names.
const NAMING_LABELS: [&str; 4] = ["tenant", "link", "stream", "work_queue"];

/// Stands for all names. No name can have parentheses.
const HIDDEN: &str = "(all)";

/// Whether the sender of a request may see the names.
pub(super) async fn may_see_names(api: Option<&Api>, peer: HttpPeer, headers: &HeaderMap) -> bool {
    // A proxy on this machine passes on the requests of others.
    let is_forwarded = headers.contains_key(FORWARDED) || headers.contains_key("x-forwarded-for");
    if peer.address.ip().is_loopback() && !is_forwarded {
        return true;
    }
    match (api.and_then(Api::metrics_token_file), bearer_token(headers)) {
        (Some(file), Some(token)) => is_metrics_token(file.to_owned(), token).await,
        _ => false,
    }
}

/// Merges the series that differ only in a name. Their values are added, but of spans of time the longest counts.
pub(super) fn without_names(metrics: &str) -> String {
    let mut lines: Vec<(String, Option<f64>)> = Vec::new();
    let mut places: HashMap<String, usize> = HashMap::new();
    for line in metrics.lines() {
        let Some((series, value)) = nameless_sample(line) else {
            lines.push((line.to_owned(), None));
            continue;
        };
        let place = *places.entry(series.clone()).or_insert(lines.len());
        match lines.get_mut(place) {
            Some((_, Some(longest))) if series.contains("_seconds{") => *longest = longest.max(value),
            Some((_, Some(sum))) => *sum += value,
            _ => lines.push((series, Some(value))),
        }
    }
    let mut text = String::new();
    for (line, value) in lines {
        match value {
            Some(value) => writeln!(text, "{line} {value}").ok(),
            None => writeln!(text, "{line}").ok(),
        };
    }
    text
}

/// The series of a sample with `HIDDEN` in place of its name, and its value. `None` if the line has no name.
fn nameless_sample(line: &str) -> Option<(String, f64)> {
    if line.starts_with('#') {
        return None;
    }
    let (series, value) = line.rsplit_once(' ')?;
    let mut starts = NAMING_LABELS.iter().flat_map(|label| [format!("{{{label}=\""), format!(",{label}=\"")]);
    let name_at = starts.find_map(|start| Some(series.find(&start)? + start.len()))?;
    // The name is always the last label. It is empty for a queue that is no link.
    let (before, name) = series.split_at(name_at);
    (name != "\"}").then(|| (format!("{before}{HIDDEN}\"}}"), value.parse().unwrap_or(f64::NAN)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_become_one_series_with_their_sum_or_their_longest_time() {
        let named = r#"# HELP quartet_link_lag_seconds Age.
quartet_link_lag_seconds{link="acme"} 70
quartet_link_lag_seconds{link="bolt"} 5
quartet_work_queue_dead_total{work_queue="acme:a"} 2
quartet_work_queue_dead_total{work_queue="bolt:a"} 3
quartet_backlog_queue_seconds_left{rank="1",kind="link",link="acme"} inf
quartet_backlog_queue_seconds_left{rank="2",kind="session",link=""} 9.5
quartet_messages_dropped_total{reason="tenant_quota"} 1
# EOF
"#;
        let nameless = r#"# HELP quartet_link_lag_seconds Age.
quartet_link_lag_seconds{link="(all)"} 70
quartet_work_queue_dead_total{work_queue="(all)"} 5
quartet_backlog_queue_seconds_left{rank="1",kind="link",link="(all)"} inf
quartet_backlog_queue_seconds_left{rank="2",kind="session",link=""} 9.5
quartet_messages_dropped_total{reason="tenant_quota"} 1
# EOF
"#;
        assert_eq!(without_names(named), nameless);
    }
}
