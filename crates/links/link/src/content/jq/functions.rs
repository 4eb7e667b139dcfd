//! The functions of jq that jaq lacks or defines otherwise.

use jaq_core::box_iter::box_once;
use jaq_core::load::parse::Def;
use jaq_core::native::{Fun, bome, v};
use jaq_core::{Error, Native, ValT, ValX};
use jaq_json::{Num, Val, ValR};

use super::metering::{Meter, Metered};
use super::numbers;
use crate::content::json;

/// Parses our functions that are written in jq. They are loaded last, and so shadow jaq's functions of the same name.
pub(super) fn definitions() -> Vec<Def<&'static str>> {
    jaq_core::load::parse(include_str!("functions.jq"), |parser| parser.defs()).unwrap_or_default()
}

/// Our native functions, which replace jaq's of the same name. Names with `!` are internal: a user's program cannot spell them.
pub(super) fn natives() -> [Fun<Metered>; 9] {
    let native = Native::<Metered>::new;
    [
        // jaq's own `fromjson` has no limit on nesting depth.
        ("fromjson", v(0), native(|(context, input)| box_once(from_json(context.data(), input)))),
        ("tojson", v(0), native(|(_, input)| bome(Ok(json::text(&input).into())))),
        ("!text", v(0), native(|(_, input)| bome(Ok(json::plain(&input).into())))),
        ("!key", v(0), native(|(_, input)| bome(string(input)))),
        (
            "!is_fraction",
            v(0),
            native(|(_, input)| bome(Ok(matches!(input, Val::Num(Num::Float(_) | Num::Dec(_))).into()))),
        ),
        // jaq defines `nan` and `infinite` by a division by zero, which is an error here.
        ("nan", v(0), native(|_| bome(Ok(f64::NAN.into())))),
        ("infinite", v(0), native(|_| bome(Ok(f64::INFINITY.into())))),
        ("_number", v(0), native(|(_, input)| bome(number(input)))),
        // The sum is native because a definition in jq would meter the size of each partial sum, which takes quadratic time.
        ("_sum", v(0), native(|(context, input)| box_once(sum(context.data(), input)))),
    ]
}

fn from_json<'e>(meter: &Meter<'_>, input: Val) -> ValX<'e, Val> {
    let input = string(input)?;
    meter.ask_for(json::COPIES_TO_PARSE * jaq_std::ValT::as_bytes(&input).map_or(0, <[u8]>::len))?;
    let text = json::plain(&input);
    let (repaired, held) = json::prepared(&text).map_err(Error::str)?;
    meter.hold_all(held)?;
    Ok(json::parse(&repaired).map_err(Error::str)?)
}

fn sum<'e>(meter: &Meter<'_>, items: Val) -> ValX<'e, Val> {
    items.values().try_fold(Val::Null, |sum, item| numbers::add(meter, sum, item?))
}

fn string(value: Val) -> ValR {
    if matches!(value, Val::TStr(_) | Val::BStr(_)) { Ok(value) } else { Err(Error::typ(value, "string")) }
}

fn number(value: Val) -> ValR {
    let text = json::plain(&value);
    match text.trim().parse::<f64>() {
        _ if matches!(value, Val::Num(_)) => Ok(value),
        Ok(number) if number.is_finite() => json::prepared(&json::decimal(text.trim()))
            .and_then(|(digits, _)| json::parse(&digits))
            .map_err(Error::str),
        Ok(number) => Ok(number.into()),
        Err(_) => Err(Error::str(format!("cannot parse {value} as a number"))),
    }
}
