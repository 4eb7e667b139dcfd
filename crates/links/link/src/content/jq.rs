//! An expression of jq. Its input is the payload, and variables have the rest of the message.

mod dialect;
mod frames;
mod functions;
mod influx;
mod metering;
mod numbers;
mod paths;
mod regex;
mod room;
mod syntax;

use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use jaq_core::load::parse::Def;
use jaq_core::load::{Arena, File, Loader};
use jaq_core::native::Fun;
use jaq_core::{Compiler, Ctx, Exn, Filter, ValT, Vars};
use jaq_json::{Num, Val};
use quartet_packet::PublishProperty;

use self::frames::Frames;
use self::metering::{BUDGET, Meter, Metered, Rewriter};
use self::syntax::Results;
use super::footprint::{self, Held};
use super::{FieldValue, Part, json};
use crate::error::{ContentError, ExpressionError};

/// The jq functions that are left out, since they would read or write outside the message.
const LEFT_OUT: [&str; 7] = ["env", "halt", "halt_error", "debug", "debug_empty", "stderr", "stderr_empty"];

type Variable = fn(&Part<'_>) -> Result<Val, ContentError>;

const VARIABLES: [(&str, Variable); 14] = [
    ("$topic", |part| Ok(text(part.record.message.topic.as_str()))),
    ("$levels", |part| Ok(part.record.message.topic.levels().map(text).collect())),
    ("$payload", |part| {
        let payload = &part.record.message.payload;
        str::from_utf8(payload).map_err(|_| ContentError::NotUtf8)?;
        Ok(Val::utf8_str(payload.clone()))
    }),
    ("$message", |part| part.message()),
    ("$properties", |part| Ok(properties(part))),
    ("$client", |part| Ok(super::field::client(part).map_or(Val::Null, text))),
    ("$user", |part| Ok(super::field::user(part).map_or(Val::Null, text))),
    ("$message_id", |part| Ok(part.record.id().map_or(Val::Null, |id| text(&id)))),
    ("$position", |part| Ok(Val::Num(Num::from_integral(part.record.link_position())))),
    ("$time", |part| Ok(Val::Num(Num::from_integral(part.milliseconds())))),
    ("$qos", |part| Ok(usize::from(part.record.message.qos.value()).into())),
    ("$retain", |part| Ok(part.record.message.retain.into())),
    ("$tenant", |part| Ok(part.record.tenant().map_or(Val::Null, text))),
    ("$tenant_topic", |part| Ok(text(part.record.tenant_topic().as_str()))),
];

/// A compiled expression.
#[derive(Clone)]
pub struct Expression {
    source: String,
    filter: Arc<Filter<Metered>>,
    /// The variables that the expression uses.
    variables: Vec<Variable>,
    /// Whether the expression reads its input. If not, it also works on payloads that are not text.
    reads_input: bool,
    /// The object keys, if the expression is a plain path such as `.a.b`. Looking them up directly takes a fifth of the time of running jq.
    keys: Option<Arc<[String]>>,
    results: Results,
    /// The expression's literal regular expressions.
    patterns: Vec<String>,
}

impl Expression {
    pub(crate) fn parse(source: &str) -> Result<Self, ExpressionError> {
        Self::compile(source, &|_| true)
    }

    /// Whether the expression uses the built-in `$tenant` or `$tenant_topic`. It is compiled without them to find out, because it may
    /// define its own variable with such a name.
    pub(crate) fn reads_tenant(&self) -> bool {
        self.source.contains("$tenant")
            && Self::compile(&self.source, &|name| !name.starts_with("$tenant")).is_err()
    }

    fn compile(source: &str, has_variable: &dyn Fn(&str) -> bool) -> Result<Self, ExpressionError> {
        let term = syntax::parse(source)?;
        let (reads_input, keys, results) = (syntax::reads_input(&term), keys(source), syntax::results(&term));
        let named: Vec<_> =
            VARIABLES.into_iter().filter(|(name, _)| source.contains(name) && has_variable(name)).collect();
        let natives: Vec<_> = natives().collect();
        let rewriter =
            Rewriter::new(natives.iter().map(|(name, arguments, _)| (*name, arguments.len())).collect());
        let standard =
            jaq_core::defs().chain(jaq_std::defs()).chain(jaq_json::defs()).chain(functions::definitions());
        let own = Def { name: "_link", args: named.iter().map(|(name, _)| *name).collect(), body: term };
        let main =
            if named.is_empty() { "_link".to_owned() } else { format!("_link({})", own.args.join("; ")) };
        let definitions = standard.filter(|definition| {
            !LEFT_OUT.contains(&definition.name) && !["nan", "infinite"].contains(&definition.name)
        });
        let arena = Arena::default();
        let loader = Loader::new(
            definitions.map(|definition| rewriter.definition(definition)).chain([rewriter.definition(own)]),
        );
        let modules =
            loader.load(&arena, File { code: &main, path: () }).map_err(|_| ExpressionError::NotLoaded)?;
        let compiler = Compiler::default().with_funs(
            natives
                .into_iter()
                .chain(metering::functions())
                .chain(room::functions())
                .chain(frames::functions())
                .chain(paths::functions()),
        );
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
                ExpressionError::Undefined {
                    kind: kind.to_owned(),
                    name: name.to_owned(),
                    variables: VARIABLES.map(|(name, _)| name).into(),
                }
            })?;
        Ok(Self {
            source: source.to_owned(),
            filter: filter.into(),
            variables: named.into_iter().map(|(_, read)| read).collect(),
            reads_input,
            keys,
            results,
            patterns: rewriter.patterns.take(),
        })
    }

    /// Rejects an expression that would behave differently here than in jq. Existing links are exempt from this check.
    pub(crate) fn check_new(&self) -> Result<(), ExpressionError> {
        if syntax::is_ambiguous(&self.source) {
            return Err(ExpressionError::AmbiguousAssignment);
        }
        let try_out = |pattern: &String| {
            let run = Self::parse(r#". as $pattern | "" | test($pattern)"#)?.run(
                Vec::new(),
                text(pattern),
                Held::default(),
                1,
            );
            run.map(drop)
                .map_err(|why| ExpressionError::InvalidRegex { pattern: pattern.clone(), why: why.into() })
        };
        self.patterns.iter().try_for_each(try_out)
    }

    /// Evaluates the expression, and returns up to `most + 1` results, so that the caller can detect that there are too many.
    fn results(&self, part: &Part<'_>, most: usize) -> Result<Vec<Val>, ContentError> {
        let variables = self.variables.iter().map(|read| read(part)).collect::<Result<Vec<_>, _>>()?;
        let input = if self.reads_input { part.input()? } else { Val::Null };
        if let Some(found) = self.keys.as_ref().and_then(|keys| scalar_at(&input, keys)) {
            return Ok(vec![found.clone()]);
        }
        self.run(variables, input, part.held(), most)
    }

    fn run(
        &self,
        variables: Vec<Val>,
        input: Val,
        held: Held,
        most: usize,
    ) -> Result<Vec<Val>, ContentError> {
        let run = || {
            let meter = Meter::new(&self.filter.lut, held, Frames::new(&self.source));
            let results = self.filter.id.run((Ctx::<Metered>::new(&meter, Vars::new(variables)), input));
            let charged = results.take(most + 1).map(|result| {
                let value = result.map_err(|end| room::printable(&meter, end))?;
                room::room_to_print(&meter, &value)?;
                room::member(&meter, &value)?;
                Ok(value)
            });
            charged.collect::<Result<_, Exn<'_, Val>>>().map_err(|end| match end.get_err() {
                Ok(error) => ContentError::Jq { raised: crate::one_line(&error.to_string()) },
                Err(_) => ContentError::JqOverBudget { max: Held::LIMIT },
            })
        };
        catch_unwind(AssertUnwindSafe(run)).unwrap_or(Err(ContentError::JqPanicked))
    }

    /// Evaluates the expression as a condition: true if any result is neither `false` nor `null`.
    pub(crate) fn holds(&self, part: &Part<'_>) -> Result<bool, ContentError> {
        Ok(self.results(part, BUDGET)?.iter().any(ValT::as_bool))
    }

    /// The expression's only result, if it has one.
    pub(crate) fn value(&self, part: &Part<'_>) -> Result<Option<FieldValue>, ContentError> {
        match &self.results(part, 1)?[..] {
            [] => return Ok(None),
            [Val::Null] => Ok(FieldValue::Missing),
            [Val::Num(Num::Float(number))] if !number.is_finite() => {
                Ok(FieldValue::Json(format!("\"{}\"", Val::from(*number))))
            }
            [value] => Ok(FieldValue::Json(json::text(value))),
            _ => Err(ContentError::SeveralResults { expression: self.source.clone() }),
        }
        .map(Some)
    }

    /// The expression's results, or the elements of the arrays among them: see [`Results`].
    pub(crate) fn elements(&self, part: &Part<'_>, most: usize) -> Result<Vec<Val>, ContentError> {
        let (results, mut elements) = (self.results(part, BUDGET)?, Vec::new());
        for result in results {
            match (result, self.results) {
                (Val::Arr(inner), Results::Array | Results::Mixed) => {
                    elements.extend(inner.iter().take(most + 1).cloned());
                }
                (_, Results::Array) => {
                    return Err(ContentError::NotAnArray { expression: self.source.clone() });
                }
                (element, _) => elements.push(element),
            }
            if elements.len() > most {
                return Err(ContentError::TooManyElements { most });
            }
        }
        part.hold(Held { bytes: elements.iter().map(footprint::unshared).sum(), largest_copy: 0 });
        Ok(elements)
    }
}

fn keys(source: &str) -> Option<Arc<[String]>> {
    let is_key = |key: &&str| {
        key.starts_with(char::is_alphabetic)
            && key.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
    };
    source.strip_prefix('.')?.split('.').map(|key| Some(key).filter(is_key).map(str::to_owned)).collect()
}

/// The fast path for `.a.b`: returns the scalar at `keys`. On `None` the caller runs jq, which reports errors and charges larger values to
/// the budget.
fn scalar_at<'a>(input: &'a Val, keys: &[String]) -> Option<&'a Val> {
    let found = keys.iter().try_fold(input, |value, key| match value {
        Val::Obj(fields) => fields.get(&text(key)),
        _ => None,
    });
    found.filter(|value| {
        matches!(value, Val::TStr(_) | Val::Bool(_) | Val::Num(Num::Int(_) | Num::Float(_) | Num::Dec(_)))
    })
}

fn natives() -> impl Iterator<Item = Fun<Metered>> {
    let own = Vec::from_iter(
        functions::natives().into_iter().chain(regex::functions()).chain([influx::function()]),
    );
    let replaced = Vec::from_iter(own.iter().map(|(name, ..)| *name).chain(LEFT_OUT));
    let standard = jaq_core::funs().chain(jaq_std::funs()).chain(jaq_json::funs());
    standard.filter(move |(name, ..)| !replaced.contains(name)).chain(own)
}

fn text(text: &str) -> Val {
    text.to_owned().into()
}

/// The message's user properties as a jq object. If a name is repeated, its first value is used.
fn properties(part: &Part<'_>) -> Val {
    let mut all = jaq_json::Map::default();
    for property in part.field_properties().iter() {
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
