//! Shows two results side by side, with the ratio of the second to the first.

use std::fmt::{self, Display};
use std::path::Path;

use anstyle::Style;
use serde_json::Value;

use crate::Error;
use crate::formatting::{BAD, FAINT, GOOD, STRONG, number};
use crate::report::{FORMAT, Messages, Percentiles, Report};

/// Ratios this close to 1 are not coloured: two runs with the same settings differ by as much.
const NOISE: f64 = 0.05;

/// The most bytes of a result, with much to spare.
const LARGEST: u64 = 128 << 20;

/// Reads a report that `quartet bench --json` has written.
///
/// # Errors
///
/// The file cannot be read or is not a result.
pub fn read(path: &Path) -> Result<Report, Error> {
    let text = quartet_text_file::read(path, LARGEST)
        .map_err(|source| Error::Read { path: path.to_owned(), source })?;
    let not_one = |source| Error::NotAResult { path: path.to_owned(), source };
    let value: Value = serde_json::from_str(&text).map_err(not_one)?;
    if let Some(found) = value.get("format").and_then(Value::as_u64)
        && found != FORMAT
    {
        return Err(Error::Format { path: path.to_owned(), found, known: FORMAT });
    }
    serde_json::from_value(value).map_err(not_one)
}

/// Two benchmark reports to show side by side, each with its display name.
#[derive(Clone, Debug)]
pub struct Comparison {
    a: (String, Report),
    b: (String, Report),
}

/// Whether a higher value is better.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Better {
    More,
    Less,
}

/// A row of the comparison table: its label, whether more or less is better, and the function that reads its value from a report.
type Line = (&'static str, Better, fn(&Report) -> Option<f64>);

fn of_messages(report: &Report, field: fn(&Messages) -> f64) -> Option<f64> {
    report.messages.as_ref().map(field)
}

fn of_times(times: Option<&Percentiles>, field: fn(&Percentiles) -> f64) -> Option<f64> {
    times.filter(|times| times.count > 0).map(field)
}

fn delivery(report: &Report) -> Option<&Percentiles> {
    report.messages.as_ref().map(|messages| &messages.delivery_milliseconds)
}

fn acknowledgement(report: &Report) -> Option<&Percentiles> {
    report.messages.as_ref().map(|messages| &messages.acknowledgement_milliseconds)
}

fn connect(report: &Report) -> Option<&Percentiles> {
    report.messages.is_none().then_some(&report.connections.connect_milliseconds)
}

const LINES: &[Line] = &[
    ("delivered, messages/s", Better::More, |r| of_messages(r, |m| m.delivered_per_second)),
    ("acknowledged, messages/s", Better::More, |r| of_messages(r, |m| m.acknowledged_per_second)),
    ("delivery p50, ms", Better::Less, |r| of_times(delivery(r), |t| t.p50)),
    ("delivery p90, ms", Better::Less, |r| of_times(delivery(r), |t| t.p90)),
    ("delivery p99, ms", Better::Less, |r| of_times(delivery(r), |t| t.p99)),
    ("delivery p99.9, ms", Better::Less, |r| of_times(delivery(r), |t| t.p999)),
    ("delivery max, ms", Better::Less, |r| of_times(delivery(r), |t| t.max)),
    ("acknowledged p50, ms", Better::Less, |r| of_times(acknowledgement(r), |t| t.p50)),
    ("acknowledged p99, ms", Better::Less, |r| of_times(acknowledgement(r), |t| t.p99)),
    ("acknowledged max, ms", Better::Less, |r| of_times(acknowledgement(r), |t| t.max)),
    ("opened, connections/s", Better::More, |r| {
        r.messages.is_none().then_some(r.connections.opened_per_second)
    }),
    ("connect p50, ms", Better::Less, |r| of_times(connect(r), |t| t.p50)),
    ("connect p99, ms", Better::Less, |r| of_times(connect(r), |t| t.p99)),
    ("connect max, ms", Better::Less, |r| of_times(connect(r), |t| t.max)),
    ("broker CPU, µs each", Better::Less, |r| r.processor.broker_microseconds_each),
    ("broker memory, MiB", Better::Less, |r| r.processor.broker_memory_bytes.map(|b| b as f64 / 1048576.0)),
    ("load CPU, share of a core", Better::Less, |r| Some(r.processor.load_share_of_core)),
    ("lost", Better::Less, |r| of_messages(r, |m| m.lost as f64)),
    ("doubled", Better::Less, |r| of_messages(r, |m| m.doubled as f64)),
    ("out of order", Better::Less, |r| of_messages(r, |m| m.disordered as f64)),
    ("faults", Better::Less, |r| Some(r.faults.iter().map(|fault| fault.count as f64).sum())),
];

/// The labels of the rows that count errors. They are shown as whole numbers, and omitted if both reports have 0.
const COUNTS: [&str; 4] = ["lost", "doubled", "out of order", "faults"];

impl Comparison {
    /// Compares two results, each with its name.
    pub fn new(a: (String, Report), b: (String, Report)) -> Self {
        Self { a, b }
    }

    /// Returns the settings in which the two reports differ, as (name, first value, second value). The broker addresses are ignored.
    pub fn differences(&self) -> Vec<(String, String, String)> {
        let settings = |report: &Report| serde_json::to_value(&report.settings).unwrap_or_default();
        let (a, b) = (settings(&self.a.1), settings(&self.b.1));
        let mut found = Vec::new();
        for (name, first) in a.as_object().into_iter().flatten() {
            let second = &b[name];
            if first != second && name != "targets" {
                let said = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
                found.push((name.clone(), said(first), said(second)));
            }
        }
        found
    }
}

fn shown(name: &str, value: Option<f64>) -> String {
    match value {
        None => "-".to_owned(),
        Some(value) if COUNTS.contains(&name) => quartet_units::grouped(value as u64),
        Some(value) => number(value),
    }
}

/// Formats the ratio `b / a`, with a colour that shows whether `b` is better or worse. It is empty if a value is missing or `a` is 0.
fn ratio(a: Option<f64>, b: Option<f64>, better: Better) -> (String, Style) {
    let (Some(a), Some(b)) = (a, b) else { return (String::new(), Style::new()) };
    if a == 0.0 {
        return (String::new(), Style::new());
    }
    let ratio = b / a;
    let style = if (ratio - 1.0).abs() <= NOISE {
        Style::new()
    } else if (ratio > 1.0) == (better == Better::More) {
        GOOD
    } else {
        BAD
    };
    (format!("{ratio:.2}"), style)
}

impl Display for Comparison {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ((a_name, a), (b_name, b)) = (&self.a, &self.b);
        let width = |name: &str| name.chars().count().max(12);
        let (left, right) = (width(a_name), width(b_name));
        writeln!(f, "{FAINT}{:<26}  {a_name:>left$}  {b_name:>right$}  {:>7}{FAINT:#}", "", "ratio")?;
        for (name, better, field) in LINES {
            let (first, second) = (field(a), field(b));
            let nothing = |value: Option<f64>| value.is_none_or(|value| value == 0.0);
            if nothing(first)
                && nothing(second)
                && (COUNTS.contains(name) || first.is_none() && second.is_none())
            {
                continue;
            }
            let (ratio, style) = ratio(first, second, *better);
            let (first, second) = (shown(name, first), shown(name, second));
            writeln!(f, "{name:<26}  {first:>left$}  {second:>right$}  {style}{ratio:>7}{style:#}")?;
        }
        let differences = self.differences();
        if differences.is_empty() {
            return writeln!(f, "{FAINT}same settings: {}{FAINT:#}", a.settings);
        }
        writeln!(f, "{STRONG}the settings differ{STRONG:#}: the ratios compare two things at once")?;
        for (name, first, second) in differences {
            writeln!(f, "{name:<26}  {first:>left$}  {second:>right$}")?;
        }
        Ok(())
    }
}
