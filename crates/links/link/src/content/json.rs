//! Lenient JSON parsing for device payloads. Some devices add a byte order mark or the NUL of a C string, or print a broken sensor's value
//! as `nan`.

use std::borrow::Cow;

use jaq_json::{Num, Val};

use super::footprint::{self, Forecast, Held};
use crate::error::ContentError;

/// Maximum size in bytes of a payload that jq reads. Its parsed value must also fit into [`Held::LIMIT`].
const LARGEST: usize = 4 << 20;
/// Maximum nesting depth of arrays and objects. Parsing and dropping them is recursive.
pub(super) const DEEPEST: usize = 128;
/// Maximum number of characters in a number. Parsing takes time quadratic in the length.
const LONGEST_NUMBER: usize = 1000;

/// How many times its own size a text may take before its parsing begins: made UTF-8, and with `inf` spelled out.
pub(super) const COPIES_TO_PARSE: usize = 6;

/// The words for NaN, infinity and its negative, in this order.
pub(crate) type Words = [&'static str; 3];

/// NaN and the infinities as PostgreSQL reads them from text.
pub(crate) const AS_STRINGS: Words = ["\"NaN\"", "\"Infinity\"", "\"-Infinity\""];
const AS_NUMBERS: Words = ["NaN", "Infinity", "-Infinity"];

/// Returns the text without a byte order mark and trailing NULs, and with NaN and the infinities spelled as in `words`.
///
/// # Errors
/// The JSON is nested too deeply, or has a number that is too long.
pub(crate) fn repaired(text: &str, words: Words) -> Result<Cow<'_, str>, ContentError> {
    scan(text, words, |_| {})
}

/// Returns the [`repaired`] text for [`parse`], and the memory that its value will take.
pub(super) fn prepared(text: &str) -> Result<(Cow<'_, str>, Held), ContentError> {
    let mut forecast = Forecast::default();
    let repaired = scan(text, AS_NUMBERS, |token| forecast.add(token))?;
    Ok((repaired, forecast.finish()))
}

/// Repairs the text, and shows each of its tokens to `visit`.
fn scan(text: &str, words: Words, mut visit: impl FnMut(&[u8])) -> Result<Cow<'_, str>, ContentError> {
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
            // Treat `#` as invalid JSON. jaq's parser would skip the rest of the line as a comment, and so count the depth differently.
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
        visit(&bytes[place..place + length]);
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

/// Parses [`prepared`] JSON text into a jq value.
pub(super) fn parse(text: &str) -> Result<Val, ContentError> {
    jaq_json::read::parse_single(text.as_bytes())
        .map_err(|error| ContentError::TextNotJson { error: error.to_string() })
}

/// Converts a payload to a jq value, and says how much memory that takes. Text that is not JSON becomes a string.
pub(super) fn value(payload: &[u8]) -> Result<(Val, Held), ContentError> {
    if payload.len() > LARGEST {
        return Err(ContentError::TooLargeForJq { max: LARGEST });
    }
    let text = str::from_utf8(payload).map_err(|_| ContentError::NotUtf8)?;
    let (repaired, held) = prepared(text)?;
    if held.room().is_none() {
        return Err(ContentError::TooManyValuesForJq { max: Held::LIMIT });
    }
    Ok(match parse(&repaired) {
        Ok(value) => (value, held),
        Err(_) => (text.to_owned().into(), Held { bytes: footprint::text(text.len()), largest_copy: 0 }),
    })
}

/// Serializes a value as strict JSON. jaq's own output may contain `+1.5`, `NaN`, byte strings, and keys that are not strings.
pub(super) fn text(value: &Val) -> String {
    let mut json = Vec::new();
    write(value, &mut json);
    String::from_utf8(json).unwrap_or_default()
}

/// A value as text: a string without quotes, and anything else as JSON.
pub(super) fn plain(value: &Val) -> String {
    match value {
        Val::TStr(bytes) | Val::BStr(bytes) => String::from_utf8_lossy(bytes).into_owned(),
        other => text(other),
    }
}

fn write(value: &Val, json: &mut Vec<u8>) {
    match value {
        Val::Num(Num::Float(number)) if !number.is_finite() => json.extend(b"null"),
        Val::Num(Num::Dec(digits)) => json.extend(decimal(digits).as_bytes()),
        Val::TStr(_) | Val::BStr(_) => write_quoted(value, json),
        Val::Arr(items) => {
            json.push(b'[');
            for (nth, item) in items.iter().enumerate() {
                json.extend((nth > 0).then_some(b','));
                write(item, json);
            }
            json.push(b']');
        }
        Val::Obj(fields) => {
            json.push(b'{');
            for (nth, (key, item)) in fields.iter().enumerate() {
                json.extend((nth > 0).then_some(b','));
                write_quoted(key, json);
                json.push(b':');
                write(item, json);
            }
            json.push(b'}');
        }
        Val::Null | Val::Bool(_) | Val::Num(_) => json.extend(value.to_string().as_bytes()),
    }
}

fn write_quoted(value: &Val, json: &mut Vec<u8>) {
    let text = match value {
        Val::TStr(bytes) | Val::BStr(bytes) => String::from_utf8_lossy(bytes),
        // A key of that kind may have such keys itself. With `text`, each level would escape the next again, and so double it.
        Val::Arr(_) | Val::Obj(_) => value.to_string().into(),
        Val::Null | Val::Bool(_) | Val::Num(_) => text(value).into(),
    };
    // Writing a string to memory cannot fail.
    serde_json::to_writer(json, &text).ok();
}

/// A number with all its digits, but without the `+`, the leading zeros and the bare point that JSON forbids.
pub(super) fn decimal(text: &str) -> String {
    let digits = text.trim_start_matches(['+', '-']).trim_start_matches('0');
    let (mantissa, exponent) = digits.split_at(digits.find(['e', 'E']).unwrap_or(digits.len()));
    let zero = if mantissa.is_empty() || mantissa.starts_with('.') { "0" } else { "" };
    [if text.starts_with('-') { "-" } else { "" }, zero, mantissa.trim_end_matches('.'), exponent].concat()
}
