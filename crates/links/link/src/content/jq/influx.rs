//! The jq function `influx(MEASUREMENT; TAGS; FIELDS; TIME)`. It builds one line of InfluxDB's line protocol, and escapes users' text.

use jaq_core::box_iter::box_once;
use jaq_core::native::{Fun, bome, v};
use jaq_core::{Error, Native};
use jaq_json::{Num, Val};

use super::metering::Metered;
use crate::content::json::{self, plain as text};

/// The most memory that one byte of the arguments takes on its way into the line: it may be escaped as JSON, and that again for the line.
const MOST_PER_BYTE: usize = 32;

/// Why the arguments of `influx` cannot form a valid line.
#[derive(Debug, thiserror::Error)]
enum LineError {
    #[error("it takes a name, an object of tags, an object of fields, and a time")]
    Arguments,
    #[error("the measurement is empty or begins with #")]
    Measurement,
    #[error("the field {key} is {value}")]
    NotFinite { key: Val, value: Val },
    #[error("all fields are null")]
    NoFields,
    #[error("{value} has a backslash or a control character")]
    Unescapable { value: Val },
}

pub(super) fn function() -> Fun<Metered> {
    let run = Native::<Metered>::new(|(mut context, _)| {
        let arguments = [(); 4].map(|()| context.pop_var());
        let meter = *context.data();
        let size = arguments.iter().map(|argument| meter.weigh(argument)).sum::<Result<usize, _>>();
        if let Err(end) = size.and_then(|size| meter.ask_for(size * MOST_PER_BYTE)) {
            return box_once(Err(end));
        }
        let [time, fields, tags, measurement] = arguments;
        bome(
            line(&measurement, &tags, &fields, &time)
                .map(Val::from)
                .map_err(|why| Error::str(format!("influx: {why}"))),
        )
    });
    ("influx", v(4), run)
}

fn line(measurement: &Val, tags: &Val, fields: &Val, time: &Val) -> Result<String, LineError> {
    let (Val::Obj(tags), Val::Obj(fields), Val::Num(time)) = (tags, fields, time) else {
        return Err(LineError::Arguments);
    };
    let mut line = name(measurement, ", ")?;
    if line.is_empty() || line.starts_with('#') {
        return Err(LineError::Measurement);
    }
    for (key, value) in tags.iter().filter(|(_, value)| **value != Val::Null && !text(value).is_empty()) {
        line += &format!(",{}={}", name(key, ",= ")?, name(value, ",= ")?);
    }
    let mut separator = ' ';
    for (key, value) in fields.iter() {
        let value = match value {
            Val::Null => continue,
            Val::Num(Num::Float(number)) if !number.is_finite() => {
                return Err(LineError::NotFinite { key: key.clone(), value: value.clone() });
            }
            Val::Num(_) | Val::Bool(_) => json::text(value),
            _ => format!("\"{}\"", text(value).replace('\\', "\\\\").replace('"', "\\\"")),
        };
        line += &format!("{}{}={value}", std::mem::replace(&mut separator, ','), name(key, ",= ")?);
    }
    if separator == ' ' { Err(LineError::NoFields) } else { Ok(format!("{line} {time}")) }
}

/// Escapes the `special` characters in a name or a tag value. Backslashes and control characters are rejected, because the line protocol
/// cannot escape a backslash or a line break there.
fn name(value: &Val, special: &str) -> Result<String, LineError> {
    let text = text(value);
    if text.contains(|letter: char| letter == '\\' || letter.is_control()) {
        return Err(LineError::Unescapable { value: value.clone() });
    }
    Ok(text
        .chars()
        .flat_map(|letter| special.contains(letter).then_some('\\').into_iter().chain([letter]))
        .collect())
}
