//! The functions of jq that jaq lacks or defines otherwise.

use jaq_core::load::parse::Def;
use jaq_core::native::{Fun, bome, v};
use jaq_core::{Error, Native, ValT};
use jaq_json::{Num, Val, ValR};

use super::metering::Metered;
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
        (
            "fromjson",
            v(0),
            native(|(_, input)| {
                bome(string(input).and_then(|text| json::parse(&json::plain(&text)).map_err(Error::str)))
            }),
        ),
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
        (
            "_sum",
            v(0),
            native(|(_, input)| bome(input.values().try_fold(Val::Null, |sum, item| sum + item?))),
        ),
    ]
}

fn string(value: Val) -> ValR {
    if matches!(value, Val::TStr(_) | Val::BStr(_)) { Ok(value) } else { Err(Error::typ(value, "string")) }
}

fn number(value: Val) -> ValR {
    let text = json::plain(&value);
    match text.trim().parse::<f64>() {
        _ if matches!(value, Val::Num(_)) => Ok(value),
        Ok(number) if number.is_finite() => json::parse(&json::decimal(text.trim())).map_err(Error::str),
        Ok(number) => Ok(number.into()),
        Err(_) => Err(Error::str(format!("cannot parse {value} as a number"))),
    }
}
