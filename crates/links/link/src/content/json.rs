//! JSON as devices write it: some add a byte order mark or the NUL of a C string, and print a broken sensor as `nan`.

use std::borrow::Cow;

use jaq_json::{Num, Val};

use crate::error::ContentError;

/// Most bytes of a payload for jq. Its values take up to sixteen times as much memory.
const LARGEST: usize = 4 << 20;
/// Most levels of arrays and objects. Reading and dropping them is recursive.
pub(super) const DEEPEST: usize = 128;
/// Most characters of a number. Reading one takes the square of its length.
const LONGEST_NUMBER: usize = 1000;

/// The words for NaN, infinity and its negative, in this order.
pub(super) type Words = [&'static str; 3];

/// NaN and the infinities as PostgreSQL reads them from text.
pub(super) const AS_STRINGS: Words = ["\"NaN\"", "\"Infinity\"", "\"-Infinity\""];
const AS_NUMBERS: Words = ["NaN", "Infinity", "-Infinity"];

/// The text without its mark and NULs, and with these words for numbers that JSON lacks.
///
/// # Errors
/// It is nested too deeply, or has a number that is too long.
pub(super) fn repaired(text: &str, words: Words) -> Result<Cow<'_, str>, ContentError> {
    let text = text
        .trim_start_matches('\u{feff}')
        .trim_end_matches(|end: char| end == '\0' || end.is_ascii_whitespace());
    let (bytes, mut result) = (text.as_bytes(), String::new());
    let is_word = |byte: &&u8| byte.is_ascii_alphanumeric() || b"+-.".contains(byte);
    let (mut place, mut copied, mut depth) = (0, 0, 0_usize);
    while let Some(byte) = bytes.get(place) {
        let length = match byte {
            b'"' => string_length(&bytes[place..]),
            _ => bytes[place..].iter().take_while(is_word).count().max(1),
        };
        match byte {
            b'[' | b'{' => depth += 1,
            b']' | b'}' => depth = depth.saturating_sub(1),
            // jq's reader would take the rest of the line for a comment, and so count levels differently.
            b'#' => return Ok(Cow::Borrowed("")),
            b'"' => {}
            _ if length > LONGEST_NUMBER && !byte.is_ascii_alphabetic() => {
                return Err(ContentError::NumberTooLong { max: LONGEST_NUMBER });
            }
            _ if let Some(kind) = special_number(&bytes[place..place + length]) => {
                result.extend([&text[copied..place], words[kind]]);
                copied = place + length;
            }
            _ => {}
        }
        if depth > DEEPEST {
            return Err(ContentError::JsonTooDeep { max: DEEPEST });
        }
        place += length;
    }
    Ok(if copied == 0 { text.into() } else { (result + &text[copied..]).into() })
}

/// The length of the string at the start, with its quotes.
fn string_length(bytes: &[u8]) -> usize {
    let mut place = 1;
    while let Some(byte) = bytes.get(place) {
        place += if *byte == b'\\' { 2 } else { 1 };
        if *byte == b'"' {
            break;
        }
    }
    place.min(bytes.len())
}

/// The index of `word` among the [`Words`], if it spells NaN or an infinity.
fn special_number(word: &[u8]) -> Option<usize> {
    let unsigned = word.strip_prefix(b"-").or(word.strip_prefix(b"+")).unwrap_or(word);
    let is = |name: &str| unsigned.eq_ignore_ascii_case(name.as_bytes());
    if is("nan") { Some(0) } else { (is("inf") || is("infinity")).then(|| 1 + usize::from(word[0] == b'-')) }
}

/// The value of a text that has to be JSON.
pub(super) fn parse(text: &str) -> Result<Val, ContentError> {
    jaq_json::read::parse_single(repaired(text, AS_NUMBERS)?.as_bytes())
        .map_err(|error| ContentError::TextNotJson { error: error.to_string() })
}

/// A payload for jq. Text that is no JSON is a string.
pub(super) fn value(payload: &[u8]) -> Result<Val, ContentError> {
    if payload.len() > LARGEST {
        return Err(ContentError::TooLargeForJq { max: LARGEST });
    }
    let text = str::from_utf8(payload).map_err(|_| ContentError::NotUtf8)?;
    let parsed = jaq_json::read::parse_single(repaired(text, AS_NUMBERS)?.as_bytes());
    Ok(parsed.unwrap_or_else(|_| text.to_owned().into()))
}

/// A value as JSON that every reader takes. jaq also reads and prints `+1.5`, `NaN`, bytes, and keys that are no strings.
pub(super) fn text(value: &Val) -> String {
    let mut json = String::new();
    write(value, &mut json);
    json
}

/// A value as text: a string without quotes, and anything else as JSON.
pub(super) fn plain(value: &Val) -> String {
    match value {
        Val::TStr(bytes) | Val::BStr(bytes) => String::from_utf8_lossy(bytes).into_owned(),
        other => text(other),
    }
}

fn write(value: &Val, json: &mut String) {
    let quoted = |value| serde_json::to_string(&plain(value)).unwrap_or_default();
    match value {
        Val::Num(Num::Float(number)) if !number.is_finite() => json.push_str("null"),
        Val::Num(Num::Dec(digits)) => json.push_str(&decimal(digits)),
        Val::TStr(_) | Val::BStr(_) => json.push_str(&quoted(value)),
        Val::Arr(items) => {
            json.push('[');
            for (nth, item) in items.iter().enumerate() {
                json.extend((nth > 0).then_some(','));
                write(item, json);
            }
            json.push(']');
        }
        Val::Obj(fields) => {
            json.push('{');
            for (nth, (key, item)) in fields.iter().enumerate() {
                json.extend([if nth > 0 { "," } else { "" }, &quoted(key), ":"]);
                write(item, json);
            }
            json.push('}');
        }
        Val::Null | Val::Bool(_) | Val::Num(_) => json.push_str(&value.to_string()),
    }
}

/// A number with all its digits, but without the `+`, the leading zeros and the bare point that JSON forbids.
pub(super) fn decimal(text: &str) -> String {
    let digits = text.trim_start_matches(['+', '-']).trim_start_matches('0');
    let (mantissa, exponent) = digits.split_at(digits.find(['e', 'E']).unwrap_or(digits.len()));
    let zero = if mantissa.is_empty() || mantissa.starts_with('.') { "0" } else { "" };
    [if text.starts_with('-') { "-" } else { "" }, zero, mantissa.trim_end_matches('.'), exponent].concat()
}
