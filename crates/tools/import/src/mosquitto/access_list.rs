//! Translates Mosquitto's `acl_file` into Quartet's ACL, and adds the settings that make it behave as in Mosquitto.

use std::path::Path;

use super::Import;
use crate::Outcome;

pub(super) const DENY_ALL: &str = "default deny\n";

/// Imports `text`, the content of the ACL file at `path`. `is_of_plugin` says that a plugin loaded the file, which implies Mosquitto 2.1.
pub(super) fn translate(path: &Path, text: &str, is_of_plugin: bool, import: &mut Import<'_>) {
    let copy = copy(path, text, is_of_plugin, import);
    import.installation.set_access_list(copy.into_bytes());
    judge_late(path, import);
}

/// Returns the text of a Mosquitto ACL file for use in Quartet, with the lines that must not apply commented out.
pub(super) fn copy(path: &Path, text: &str, is_of_plugin: bool, import: &mut Import<'_>) -> String {
    let mut copy = String::new();
    for (number, line) in (1..).zip(text.lines()) {
        let place = || format!("{}:{number}", path.display());
        if topic(line, "topic ").or(topic(line, "pattern ")).is_some_and(|topic| topic.starts_with("$share/"))
        {
            copy.push_str("# ");
            import.notes.add(
                &place(),
                line.trim(),
                Outcome::Same,
                "left out: the rules for a message's own topic decide, as in Mosquitto",
            );
        } else if topic(line, "pattern ").is_some_and(has_name_inside_a_level) {
            let is_denial = line.split_whitespace().nth(1) == Some("deny");
            let note = if is_of_plugin && !is_denial {
                copy.push_str("# ");
                "left out: in Mosquitto 2.1 %u and %c stand for whole levels only, and here the line would allow more"
            } else {
                "%u and %c inside a level work as in Mosquitto 2.0. In 2.1 they are plain text there: if you come from 2.1, remove the line"
            };
            import.notes.add(&place(), line.trim(), Outcome::Differs, note);
        }
        copy.extend([line, "\n"]);
    }
    // In Mosquitto a list without rules allows nothing.
    let has_rules = copy.lines().map(str::trim).any(|line| !line.is_empty() && !line.starts_with('#'));
    if has_rules { copy } else { DENY_ALL.to_owned() }
}

/// Configures Quartet to check the ACL as late as Mosquitto does: a will when it is due rather than at CONNECT, and each delivered message
/// rather than the SUBSCRIBE.
pub(super) fn judge_late(path: &Path, import: &mut Import<'_>) {
    for (what, key, value) in [
        ("a will is judged when it is due", "when_will_denied", "drop"),
        ("a subscription is granted, and its messages are filtered", "when_subscription_denied", "filter"),
    ] {
        let set = import.installation.set("settings", key, value);
        import.notes.add(&path.display().to_string(), what, Outcome::Same, set);
    }
}

/// Returns the topic of an ACL line if the line starts with the keyword `word`.
fn topic<'a>(line: &'a str, word: &str) -> Option<&'a str> {
    let rest = line.trim().strip_prefix(word)?.trim_start();
    Some(rest.split_once(' ').map_or(rest, |(_access, topic)| topic.trim_start()))
}

fn has_name_inside_a_level(topic: &str) -> bool {
    topic.split('/').any(|level| ["%u", "%c"].iter().any(|name| level.contains(name) && level != *name))
}
