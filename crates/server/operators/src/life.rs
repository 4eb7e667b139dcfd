//! The phases of a node's process, and the request to stop it.
//!
//! ```text
//!   Starting ── clients are accepted ──► Open ── SIGTERM, `quartet drain` ──► Draining ──► the process ends
//! ```
//! A shutdown is requested through `Life`, and the node's `run` function waits for the request. SIGTERM and `quartet drain` request the
//! same graceful shutdown. A second signal stops the node at once. A drain does not count as a signal, since an orchestrator sends SIGTERM
//! after its hook has drained the node.
//!
//! Probes report the phase. A draining node first waits for load balancers, which notice the shutdown only at their next probe. New clients
//! still arrive until then, so the listeners are closed and leadership is transferred after that wait.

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
    /// Whether clients must wait, because `quartet dev` still prepares the cluster.
    is_held: watch::Sender<bool>,
    /// The clones of this `Arc` count the drain requests whose safety is still being checked.
    intents: Arc<()>,
}

impl Default for Life {
    fn default() -> Self {
        Self {
            phase: watch::Sender::new(Phase::Starting),
            end: CancellationToken::new(),
            is_held: watch::Sender::new(false),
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

    /// Keeps the listeners from opening until [`Self::release_clients`]. Operators are served meanwhile.
    pub fn hold_clients(&self) {
        self.is_held.send_replace(true);
    }

    /// Lets the listeners open.
    pub fn release_clients(&self) {
        self.is_held.send_replace(false);
    }

    pub(crate) fn holds_clients(&self) -> bool {
        *self.is_held.borrow()
    }

    /// Waits until the listeners may open.
    pub async fn wait_for_release(&self) {
        // Never an error: the sender is in `self`.
        self.is_held.subscribe().wait_for(|is_held| !is_held).await.ok();
    }

    /// Requests a graceful shutdown. Further requests change nothing.
    pub(crate) fn ask_to_end(&self) {
        self.end.cancel();
    }

    /// Marks the node as leaving until the returned guard is dropped. So two nodes that check at the same time whether they may stop cannot
    /// rely on each other for the majority.
    #[must_use]
    pub(crate) fn intend_to_end(&self) -> impl Send + use<> {
        Arc::clone(&self.intents)
    }

    /// Whether the node is shutting down, or is checking a request to do so.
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
