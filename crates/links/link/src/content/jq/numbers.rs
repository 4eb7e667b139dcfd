//! Arithmetic as in jq, which has one kind of number. jaq has integers and floats.

use jaq_core::ops::Math;
use jaq_core::{Error, ValX};
use jaq_json::{Num, Val};
use jaq_std::ValT;

use super::metering::Meter;

/// Below this, jq prints a whole number with all its digits.
const WHOLE: f64 = 1e17;

/// Converts a float without a fraction to an integer. Otherwise jaq would print `4 / 2` as `2.0`, and could not use it as an index.
pub(super) fn whole_if_exact(value: Val) -> Val {
    match value {
        Val::Num(Num::Float(number)) if number.fract() == 0.0 && number.abs() < WHOLE => {
            (number as isize).into()
        }
        other => other,
    }
}

pub(super) fn calculate<'e>(meter: &Meter<'_>, left: Val, math: Math, right: Val) -> ValX<'e, Val> {
    let cut = |value: Val| {
        value
            .as_f64()
            .filter(|number| !value.is_int() && !number.is_nan())
            .map_or(value, |number| (number as isize).into())
    };
    let (left, right) = if math == Math::Rem { (cut(left), cut(right)) } else { (left, right) };
    match (&left, math, &right) {
        (Val::Num(_), Math::Div | Math::Rem, _) if right.as_f64() == Some(0.0) => {
            return Err(Error::str(format!("{left} cannot be divided by zero")).into());
        }
        (Val::TStr(text) | Val::BStr(text), Math::Mul, times @ Val::Num(_))
        | (times @ Val::Num(_), Math::Mul, Val::TStr(text) | Val::BStr(text)) => {
            let Some(times) = times.as_f64().filter(|times| *times >= 0.0).map(|times| times as usize) else {
                return Ok(Val::Null);
            };
            return meter
                .charge(times.saturating_mul(text.len()))
                .map(|()| Val::utf8_str(text.repeat(times)));
        }
        // Charge for the operands: subtraction and division may read large values and still give a small result.
        (_, Math::Sub | Math::Div, _) => drop((meter.weigh(&left)?, meter.weigh(&right)?)),
        _ => {}
    }
    Ok(math.run(left, right)?)
}
