//! The QoS 0 messages for one peer, from their publication to the peer's receipt. They are numbered from 1.
//!
//! ```text
//!   … settled ] [ on their way … taken ] [ waiting … queued ]
//! ```

use std::collections::VecDeque;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, timeout_at};

use super::{cost, proto};

/// The target size of a batch in bytes, including per-message overhead. A single message may be larger.
const BATCH_BYTES: usize = 256 << 10;

/// The longest wait for a peer that is slow, but heard. A connection's acknowledgements wait as long.
const LONGEST_WAIT: Duration = Duration::from_secs(4);

#[derive(Default)]
pub(super) struct PeerQueue {
    state: Mutex<State>,
    /// The messages up to this number have a receipt, or are counted as dropped.
    settled: watch::Sender<u64>,
    /// Notified when [`take`](Self::take) may have a batch.
    pub(super) filled: Notify,
}

#[derive(Default)]
struct State {
    waiting: VecDeque<proto::QoS0Message>,
    bytes: usize,
    queued: u64,
    /// A receipt is wanted for the messages up to this number, and was asked for up to that one.
    wanted: u64,
    asked: u64,
    /// When a receipt was first wanted after the last one.
    wanted_since: Option<Instant>,
    /// The peer's last receipt or pulse.
    heard_at: Option<Instant>,
    /// After a wait in vain, nobody waits again until the message with this number has its receipt.
    late: Option<u64>,
    /// The last call has broken, and no new one is answered yet. Nobody waits for such a peer.
    is_broken: bool,
}

impl PeerQueue {
    /// Returns the number of the last message, or `None` if they do not all fit into `limit` bytes.
    pub(super) fn push(&self, messages: Vec<proto::QoS0Message>, limit: usize) -> Option<u64> {
        let cost: usize = messages.iter().map(cost).sum();
        let mut state = self.state.lock();
        if state.bytes + cost > limit {
            return None;
        }
        state.bytes += cost;
        state.queued += messages.len() as u64;
        state.waiting.extend(messages);
        let number = state.queued;
        drop(state);
        self.filled.notify_one();
        Some(number)
    }

    /// The next batch. It has no message if it only asks for a receipt.
    pub(super) fn take(&self) -> Option<proto::QoS0Batch> {
        let mut state = self.state.lock();
        let mut count = 0;
        let mut bytes = 0;
        while bytes < BATCH_BYTES
            && let Some(message) = state.waiting.get(count)
        {
            bytes += cost(message);
            count += 1;
        }
        let messages = Vec::from_iter(state.waiting.drain(..count));
        state.bytes -= bytes;
        let (last, wants_receipt) = (state.queued - state.waiting.len() as u64, state.wanted > state.asked);
        if wants_receipt {
            state.asked = last;
        }
        (wants_receipt || !messages.is_empty()).then_some(proto::QoS0Batch { messages, last, wants_receipt })
    }

    /// Asks for a receipt, unless the messages up to `last` have one. Returns whether it is worth waiting for.
    pub(super) fn ask_for_receipt(&self, last: u64) -> bool {
        let mut state = self.state.lock();
        if last.min(state.queued) <= *self.settled.borrow() {
            return false;
        }
        state.wanted = state.queued;
        state.wanted_since.get_or_insert_with(Instant::now);
        self.filled.notify_one();
        state.late.is_none() && !state.is_broken
    }

    /// How long the peer has owed a receipt on a call that is not known to be broken.
    pub(super) fn silence(&self) -> Option<Duration> {
        let state = self.state.lock();
        if state.is_broken { None } else { state.wanted_since.map(|since| since.elapsed()) }
    }

    pub(super) fn note_answer(&self) {
        self.state.lock().is_broken = false;
    }

    /// Records a receipt. One for the number 0 is a pulse, which only shows that the peer is alive.
    pub(super) fn note_receipt(&self, last: u64) {
        let mut state = self.state.lock();
        state.heard_at = Some(Instant::now());
        if last == 0 {
            return;
        }
        state.late.take_if(|late| *late <= last);
        state.wanted_since = None;
        // Still under the lock: a request in between would want a receipt that has already come.
        self.settled.send_modify(|settled| *settled = last.max(*settled));
    }

    /// Waits until the messages up to `last` are settled, until the peer proves too slow, or until it has been silent for `patience`. All
    /// waits share that silence, so a dead peer costs it only once.
    pub(super) async fn wait_for(&self, last: u64, patience: Duration) {
        let (mut settled, begun) = (self.settled.subscribe(), Instant::now());
        let gives_up_at = || {
            let state = self.state.lock();
            (state.wanted_since.max(state.heard_at).unwrap_or(begun) + patience).min(begun + LONGEST_WAIT)
        };
        while Instant::now() < gives_up_at() {
            if timeout_at(gives_up_at(), settled.wait_for(|settled| *settled >= last)).await.is_ok() {
                return;
            }
        }
        let mut state = self.state.lock();
        if *settled.borrow() < last {
            state.late = Some(state.queued);
        }
    }

    /// Gives up all messages without a receipt, since their call has broken. Returns their number.
    pub(super) fn clear(&self) -> u64 {
        let mut state = self.state.lock();
        let dropped = state.queued.saturating_sub(self.settled.send_replace(state.queued));
        *state = State { queued: state.queued, is_broken: true, ..State::default() };
        dropped
    }
}
