//! Converts a field's value to text for a PostgreSQL column. Values that PostgreSQL would silently round or truncate are rejected here. All
//! other checks are left to PostgreSQL.

use std::ops::RangeInclusive;
use std::time::{Duration, SystemTime};

use serde_json::value::RawValue;

use super::decimal::Decimal;
use super::zone::{has_named_offset, with_plain_offset};
use crate::FieldValue;
use crate::content::json::{AS_STRINGS, repaired};
use crate::error::ValueError;

/// The letter that is put before a timestamp with a time zone when it is sent to the database. `LOCAL` marks a timestamp without a zone.
const INSTANT: char = 'I';
const LOCAL: char = 'L';

/// The number of fractional digits of a second that PostgreSQL stores.
const MICROSECONDS: i64 = 6;

/// The base type of a column, with PostgreSQL domains resolved.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ColumnType {
    /// The type's name, as `format_type` writes it without a length.
    pub name: String,
    /// The column's `typmod`: length, scale or precision.
    pub modifier: i32,
}

impl ColumnType {
    /// Converts a value to the text that is sent for this column, or `None` for NULL. `may_be_cut` allows a loss of precision, and is set
    /// for the time of publishing.
    ///
    /// # Errors
    /// The value does not fit the column, or would be rounded or truncated.
    pub fn text(&self, value: FieldValue, may_be_cut: bool) -> Result<Option<String>, ValueError> {
        let text = match (value, self.name.strip_suffix("[]")) {
            (FieldValue::Json(json), _) if matches!(&*self.name, "json" | "jsonb") => json,
            (FieldValue::Text(text), _) if matches!(&*self.name, "json" | "jsonb") => {
                match repaired(&text, AS_STRINGS) {
                    Ok(json) if json != text.trim_end() && !json.is_empty() => json.into_owned(),
                    _ => text,
                }
            }
            (FieldValue::Json(json), Some(element)) if json.starts_with('[') => self.array(element, &json)?,
            (value, _) => match value.into_text() {
                Some(text) if may_be_cut => text,
                Some(text) => self.checked(&self.name, text)?,
                None => return Ok(None),
            },
        };
        if text.contains('\0') {
            return Err(ValueError::NulCharacter);
        }
        Ok(Some(match self.is_timestamp() {
            true => format!("{}{text}", if has_zone(&text) { INSTANT } else { LOCAL }),
            false => text,
        }))
    }

    /// Returns the SQL that converts a result of `Self::text` to the column's type. The length check is left to `INSERT`, because a cast
    /// would truncate the value.
    #[must_use]
    pub fn sql(&self, text: &str) -> String {
        let (is_instant, time) = (format!("left({text}, 1) = '{INSTANT}'"), format!("substr({text}, 2)"));
        match &*self.name {
            // A cast would read backslashes as escapes.
            "bytea" => format!("convert_to({text}, 'UTF8')"),
            "timestamp without time zone" => format!(
                "CASE WHEN {is_instant} THEN {time}::timestamptz::timestamp ELSE {time}::timestamp END"
            ),
            // Fail on a local time that a clock change skips or repeats. Of a repeated one, PostgreSQL would take the second.
            "timestamp with time zone" => format!(
                "(CASE WHEN {is_instant} THEN {time}
                  WHEN {time}::timestamptz::timestamp <> {time}::timestamp THEN 'no such time in this zone: ' || {time}
                  WHEN isfinite({time}::timestamp) AND ({time}::timestamptz - interval '1 hour')::timestamp = {time}::timestamp
                  THEN 'this time occurs twice in this zone: ' || {time}
                  ELSE {time} END)::timestamptz"
            ),
            name => format!("{text}::{name}"),
        }
    }

    /// Like [`sql`](Self::sql) for the time of publishing, where a plain cast would fail, or ignore the link's time zone.
    #[must_use]
    pub fn sql_of_time(&self, time: &str, has_zone: bool) -> Option<String> {
        let seconds = format!("extract(epoch FROM {time}::timestamptz)");
        match &*self.name {
            "integer" => Some(format!("floor({seconds})::integer")),
            name @ ("bigint" | "numeric" | "double precision") => {
                Some(format!("round({seconds} * 1000)::{name}"))
            }
            name @ ("date" | "time without time zone" | "time with time zone")
                if has_zone || name != "date" =>
            {
                Some(format!("{time}::timestamptz::{name}"))
            }
            _ => None,
        }
    }

    fn is_timestamp(&self) -> bool {
        self.name.starts_with("timestamp") && !self.name.ends_with("[]")
    }

    fn array(&self, element: &str, json: &str) -> Result<String, ValueError> {
        /// PostgreSQL's maximum number of array dimensions.
        const DIMENSIONS: usize = 6;
        if json.bytes().filter(|byte| !byte.is_ascii_whitespace()).take_while(|byte| *byte == b'[').count()
            > DIMENSIONS
        {
            return Err(ValueError::TooManyDimensions { max: DIMENSIONS });
        }
        let items: Vec<&RawValue> = serde_json::from_str(json)?;
        let is_json = matches!(element, "json" | "jsonb");
        let is_nested = !is_json && items.first().is_some_and(|first| first.get().starts_with('['));
        let item = |item: &&RawValue| match FieldValue::of_json(item.get()).into_text() {
            None => Ok("NULL".to_owned()),
            Some(_) if is_nested => self.array(element, item.get()),
            Some(text) => {
                let text = if is_json { item.get().to_owned() } else { self.checked(element, text)? };
                Ok(format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\"")))
            }
        };
        Ok(format!("{{{}}}", items.iter().map(item).collect::<Result<Vec<_>, ValueError>>()?.join(",")))
    }

    fn checked(&self, name: &str, text: String) -> Result<String, ValueError> {
        let text = if name == "date" || name.starts_with("timestamp") { with_iso_date(text) } else { text };
        let changed = |how: &'static str| {
            Err(ValueError::WouldChange { text: text.clone(), how, name: name.to_owned() })
        };
        let number = || Decimal::parse(&text);
        let precision = if self.modifier < 0 { MICROSECONDS } else { self.modifier.into() };
        match name {
            // Text in a numeric column is the commonest bad value. If the database had to reject it, the batch would be written row by row.
            "smallint" | "integer" | "bigint" | "numeric" | "real" | "double precision"
                if is_no_number(&text) =>
            {
                Err(ValueError::NotANumber { name: name.to_owned(), text: crate::one_line(&text) })
            }
            "smallint" | "integer" | "bigint" => match number() {
                Some(number) if number.places() > 0 => changed("rounded"),
                number => {
                    Ok(number.and_then(|number| number.shifted(0)).map_or(text, |whole| whole.to_string()))
                }
            },
            "numeric" | "money" => {
                let scale = if name == "money" {
                    2
                } else if self.modifier < 4 {
                    i64::MAX
                } else {
                    i64::from((((self.modifier - 4) & 0x7ff) ^ 1024) - 1024)
                };
                if number().is_some_and(|number| number.places() > scale) {
                    changed("rounded")
                } else {
                    Ok(text)
                }
            }
            "real"
                if number()
                    .zip(text.trim().parse::<f32>().ok())
                    .is_some_and(|(number, stored)| !number.survives(stored) && !is_noise(&text, stored)) =>
            {
                changed("rounded")
            }
            // A double always preserves fifteen digits, so only longer numbers need the check.
            "double precision"
                if text.len() > 15
                    && number()
                        .zip(text.trim().parse::<f64>().ok())
                        .is_some_and(|(number, stored)| !number.survives(stored)) =>
            {
                changed("rounded")
            }
            "name" if text.len() > 63 => changed("cut"),
            "\"char\"" if text.len() > 1 => changed("cut"),
            "date"
                if !is_compact_date(&text)
                    && (number().is_some() || clock(&text).contains(|digit| matches!(digit, '1'..='9'))) =>
            {
                changed("cut to a day")
            }
            _ if name.starts_with("timestamp") && is_compact_time(&text) => {
                Err(ValueError::AmbiguousTime { text })
            }
            _ if name.starts_with("time") && has_named_offset(&text) => {
                Err(ValueError::AmbiguousZone { text })
            }
            _ if name.starts_with("time") => {
                let since_1970 =
                    number().filter(|_| name.starts_with("timestamp") && !is_compact_date(&text));
                let time = since_1970
                    .map(|number| instant(&number).ok_or_else(|| ValueError::NotATime { text: text.clone() }))
                    .transpose()?;
                let fraction = clock(time.as_ref().unwrap_or(&text))
                    .split_once('.')
                    .map_or("", |(_, fraction)| fraction.trim_end_matches('0'));
                if precision < MICROSECONDS && fraction.len() as i64 > precision {
                    changed("rounded")
                } else {
                    Ok(time.unwrap_or_else(|| with_plain_offset(text)))
                }
            }
            _ => Ok(text),
        }
    }
}

/// Formats a Unix timestamp as RFC 3339. The unit, from seconds to nanoseconds, is inferred from the number of digits, which works until
/// the year 2286.
fn instant(number: &Decimal) -> Option<String> {
    let whole = u128::try_from(number.shifted(0)?).ok()?;
    let shift = match whole.checked_ilog10().map_or(1, |log| log + 1) {
        ..=10 => MICROSECONDS,
        12 | 13 => 3,
        15 | 16 => 0,
        18 | 19 => -3,
        _ => return None,
    };
    let since = Duration::from_micros(number.shifted(shift)?.try_into().ok()?);
    Some(humantime::format_rfc3339_micros(SystemTime::UNIX_EPOCH + since).to_string())
}

/// Whether the text is certainly not a number: it has no digit, and is neither NaN nor an infinity.
fn is_no_number(text: &str) -> bool {
    let word = text.trim().trim_start_matches(['+', '-']);
    !text.contains(|symbol: char| symbol.is_ascii_digit())
        && !["nan", "inf", "infinity"].iter().any(|special| word.eq_ignore_ascii_case(special))
}

/// Rewrites `01.02.2027` as `2027-02-01`. With dots the day comes first, but by default PostgreSQL reads the month there.
fn with_iso_date(text: String) -> String {
    let (date, rest) = text
        .split_at(text.find(|symbol: char| !symbol.is_ascii_digit() && symbol != '.').unwrap_or(text.len()));
    match Vec::from_iter(date.split('.'))[..] {
        [day, month, year]
            if year.len() == 4
                && (1..=2).contains(&day.len())
                && month.parse().is_ok_and(|month: u8| month <= 12) =>
        {
            format!("{year}-{month:0>2}-{day:0>2}{rest}")
        }
        _ => text,
    }
}

fn is_compact_date(text: &str) -> bool {
    text.len() == 8 && text.bytes().all(|digit| digit.is_ascii_digit()) && ("1970".."2100").contains(&text)
}

/// Whether twelve digits read as `YYYYMMDDhhmm` or `YYMMDDhhmmss`. As milliseconds they would be a time before 2001.
fn is_compact_time(text: &str) -> bool {
    let fits = |limits: [RangeInclusive<u8>; 6]| {
        (0..).step_by(2).zip(limits).all(|(at, limit)| {
            text.get(at..at + 2).and_then(|pair| pair.parse().ok()).is_some_and(|pair| limit.contains(&pair))
        })
    };
    text.len() == 12
        && (fits([19..=20, 0..=99, 1..=12, 1..=31, 0..=24, 0..=59])
            || fits([20..=69, 1..=12, 1..=31, 0..=24, 0..=59, 0..=60]))
}

/// Whether a fraction differs from what a `real` shows only by the error of calculating with doubles, as 70.52000000000001 does.
fn is_noise(text: &str, stored: f32) -> bool {
    let both = text.trim().parse::<f64>().ok().zip(stored.to_string().parse::<f64>().ok());
    both.is_some_and(|(exact, shown)| (exact - shown).abs() <= shown.abs().min(1e3) * 1e-11)
}

/// The time of day in a text, without its zone: `08:15:00.120`.
fn clock(text: &str) -> &str {
    let is_clock = |letter: char| letter.is_ascii_digit() || ":.".contains(letter);
    let Some(colon) = text.find(':') else { return "" };
    let start = text[..colon].trim_end_matches(|letter: char| letter.is_ascii_digit()).len();
    &text[start..text.len() - text[colon..].trim_start_matches(is_clock).len()]
}

fn has_zone(text: &str) -> bool {
    let behind =
        text.find(':').or_else(|| text.find('T')).map_or("", |start| &text[start + 1..]).to_ascii_lowercase();
    behind
        .replace("am", "")
        .replace("pm", "")
        .contains(|letter: char| letter.is_alphabetic() || "+-".contains(letter))
}
