//! Arithmetic as in jq, which has one kind of number. jaq has integers and floats.

use jaq_core::ops::Math;
use jaq_core::{Error, ValX};
use jaq_json::{Num, Val};
use jaq_std::ValT;

use super::metering::Meter;
use crate::content::footprint::{self, ENTRY, SLOT};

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
            let bytes = times.saturating_mul(text.len());
            meter.charge(bytes)?;
            meter.hold(footprint::text(bytes))?;
            return Ok(Val::utf8_str(text.repeat(times)));
        }
        (_, Math::Add, _) => return add(meter, left, right),
        // A merge may copy each level of both objects.
        (Val::Obj(_), Math::Mul, Val::Obj(_)) => {
            meter.ask_for(footprint::whole(&left) + footprint::whole(&right))?;
            let merged = math.run(left, right)?;
            meter.hold(footprint::unshared(&merged))?;
            return Ok(merged);
        }
        // Charge for the operands: subtraction and division may read large values and still give a small result.
        (_, Math::Sub | Math::Div, _) => {
            meter.weigh(&left)?;
            meter.weigh(&right)?;
            meter.ask_for(footprint::copy(&right))?;
            meter.hold(footprint::copy_if_shared(&left) + pieces(&left, &right))?;
        }
        _ => {}
    }
    Ok(math.run(left, right)?)
}

/// Adds two values. That extends the left one in place, unless it is shared.
pub(super) fn add<'e>(meter: &Meter<'_>, left: Val, right: Val) -> ValX<'e, Val> {
    let (buffer, copied) = match (&left, &right) {
        (Val::TStr(text), Val::TStr(_)) | (Val::BStr(text), Val::BStr(_)) => {
            (text.len(), if text.is_unique() { 0 } else { text.len() })
        }
        (Val::Arr(items), Val::Arr(_)) => (items.len() * SLOT, footprint::copy_if_shared(&left)),
        (Val::Obj(fields), Val::Obj(_)) => (fields.len() * ENTRY, footprint::copy_if_shared(&left)),
        _ => return Ok((left + right)?),
    };
    meter.hold(copied + footprint::outermost(&right))?;
    // The buffer may have to move.
    meter.ask_for(buffer)?;
    Ok((left + right)?)
}

/// The memory of the array into which `separator` splits `text`, if both are strings. The pieces share their bytes with `text`.
fn pieces(text: &Val, separator: &Val) -> usize {
    let (Some(text), Some(separator)) = (text.as_bytes(), separator.as_bytes()) else { return 0 };
    let count = if separator.is_empty() {
        text.len()
    } else {
        memchr::memmem::find_iter(text, separator).count() + 1
    };
    footprint::array(count) + count * footprint::STRING_BOX
}
