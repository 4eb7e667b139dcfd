//! Serves the files of the console (`crates/server/operators/console`), which are part of the binary. They hold no data and need no token.

use hyper::header::{ACCEPT, LOCATION};
use hyper::{Request, StatusCode};
use quartet_link::options::{Input, LinkOption, OPTIONS, SECTIONS};
use serde_json::{Value, json};

use super::answer::{Answer, reads};

pub(super) const PATH: &str = "/console/";

macro_rules! files {
    ($($name:literal)*) => {
        &[$(($name, include_str!(concat!("../../console/", $name)))),*]
    };
}

const FILES: &[(&str, &str)] = files! {
    "api.js" "console.css" "dom.js" "icon.svg" "index.html" "live.js" "main.js" "message.js" "mqtt.js" "plan.js"
    "parts.js" "sparkplug.js" "views/access.js" "views/audit.js" "views/backlog.js" "views/bans.js" "views/client.js"
    "views/clients.js" "views/lagging.js" "views/links.js" "views/members.js" "views/overview.js"
    "views/jobs.js" "views/plot.js" "views/queues.js" "views/receivers.js" "views/retained.js" "views/settings.js"
    "views/streams.js" "views/tokens.js" "views/topics.js" "views/link_form.js" "views/why.js" "views/trace.js"
    "views/tenant.js" "views/tenant_parts.js" "views/tenants.js"
    "views/user.js" "views/user_parts.js" "views/users.js" "views/watch.js" "words.js"
    "views/client_messages.js" "views/dead_letters.js" "views/link_fields.js"
    "views/alarms.js" "views/link.js" "views/shared.js" "views/topic_value.js" "views/tree_place.js"
    "views/access_history.js" "views/client_changes.js" "views/erasure.js"
};

/// Strips indentation and whole-line comments from a file before it is served, and preserves line numbers. Because of this, no string in
/// the console's files may span lines.
fn compact(text: &str) -> String {
    let is_comment =
        |line: &str| line.starts_with("/**") && line.find("*/").is_none_or(|end| end + 2 == line.len());
    let (mut served, mut is_in_comment) = (String::new(), false);
    for line in text.lines().map(str::trim) {
        if is_in_comment || is_comment(line) {
            is_in_comment = !line.ends_with("*/");
        } else if !line.starts_with("//") {
            served.push_str(line);
        }
        served.push('\n');
    }
    served
}

fn served(name: &str, text: &str) -> String {
    let text = compact(text);
    if name == "views/link_fields.js" {
        return text.replacen(
            "SECTIONS = {}",
            &format!("SECTIONS = Object.fromEntries({})", link_sections()),
            1,
        );
    }
    text
}

/// The form of a link: pairs of a section's title and its fields, as `link_fields.js` describes them.
fn link_sections() -> Value {
    let field = |option: &LinkOption| {
        let input = match option.input {
            Input::Switch => json!("flag"),
            Input::Text | Input::Signed | Input::Milliseconds | Input::Seconds => json!("text"),
            Input::Code => json!("code"),
            Input::Choice(words) => json!(words),
            Input::List => json!("lines"),
            Input::Number(_) => json!("number"),
        };
        Some(json!([option.key, option.label, input, option.kinds, option.example, option.flag?]))
    };
    let section = |title| {
        json!([
            title,
            Vec::from_iter(OPTIONS.iter().filter(|option| option.section == title).filter_map(field))
        ])
    };
    SECTIONS.into_iter().map(section).collect()
}

/// Serves a file of the web console, or redirects to it. `None` if the request is not for the console.
pub(super) fn answer<B>(request: &Request<B>) -> Option<Answer> {
    let path = request.uri().path();
    let is_browser =
        request.headers().get(ACCEPT).is_some_and(|types| types.as_bytes().starts_with(b"text/html"));
    if path == "/console" || (path == "/" && is_browser) {
        // Use a relative redirect, so that it also works under a proxy's path prefix.
        return Some(Answer::empty(StatusCode::FOUND).with(LOCATION, "console/"));
    }
    let name = if path == PATH { "index.html" } else { path.strip_prefix(PATH)? };
    let (_, text) = FILES.iter().find(|(known, _)| *known == name)?;
    let content = match name.rsplit_once('.')?.1 {
        "html" => "text/html; charset=utf-8",
        "css" => "text/css; charset=utf-8",
        "svg" => "image/svg+xml",
        _ => "text/javascript; charset=utf-8",
    };
    Some(if reads(request.method()) {
        Answer::new(StatusCode::OK, content, served(name, text))
    } else {
        Answer::only_reads(path)
    })
}

#[cfg(test)]
mod tests {
    #[test]
    fn no_string_of_a_served_file_spans_lines() {
        for (name, text) in super::FILES {
            for line in super::compact(text).lines() {
                assert!(
                    line.replace(r#""`""#, "").matches('`').count() % 2 == 0 && !line.ends_with('\\'),
                    "{name}: {line}"
                );
            }
        }
    }

    #[test]
    fn compacting_strips_whole_line_comments_and_keeps_all_code() {
        let text = "// a\n/**\n * b\n */\n  /** c */\n  /** d */ (e) // f\n* { g }\n";
        assert_eq!(super::compact(text), "\n\n\n\n\n/** d */ (e) // f\n* { g }\n");
    }

    #[test]
    fn served_console_files_total_less_than_200_kb() {
        assert!(
            super::FILES.iter().map(|(name, text)| super::served(name, text).len()).sum::<usize>() < 200_000
        );
    }
}
