//! Parses ACLs in Quartet's own format, which has one rule per line.
//!
//! ```text
//!   # a comment
//!   default deny                                     decides where no rule matches; deny if left out
//!   group operators ann bob "Mr. X"                  several lines of one group add up; users of the cluster have their own
//!   allow everyone         publish presses/%c/#
//!   allow group operators  all     presses/#
//!   deny  user bob         publish presses/+/command
//!   allow anonymous        receive public/#
//!   deny  client press-7   all     #
//!   └ or deny ┘└ subject ─┘└right┘└ topics: a filter, to the end of the line
//! ```
//! Rights are `publish`, `receive` (or `subscribe`, which is the same) and `all`. Deny beats allow; the order of lines does not matter.
//! Names and filters with quotation marks, or spaces at their ends, need quotation marks. `%u` and `%c` are whole levels.
//!
//! A scope may stand before the subject, or in place of `everyone`: `allow tenant acme user ann all #`, `allow any-tenant all #`.

use alloc::format;
use alloc::string::String;

use super::line::{Token, Tokens, shown};
use super::{LineFault, ListParser, scope, topics};
use crate::name_patterns::has_name_inside_level;
use crate::rule::Rank;
use crate::{LineNumber, Rule, RuleSubject};

const WHOM: &str = "everyone, anonymous, user NAME, group NAME or client ID";

impl ListParser {
    pub(super) fn line_of_quartet(
        &mut self,
        first: Token<'_>,
        mut words: Tokens<'_>,
        line: LineNumber,
    ) -> Result<(), LineFault> {
        match first.text {
            "default" => self.default(words),
            "group" => self.group(&mut words),
            verb => {
                let rank = if verb == "allow" { Rank::Allow } else { Rank::Deny };
                let rule = self.rule(rank, words, line)?;
                self.rules.push(rule);
                Ok(())
            }
        }
    }

    fn default(&mut self, words: Tokens<'_>) -> Result<(), LineFault> {
        let word = words.rest();
        let allows = match word.text {
            "allow" => true,
            "deny" => false,
            _ => return Err((word.column, "write `default allow` or `default deny`".into())),
        };
        if self.default_allows.is_some() {
            return Err((1, "an earlier line sets the default already".into()));
        }
        self.default_allows = Some(allows);
        Ok(())
    }

    fn group(&mut self, words: &mut Tokens<'_>) -> Result<(), LineFault> {
        let group = name(words, "group NAME USER…")?;
        let members = self.groups.entry(group).or_default();
        loop {
            let column = words.column();
            let Some(member) = words.name()? else { return Ok(()) };
            if member.is_empty() {
                return Err((column, "a name must not be empty".into()));
            }
            members.push(member);
        }
    }

    fn rule(&mut self, rank: Rank, mut words: Tokens<'_>, line: LineNumber) -> Result<Rule, LineFault> {
        let scope = scope(&mut words)?;
        let is_for_all = scope.is_some() && words.peek().and_then(rights).is_some();
        let subject = if is_for_all { RuleSubject::Everyone } else { subject(&mut words)? };
        let column = words.column();
        let (publish, receive) = match words.bare().map(|word| word.text) {
            Some(word) => rights(word).ok_or_else(|| {
                (column, format!("unknown word {}: write publish, receive, subscribe or all", shown(word)))
            })?,
            None => {
                return Err((column, "say what: publish, receive, subscribe or all, then the topics".into()));
            }
        };
        let column = words.column();
        let filter = match words.rest() {
            Token { text: "", .. } => {
                return Err((column, "say for which topics: a filter such as presses/#".into()));
            }
            Token { text, .. } if text.starts_with('"') => {
                let mut words = Tokens::at(text, column);
                let filter = words.name()?.unwrap_or_default();
                if !words.rest().text.is_empty() {
                    return Err((column, "a filter in quotation marks ends its line".into()));
                }
                filter
            }
            Token { text, .. } => text.into(),
        };
        let filter = topics(&filter, column)?;
        if has_name_inside_level(&filter) {
            return Err((column, "%u and %c stand for a whole level: write them between slashes".into()));
        }
        Ok(Rule { line, rank, scope, subject, publish, receive, filter, substitutes: true })
    }
}

/// Parses the keyword of a right into the flags `(publish, receive)`. `None` for an unknown word.
fn rights(word: &str) -> Option<(bool, bool)> {
    match word {
        "publish" => Some((true, false)),
        "receive" | "subscribe" => Some((false, true)),
        "all" => Some((true, true)),
        _ => None,
    }
}

fn subject(words: &mut Tokens<'_>) -> Result<RuleSubject, LineFault> {
    let column = words.column();
    match words.bare().map(|word| word.text) {
        Some("everyone") => Ok(RuleSubject::Everyone),
        Some("anonymous") => Ok(RuleSubject::Anonymous),
        Some("user") => Ok(RuleSubject::User(name(words, "user NAME")?)),
        Some("client") => Ok(RuleSubject::Client(name(words, "client ID")?)),
        Some("group") => Ok(RuleSubject::Group(name(words, "group NAME")?)),
        Some(other) => Err((column, format!("unknown word {}: say for whom: {WHOM}", shown(other)))),
        None => Err((column, format!("say for whom: {WHOM}"))),
    }
}

/// Reads a name, which must not be missing or empty.
fn name(words: &mut Tokens<'_>, wanted: &str) -> Result<String, LineFault> {
    let column = words.column();
    match words.name()? {
        Some(name) if !name.is_empty() => Ok(name),
        Some(_) => {
            Err((column, "a name must not be empty: for clients without a user name write anonymous".into()))
        }
        None => Err((column, format!("a name is missing: write `{wanted}`"))),
    }
}
