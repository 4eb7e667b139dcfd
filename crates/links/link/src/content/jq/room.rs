//! Keeps jq within its limit of memory while it builds a result. The rule is the same everywhere: whatever builds something first asks the
//! meter for room for the most that it can build, and is then charged for what it has built.
//!
//! | what builds | who asks |
//! | --- | --- |
//! | jaq's native functions | [`guard_of`] their name, by the size of their input |
//! | `[…]`, `{…}`, `"\(…)"`, the keys of `sort_by` | the rewritten program, for each member |
//! | `.[]` and `..`, which copy what they take apart | `!iterated` |
//! | recursion and `reduce` | `frames.rs` |
//! | the text of an error | `!attempt` |
//! | operators, assignments, regular expressions, `fromjson`, `influx` | our own code, before each piece |
//! | slices, and indices that are arrays or objects | nobody: the meter keeps room for one copy of the largest array |

use std::fmt::{self, Display, Write};

use jaq_core::box_iter::box_once;
use jaq_core::native::{Fun, v};
use jaq_core::{Bind, Exn, Native};
use jaq_json::Val;

use super::metering::{Meter, Metered, passing};
use crate::content::footprint::{self, SLOT};

/// A buffer that grows is copied, and so exists twice for a moment.
const GROWTH: usize = 2;
/// Escaping makes at most six bytes of one, as in `\u0001` and `&quot;`.
const ESCAPED: usize = 6;
/// The most that `strftime` makes of one byte of its format, as in `%255Y`.
const FORMATTED: usize = 64;
/// What `group_by` and its like hold for each item while they run a filter, and `key_values` builds.
const PAIR: usize = 192;

/// The function that asks for room before the native function `name` runs. One that is not named here may escape a string, or copy an
/// array and sort it. `tests/link/jq_memory.rs` holds them to that.
pub(super) fn guard_of(name: &str) -> &'static str {
    match name {
        "explode" | "indices" => "!room_for_numbers",
        "key_values" => "!room_for_pairs",
        "sort_by" | "group_by" | "min_by_or_empty" | "max_by_or_empty" => "!hold_pairs",
        // Some of these print their input only in an error.
        "tojson" | "tobytes" | "mktime" | "strftime" | "strflocaltime" | "_number" => "!room_to_print",
        _ => "!room",
    }
}

/// The functions whose calls `Rewriter` inserts into programs. Each passes its input on.
pub(super) fn functions() -> [Fun<Metered>; 12] {
    let attempt = Native::<Metered>::new(|(mut context, input)| {
        let ((filter, scope), meter) = (context.pop_fun(), *context.data());
        Box::new(filter.run((scope, input)).map(move |result| result.map_err(|end| printable(meter, end))))
    })
    .with_paths(|(mut context, input)| {
        let ((filter, scope), meter) = (context.pop_fun(), *context.data());
        Box::new(filter.paths((scope, input)).map(move |found| found.map_err(|end| printable(meter, end))))
    });
    [
        ("!room", v(0), passing!(room::<ESCAPED>)),
        ("!room_for_numbers", v(0), passing!(room::<SLOT>)),
        ("!room_for_format", v(0), passing!(room::<FORMATTED>)),
        ("!room_for_pairs", v(0), passing!(room_for_pairs)),
        ("!hold_pairs", v(0), passing!(hold_pairs)),
        ("!room_to_print", v(0), passing!(room_to_print)),
        ("!made", v(0), passing!(made)),
        ("!built", v(0), passing!(built)),
        ("!member", v(0), passing!(member)),
        ("!indexed", v(0), passing!(indexed)),
        ("!iterated", v(0), passing!(iterated)),
        ("!attempt", [Bind::Fun(())].into(), attempt),
    ]
}

type Granted<'e> = Result<(), Exn<'e, Val>>;

fn room<'e, const PER_BYTE: usize>(meter: &Meter<'_>, input: &Val) -> Granted<'e> {
    meter.weigh(input)?;
    match input {
        Val::TStr(text) | Val::BStr(text) => meter.ask_for(text.len() * PER_BYTE * GROWTH),
        _ => meter.ask_for(length(input) * SLOT),
    }
}

fn room_for_pairs<'e>(meter: &Meter<'_>, input: &Val) -> Granted<'e> {
    meter.weigh(input)?;
    meter.ask_for(length(input) * PAIR)
}

/// These functions run a filter while they hold their pairs, and it may call them again. So they pay at once.
fn hold_pairs<'e>(meter: &Meter<'_>, input: &Val) -> Granted<'e> {
    meter.weigh(input)?;
    meter.hold(length(input) * PAIR)
}

/// Weighs a value, and asks for room for it as text.
pub(super) fn room_to_print<'e>(meter: &Meter<'_>, value: &Val) -> Granted<'e> {
    let most = meter.weigh(value)? * ESCAPED * GROWTH;
    if most <= meter.room() { Ok(()) } else { ask_for_text(meter, value) }
}

/// Charges the result of a native function.
fn made<'e>(meter: &Meter<'_>, result: &Val) -> Granted<'e> {
    meter.weigh(result)?;
    meter.hold(footprint::unshared(result))
}

/// Charges a value whose members were there before.
fn built<'e>(meter: &Meter<'_>, value: &Val) -> Granted<'e> {
    meter.hold(footprint::outermost(value))
}

/// Charges a value that is about to be collected.
pub(super) fn member<'e>(meter: &Meter<'_>, value: &Val) -> Granted<'e> {
    meter.hold(SLOT * GROWTH + footprint::as_member(value))
}

/// Charges what an index has found, if that is a new array: a slice, or the places of another array.
fn indexed<'e>(meter: &Meter<'_>, found: &Val) -> Granted<'e> {
    match found {
        Val::Arr(items) if jaq_json::Rc::strong_count(items) == 1 => meter.hold(footprint::copy(found)),
        _ => Ok(()),
    }
}

fn iterated<'e>(meter: &Meter<'_>, value: &Val) -> Granted<'e> {
    meter.hold(footprint::copy_if_shared(value))
}

/// Passes an exception on, unless it is an error whose text has no room. That text quotes whole values.
pub(super) fn printable<'e>(meter: &Meter<'_>, end: Exn<'e, Val>) -> Exn<'e, Val> {
    match end.get_err() {
        Ok(error) => ask_for_text(meter, &error).err().unwrap_or_else(|| error.into()),
        Err(other) => other,
    }
}

fn ask_for_text<'e>(meter: &Meter<'_>, value: &impl Display) -> Granted<'e> {
    let mut counter = Counter { left: meter.room() / GROWTH };
    write!(counter, "{value}").or_else(|_| meter.ask_for(usize::MAX))
}

/// Counts text and keeps none. It fails when there is too much.
struct Counter {
    left: usize,
}

impl Write for Counter {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        self.left = self.left.checked_sub(text.len()).ok_or(fmt::Error)?;
        Ok(())
    }
}

fn length(value: &Val) -> usize {
    match value {
        Val::Arr(items) => items.len(),
        Val::Obj(fields) => fields.len(),
        Val::Null | Val::Bool(_) | Val::Num(_) | Val::TStr(_) | Val::BStr(_) => 0,
    }
}
