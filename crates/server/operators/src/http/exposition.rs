//! Chooses the format of `/metrics`: OpenMetrics, or the older Prometheus text format if the `Accept` header prefers that.
//!
//! OpenMetrics and the Prometheus text format have the same samples. They differ in the comment lines that describe them.

use hyper::header::ACCEPT;
use hyper::{HeaderMap, StatusCode};

use super::answer::Answer;

/// The content type of OpenMetrics, the format in which the metrics are produced. Prometheus supports it since 2.5.
const OPEN_METRICS: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

const PLAIN: &str = "text/plain; version=0.0.4; charset=utf-8";

/// The metrics in the format that the request asks for.
pub(super) fn answer(headers: &HeaderMap, open_metrics: String) -> Answer {
    let accepted: Vec<_> = headers.get_all(ACCEPT).iter().filter_map(|line| line.to_str().ok()).collect();
    match prefers_plain(&accepted.join(",")) {
        true => Answer::new(StatusCode::OK, PLAIN, plain(&open_metrics)),
        false => Answer::new(StatusCode::OK, OPEN_METRICS, open_metrics),
    }
}

/// Whether the `Accept` header ranks `text/plain` above OpenMetrics. `*/*` is ignored, because many scrapers send it but cannot read
/// OpenMetrics.
fn prefers_plain(accept: &str) -> bool {
    let weight = |wanted: &str| {
        let weights = accept.split(',').filter_map(|range| {
            let mut parts = range.split(';').map(str::trim);
            let is_wanted = parts.next()?.eq_ignore_ascii_case(wanted);
            is_wanted.then(|| parts.find_map(|part| part.strip_prefix("q=")?.parse().ok()).unwrap_or(1.0))
        });
        weights.fold(0.0, f32::max)
    };
    weight("text/plain") > weight("application/openmetrics-text")
}

/// Converts OpenMetrics to the Prometheus text format, whose HELP and TYPE lines use the full sample name, and which has no `info` type.
fn plain(open_metrics: &str) -> String {
    let (mut text, mut help) = (String::with_capacity(open_metrics.len()), "");
    for line in open_metrics.lines() {
        if let Some(rest) = line.strip_prefix("# HELP ") {
            help = rest.split_once(' ').map_or("", |(_, help)| help);
        } else if let Some((name, kind)) = line.strip_prefix("# TYPE ").and_then(|rest| rest.split_once(' '))
        {
            let (suffix, kind) = match kind {
                "counter" => ("_total", kind),
                "info" => ("_info", "gauge"),
                _ => ("", kind),
            };
            text += &format!("# HELP {name}{suffix} {help}\n# TYPE {name}{suffix} {kind}\n");
        } else if !line.starts_with('#') {
            text.extend([line, "\n"]);
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn metrics_format_with_the_higher_accept_weight_is_chosen() {
        for (accept, is_plain) in [
            ("", false),
            ("*/*", false),
            ("text/plain;version=0.0.4", true),
            ("Text/Plain; q=0.3, */*", true),
            ("application/vnd.google.protobuf;q=0.7,text/plain;version=0.0.4;q=0.3", true),
            ("application/openmetrics-text;version=1.0.0,text/plain;version=0.0.4;q=0.5,*/*;q=0.1", false),
            ("application/openmetrics-text;q=0.2,text/plain;q=0.4", true),
            ("text/plain;q=0", false),
        ] {
            assert_eq!(prefers_plain(accept), is_plain, "{accept}");
        }
    }

    #[test]
    fn conversion_to_prometheus_text_changes_only_the_comment_lines() {
        let open = "# HELP a An a.\n# TYPE a info\na_info{v=\"1\"} 1\n# HELP b A b.\n# TYPE b counter\nb_total 2\n\
                    # HELP c A c.\n# TYPE c gauge\nc 3\n# EOF\n";
        let older = "# HELP a_info An a.\n# TYPE a_info gauge\na_info{v=\"1\"} 1\n# HELP b_total A b.\n# TYPE b_total counter\nb_total 2\n\
                     # HELP c A c.\n# TYPE c gauge\nc 3\n";
        assert_eq!(plain(open), older);
    }
}
