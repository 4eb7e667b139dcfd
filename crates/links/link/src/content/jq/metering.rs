//! Bounds for jq, whose interpreter has none. A program and jq's own definitions are rewritten to call a meter at each step. The meter
//! ends the run when its time, memory or stack is used up. No `try` can catch that. A time-out would not do: a thread cannot be stopped.
//!
//! The meter has two accounts. *Work* pays for steps, and for each reading of a value. *Memory* pays for what is built, and `room.rs` says
//! when. The meter does not see a value freed, so nothing is paid back.

use std::cell::{Cell, RefCell};

use jaq_core::box_iter::box_once;
use jaq_core::data::HasLut;
use jaq_core::load::lex::StrPart;
use jaq_core::load::parse::{BinaryOp, Def, Pattern, Term};
use jaq_core::native::{Fun, v};
use jaq_core::ops::Math;
use jaq_core::path::{Part, Path};
use jaq_core::{DataT, Exn, Lut, Native};
use jaq_json::{Num, Val};

use super::frames::Frames;
use super::{dialect, numbers, room};
use crate::content::footprint::{self, Held};
use crate::content::json::DEEPEST;

/// The work that one evaluation of a jq expression may do. A unit is about one byte that is written or read.
pub(super) const BUDGET: usize = 64 << 20;
/// The budget units that one evaluation step costs. The budget allows half a million steps, which take about a tenth of a second.
const STEP: usize = 128;
/// The size in bytes of a jq value without its content.
pub(super) const VALUE: usize = 16;
/// The minimum budget units that a search function costs per byte of input. It is high because each match allocates an object.
const SEARCH: usize = 64;
/// Maximum number of bits in an integer. Multiplication takes time quadratic in that number.
const LONGEST_INTEGER: u64 = 4096;
/// Maximum bytes of stack for one evaluation: half of a thread's stack.
const STACK: usize = 1 << 20;

/// Native functions whose first argument is searched in their input.
const SEARCHES: [&str; 5] = ["contains", "indices", "matches", "split_matches", "split_"];
/// Native functions that collect the results of their argument.
const COLLECTORS: [&str; 4] = ["sort_by", "group_by", "min_by_or_empty", "max_by_or_empty"];
/// Native functions that charge the memory of their result piece by piece.
const SELF_CHARGING: [&str; 5] = ["matches", "split_matches", "split_", "fromjson", "_sum"];
/// Native functions that do not read their input as a whole, and build nothing.
const CHEAP: [&str; 8] = ["first", "last", "limit", "skip", "range", "length", "has", "error_empty"];

pub(super) type Tree<'s> = Term<&'s str>;

/// Tells jaq which value type and context type a metered evaluation uses.
pub(super) struct Metered;

impl DataT for Metered {
    type V<'a> = Val;
    type Data<'a> = &'a Meter<'a>;
}

/// Tracks the remaining work, the memory and the stack use of one jq evaluation.
pub(super) struct Meter<'a> {
    lut: &'a Lut<Metered>,
    left: Cell<usize>,
    held: Cell<Held>,
    pub(super) frames: Frames,
    /// An address near the beginning of the run's stack.
    stack: usize,
}

impl<'a> HasLut<'a, Metered> for &'a Meter<'a> {
    fn lut(&self) -> &'a Lut<Metered> {
        self.lut
    }
}

impl<'a> Meter<'a> {
    /// `held` is what the input and the variables take.
    pub(super) fn new(lut: &'a Lut<Metered>, held: Held, frames: Frames) -> Self {
        Self { lut, left: Cell::new(BUDGET), held: Cell::new(held), frames, stack: stack_address() }
    }

    /// The bytes of memory that may still be taken.
    pub(super) fn room(&self) -> usize {
        self.held.get().room().unwrap_or(0).saturating_sub(self.frames.bytes())
    }

    /// Ends the run unless there is room for so many bytes.
    pub(super) fn ask_for<'e>(&self, bytes: usize) -> Result<(), Exn<'e, Val>> {
        if self.held.get().room().is_some() && bytes <= self.room() {
            Ok(())
        } else {
            self.charge(usize::MAX)
        }
    }

    /// Charges so many bytes of memory.
    pub(super) fn hold<'e>(&self, bytes: usize) -> Result<(), Exn<'e, Val>> {
        self.hold_all(Held { bytes, largest_copy: 0 })
    }

    pub(super) fn hold_all<'e>(&self, more: Held) -> Result<(), Exn<'e, Val>> {
        self.held.set(self.held.get().with(more));
        self.ask_for(0)
    }

    /// Charges work.
    pub(super) fn charge<'e>(&self, cost: usize) -> Result<(), Exn<'e, Val>> {
        let left = self.left.get().checked_sub(cost).filter(|_| self.stack.abs_diff(stack_address()) < STACK);
        self.left.set(left.unwrap_or(0));
        left.map(drop).ok_or_else(|| Exn::halt(0))
    }

    /// Charges the whole size of a value, shared parts included. Returns that size.
    pub(super) fn weigh<'e>(&self, value: &Val) -> Result<usize, Exn<'e, Val>> {
        self.weigh_at(value, 0)
    }

    /// Charges the whole size of a value that is nested `depth` levels deep in another. Returns that size.
    pub(super) fn weigh_at<'e>(&self, value: &Val, depth: usize) -> Result<usize, Exn<'e, Val>> {
        let mut left = self.left.get();
        let size = take_size(value, &mut left, depth).map_or(usize::MAX, |()| self.left.get() - left);
        self.charge(size)?;
        self.hold_all(Held { bytes: 0, largest_copy: footprint::copy(value) })?;
        Ok(size)
    }
}

#[inline(never)]
fn stack_address() -> usize {
    let local = 0_u8;
    std::ptr::from_ref(std::hint::black_box(&local)).addr()
}

/// Subtracts the size of `value` from the remaining budget `left`. Returns `None` if the value is too large or nested too deeply.
fn take_size(value: &Val, left: &mut usize, depth: usize) -> Option<()> {
    let content = match value {
        _ if depth > DEEPEST => return None,
        Val::Num(Num::BigInt(number)) if number.bits() > LONGEST_INTEGER => return None,
        Val::Num(Num::BigInt(number)) => usize::try_from(number.bits()).ok()?,
        Val::Num(Num::Dec(text)) => text.len(),
        Val::TStr(text) | Val::BStr(text) => text.len(),
        _ => 0,
    };
    *left = left.checked_sub(VALUE + content)?;
    match value {
        Val::Arr(items) => items.iter().try_for_each(|item| take_size(item, left, depth + 1)),
        Val::Obj(fields) => {
            fields.iter().flat_map(<[_; 2]>::from).try_for_each(|item| take_size(item, left, depth + 1))
        }
        _ => Some(()),
    }
}

/// Defines a jq function that charges the meter and passes its input on. It also works in path expressions and updates.
macro_rules! passing {
    ($charge:expr) => {
        Native::<Metered>::new(|(context, value)| {
            box_once($charge(*context.data(), &value).map(|_| super::numbers::whole_if_exact(value)))
        })
        .with_paths(|(context, found)| match found.1.iter().nth(crate::content::json::DEEPEST) {
            // Limit the length of a path, because dropping one is recursive and could overflow the stack.
            Some(_) => box_once(Err(Exn::halt(0))),
            None => box_once($charge(*context.data(), &found.0).map(|_| found)),
        })
        .with_update(|(context, value), update| match $charge(*context.data(), &value) {
            Ok(_) => update(value),
            Err(end) => box_once(Err(end)),
        })
    };
}
pub(super) use passing;

/// The metering functions whose calls `Rewriter` inserts into programs. A user's program cannot spell their names.
pub(super) fn functions() -> [Fun<Metered>; 8] {
    fn step<'e>(meter: &Meter<'_>, _: &Val) -> Result<(), Exn<'e, Val>> {
        meter.charge(STEP)
    }
    macro_rules! operator {
        ($math:expr) => {
            Native::<Metered>::new(|(mut context, input)| {
                // The input is often the left operand too, which would then be copied.
                drop(input);
                let (left, right) = (context.pop_var(), context.pop_var());
                box_once(numbers::calculate(context.data(), left, $math, right))
            })
        };
    }
    let search = Native::<Metered>::new(|(mut context, input)| {
        let (wanted, meter) = (context.pop_var(), *context.data());
        let cost = meter
            .weigh(&input)
            .and_then(|size| Ok(size.saturating_mul(SEARCH.max(meter.weigh(&wanted)? / VALUE))));
        box_once(cost.and_then(|cost| meter.charge(cost)).map(|()| wanted))
    });
    [
        ("!step", v(0), passing!(step)),
        ("!weigh", v(0), passing!(Meter::weigh)),
        ("+", v(2), operator!(Math::Add)),
        ("-", v(2), operator!(Math::Sub)),
        ("*", v(2), operator!(Math::Mul)),
        ("/", v(2), operator!(Math::Div)),
        ("%", v(2), operator!(Math::Rem)),
        ("!search", v(1), search),
    ]
}

/// Rewrites jq programs so that they charge the meter at each step.
pub(super) struct Rewriter {
    /// The names of the native functions, and the numbers of their arguments.
    natives: Vec<(&'static str, usize)>,
    /// The literal regular expressions in the programs rewritten so far.
    pub(super) patterns: RefCell<Vec<String>>,
    /// The names of the functions that those programs call, in order.
    called: RefCell<Vec<String>>,
}

pub(super) fn call<'s>(name: &'s str) -> Tree<'s> {
    Term::Call(name, Vec::new())
}

pub(super) fn pipe<'s>(first: Tree<'s>, then: Tree<'s>) -> Tree<'s> {
    Term::BinOp(first.into(), BinaryOp::Pipe(None), then.into())
}

fn weighed(term: Tree<'_>) -> Tree<'_> {
    if is_constant(&term) { term } else { pipe(term, call("!weigh")) }
}

/// The term, with each of its results passed through one of the functions that charge the meter.
fn then<'s>(term: Tree<'s>, charge: &'s str) -> Tree<'s> {
    pipe(term, call(charge))
}

fn stepped(term: Tree<'_>) -> Tree<'_> {
    pipe(term, call("!step"))
}

pub(super) fn is_constant(term: &Tree<'_>) -> bool {
    match term {
        Term::Num(_) | Term::Arr(None) => true,
        Term::Obj(fields) => fields.is_empty(),
        Term::Str(_, parts) => !parts.iter().any(|part| matches!(part, StrPart::Term(_))),
        Term::Call(name, arguments) => arguments.is_empty() && ["null", "true", "false"].contains(name),
        _ => false,
    }
}

impl Rewriter {
    pub(super) fn new(natives: Vec<(&'static str, usize)>) -> Self {
        Self { natives, patterns: RefCell::default(), called: RefCell::default() }
    }

    pub(super) fn definition<'s>(&self, Def { name, args, body }: Def<&'s str>) -> Def<&'s str> {
        let earlier_calls = self.called.borrow().len();
        let mut body = self.term(body);
        if self.called.borrow()[earlier_calls..].iter().any(|called| called == name) {
            let has_filters = args.iter().any(|argument| !argument.starts_with('$'));
            body = dialect::bind(
                call(if has_filters { "!frame_with_filters" } else { "!frame" }),
                "$!frame",
                body,
            );
        }
        // Charge the step before the body, so that a call at the end of the body stays a tail call.
        Def { name, args, body: pipe(call("!step"), body) }
    }

    /// Calling a filter parameter costs no step. So an argument with several calls pays one, or `def f(g): f(g | g)` would double its
    /// work for free.
    fn argument<'s>(&self, term: Tree<'s>) -> Tree<'s> {
        let earlier_calls = self.called.borrow().len();
        let term = self.term(term);
        if self.called.borrow().len() > earlier_calls + 1 { pipe(call("!step"), term) } else { term }
    }

    fn term<'s>(&self, term: Tree<'s>) -> Tree<'s> {
        let inner = |term: Box<Tree<'s>>| Box::new(self.term(*term));
        let all = |terms: Vec<Tree<'s>>| terms.into_iter().map(|term| self.argument(term)).collect();
        let term = dialect::as_in_jq(term);
        match term {
            Term::Id | Term::Num(_) | Term::Var(_) | Term::Break(_) => term,
            Term::Recurse => then(stepped(term), "!iterated"),
            Term::Str(format, parts) => self.string(format, parts),
            Term::Arr(items) => {
                weighed(Term::Arr(items.map(|items| then(self.term(*items), "!member").into())))
            }
            Term::Obj(fields) if fields.is_empty() => Term::Obj(fields),
            Term::Obj(fields) => {
                let fields = fields
                    .into_iter()
                    .map(|(key, value)| (self.term(key), value.map(|value| self.term(value))));
                then(weighed(Term::Obj(fields.collect())), "!built")
            }
            Term::Neg(term) => Term::Neg(inner(term)),
            Term::BinOp(left, operator, right) => self.operation(*left, operator, *right),
            Term::Label(name, term) => Term::Label(name, inner(term)),
            Term::Fold(kind, items, pattern, steps) => {
                let mut steps = Vec::from_iter(steps.into_iter().map(|step| stepped(self.term(step))));
                if let Some(update) = steps.get_mut(1) {
                    let round = dialect::bind(call("!frame"), "$!frame", std::mem::take(update));
                    *update = Term::Call("!ahead", vec![round]);
                }
                Term::Fold(kind, inner(items), self.pattern(pattern), steps)
            }
            // Charge for the size of a caught error, because catching it formats the values in it.
            Term::TryCatch(term, catch) => {
                let catch = catch.map_or_else(|| call("empty"), |catch| self.term(*catch));
                let attempt = Term::Call("!attempt", vec![self.term(*term)]);
                Term::TryCatch(attempt.into(), Some(pipe(call("!made"), catch).into()))
            }
            Term::IfThenElse(branches, last) => Term::IfThenElse(
                branches
                    .into_iter()
                    .map(|(condition, then)| (self.term(condition), self.term(then)))
                    .collect(),
                last.map(inner),
            ),
            Term::Def(definitions, term) => Term::Def(
                definitions.into_iter().map(|definition| self.definition(definition)).collect(),
                inner(term),
            ),
            Term::Call(name, arguments) => self.call(name, all(arguments)),
            Term::Path(start, Path(parts)) => {
                parts.into_iter().fold(self.term(*start), |before, (part, optional)| {
                    let index = |term, rounding| weighed(self.term(dialect::index(term, rounding)));
                    let path = |start: Tree<'s>, part| Term::Path(start.into(), Path(vec![(part, optional)]));
                    match part {
                        Part::Index(term @ (Term::Str(..) | Term::Num(_))) => {
                            path(before, Part::Index(index(term, "floor")))
                        }
                        Part::Index(term) => {
                            then(path(before, Part::Index(index(term, "floor"))), "!indexed")
                        }
                        Part::Range(None, None) => {
                            stepped(path(then(before, "!iterated"), Part::Range(None, None)))
                        }
                        Part::Range(from, to) => {
                            let ends =
                                [from.map(|from| index(from, "floor")), to.map(|to| index(to, "ceil"))];
                            then(weighed(dialect::slice(before, ends, optional)), "!indexed")
                        }
                    }
                })
            }
        }
    }

    /// Each interpolated part is charged twice: as the format has made it, and for its place in the whole string.
    fn string<'s>(&self, format: Option<&'s str>, parts: Vec<StrPart<&'s str, Tree<'s>>>) -> Tree<'s> {
        let is_interpolated = parts.iter().any(|part| matches!(part, StrPart::Term(_)));
        let Some(format) = format.filter(|_| is_interpolated) else { return Term::Str(format, parts) };
        let formatted = |part| match part {
            StrPart::Term(term) => {
                StrPart::Term(then(then(then(self.term(term), "!room_to_print"), format), "!built"))
            }
            literal => literal,
        };
        weighed(Term::Str(Some("!built"), parts.into_iter().map(formatted).collect()))
    }

    fn call<'s>(&self, name: &'s str, mut arguments: Vec<Tree<'s>>) -> Tree<'s> {
        self.called.borrow_mut().push(name.to_owned());
        self.patterns.borrow_mut().extend(dialect::pattern(name, &arguments));
        if !self.natives.iter().any(|(native, count)| *native == name && *count == arguments.len()) {
            return Term::Call(name, arguments);
        }
        if CHEAP.contains(&name) {
            return stepped(Term::Call(name, arguments));
        }
        if name == "path" {
            return then(stepped(Term::Call(name, arguments)), "!made");
        }
        if let Some(first) = arguments.first_mut() {
            let argument = std::mem::take(first);
            *first = match name {
                _ if SEARCHES.contains(&name) => Term::Call("!search", vec![argument]),
                _ if COLLECTORS.contains(&name) => then(argument, "!member"),
                "strftime" | "strflocaltime" => then(argument, "!room_for_format"),
                _ => argument,
            };
        }
        let native = stepped(Term::Call(name, arguments));
        if SELF_CHARGING.contains(&name) {
            return pipe(call("!weigh"), weighed(native));
        }
        pipe(call(room::guard_of(name)), then(native, "!made"))
    }

    fn operation<'s>(&self, left: Tree<'s>, operator: BinaryOp<&'s str>, right: Tree<'s>) -> Tree<'s> {
        let is_cheap = is_constant(&left) || is_constant(&right);
        let (left, right) = (self.term(left), self.term(right));
        let plain =
            |left: Tree<'s>, operator, right: Tree<'s>| Term::BinOp(left.into(), operator, right.into());
        match operator {
            BinaryOp::Pipe(pattern) => {
                plain(left, BinaryOp::Pipe(pattern.map(|pattern| self.pattern(pattern))), right)
            }
            BinaryOp::Comma => plain(stepped(left), operator, right),
            BinaryOp::Cmp(_) if !is_cheap => plain(weighed(left), operator, right),
            BinaryOp::Alt | BinaryOp::Or | BinaryOp::And | BinaryOp::Cmp(_) => plain(left, operator, right),
            // Pass the right operand first: if both operands have several results, jq iterates over the right one in the outer loop.
            BinaryOp::Math(math) => weighed(Term::Call(math.as_str(), vec![right, left])),
            BinaryOp::Assign | BinaryOp::Update | BinaryOp::UpdateMath(_) | BinaryOp::UpdateAlt => {
                weighed(plain(left, operator, right))
            }
        }
    }

    fn pattern<'s>(&self, pattern: Pattern<&'s str>) -> Pattern<&'s str> {
        match pattern {
            Pattern::Var(_) => pattern,
            Pattern::Arr(items) => Pattern::Arr(items.into_iter().map(|item| self.pattern(item)).collect()),
            Pattern::Obj(fields) => Pattern::Obj(
                fields.into_iter().map(|(key, item)| (self.term(key), self.pattern(item))).collect(),
            ),
        }
    }
}
