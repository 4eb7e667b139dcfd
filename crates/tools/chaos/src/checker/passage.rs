//! Checks the additional guarantees of streams, work queues and delayed messages.

use std::collections::HashMap;

use super::{Violation, subscriber_name};
use crate::history::{History, Job, micros};
use crate::passage::{DELAY, Passage};

/// How early a delayed message may arrive, in microseconds. The tolerance is needed because a broker counts whole milliseconds, and a new
/// leader continues the old leader's clock only approximately.
const ROUNDING: u64 = 5000;

/// Finds stream positions that are not consecutive. Only readers of all topics of their tenant are checked, because others skip positions.
pub(super) fn misplaced(history: &History) -> impl Iterator<Item = Violation> {
    let reads_all = |(index, subscriber): &(u16, &crate::history::SubscriberHistory)| {
        (0..).zip(&subscriber.subscribed).all(|(publisher, topics)| {
            !history.tenants.are_together(publisher, *index) || topics.iter().all(|is| *is)
        })
    };
    (0..).zip(&history.subscribers).filter(reads_all).flat_map(move |(index, subscriber)| {
        let mut newest = None;
        subscriber.positions.iter().filter_map(move |&(at, position)| {
            let before = newest.replace(newest.unwrap_or(0).max(position))?;
            let is_right = position == before + 1 || position <= before && history.at_least_once;
            (!is_right).then(|| Violation {
                at,
                place: subscriber_name(index.into()),
                said: format!("position {position} came after {before}"),
            })
        })
    })
}

/// Finds jobs that a worker received while the previous job with the same key still awaited its PUBREL.
pub(super) fn overlapping(history: &History) -> impl Iterator<Item = Violation> {
    let mut last = HashMap::new();
    history.jobs.iter().filter_map(move |job: &Job| {
        let before = last.insert((job.message.publisher, job.message.topic), job)?;
        let said = format!(
            "{} came while {} had {}",
            job.message,
            subscriber_name(before.worker.into()),
            before.message
        );
        before.released.is_none_or(|at| at > job.began).then(|| Violation {
            at: job.began,
            place: subscriber_name(job.worker.into()),
            said,
        })
    })
}

/// Finds delayed messages that were delivered before their delay had passed.
pub(super) fn early(history: &History) -> impl Iterator<Item = Violation> {
    let subscribers =
        history.subscribers.iter().enumerate().filter(|_| history.passage == Some(Passage::Delay));
    subscribers.flat_map(move |(index, subscriber)| {
        subscriber.arrivals.iter().filter_map(move |arrival| {
            let waited = arrival.at.saturating_sub(history.sent(arrival.message)?.at);
            let said = || format!("{} came after {} ms", arrival.message, waited / 1000);
            (waited + ROUNDING < micros(DELAY)).then(|| Violation {
                at: arrival.at,
                place: subscriber_name(index),
                said: said(),
            })
        })
    })
}
