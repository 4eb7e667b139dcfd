//! The result of one benchmark thread or process, in a form that can be merged with the others.

use serde::{Deserialize, Serialize};

use crate::histogram::Histogram;
use crate::load_state::LoadState;
use crate::options::Options;
use crate::report::{Connections, Messages, Percentiles, Processor, Report};

/// A report, with the raw histograms from which its percentiles are recomputed after merging.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Outcome {
    report: Report,
    /// Histograms of the times for connecting, delivery, acknowledgement and being disconnected.
    times: [Histogram; 4],
}

impl Outcome {
    pub(crate) fn new(report: Report, state: &LoadState) -> Self {
        Self {
            report,
            times: [
                state.connect.take(),
                state.delivery.take(),
                state.acknowledgement.take(),
                state.away.take(),
            ],
        }
    }

    /// Merges in the result of another thread or process that ran at the same time.
    pub(crate) fn add(mut self, other: Self) -> Self {
        self.times.iter_mut().zip(&other.times).for_each(|(times, more)| times.add(more));
        let (report, other) = (&mut self.report, other.report);
        add_connections(&mut report.connections, &other.connections);
        if let (Some(messages), Some(more)) = (&mut report.messages, &other.messages) {
            add_messages(messages, more);
        }
        add_processor(&mut report.processor, &other.processor);
        for fault in other.faults {
            match report.faults.iter_mut().find(|known| known.what == fault.what) {
                Some(known) => known.count += fault.count,
                None => report.faults.push(fault),
            }
        }
        report.interrupted |= other.interrupted;
        self
    }

    /// Builds the final report of the whole run, with percentiles from the merged histograms.
    pub(crate) fn report(self, options: &Options) -> Report {
        let Report { mut connections, mut messages, mut processor, faults, interrupted, .. } = self.report;
        let [connect, delivery, acknowledgement, away] = self.times.each_ref().map(Percentiles::of);
        (connections.connect_milliseconds, connections.away_milliseconds) =
            (connect, options.reconnect.then_some(away));
        if let Some(messages) = &mut messages {
            (messages.delivery_milliseconds, messages.acknowledgement_milliseconds) =
                (delivery, acknowledgement);
        }
        processor.each(messages.as_ref().map_or(connections.opened, |messages| messages.delivered));
        Report { faults, interrupted, ..Report::new(options, connections, messages, processor) }
    }
}

fn add_connections(sum: &mut Connections, more: &Connections) {
    sum.opened += more.opened;
    sum.opening_seconds = sum.opening_seconds.max(more.opening_seconds);
    sum.opened_per_second = sum.opened as f64 / sum.opening_seconds.max(1e-9);
}

fn add_messages(sum: &mut Messages, more: &Messages) {
    sum.measured_seconds = sum.measured_seconds.max(more.measured_seconds);
    sum.delivered += more.delivered;
    sum.delivered_per_second += more.delivered_per_second;
    sum.acknowledged_per_second += more.acknowledged_per_second;
    sum.lost += more.lost;
    sum.doubled += more.doubled;
    sum.disordered += more.disordered;
    sum.streams_not_judged += more.streams_not_judged;
    sum.due = sum.due.zip(more.due).map(|(due, more)| due + more);
    sum.behind = sum.behind.zip(more.behind).map(|(behind, more)| behind + more);
}

fn add_processor(sum: &mut Processor, more: &Processor) {
    sum.broker_seconds = sum.broker_seconds.or(more.broker_seconds);
    sum.broker_memory_bytes = sum.broker_memory_bytes.or(more.broker_memory_bytes);
    sum.load_seconds += more.load_seconds;
    sum.load_share_of_core = sum.load_share_of_core.max(more.load_share_of_core);
}
