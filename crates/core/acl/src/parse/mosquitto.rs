//! Parses ACLs in the format of Mosquitto's `acl_file`.
//!
//! ```text
//!   topic read public/#                 before the first `user`: for anonymous clients
//!   user ann
//!   topic presses/#                     [read|write|readwrite|deny], readwrite if left out
//!   topic deny presses/secret/#
//!   pattern write presses/%u/state      for everyone, anywhere in the file; %u user name, %c client id, anywhere in the topic
//! ```
//! Rules are tried in this order, and the first match decides: the user's `topic deny` lines, the user's other `topic` lines, `pattern
//! deny` lines, other `pattern` lines. Without a match the action is denied. Patterns never match clients whose user name or client id
//! contains `+` or `#`.
//!
//! There are two differences from Mosquitto. A `$share/…` topic is an error, because it would match nothing. And a scope line (`tenant
//! NAME`, `any-tenant` or `no-tenant`) limits all rules up to the next scope line. After it, `topic` lines apply to anonymous clients again
//! until the next `user` line.

use alloc::format;

use super::line::{Token, Tokens, shown};
use super::{LineFault, ListParser, scope, topics};
use crate::rule::Rank;
use crate::{LineNumber, Rule, RuleSubject};

impl ListParser {
    pub(super) fn line_of_mosquitto(
        &mut self,
        mut words: Tokens<'_>,
        line: LineNumber,
    ) -> Result<(), LineFault> {
        if let Some(scope) = scope(&mut words)? {
            if let Some(more) = words.bare() {
                return Err((more.column, format!("`{scope}` ends its line: write its rules below it")));
            }
            (self.scope, self.user) = (Some(scope), None);
            return Ok(());
        }
        let Some(first) = words.bare() else { return Ok(()) };
        if first.text == "user" {
            let name = words.rest();
            if name.text.is_empty() {
                return Err((name.column, "a name is missing: write `user NAME`".into()));
            }
            self.user = Some(name.text.into());
            return Ok(());
        }
        let pattern = first.text == "pattern";
        let (access, topic) = access_and_topic(words.rest());
        if topic.text.is_empty() {
            return Err((topic.column, format!("a topic is missing: write `{} read TOPIC`", first.text)));
        }
        let (allows, publish, receive) = match access.map(|word| word.text) {
            None | Some("readwrite") => (true, true, true),
            Some("read") => (true, false, true),
            Some("write") => (true, true, false),
            Some("deny") => (false, true, true),
            Some(other) => {
                let column = access.map_or(1, |word| word.column);
                let said = format!("unknown access {}: write read, write, readwrite or deny", shown(other));
                return Err((column, said));
            }
        };
        let rank = match (pattern, allows) {
            (false, false) => Rank::Deny,
            (false, true) => Rank::Allow,
            (true, false) => Rank::PatternDeny,
            (true, true) => Rank::PatternAllow,
        };
        let subject = match (pattern, &self.user) {
            (true, _) => RuleSubject::Everyone,
            (false, Some(user)) => RuleSubject::User(user.clone()),
            (false, None) => RuleSubject::Anonymous,
        };
        let filter = topics(topic.text, topic.column)?;
        let scope = self.scope.clone();
        self.rules.push(Rule { line, rank, scope, subject, publish, receive, filter, substitutes: pattern });
        Ok(())
    }
}

/// Splits the rest of a `topic` or `pattern` line into an optional access word (such as `read`) and the topic. Only a space separates the
/// two, because a topic may contain any other character.
fn access_and_topic(rest: Token<'_>) -> (Option<Token<'_>>, Token<'_>) {
    let Some((access, behind)) = rest.text.split_once(' ') else {
        return (None, rest);
    };
    let topic = behind.trim_start();
    let gone = rest.text[..rest.text.len() - topic.len()].chars().count();
    let column = rest.column.saturating_add(u32::try_from(gone).unwrap_or(u32::MAX));
    (Some(Token { text: access, column: rest.column }), Token { text: topic, column })
}
