//! Imports the users of Mosquitto's `password_file`, skipping the lines that Mosquitto ignores.

use std::collections::BTreeMap;
use std::path::Path;

use quartet_broker::UserEdit;

use super::Import;
use crate::{Outcome, installation};

/// The prefixes of the password hash formats that Mosquitto supports.
const HASHES: [&str; 3] = ["$6$", "$7$", "$argon2"];

/// In a file with at most this many users, Mosquitto uses the last line of a user who is listed twice. With more users its hash table may
/// have been resized, and it may use any of the lines.
const ORDERED_USERS: usize = 64;

/// Parses `text`, the password file at `path`, into the users that can connect.
pub(super) fn translate(path: &Path, text: &str, import: &mut Import<'_>) -> Vec<UserEdit> {
    let mut lines_of: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
    for (number, line) in (1..).zip(text.lines()) {
        if let Some((user, _)) = entry(line).filter(|(_, hash)| is_hash(hash)) {
            lines_of.entry(user).or_default().push(number);
        }
    }
    let mut users = Vec::new();
    for (number, line) in (1..).zip(text.lines()) {
        // The report never quotes the whole line, because it may contain a password.
        let (original, outcome, why) = match entry(line) {
            None if line.trim().is_empty() || is_comment(line) => continue,
            None => ("a line without a user".to_owned(), Outcome::Same, "left out, as by Mosquitto"),
            Some((user, hash)) => match lines_of.get(user).map(Vec::as_slice).filter(|_| is_hash(hash)) {
                None => (
                    format!("{user}:…"),
                    Outcome::Missing,
                    "left out, as by Mosquitto: it has no hash. `quartet user add` adds the user",
                ),
                Some([_, _, ..]) if lines_of.len() > ORDERED_USERS => (
                    format!("{user}:…"),
                    Outcome::Missing,
                    "left out: Mosquitto may take any line of this user. `quartet user add` adds the user",
                ),
                Some([.., last]) if *last != number => {
                    (format!("{user}:…"), Outcome::Same, "left out: the last line of a user counts")
                }
                Some(_) => {
                    users.push(installation::user(user, Some(hash)));
                    continue;
                }
            },
        };
        import.notes.add(&format!("{}:{number}", path.display()), original, outcome, why);
    }
    users
}

fn is_comment(line: &str) -> bool {
    line.trim_start().starts_with('#')
}

/// Splits a line into user name and hash. As in Mosquitto, anything after a second colon is ignored.
fn entry(line: &str) -> Option<(&str, &str)> {
    let mut parts = line.split(':').map(str::trim);
    parts.next().zip(parts.next()).filter(|(user, _)| !user.is_empty() && !is_comment(line))
}

fn is_hash(text: &str) -> bool {
    HASHES.iter().any(|start| text.starts_with(start))
}
