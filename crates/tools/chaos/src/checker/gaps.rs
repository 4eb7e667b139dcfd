//! Measures *gaps*: the longest periods of a run in which publishers received no acknowledgement.
//!
//! ```text
//!   all clients   no publisher got a PUBCOMP: the whole broker stood still
//!   one client    one publisher got no PUBCOMP: its node was gone, and it had to find another one
//! ```
//!
//! A publisher that is reconnecting does not cause a gap for all clients, because the others keep publishing meanwhile.

use serde::Serialize;

use crate::history::{History, Micros, PublishResult};

/// A period in which publishers received no acknowledgement.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Gap {
    /// When the gap began, in microseconds.
    pub began: Micros,
    /// The gap's length in microseconds.
    pub length: Micros,
}

/// The longest periods of a run without an acknowledgement.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Gaps {
    /// The longest period in which no publisher received an acknowledgement.
    pub longest: Gap,
    /// The longest period in which some single publisher received no acknowledgement.
    pub one_client: Gap,
}

/// Finds the longest periods without an acknowledgement in the whole run.
pub fn of(history: &History) -> Gaps {
    let Some((began, ended)) = load(history) else { return Gaps::default() };
    let one_client = (0..history.publishers.len())
        .map(|publisher| longest(times(history, Some(publisher)), began, ended))
        .max_by_key(|gap| gap.length);
    Gaps { longest: longest(times(history, None), began, ended), one_client: one_client.unwrap_or_default() }
}

/// The longest period between `from` and `to` in which no publisher received an acknowledgement.
pub fn longest_within(history: &History, from: Micros, to: Micros) -> Gap {
    let Some((began, ended)) = load(history) else { return Gap::default() };
    longest(times(history, None), from.max(began), to.min(ended))
}

fn load(history: &History) -> Option<(Micros, Micros)> {
    let (began, ended) = history.load?;
    Some((began, ended.or_else(|| times(history, None).last().copied())?))
}

/// The sorted times of the acknowledgements to all publishers, or just to the publisher `only`.
fn times(history: &History, only: Option<usize>) -> Vec<Micros> {
    let publishers = history.publishers.iter().enumerate();
    let chosen = publishers.filter(|(index, _)| only.is_none_or(|only| only == *index));
    let mut times: Vec<Micros> = chosen
        .flat_map(|(_, publisher)| &publisher.sent)
        .filter_map(|sent| match sent.result {
            PublishResult::Acknowledged(at) => Some(at),
            PublishResult::Open | PublishResult::Refused | PublishResult::Unknown => None,
        })
        .collect();
    times.sort_unstable();
    times
}

/// The longest gap between two times. A gap that began before `from` or ends after `to` counts only in part.
fn longest(times: Vec<Micros>, from: Micros, to: Micros) -> Gap {
    let mut last = from;
    let mut longest = Gap { began: from, length: 0 };
    let within = times.into_iter().filter(|at| *at > from && *at < to);
    for at in within.chain([to]) {
        let length = at.saturating_sub(last);
        if length > longest.length {
            longest = Gap { began: last, length };
        }
        last = at;
    }
    longest
}
