//! The state that all clients of one part of a load share. They run in one thread, so cells are enough.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Instant;

use serde::{Deserialize, Serialize};
use tokio::sync::Notify;

use crate::fault::{ClientFault, FaultCounts};
use crate::histogram::Histogram;

/// The phase of a load.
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

/// The shared counters and times.
pub(crate) struct LoadState {
    began: Instant,
    /// The current phase.
    pub(crate) phase: Cell<LoadPhase>,
    /// Messages sent between these nanoseconds count for latency, whenever they arrive.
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
    /// Times from sending (open loop: from the due time) to arrival.
    pub(crate) delivery: RefCell<Histogram>,
    /// Times from sending (open loop: from the due time) to the end of the publisher's handshake.
    pub(crate) acknowledgement: RefCell<Histogram>,
    /// Times from opening a connection (open loop: from the due time) to CONNACK.
    pub(crate) connect: RefCell<Histogram>,
    /// Times from the loss of a connection to the next CONNACK.
    pub(crate) away: RefCell<Histogram>,
    /// Times of deliveries (or of opening connections) since the last line of progress.
    pub(crate) recent: RefCell<Histogram>,
    /// Faults of clients.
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
    /// Highest message number at the first subscriber.
    pub(crate) arrived: Cell<u64>,
    /// Wakes the publisher: at QoS 0 when a message arrives, in an open loop when a message is due, and at the end.
    pub(crate) wake: Notify,
    /// The publisher did not start or lost its connection, so lost messages cannot be counted.
    pub(crate) broken: Cell<bool>,
}

impl LoadState {
    /// The state of a load with this number of topics.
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

    /// Whether a message that was sent or due at this nanosecond counts for latency.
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
