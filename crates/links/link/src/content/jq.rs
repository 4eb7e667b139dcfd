//! An expression of jq. Its input is the payload, and variables have the rest of the message.

use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use jaq_core::load::lex::{Tok, Token};
use jaq_core::load::parse::{Def, Term};
use jaq_core::load::{Arena, File, Lexer, Loader, Parser};
use jaq_core::native::{Fun, bome, v};
use jaq_core::{Compiler, Ctx, Error, Filter, Native, ValT, Vars};
use jaq_json::{Num, Val};
use quartet_packet::PublishProperty;

use super::metering::{self, BUDGET, Meter, Metered, Rewriter};
use super::{FieldValue, Part, influx, json};

/// Most bytes of an expression. Its compiler is recursive.
const LONGEST: usize = 4096;
/// Most brackets inside each other, and most operators and brackets in all, for the same reason.
const DEEPEST: usize = 24;
const MOST_SYMBOLS: usize = 300;

/// They would read or write outside the message.
const LEFT_OUT: [&str; 7] = ["env", "halt", "halt_error", "debug", "debug_empty", "stderr", "stderr_empty"];

type Variable = fn(&Part<'_>) -> Result<Val, String>;

const VARIABLES: [(&str, Variable); 11] = [
    ("$topic", |part| Ok(text(part.record.message.topic.as_str()))),
    ("$levels", |part| Ok(part.record.message.topic.levels().map(text).collect())),
    ("$payload", |part| {
        Ok(text(str::from_utf8(&part.record.message.payload).map_err(|_| "the payload is not UTF-8")?))
    }),
    ("$message", |part| part.message()),
    ("$properties", |part| Ok(properties(part))),
    ("$client", |part| Ok(super::field::client(part).map_or(Val::Null, text))),
    ("$user", |part| Ok(super::field::user(part).map_or(Val::Null, text))),
    ("$position", |part| Ok(Val::Num(Num::from_integral(part.record.position())))),
    ("$time", |part| Ok(Val::Num(Num::from_integral(part.record.delivery.time.0)))),
    ("$qos", |part| Ok(usize::from(part.record.message.qos.value()).into())),
    ("$retain", |part| Ok(part.record.message.retain.into())),
];

/// A compiled expression.
#[derive(Clone)]
pub struct Expression {
    source: String,
    filter: Arc<Filter<Metered>>,
    /// Those that it names.
    variables: Vec<Variable>,
    /// If not, it also works on payloads that are not text.
    reads_input: bool,
    /// If it is a path such as `.a.b`. Following it costs a fifth of a run.
    keys: Option<Arc<[String]>>,
}

impl Expression {
    pub(crate) fn parse(source: &str) -> Result<Self, String> {
        let term = syntax(source)?;
        let (reads_input, keys) = (reads_input(&term), keys(source));
        let named: Vec<_> = VARIABLES.into_iter().filter(|(name, _)| source.contains(name)).collect();
        let natives: Vec<_> = natives().collect();
        let rewriter =
            Rewriter(natives.iter().map(|(name, arguments, _)| (*name, arguments.len())).collect());
        let standard = jaq_core::defs().chain(jaq_std::defs()).chain(jaq_json::defs());
        let own = Def { name: "_link", args: named.iter().map(|(name, _)| *name).collect(), body: term };
        let main =
            if named.is_empty() { "_link".to_owned() } else { format!("_link({})", own.args.join("; ")) };
        let definitions = standard.filter(|definition| !LEFT_OUT.contains(&definition.name));
        let arena = Arena::default();
        let loader = Loader::new(
            definitions.map(|definition| rewriter.definition(definition)).chain([rewriter.definition(own)]),
        );
        let modules =
            loader.load(&arena, File { code: &main, path: () }).map_err(|_| "it cannot be loaded")?;
        let compiler = Compiler::default().with_funs(natives.into_iter().chain(metering::functions()));
        let filter = compiler
            .with_global_vars(named.iter().map(|(name, _)| *name))
            .compile(modules)
            .map_err(|errors| {
                let (name, kind) = errors
                    .iter()
                    .flat_map(|(_, errors)| errors)
                    .map(|(name, kind)| (*name, kind.as_str()))
                    .next()
                    .unwrap_or_default();
                format!(
                    "jq has no {kind} {name} here; the variables are {}",
                    VARIABLES.map(|(name, _)| name).join(", ")
                )
            })?;
        Ok(Self {
            source: source.to_owned(),
            filter: filter.into(),
            variables: named.into_iter().map(|(_, read)| read).collect(),
            reads_input,
            keys,
        })
    }

    /// Its first `most` results, and one more.
    fn results(&self, part: &Part<'_>, most: usize) -> Result<Vec<Val>, String> {
        let variables = self.variables.iter().map(|read| read(part)).collect::<Result<Vec<_>, _>>()?;
        let input = if self.reads_input { part.input()? } else { Val::Null };
        if let Some(found) = self.keys.as_ref().and_then(|keys| scalar_at(&input, keys)) {
            return Ok(vec![found.clone()]);
        }
        let run = || {
            let meter = Meter::new(&self.filter.lut);
            let results = self.filter.id.run((Ctx::<Metered>::new(&meter, Vars::new(variables)), input));
            let weighed = results
                .take(most + 1)
                .map(|result| result.and_then(|value| meter.weigh(&value).map(|_| value)));
            let results: Result<_, String> =
                weighed.collect::<Result<_, _>>().map_err(|end| match end.get_err() {
                    Ok(error) => crate::one_line(&error.to_string()),
                    Err(_) => format!(
                        "jq has reached its limit: half a million steps, {BUDGET} bytes, or too many levels"
                    ),
                });
            results
        };
        catch_unwind(AssertUnwindSafe(run)).unwrap_or_else(|_| Err("jq has failed on it".to_owned()))
    }

    /// Whether one of its results is neither `false` nor `null`.
    pub(crate) fn holds(&self, part: &Part<'_>) -> Result<bool, String> {
        Ok(self.results(part, BUDGET)?.iter().any(ValT::as_bool))
    }

    /// Its only result.
    pub(crate) fn value(&self, part: &Part<'_>) -> Result<FieldValue, String> {
        match &self.results(part, 1)?[..] {
            [] | [Val::Null] => Ok(FieldValue::Missing),
            [Val::Num(Num::Float(number))] if !number.is_finite() => {
                Ok(FieldValue::Json(format!("\"{}\"", Val::from(*number))))
            }
            [value] => Ok(FieldValue::Json(json::text(value))),
            _ => Err(format!("{} has several results; collect them in [ ], or use --each", self.source)),
        }
    }

    /// The elements of the array that it gives. If it ends with `[]`, its results are these.
    pub(crate) fn elements(&self, part: &Part<'_>, most: usize) -> Result<Vec<Val>, String> {
        let results = self.results(part, most)?;
        let elements = match &results[..] {
            _ if self.source.trim_end().trim_end_matches('?').ends_with("[]") => results,
            [Val::Arr(elements)] => elements.iter().take(most + 1).cloned().collect(),
            _ => return Err(format!("{} is not one array", self.source)),
        };
        if elements.len() > most {
            Err(format!("the array has more than {most} elements"))
        } else {
            Ok(elements)
        }
    }
}

fn syntax(source: &str) -> Result<Term<&str>, String> {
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
        rest if rest.is_empty() => format!("{source:?} is no jq expression: {wanted} is missing at its end"),
        rest => format!("{source:?} is no jq expression: {wanted} is missing at {rest:?}"),
    };
    let tokens = Lexer::new(source).lex().map_err(|errors| {
        errors.first().map(|(wanted, rest)| wrong(wanted.as_str(), rest)).unwrap_or_default()
    })?;
    if symbols(&tokens) > MOST_SYMBOLS {
        return Err(too_long());
    }
    let term = Parser::new(&tokens).parse(|parser| parser.term());
    term.map_err(|errors| {
        errors
            .first()
            .map(|(wanted, found)| wrong(wanted.as_str(), found.map_or("", Token::as_str)))
            .unwrap_or_default()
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

fn too_long() -> String {
    format!(
        "a jq expression has at most {LONGEST} bytes, {MOST_SYMBOLS} symbols and {DEEPEST} levels of brackets"
    )
}

fn keys(source: &str) -> Option<Arc<[String]>> {
    let is_key = |key: &&str| {
        key.starts_with(char::is_alphabetic)
            && key.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
    };
    source.strip_prefix('.')?.split('.').map(|key| Some(key).filter(is_key).map(str::to_owned)).collect()
}

/// `None` leaves the answer to jq: its errors, and the values that have to be weighed.
fn scalar_at<'a>(input: &'a Val, keys: &[String]) -> Option<&'a Val> {
    let found = keys.iter().try_fold(input, |value, key| match value {
        Val::Obj(fields) => fields.get(&text(key)),
        _ => None,
    });
    found.filter(|value| {
        matches!(value, Val::TStr(_) | Val::Bool(_) | Val::Num(Num::Int(_) | Num::Float(_) | Num::Dec(_)))
    })
}

/// `false` only where that is plain: variables and constants, with operators between them.
fn reads_input(term: &Term<&str>) -> bool {
    use jaq_core::load::lex::StrPart;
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

fn natives() -> impl Iterator<Item = Fun<Metered>> {
    // jq's own would read any depth.
    let from_json = Native::<Metered>::new(|(_, input)| match &input {
        Val::TStr(bytes) => bome(json::parse(&String::from_utf8_lossy(bytes)).map_err(Error::str)),
        _ => bome(Err(Error::typ(input, "string"))),
    });
    let standard = jaq_core::funs().chain(jaq_std::funs()).chain(jaq_json::funs());
    let kept = standard.filter(|(name, ..)| !LEFT_OUT.contains(name) && *name != "fromjson");
    kept.chain([("fromjson", v(0), from_json), influx::function()])
}

fn text(text: &str) -> Val {
    text.to_owned().into()
}

/// The user properties. The first one of a name counts.
fn properties(part: &Part<'_>) -> Val {
    let mut all = jaq_json::Map::default();
    for property in part.record.message.properties.iter() {
        if let PublishProperty::UserProperty(name, value) = property {
            all.entry(text(name.as_str())).or_insert_with(|| text(value.as_str()));
        }
    }
    Val::obj(all)
}

impl fmt::Debug for Expression {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.source)
    }
}
