//! Parses dates in the local formats that spreadsheets write, and rejects ambiguous ones.

use jiff::civil::DateTime;

const DAY_FIRST: [&str; 2] = ["%d/%m/%Y", "%d-%m-%Y"];
const MONTH_FIRST: [&str; 2] = ["%m/%d/%Y", "%m-%d-%Y"];
const PLAIN: [&str; 10] = [
    "%Y-%m-%d",
    "%d.%m.%Y",
    "%Y/%m/%d",
    "%Y.%m.%d",
    "%Y%m%d",
    "%d %b %Y",
    "%d %B %Y",
    "%d-%b-%Y",
    "%b %d, %Y",
    "%B %d, %Y",
];
const TIMES: [&str; 5] = ["", " %H:%M", " %H:%M:%S", " %I:%M %p", " %I:%M:%S %p"];

/// Whether a column's dates put the day or the month first, as inferred from dates with a day above 12.
#[derive(Clone, Copy, Default)]
pub(super) struct DateOrder {
    has_day_first: bool,
    has_month_first: bool,
}

fn parse(text: &str, dates: &[&str]) -> Option<DateTime> {
    let times = if text.contains(':') { &TIMES[1..] } else { &TIMES[..1] };
    let formats = dates.iter().flat_map(|date| times.iter().map(move |time| format!("{date}{time}")));
    // Accept only years from 1970 on, because a two-digit "year" could really be a day.
    formats
        .filter_map(|format| DateTime::strptime(format, text).ok())
        .find(|date| (1970..).contains(&date.year()))
}

impl DateOrder {
    pub(super) fn see(&mut self, text: &str) {
        let [day, month] = [DAY_FIRST, MONTH_FIRST].map(|dates| parse(text, &dates).is_some());
        self.has_day_first |= day && !month;
        self.has_month_first |= month && !day;
    }

    /// Converts a recognized date to ISO 8601, and returns other text unchanged. Fails for an ambiguous date or a short bare number.
    pub(super) fn read(self, text: &str) -> Result<String, String> {
        if text.len() < 8 && text.parse::<f64>().is_ok() {
            return Err(format!(
                "{text:?} is a number, and no end; write a date as 2027-03-31, or a span as 30d"
            ));
        }
        let date = match [DAY_FIRST, MONTH_FIRST].map(|dates| parse(text, &dates)) {
            [Some(day), Some(month)] if day != month && self.has_day_first == self.has_month_first => {
                return Err(format!(
                    "{text:?} may be {} or {}; write one of these",
                    day.date(),
                    month.date()
                ));
            }
            [_, Some(month)] if self.has_month_first => Some(month),
            [day, month] => day.or(month).or_else(|| parse(text, &PLAIN)),
        };
        Ok(date.map_or_else(
            || text.to_owned(),
            |date| date.to_string().trim_end_matches("T00:00:00").to_owned(),
        ))
    }
}
