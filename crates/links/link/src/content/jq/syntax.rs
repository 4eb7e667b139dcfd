//! Parses a jq program and analyses its syntax tree.

use jaq_core::load::lex::{StrPart, Tok, Token};
use jaq_core::load::parse::{BinaryOp, Term};
use jaq_core::load::{Lexer, Parser};
use jaq_core::path::Part;

use crate::error::ExpressionError;

/// jaq binds `%` more tightly than `*` and `/`. So `a % b` is parsed as `a * REMAINDER * b`, and turned back afterwards.
pub(super) const REMAINDER: &str = "$!remainder";

/// Maximum length of an expression in bytes. The compiler is recursive, so a longer one could overflow the stack.
const LONGEST: usize = 4096;

/// Maximum nesting depth of brackets. Like `MOST_SYMBOLS`, the maximum number of tokens, it bounds the compiler's recursion.
const DEEPEST: usize = 24;

const MOST_SYMBOLS: usize = 300;

pub(super) fn parse(source: &str) -> Result<Term<&str>, ExpressionError> {
    let unquoted = source.split('"').step_by(2).flat_map(str::bytes);
    let depths = source.bytes().scan(0_usize, |depth, byte| {
        *depth = (*depth + usize::from(b"([{".contains(&byte))).saturating_sub(b")]}".contains(&byte).into());
        Some(*depth)
    });
    if source.len() > LONGEST
        || depths.max() > Some(DEEPEST)
        || unquoted.filter(|byte| b"|,.-+*/?([{ ".contains(byte)).count() > 4 * MOST_SYMBOLS
    {
        return Err(too_long());
    }
    let wrong = |wanted: &str, rest: &str| match rest.chars().take(20).collect::<String>() {
        rest if rest.is_empty() => {
            ExpressionError::UnexpectedEnd { text: source.to_owned(), wanted: wanted.to_owned() }
        }
        rest => ExpressionError::UnexpectedToken { text: source.to_owned(), wanted: wanted.to_owned(), rest },
    };
    let tokens = Lexer::new(source).lex().map_err(|errors| {
        errors.first().map_or(ExpressionError::NotLoaded, |(wanted, rest)| wrong(wanted.as_str(), rest))
    })?;
    if symbols(&tokens) > MOST_SYMBOLS {
        return Err(too_long());
    }
    let tokens = Vec::from_iter(tokens.into_iter().flat_map(with_remainders));
    let term = Parser::new(&tokens).parse(|parser| parser.term());
    term.map_err(|errors| {
        errors.first().map_or(ExpressionError::NotLoaded, |(wanted, found)| {
            wrong(wanted.as_str(), found.map_or("", Token::as_str))
        })
    })
}

fn symbols(tokens: &[Token<&str>]) -> usize {
    let of = |Token(_, kind): &Token<&str>| match kind {
        Tok::Block(inner) => 1 + symbols(inner),
        Tok::Str(parts) => parts.len(),
        _ => 1,
    };
    tokens.iter().map(of).sum()
}

fn too_long() -> ExpressionError {
    ExpressionError::TooLong { bytes: LONGEST, symbols: MOST_SYMBOLS, levels: DEEPEST }
}

/// Whether the term may read its input (`.`). Returns `false` only in obvious cases: variables and constants, with operators between them.
pub(super) fn reads_input(term: &Term<&str>) -> bool {
    use jaq_core::load::parse::BinaryOp::{Alt, And, Cmp, Math, Or, Pipe};
    use jaq_core::path::Part::Index;
    match term {
        Term::Num(_) | Term::Var(_) => false,
        Term::Str(_, parts) => {
            parts.iter().any(|part| matches!(part, StrPart::Term(term) if reads_input(term)))
        }
        Term::Call(name, _) => !["null", "true", "false"].contains(name),
        Term::Path(start, path) => {
            reads_input(start)
                || path.0.iter().any(|(part, _)| !matches!(part, Index(term) if !reads_input(term)))
        }
        Term::BinOp(first, Pipe(None), _) => reads_input(first),
        Term::BinOp(left, Alt | And | Or | Cmp(_) | Math(_), right) => {
            reads_input(left) || reads_input(right)
        }
        _ => true,
    }
}

fn with_remainders(token: Token<&str>) -> Vec<Token<&str>> {
    match token {
        Token("%", Tok::Sym) => vec![Token("*", Tok::Sym), Token(REMAINDER, Tok::Var), Token("*", Tok::Sym)],
        Token(text, Tok::Block(inner)) => {
            vec![Token(text, Tok::Block(inner.into_iter().flat_map(with_remainders).collect()))]
        }
        Token(text, Tok::Str(parts)) => {
            let part = |part| match part {
                StrPart::Term(block) => StrPart::Term(with_remainders(block).remove(0)),
                other => other,
            };
            vec![Token(text, Tok::Str(parts.into_iter().map(part).collect()))]
        }
        other => vec![other],
    }
}

/// Whether the source has `a = b // c`. jq reads that as `(a = b) // c`, and jaq as `a = (b // c)`.
pub(super) fn is_ambiguous(source: &str) -> bool {
    fn within(tokens: &[Token<&str>]) -> bool {
        let has = |run: &[Token<&str>], symbols: &[&str]| run.iter().any(|token| symbols.contains(&token.0));
        let mut runs = tokens.split(|token| ["|", ",", ";", "then", "elif", "else"].contains(&token.0));
        runs.any(|run| has(run, &["//"]) && has(run, &["=", "|=", "+=", "-=", "*=", "/=", "%=", "//="]))
            || tokens.iter().any(|token| matches!(&token.1, Tok::Block(inner) if within(inner)))
    }
    Lexer::new(source).lex().is_ok_and(|tokens| within(&tokens))
}

/// How `--each` turns the results of a jq program into elements. This depends on the program's syntax.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Results {
    /// As for `.a`: the result must be an array, whose items are the elements.
    Array,
    /// As for `.a[].b`: a result that is an array is split into elements, and any other result is one element.
    Mixed,
    /// As for `.a[] | select(.b)`: each result is one element, even if it is an array.
    Elements,
}

pub(super) fn results(term: &Term<&str>) -> Results {
    let iterates = |(part, _): &(Part<_>, _)| matches!(part, Part::Range(None, None));
    match term {
        Term::Path(_, path) if path.0.last().is_some_and(iterates) => Results::Elements,
        Term::Path(_, path) if path.0.iter().any(iterates) => Results::Mixed,
        Term::Path(start, _) => results(start).min(Results::Mixed),
        Term::TryCatch(inner, _) | Term::Def(_, inner) => results(inner),
        Term::BinOp(first, BinaryOp::Pipe(None), then) if matches!(**then, Term::Call("select", _)) => {
            results(first)
        }
        Term::BinOp(first, BinaryOp::Pipe(_), then) => results(first).min(Results::Mixed).max(results(then)),
        Term::Id | Term::Var(_) => Results::Array,
        _ => Results::Mixed,
    }
}
