//! Reads and writes docs/conformance.toml, which has one entry for each normative statement of the MQTT standards.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use anyhow::{Context, Result};
use serde::Deserialize;

/// The conformance status of an MQTT statement. `Held` (a rule for servers) and `Enforced` (a rule for clients) need a test that cites it;
/// the others need a reason.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Status {
    Held,
    Enforced,
    Client,
    Unused,
    Missing,
    Absent,
}

impl Status {
    pub(crate) const ALL: [Self; 6] =
        [Self::Held, Self::Enforced, Self::Client, Self::Unused, Self::Missing, Self::Absent];
}

impl fmt::Display for Status {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Held => "held",
            Self::Enforced => "enforced",
            Self::Client => "client",
            Self::Unused => "unused",
            Self::Missing => "missing",
            Self::Absent => "absent",
        })
    }
}

/// The entry for one normative MQTT statement in docs/conformance.toml.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Statement {
    pub(crate) id: String,
    /// Whom the statement applies to: `server`, `client` or `both`. `None` if its status is `Absent`.
    binds: Option<String>,
    /// The statement's requirement, paraphrased.
    rule: Option<String>,
    pub(crate) status: Status,
    why: Option<String>,
    tests: BTreeSet<String>,
}

impl Statement {
    /// Returns why this entry's status is not justified, or `None` if it is. `is_cited` says whether any test cites the statement.
    pub(crate) fn fault(&self, is_cited: bool) -> Option<&'static str> {
        let binds_client = self.binds.as_deref() == Some("client");
        match self.status {
            Status::Held if binds_client => {
                Some("held, though it binds the client: enforced, if a test shows it")
            }
            Status::Enforced if !binds_client => {
                Some("enforced, though it binds the server: held, if a test shows it")
            }
            Status::Held | Status::Enforced if !is_cited => Some("no test cites it"),
            Status::Held | Status::Enforced if self.why.is_some() => Some("it needs no reason"),
            Status::Held | Status::Enforced => None,
            Status::Client | Status::Unused | Status::Missing | Status::Absent if is_cited => {
                Some("a test cites it, so it is held or enforced")
            }
            Status::Client if !binds_client => Some("called the client's, though it binds the server"),
            Status::Client | Status::Unused | Status::Missing | Status::Absent if self.why.is_none() => {
                Some("it does not say why")
            }
            Status::Client | Status::Unused | Status::Missing | Status::Absent => None,
        }
    }
}

/// The parsed contents of docs/conformance.toml.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Ledger {
    /// The comment lines at the top of the file, which are kept when it is rewritten.
    #[serde(skip)]
    head: String,
    #[serde(rename = "statement")]
    pub(crate) statements: Vec<Statement>,
}

impl Ledger {
    /// # Errors
    ///
    /// Fails if `text` is not valid TOML in the format of docs/conformance.toml.
    pub(crate) fn parse(text: &str) -> Result<Self> {
        let mut ledger: Self = toml::from_str(text).context("docs/conformance.toml")?;
        let comment = text.lines().take_while(|line| line.starts_with('#'));
        ledger.head = comment.flat_map(|line| [line, "\n"]).collect();
        Ok(ledger)
    }

    /// Replaces each statement's list of tests with the tests that cite it, according to `cited`.
    pub(crate) fn set_tests(&mut self, cited: &BTreeMap<String, BTreeSet<String>>) {
        for statement in &mut self.statements {
            statement.tests = cited.get(&statement.id).cloned().unwrap_or_default();
        }
    }

    /// Returns the text of docs/conformance.toml in its canonical formatting.
    pub(crate) fn to_toml(&self) -> String {
        let mut text = self.head.clone();
        for statement in &self.statements {
            let mut line = |key: &str, value: Option<&str>| {
                if let Some(value) = value {
                    text.push_str(&format!("{key} = {}\n", toml::Value::from(value)));
                }
            };
            line("\n[[statement]]\nid", Some(&statement.id));
            line("binds", statement.binds.as_deref());
            line("rule", statement.rule.as_deref());
            line("status", Some(&statement.status.to_string()));
            line("why", statement.why.as_deref());
            if statement.tests.is_empty() {
                text.push_str("tests = []\n");
            } else {
                text.push_str("tests = [\n");
                statement.tests.iter().for_each(|test| text.push_str(&format!("  \"{test}\",\n")));
                text.push_str("]\n");
            }
        }
        text
    }
}
