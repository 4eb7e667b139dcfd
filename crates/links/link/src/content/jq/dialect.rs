//! Rewrites the syntax that means something else in jaq (the interpreter that we use) than in jq.

use jaq_core::load::lex::StrPart;
use jaq_core::load::parse::{BinaryOp, Pattern, Term};
use jaq_core::ops::{Cmp, Math};
use jaq_core::path::{Opt, Part, Path};

use super::metering::{Tree, call, is_constant, pipe};
use super::syntax::REMAINDER;

/// Rewrites the outermost term so that jaq evaluates it as jq would. The caller recurses into the subterms.
pub(super) fn as_in_jq(term: Tree<'_>) -> Tree<'_> {
    let right = || Term::Var("$!right");
    let assign = |paths: Box<_>, value: Box<_>, change| bind(*value, "$!right", update(*paths, change));
    match term {
        Term::BinOp(left, BinaryOp::Math(Math::Mul), divisor) => match *left {
            Term::BinOp(left, _, mark) if matches!(*mark, Term::Var(REMAINDER)) => {
                Term::BinOp(left, BinaryOp::Math(Math::Rem), divisor)
            }
            left => binary(left, BinaryOp::Math(Math::Mul), *divisor),
        },
        Term::BinOp(paths, BinaryOp::Update, change) => update(*paths, *change),
        Term::BinOp(paths, BinaryOp::Assign, value) => assign(paths, value, right()),
        Term::BinOp(paths, BinaryOp::UpdateMath(math), value) => {
            assign(paths, value, binary(Term::Id, BinaryOp::Math(math), right()))
        }
        Term::BinOp(paths, BinaryOp::UpdateAlt, value) => {
            assign(paths, value, binary(Term::Id, BinaryOp::Alt, right()))
        }
        Term::Obj(fields) => Term::Obj(
            fields
                .into_iter()
                .map(|field| match field {
                    (key, Some(value)) if !matches!(key, Term::Str(..)) => {
                        (pipe(key, call("!key")), Some(value))
                    }
                    field => field,
                })
                .collect(),
        ),
        Term::Str(None, _) if is_constant(&term) => term,
        Term::Str(None, parts) => Term::Str(Some("!text"), parts),
        other => other,
    }
}

/// Builds `paths |= change` with jq's semantics: all paths are found first, and missing objects and arrays are created.
fn update<'s>(paths: Tree<'s>, change: Tree<'s>) -> Tree<'s> {
    Term::Call("!update", vec![Term::Arr(Some(Term::Call("path", vec![paths]).into())), change])
}

/// Wraps an index expression so that a fractional index is rounded with the function `rounding`, as in jq.
pub(super) fn index<'s>(term: Tree<'s>, rounding: &'s str) -> Tree<'s> {
    match &term {
        Term::Str(..) => term,
        Term::Num(digits) if digits.parse::<isize>().is_ok() => term,
        _ => pipe(term, Term::IfThenElse(vec![(call("!is_fraction"), call(rounding))], None)),
    }
}

/// Builds a slice expression that yields `null` for a slice of `null`, as in jq.
pub(super) fn slice<'s>(of: Tree<'s>, ends: [Option<Tree<'s>>; 2], optional: Opt) -> Tree<'s> {
    let [from, to] = ends.map(|end| end.map(|end| pipe(Term::Var("$!input"), end)));
    let slice = Term::Path(Term::Id.into(), Path(vec![(Part::Range(from, to), optional)]));
    let is_value = binary(Term::Id, BinaryOp::Cmp(Cmp::Ge), call("false"));
    bind(Term::Id, "$!input", pipe(of, Term::IfThenElse(vec![(is_value, slice)], None)))
}

/// The regular expression of a call, if it is literal.
pub(super) fn pattern(name: &str, arguments: &[Tree<'_>]) -> Option<String> {
    let takes_one = ["test", "match", "capture", "scan", "splits", "sub", "gsub"].contains(&name)
        || (name, arguments.len()) == ("split", 2);
    let Term::Str(None, parts) = arguments.first().filter(|_| takes_one)? else { return None };
    parts
        .iter()
        .map(|part| match part {
            StrPart::Str(text) => Some((*text).to_owned()),
            StrPart::Char(letter) => Some(letter.to_string()),
            StrPart::Term(_) => None,
        })
        .collect()
}

fn binary<'s>(left: Tree<'s>, operator: BinaryOp<&'s str>, right: Tree<'s>) -> Tree<'s> {
    Term::BinOp(left.into(), operator, right.into())
}

pub(super) fn bind<'s>(value: Tree<'s>, name: &'s str, then: Tree<'s>) -> Tree<'s> {
    binary(value, BinaryOp::Pipe(Some(Pattern::Var(name))), then)
}
