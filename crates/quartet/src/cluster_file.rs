//! The TOML file of `quartet apply` and `quartet export`. Only its structure is checked here; the nodes check the values.

mod read;
pub(crate) mod secrets;
pub(crate) mod write;

use std::path::{Path, PathBuf};

use anyhow::anyhow;
use aws_lc_rs::digest::{Context, SHA256};
use quartet_admin::resources::{Kind, Resource};
use serde_json::{Value, json};

use crate::commands::table::escaped;
use crate::input_file::SizeLimit;

/// Maximum size of a cluster file in bytes: a few hundred for each of a million users.
const LARGEST: SizeLimit = SizeLimit { largest: 256 << 20, memory_per_byte: 16 };

/// The memory that each table takes while the file is parsed.
const BYTES_OF_A_TABLE: u64 = 3 << 10;

/// Maximum number of errors that are printed. A longer list usually has a single cause.
const SHOWN: usize = 20;

/// A parsed cluster file, with the values of the secrets that it refers to.
pub(crate) struct ClusterFile {
    pub(crate) path: PathBuf,
    /// The file's `owner` label. `--prune` removes only resources that a file with the same owner has created.
    pub(crate) owner: String,
    /// The file's resources, sorted by kind and name.
    pub(crate) entries: Vec<Entry>,
}

/// One resource of a cluster file, with its line numbers for error messages.
pub(crate) struct Entry {
    pub(crate) kind: Kind,
    pub(crate) resource: Resource,
    /// The line where the resource begins; for the ACL, the line of its first rule. 0 if the resource is not in the file.
    line: usize,
    fields: Vec<FieldPlace>,
}

struct FieldPlace {
    name: String,
    line: usize,
    /// The environment variable or file from which the field's value was read, if any.
    source: Option<String>,
}

/// An error in a cluster file: its line number (0 if it has none) and its text.
pub(crate) type Mistake = (usize, String);

/// About how many tables a TOML text has: by headers, by dotted keys, and inline.
fn count_tables(text: &str) -> usize {
    let begins_table = |line: &&str| {
        line.trim_start().starts_with('[') || line.split_once('=').is_some_and(|(key, _)| key.contains('.'))
    };
    text.lines().filter(begins_table).count() + text.matches('{').count()
}

impl ClusterFile {
    /// Reads and parses a cluster file. The path `-` means standard input.
    pub(crate) fn load(path: &Path) -> anyhow::Result<Self> {
        let text = crate::input_file::read(path, LARGEST)?;
        crate::input_file::check_entries(path, count_tables(&text), BYTES_OF_A_TABLE, "table")?;
        read::parse(path, &text, &|source| source.fetch(path)).map_err(|mistakes| report(path, mistakes))
    }

    /// A SHA-256 of the file's resources and the `--prune` flag. It does not depend on the file's layout.
    pub(crate) fn digest(&self, prunes: bool) -> String {
        let mut digest = Context::new(&SHA256);
        digest.update(&[prunes.into()]);
        for Entry { kind, resource, .. } in &self.entries {
            digest.update(json!([kind, resource]).to_string().as_bytes());
        }
        digest.finish().as_ref().iter().map(|byte| format!("{byte:02x}")).collect()
    }

    pub(crate) fn has(&self, kind: Kind, name: &str) -> bool {
        self.entries
            .binary_search_by(|entry| (entry.kind, entry.resource.name.as_str()).cmp(&(kind, name)))
            .is_ok()
    }
}

impl Entry {
    pub(crate) fn removal(kind: Kind, name: String) -> Self {
        Self { kind, resource: Resource { name, value: Value::Null }, line: 0, fields: Vec::new() }
    }

    /// The resource's section name in the file, such as `streams.orders`.
    pub(crate) fn title(&self) -> String {
        write::title(self.kind, &self.resource.name)
    }

    /// Assigns a line number to a node's error text about this resource: the line of the field whose name or value the text mentions first.
    pub(crate) fn mistakes(&self, said: &str) -> Vec<Mistake> {
        if self.kind == Kind::Acl {
            return said.lines().map(|problem| self.mistake_in_acl(problem)).collect();
        }
        let mut said = with_field_names(said, self.kind);
        let texts = |place: &FieldPlace| texts(&self.resource.value[&place.name]);
        let mentioned = |place: &FieldPlace| {
            let names = [
                place.name.clone(),
                place.name.replace('_', " "),
                place.name.trim_end_matches('s').replace('_', " "),
            ];
            Some((
                names.into_iter().chain(texts(place)).filter_map(|word| find_word(&said, &word)).min()?,
                place.line,
            ))
        };
        let line = self.fields.iter().filter_map(mentioned).min().map_or(self.line, |(_, line)| line);
        // Redact a link's secret values from the error. The nodes' errors about users never contain a secret.
        for secret in self
            .fields
            .iter()
            .filter(|place| self.kind == Kind::Link && place.source.is_some())
            .flat_map(texts)
        {
            let of_header = secret.split_once('=').map(|(_, value)| format!("{value:?}"));
            said =
                [secret].into_iter().chain(of_header).fold(said, |said, secret| said.replace(&secret, "…"));
        }
        vec![(line, format!("{}: {said}", self.title()))]
    }

    fn mistake_in_acl(&self, problem: &str) -> Mistake {
        let numbered = AclProblem::parse(problem);
        match (self.fields.first().and_then(|place| place.source.as_ref()), numbered) {
            (None, Some(AclProblem { line, text })) => (self.line + line - 1, format!("acl: {text}")),
            (source, _) => (self.line, format!("{}: {problem}", source.map_or("acl", String::as_str))),
        }
    }
}

/// A problem in one line of an ACL. Released nodes send it only as text: `line N, …: TEXT`.
struct AclProblem<'a> {
    line: usize,
    text: &'a str,
}

impl<'a> AclProblem<'a> {
    fn parse(problem: &'a str) -> Option<Self> {
        let rest = problem.strip_prefix("line ")?;
        Some(Self { line: rest.split(',').next()?.parse().ok()?, text: rest.split_once(": ")?.1 })
    }
}

/// Replaces the command-line flags in a node's error text, such as `--dead-letters`, with the file's field names.
fn with_field_names(said: &str, kind: Kind) -> String {
    let field = |word: &str| {
        let flag = word.strip_prefix("--")?.replace('-', "_");
        let (name, rest) = flag.split_at(
            flag.find(|letter: char| !letter.is_ascii_lowercase() && letter != '_').unwrap_or(flag.len()),
        );
        let is_list = kind != Kind::Queue
            && ["filter", "column", "remote_filter", "header", "header_secret"].contains(&name);
        Some(if is_list { format!("{name} (the list {name}s){rest}") } else { flag.clone() })
    };
    Vec::from_iter(said.split(' ').map(|word| field(word).unwrap_or_else(|| word.to_owned()))).join(" ")
}

fn texts(value: &Value) -> Vec<String> {
    match value {
        Value::Array(items) => items.iter().flat_map(texts).collect(),
        Value::String(text) if text.is_empty() => Vec::new(),
        Value::String(text) => vec![text.clone()],
        other => vec![other.to_string()],
    }
}

fn find_word(text: &str, word: &str) -> Option<usize> {
    let is_letter = |letter: char| letter.is_alphanumeric() || letter == '_';
    text.match_indices(word)
        .map(|(at, _)| at)
        .find(|at| !text[..*at].ends_with(is_letter) && !text[at + word.len()..].starts_with(is_letter))
}

/// Combines the mistakes into one error, with a `FILE:LINE: text` line for each of the first `SHOWN`.
pub(crate) fn report(path: &Path, mut mistakes: Vec<Mistake>) -> anyhow::Error {
    mistakes.sort();
    let line = |(line, text): &Mistake| {
        let text = quartet_configuration::without_long_middle(text.clone());
        match line {
            0 => format!("{}: {}\n", path.display(), escaped(&text)),
            _ => format!("{}:{line}: {}\n", path.display(), escaped(&text)),
        }
    };
    let more =
        if mistakes.len() > SHOWN { format!("and {} more; ", mistakes.len() - SHOWN) } else { String::new() };
    anyhow!("{}{more}nothing is changed", String::from_iter(mistakes.iter().take(SHOWN).map(line)))
}

#[cfg(test)]
mod tests;
