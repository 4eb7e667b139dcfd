//! Secrets that a cluster file refers to instead of containing them: `FIELD_env = "VARIABLE"` and `FIELD_file = "PATH"`.

use std::path::Path;

use quartet_admin::resources::{Kind, SECRET_FIELDS};
use quartet_text_file as text_file;
use serde_json::Value;

/// Maximum size in bytes of a file that `FIELD_file` refers to. The largest allowed ACL is smaller.
const LARGEST: u64 = 16 << 20;

/// A URL segment with at least this many letters and digits is treated as an API key, as in the webhooks of Slack and Teams.
const SHORTEST_KEY: usize = 20;

/// A header or query parameter whose name contains one of these words is assumed to hold a credential.
const KEY_WORDS: [&str; 8] = ["key", "token", "secret", "sig", "pass", "auth", "code", "cookie"];

/// The environment variable or file from which a field's value is read.
pub(super) enum Source<'a> {
    Variable(&'a str),
    File(&'a str),
}

/// The fields of this kind of resource that may be given as `FIELD_env` or `FIELD_file`.
pub(super) fn nameable(kind: Kind) -> &'static [&'static str] {
    match kind {
        Kind::User => &["password", "secret", "hash"],
        Kind::Link => &["to", "headers"],
        Kind::Acl => &["acl"],
        Kind::Setting | Kind::Tenant | Kind::Stream | Kind::Queue | Kind::Limit(_) => &[],
    }
}

impl Source<'_> {
    /// Reads the value. A relative path is resolved against the directory of `file`, the cluster file.
    pub(super) fn fetch(self, file: &Path) -> Result<String, String> {
        let (text, name) = match self {
            Self::Variable(name) => {
                (std::env::var(name).map_err(|_| format!("the variable {name} is not set"))?, name)
            }
            Self::File(name) => {
                let path = file.parent().unwrap_or(file).join(name);
                (text_file::read(&path, LARGEST).map_err(|fault| fault.at(&path))?, name)
            }
        };
        if text.trim().is_empty() { Err(format!("{name} is empty")) } else { Ok(text) }
    }
}

/// Whether a field of a resource must not be printed.
pub(crate) fn is_secret(resource: &Value, field: &str) -> bool {
    may_hold_a_key(field, &resource[field])
        || resource[SECRET_FIELDS].as_array().is_some_and(|all| all.iter().any(|one| one == field))
}

/// Whether the URL or the headers of a link seem to contain a credential. Some webhooks accept their API key nowhere else.
pub(super) fn may_hold_a_key(field: &str, value: &Value) -> bool {
    let is_random = |word: &str| {
        word.len() >= SHORTEST_KEY
            && word.contains(|letter: char| letter.is_ascii_digit() || letter.is_ascii_uppercase())
    };
    let has_key = |text: &str| {
        let is_named = text.split_once('=').is_some_and(|(name, value)| {
            !value.starts_with('{') && KEY_WORDS.iter().any(|word| name.to_lowercase().contains(word))
        });
        is_named
            || text
                .split(|letter: char| !letter.is_ascii_alphanumeric() && !"-_".contains(letter))
                .any(is_random)
    };
    match (field, value) {
        ("to", Value::String(url)) if url.to_lowercase().starts_with("http") => {
            let mut parts = url.split(['/', '?', '&']).skip(2);
            parts.next().is_some_and(|host| host.contains('@')) || parts.any(has_key)
        }
        ("headers", Value::Array(headers)) => headers.iter().filter_map(Value::as_str).any(has_key),
        _ => false,
    }
}
