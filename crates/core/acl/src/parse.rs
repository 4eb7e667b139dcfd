//! Parses the text of an ACL into rules. The first word of the first rule determines the format: `allow`, `deny`, `default` or `group`
//! means Quartet's format; `user`, `topic`, `pattern` or a tenant scope means Mosquitto's. An ACL cannot mix the formats.

pub(crate) mod line;
pub(crate) mod mosquitto;
pub(crate) mod quartet;

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use quartet_packet::TopicFilter;

use crate::problem::Problems;
use crate::{Format, LineNumber, Problem, Rule, Scope};
use line::Tokens;

/// The maximum size of an ACL's text, in bytes. The text is replicated in one log entry, and every node keeps it in memory.
pub const MAXIMUM_TEXT: usize = 1 << 20;

/// The maximum number of rules in an ACL. Together with [`MAXIMUM_TEXT`] it bounds a compiled ACL to some tens of megabytes of memory.
pub const MAXIMUM_RULES: usize = 100_000;

/// The result of parsing an ACL's text: its format, default, rules and groups.
#[derive(Debug)]
pub(crate) struct Parsed {
    pub(crate) format: Format,
    pub(crate) default_allows: bool,
    pub(crate) rules: Vec<Rule>,
    /// Whether any line names a tenant scope, even a scope that has no rules.
    pub(crate) has_scopes: bool,
    /// The members of each group.
    pub(crate) groups: BTreeMap<String, Vec<String>>,
}

/// Parses a list, or returns all problems.
pub(crate) fn parse(text: &str) -> Result<Parsed, Vec<Problem>> {
    let mut problems = Problems::default();
    if text.len() > MAXIMUM_TEXT {
        let said =
            format!("{} bytes are over the limit of {MAXIMUM_TEXT}: make rules for groups", text.len());
        problems.add(LineNumber::FIRST, 1, said);
    }
    let is_of_emqx =
        |line: &str| line.trim_start().starts_with("{allow") || line.trim_start().starts_with("{deny");
    if let Some((_, number)) = text.split('\n').zip(1..).find(|(line, _)| is_of_emqx(line)) {
        let said = "this is an acl.conf of EMQX: `quartet import` converts it, from the backup that `emqx ctl data export` makes";
        let line = LineNumber::new(number).unwrap_or(LineNumber::FIRST);
        // Each other line would only be an unknown word.
        return Err(Vec::from([Problem { line, column: 1, text: said.into() }]));
    }
    let mut reader = ListParser {
        format: format(text),
        default_allows: None,
        rules: Vec::new(),
        groups: BTreeMap::new(),
        problems,
        user: None,
        scope: None,
    };
    for (text, number) in text.split('\n').zip(1..) {
        let Some(number) = LineNumber::new(number) else { continue };
        if reader.problems.are_many() {
            break;
        }
        if reader.rules.len() > MAXIMUM_RULES {
            let said = format!("more than {MAXIMUM_RULES} rules: make rules for groups, or with %u and %c");
            reader.problems.add(number, 1, said);
            break;
        }
        reader.line(text, number);
    }
    reader.end()
}

/// Detects an ACL's format from the first line that begins with a known keyword. Defaults to Quartet's format.
pub(crate) fn format(text: &str) -> Format {
    text.split('\n').find_map(|line| format_of(Tokens::new(line).bare()?.text)).unwrap_or(Format::Quartet)
}

/// Returns the ACL format that has this keyword at the start of a line, or `None` for an unknown word.
fn format_of(word: &str) -> Option<Format> {
    match word {
        "allow" | "deny" | "default" | "group" => Some(Format::Quartet),
        "user" | "topic" | "pattern" | "tenant" | "any-tenant" | "no-tenant" => Some(Format::Mosquitto),
        _ => None,
    }
}

/// Parses a text line by line.
pub(crate) struct ListParser {
    format: Format,
    default_allows: Option<bool>,
    rules: Vec<Rule>,
    groups: BTreeMap<String, Vec<String>>,
    problems: Problems,
    /// In Mosquitto's format, the user that the following `topic` lines apply to. `None` means anonymous clients.
    user: Option<String>,
    /// In Mosquitto's format, the tenant scope that the following lines apply to.
    scope: Option<Scope>,
}

/// The column and description of a problem.
pub(crate) type LineFault = (u32, String);

impl ListParser {
    fn line(&mut self, text: &str, number: LineNumber) {
        let mut words = Tokens::new(text);
        let Some(first) = words.bare() else { return };
        if first.text.starts_with('#') {
            return;
        }
        let read = match (self.format, format_of(first.text)) {
            (Format::Quartet, Some(Format::Quartet)) => self.line_of_quartet(first, words, number),
            (Format::Mosquitto, Some(Format::Mosquitto)) => self.line_of_mosquitto(Tokens::new(text), number),
            (Format::Quartet, Some(Format::Mosquitto)) => Err((
                first.column,
                format!(
                    "{:?} belongs to Mosquitto's format, but this list is in Quartet's: use one format",
                    first.text
                ),
            )),
            (Format::Mosquitto, Some(Format::Quartet)) => Err((
                first.column,
                format!(
                    "{:?} belongs to Quartet's format, but this list is in Mosquitto's: use one format",
                    first.text
                ),
            )),
            (Format::Quartet | Format::Mosquitto, None) => Err((
                first.column,
                format!(
                    "unknown word {}: a line begins with allow, deny, default or group (Quartet's format), or with user, topic or \
                     pattern (Mosquitto's)",
                    line::shown(first.text)
                ),
            )),
        };
        if let Err((column, text)) = read {
            self.problems.add(number, column, text);
        }
    }

    fn end(mut self) -> Result<Parsed, Vec<Problem>> {
        if self.rules.is_empty() && self.default_allows.is_none() && self.problems.is_empty() {
            let said = "the list says nothing: to deny everything, write `default deny`";
            self.problems.add(LineNumber::FIRST, 1, said.into());
        }
        let default_allows = self.default_allows.unwrap_or(false);
        self.problems.or(Parsed {
            format: self.format,
            default_allows,
            has_scopes: self.scope.is_some() || self.rules.iter().any(|rule| rule.scope.is_some()),
            rules: self.rules,
            groups: self.groups,
        })
    }
}

/// Consumes a tenant scope (`tenant NAME`, `any-tenant` or `no-tenant`) if the next words are one.
fn scope(words: &mut Tokens<'_>) -> Result<Option<Scope>, LineFault> {
    let mut rest = words.clone();
    let scope = match rest.bare().map(|word| word.text) {
        Some("no-tenant") => Scope::NoTenant,
        Some("any-tenant") => Scope::AnyTenant,
        Some("tenant") => {
            let (column, name) = (rest.column(), rest.name()?.unwrap_or_default());
            // Reject names that no tenant can have. Otherwise a rule such as `deny tenant * …` would silently deny nothing.
            if name.is_empty()
                || !name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte))
            {
                let said = format!(
                    "{} is no name of a tenant: write `tenant NAME`, any-tenant or no-tenant",
                    line::shown(&name)
                );
                return Err((column, said));
            }
            Scope::Tenant(name)
        }
        Some(_) | None => return Ok(None),
    };
    *words = rest;
    Ok(Some(scope))
}

/// Checks the filter of a rule.
pub(crate) fn topics(text: &str, column: u32) -> Result<String, LineFault> {
    let filter = TopicFilter::try_from(text)
        .map_err(|problem| (column, format!("{problem}: {}", line::shown(text))))?;
    if filter.is_shared() {
        let said = "a rule is about topics: leave $share and the group's name out";
        return Err((column, said.into()));
    }
    Ok(text.into())
}
