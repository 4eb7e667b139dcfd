//! Imports the password and ACL files of the plugin mosquitto-go-auth.
//!
//! The plugin's ACL file looks like Mosquitto's, with three differences: every denial wins, `topic` lines before the first `user` line
//! apply to everybody, and a leading wildcard also matches `$…` topics.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quartet_broker::UserEdit;
use quartet_packet::TopicFilter;

use super::lines::Line;
use super::plugins::option_name;
use super::{Import, access_list};
use crate::{Outcome, installation};

/// The name prefixes of the go-auth options that do not restrict any client's access.
const HARMLESS: [&str; 9] = [
    "log_",
    "cache",
    "auth_cache",
    "acl_cache",
    "auth_jitter",
    "acl_jitter",
    "retry_count",
    "hasher",
    "disable_superuser",
];

/// The configuration of a go-auth plugin whose only backend is `files`.
#[derive(Clone, Copy, Debug)]
pub(super) struct GoAuth<'a> {
    pub(super) passwords: &'a Line,
    pub(super) access_list: Option<&'a Line>,
    hasher: &'a str,
    has_salts_as_text: bool,
}

/// One line of the ACL.
#[derive(Clone, PartialEq, Eq)]
struct Rule {
    access: &'static str,
    topic: String,
}

impl<'a> GoAuth<'a> {
    /// Parses the plugin's option lines. `None` if it has a backend other than `files`, or options that may restrict access.
    pub(super) fn of(lines: Vec<&'a Line>) -> Option<Self> {
        let named = || lines.iter().filter_map(|line| Some((option_name(line)?, *line)));
        // An option with the backend's prefix `files_` takes precedence over the same option without it.
        let option = |name: &str| {
            named()
                .rfind(|(own, _)| own.strip_prefix("files_") == Some(name))
                .or(named().rfind(|(own, _)| *own == name))
        };
        let value = |name| option(name).map(|(_, line)| line.value.as_str());
        let is_known = |(name, line): (&str, &Line)| match name.strip_prefix("files_").unwrap_or(name) {
            "backends" | "password_path" | "acl_path" => true,
            "register" => line.value.contains("user") && line.value.contains("acl"),
            name => HARMLESS.iter().any(|start| name.starts_with(start)),
        };
        if value("backends") != Some("files") || !named().all(is_known) {
            return None;
        }
        named().for_each(|(_, line)| line.say(Outcome::Same, "not needed"));
        Some(Self {
            passwords: option("password_path")?.1,
            access_list: option("acl_path").map(|(_, line)| line),
            hasher: value("hasher").unwrap_or("pbkdf2"),
            has_salts_as_text: value("hasher_salt_encoding") == Some("utf-8"),
        })
    }

    /// Parses go-auth's password file into the users that can connect. If a user has several lines, the last one applies.
    pub(super) fn users(self, path: &Path, text: &str, import: &mut Import<'_>) -> Vec<UserEdit> {
        let mut lines = BTreeMap::new();
        for (number, line) in (1..).zip(text.lines()).filter(|(_, line)| !is_blank(line)) {
            match line.split(':').collect::<Vec<_>>()[..] {
                [name, hash] if !name.is_empty() => _ = lines.insert(name, (number, hash)),
                _ => import.notes.add(
                    &format!("{}:{number}", path.display()),
                    "a line without a user",
                    Outcome::Same,
                    "left out, as by go-auth",
                ),
            }
        }
        let users = lines.into_iter().filter_map(|(name, (number, hash))| {
            let hash = self.hash(hash).ok_or("its hash is not of the configured hasher");
            // Mosquitto denies everything to a user whose name contains `+` or `#`, before it asks the plugin.
            let hash =
                hash.and_then(
                    |hash| if name.contains(['+', '#']) { Err("its name has + or #") } else { Ok(hash) },
                );
            let note = |why: &&str| {
                let text = format!("left out: {why}. `quartet user add` adds a user");
                import.notes.add(
                    &format!("{}:{number}", path.display()),
                    format!("{name}:…"),
                    Outcome::Missing,
                    text,
                );
            };
            Some(installation::user(name, Some(&hash.inspect_err(note).ok()?)))
        });
        users.collect()
    }

    /// Converts a go-auth password hash into the format of Quartet's password file. `None` if it does not match the configured hasher.
    fn hash(self, text: &str) -> Option<String> {
        match (self.hasher, &text.split('$').collect::<Vec<_>>()[..]) {
            ("pbkdf2", ["PBKDF2", function @ ("sha512" | "sha256"), iterations, salt, hash]) => {
                let salt = if self.has_salts_as_text { STANDARD.encode(salt) } else { (*salt).to_owned() };
                Some(format!("$emqx$pbkdf2-{function}${iterations}${salt}${hash}"))
            }
            // The bcrypt versions `2y` and `2b` are the same algorithm.
            ("bcrypt", ["", "2a" | "2b" | "2y", _, _]) => Some(text.replacen("$2y$", "$2b$", 1)),
            ("argon2id", ["", "argon2id", ..]) => Some(text.to_owned()),
            _ => None,
        }
    }
}

fn is_blank(line: &str) -> bool {
    line.trim().is_empty() || line.starts_with('#')
}

/// Translates go-auth's ACL file. The result uses Mosquitto's ACL format, which supports `%u` and `%c` inside a topic level.
///
/// # Errors
/// Fails on a line that go-auth would reject, or whose topic filter is invalid.
pub(super) fn access_list(
    path: &Path,
    text: &str,
    users: &BTreeSet<String>,
    import: &mut Import<'_>,
) -> Result<(), String> {
    let (mut general, mut own, mut user) = (Vec::new(), BTreeMap::<&str, Vec<Rule>>::new(), None);
    for (number, line) in (1..).zip(text.lines()).filter(|(_, line)| !is_blank(line)) {
        let (place, line) = (format!("{}:{number}", path.display()), line.trim());
        let (word, rest) =
            line.split_once(char::is_whitespace).map_or((line, ""), |(word, rest)| (word, rest.trim()));
        if word == "user" && !rest.is_empty() {
            user = Some(rest);
            continue;
        }
        let rule = rule(rest).filter(|_| matches!(word, "topic" | "pattern"));
        let rule = rule.ok_or_else(|| format!("{place}: go-auth would refuse this line; correct it"))?;
        if rule.access == "subscribe" || rule.topic.starts_with("$share/") {
            import.notes.add(
                &place,
                line,
                Outcome::Differs,
                "left out: a client may subscribe to what it may read",
            );
            continue;
        }
        if TopicFilter::try_from(rule.topic.as_str()).is_err() {
            return Err(format!("{place}: this is no topic filter; correct it"));
        }
        match user.filter(|_| word == "topic") {
            Some(user) => own.entry(user).or_default().push(rule),
            None => general.push(rule),
        }
    }
    own.retain(|user, _| users.contains(*user));
    let all = || general.iter().chain(own.values().flatten());
    let dollars: BTreeSet<&str> = all()
        .filter_map(|rule| rule.topic.split('/').next())
        .filter(|first| first.starts_with('$'))
        .collect();
    let line = |word: &str, rule: &Rule| -> String {
        with_dollars(rule, &dollars).iter().map(|topic| format!("{word} {} {topic}\n", rule.access)).collect()
    };
    let mut list: String = general.iter().map(|rule| line("pattern", rule)).collect();
    for (user, rules) in &own {
        // In Mosquitto's ACL format a user's own rules take precedence over patterns, so repeat the general denials among this user's
        // rules.
        let denials = general.iter().filter(|rule| rule.access == "deny").map(|rule| for_user(rule, user));
        list += &format!("\nuser {user}\n");
        list.extend(rules.iter().cloned().chain(denials).map(|rule| line("topic", &rule)));
    }
    for rule in
        general.iter().filter(|rule| rule.access == "deny" && rule.topic.contains("%c") && !own.is_empty())
    {
        let text = "for users with rules of their own it denies this for every client id";
        import.notes.add(&path.display().to_string(), format!("deny {}", rule.topic), Outcome::Differs, text);
    }
    import.installation.set_access_list(if list.is_empty() {
        access_list::DENY_ALL.into()
    } else {
        list.into_bytes()
    });
    access_list::judge_late(path, import);
    Ok(())
}

fn rule(text: &str) -> Option<Rule> {
    let (access, topic) = text.split_once(char::is_whitespace).unwrap_or(("readwrite", text));
    let access =
        ["read", "write", "readwrite", "subscribe", "deny"].into_iter().find(|known| *known == access)?;
    Some(Rule { access, topic: topic.trim().to_owned() }).filter(|rule| !rule.topic.is_empty())
}

/// Specializes a general denial for one user. `%u` becomes the user's name, and a level with `%c` becomes `+`, which covers all client ids.
fn for_user(rule: &Rule, user: &str) -> Rule {
    let levels = rule
        .topic
        .split('/')
        .map(|level| if level.contains("%c") { "+".to_owned() } else { level.replace("%u", user) });
    Rule { topic: levels.collect::<Vec<_>>().join("/"), ..*rule }
}

/// Returns the filters to write for a rule. A denial with a leading wildcard is repeated for each `$…` first level in `dollars`, because
/// go-auth's wildcards match those too.
fn with_dollars(rule: &Rule, dollars: &BTreeSet<&str>) -> Vec<String> {
    let rest = if rule.topic == "#" { Some("/#") } else { rule.topic.strip_prefix('+') };
    let more = rest
        .filter(|_| rule.access == "deny")
        .into_iter()
        .flat_map(|rest| dollars.iter().map(move |first| format!("{first}{rest}")));
    [rule.topic.clone()].into_iter().chain(more).collect()
}
