//! The state shared by all benchmark clients of one thread. `Cell` and `RefCell` suffice, because no other thread uses it.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Instant;

use serde::{Deserialize, Serialize};
use tokio::sync::Notify;

use crate::fault::{ClientFault, FaultCounts};
use crate::histogram::Histogram;
use crate::sequence::TopicSequence;

/// The phase of a benchmark run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum LoadPhase {
    /// Clients connect and subscribe.
    #[default]
    Connecting,
    /// Messages are published and not measured.
    WarmUp,
    /// Messages are published and measured, or connections are held.
    Measuring,
    /// No new messages are published. Messages in flight still arrive.
    Ending,
}

/// The counters and latency histograms that the clients of one thread share.
pub(crate) struct LoadState {
    began: Instant,
    /// The current phase.
    pub(crate) phase: Cell<LoadPhase>,
    /// The start and end of the measurement, in nanoseconds since the run began. The latency of a message sent in this span is recorded,
    /// even if it arrives later.
    span: Cell<(u64, u64)>,
    /// Number of connections opened.
    pub(crate) opened: Cell<u64>,
    /// Number of messages sent in all phases.
    pub(crate) sent: Cell<u64>,
    /// Number of messages acknowledged or refused in all phases.
    pub(crate) finished: Cell<u64>,
    /// Number of messages that arrived in all phases.
    pub(crate) arrived: Cell<u64>,
    /// Number of messages that arrived while measuring.
    pub(crate) delivered: Cell<u64>,
    /// Number of messages acknowledged while measuring.
    pub(crate) acknowledged: Cell<u64>,
    /// The latencies from sending a message (with `--rate`: from its scheduled time) to its arrival at a subscriber.
    pub(crate) delivery: RefCell<Histogram>,
    /// The latencies from sending a message (with `--rate`: from its scheduled time) to the end of the publisher's handshake.
    pub(crate) acknowledgement: RefCell<Histogram>,
    /// The latencies from opening a connection (with `--rate`: from its scheduled time) to CONNACK.
    pub(crate) connect: RefCell<Histogram>,
    /// Times from the loss of a connection to the next CONNACK.
    pub(crate) away: RefCell<Histogram>,
    /// The latencies of deliveries and connects since the last progress line.
    pub(crate) recent: RefCell<Histogram>,
    /// The failures of clients, counted by kind.
    pub(crate) faults: RefCell<FaultCounts>,
    /// The state of each topic.
    pub(crate) topics: Vec<TopicState>,
}

/// The state of one topic.
#[derive(Default)]
pub(crate) struct TopicState {
    /// Highest message number sent.
    pub(crate) sent: Cell<u64>,
    /// Number of messages acknowledged or refused.
    pub(crate) finished: Cell<u64>,
    /// Number of messages that the broker refused. They are not expected to arrive.
    pub(crate) refused: Cell<u64>,
    /// The highest message number that the topic's first subscriber has received.
    pub(crate) arrived: Cell<u64>,
    /// Wakes the topic's publisher: at QoS 0 when a message is delivered, with `--rate` when a message is due, and when the run ends.
    pub(crate) wake: Notify,
    /// The publisher did not start or lost its connection, so lost messages cannot be counted.
    pub(crate) broken: Cell<bool>,
}

impl TopicState {
    /// How many of the messages that the broker did not refuse are missing in `sequence`.
    pub(crate) fn lost(&self, sequence: &TopicSequence) -> u64 {
        sequence.lost(self.sent.get()).saturating_sub(self.refused.get())
    }
}

impl LoadState {
    /// Creates the state for a run with this number of topics.
    pub(crate) fn new(topics: u32) -> Rc<Self> {
        Rc::new(Self {
            began: Instant::now(),
            phase: Cell::new(LoadPhase::Connecting),
            span: Cell::new((u64::MAX, u64::MAX)),
            opened: Cell::new(0),
            sent: Cell::new(0),
            finished: Cell::new(0),
            arrived: Cell::new(0),
            delivered: Cell::new(0),
            acknowledged: Cell::new(0),
            delivery: RefCell::default(),
            acknowledgement: RefCell::default(),
            connect: RefCell::default(),
            away: RefCell::default(),
            recent: RefCell::default(),
            faults: RefCell::default(),
            topics: (0..topics).map(|_| TopicState::default()).collect(),
        })
    }

    /// Nanoseconds since the run began.
    pub(crate) fn now(&self) -> u64 {
        u64::try_from(self.began.elapsed().as_nanos()).unwrap_or(u64::MAX)
    }

    /// Starts measuring.
    pub(crate) fn begin_measuring(&self) {
        self.phase.set(LoadPhase::Measuring);
        self.span.set((self.now(), u64::MAX));
    }

    /// Stops measuring and publishing.
    pub(crate) fn begin_ending(&self) {
        self.phase.set(LoadPhase::Ending);
        let (from, _) = self.span.get();
        self.span.set((from, self.now()));
        self.topics.iter().for_each(|topic| topic.wake.notify_one());
    }

    /// Whether a message sent or scheduled at `time` (nanoseconds since the run began) falls within the measurement, so that its latency is
    /// recorded.
    pub(crate) fn counts(&self, time: u64) -> bool {
        let (from, to) = self.span.get();
        (from..to).contains(&time)
    }

    /// Whether publishing has stopped.
    pub(crate) fn is_ending(&self) -> bool {
        self.phase.get() == LoadPhase::Ending
    }

    /// Whether messages are measured now.
    pub(crate) fn is_measuring(&self) -> bool {
        self.phase.get() == LoadPhase::Measuring
    }

    /// Counts a fault.
    pub(crate) fn fault(&self, fault: &ClientFault) {
        self.faults.borrow_mut().add(fault);
    }
}

/// Adds to a counter.
pub(crate) fn add(cell: &Cell<u64>, count: u64) {
    cell.set(cell.get() + count);
}
