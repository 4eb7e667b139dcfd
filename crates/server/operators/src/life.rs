//! The phases of a node's process, and the request to stop it.
//!
//! ```text
//!   Starting ── clients are accepted ──► Open ── SIGTERM, `quartet drain` ──► Draining ──► the process ends
//! ```
//! A stop of the node is requested here, and `server` waits for the request. SIGTERM and `quartet drain` request the same stop. A second
//! signal means "at once". A drain does not count as a signal, since an orchestrator sends SIGTERM after its hook has drained the node.
//!
//! Probes read the phase. A node that drains first waits for balancers, which notice the stop only when they ask again. New clients still
//! come until then, so listeners close and leadership moves after the wait.

use std::sync::Arc;

use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

/// A phase of the process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// The state is being read from the disk, or the listeners are not open yet.
    Starting,
    /// Clients are accepted.
    Open,
    /// The node is about to stop, and still serves clients for a while.
    Draining,
}

/// The phase of this process, and whether it was asked to stop.
#[derive(Debug)]
pub struct Life {
    phase: watch::Sender<Phase>,
    end: CancellationToken,
    /// Has a clone for each stop that is being checked.
    intents: Arc<()>,
}

impl Default for Life {
    fn default() -> Self {
        Self {
            phase: watch::Sender::new(Phase::Starting),
            end: CancellationToken::new(),
            intents: Arc::default(),
        }
    }
}

impl Life {
    /// The current phase.
    pub(crate) fn phase(&self) -> Phase {
        *self.phase.borrow()
    }

    /// Begins a phase.
    pub fn enter(&self, phase: Phase) {
        self.phase.send_replace(phase);
    }

    /// Requests a stop in order. Further requests change nothing.
    pub(crate) fn ask_to_end(&self) {
        self.end.cancel();
    }

    /// The node counts as leaving until the result is dropped. So two nodes that check their stops at once cannot count on each other.
    #[must_use]
    pub(crate) fn intend_to_end(&self) -> impl Send + use<> {
        Arc::clone(&self.intents)
    }

    /// Whether the process is about to end, or may be.
    pub(crate) fn is_leaving(&self) -> bool {
        Arc::strong_count(&self.intents) > 1 || self.is_ending()
    }

    /// Whether the node has been asked to stop.
    pub(crate) fn is_ending(&self) -> bool {
        self.end.is_cancelled() || self.phase() == Phase::Draining
    }

    /// Waits until a stop is requested.
    pub async fn asked_to_end(&self) {
        self.end.cancelled().await;
    }
}
