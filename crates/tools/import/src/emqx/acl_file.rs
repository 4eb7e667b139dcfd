//! Reads `acl.conf`: Erlang terms, each followed by a full stop.

use super::scanner::Scanner;
use super::term::Term;

/// Parses `acl.conf` into Erlang terms, each with its line number.
pub(super) fn parse(text: &str) -> Result<Vec<(usize, Term)>, String> {
    let mut scanner = Scanner::new(text, &["%"]);
    let mut terms = Vec::new();
    while scanner.peek().is_some() {
        terms.push((scanner.line, term(&mut scanner, 0)?));
        scanner.require(".")?;
    }
    Ok(terms)
}

fn term(scanner: &mut Scanner<'_>, depth: usize) -> Result<Term, String> {
    scanner.count(depth)?;
    if scanner.accept("{") {
        return sequence(scanner, "}", depth).map(Term::Tuple);
    }
    if scanner.accept("[") {
        return sequence(scanner, "]", depth).map(Term::List);
    }
    if scanner.accept("'") {
        return scanner.quoted('\'').map(Term::Atom);
    }
    if scanner.accept("<<") {
        let text = string(scanner)?;
        scanner.accept("/utf8");
        return scanner.require(">>").map(|()| text);
    }
    if scanner.peek() == Some('"') {
        return string(scanner);
    }
    match scanner.take_while(|c| c.is_alphanumeric() || "_@".contains(c)) {
        "" => Err(scanner.fault("a value is missing")),
        word => Ok(word.parse().map_or_else(|_| Term::Atom(word.to_owned()), Term::Integer)),
    }
}

/// Parses a string. Adjacent string literals are concatenated, as in Erlang.
fn string(scanner: &mut Scanner<'_>) -> Result<Term, String> {
    let mut text = String::new();
    while scanner.accept("\"") {
        text += &scanner.quoted('"')?;
    }
    Ok(Term::Binary(text.into_bytes()))
}

fn sequence(scanner: &mut Scanner<'_>, end: &str, depth: usize) -> Result<Vec<Term>, String> {
    let mut terms = Vec::new();
    while !scanner.accept(end) {
        if !terms.is_empty() {
            scanner.require(",")?;
        }
        terms.push(term(scanner, depth + 1)?);
    }
    Ok(terms)
}
