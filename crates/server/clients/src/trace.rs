//! Shows an operator what one client sends and receives (`quartet trace CLIENT`).
//!
//! ```text
//!   connection task ── any trace active? ──► Traces ──► a bounded queue ──► gRPC stream ──► `quartet trace`
//!                      (one relaxed load)
//! ```
//! While no trace is active, tracing costs one atomic load per packet. Payloads are never shown.

pub mod packet_text;

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{SystemTime, UNIX_EPOCH};

use parking_lot::Mutex;
use tokio::sync::mpsc::{self, error::TrySendError};

/// Maximum number of lines buffered for one trace. Further lines are dropped and counted.
const WAITING: usize = 1024;

/// Maximum number of concurrent traces on one node, because each formats every packet of its client.
const MOST: usize = 16;

/// One line of a trace.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TraceEvent {
    /// The time of the event, in milliseconds since 1970 by this node's clock.
    pub at: u64,
    /// The description of the packet or event.
    pub text: String,
    /// Number of lines dropped just before this one because the trace's buffer was full.
    pub left_out: u64,
}

impl TraceEvent {
    /// A line with the present time.
    #[must_use]
    pub fn now(text: String) -> Self {
        let at = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        Self { at: u64::try_from(at.as_millis()).unwrap_or(u64::MAX), text, left_out: 0 }
    }
}

/// The active packet traces on this node.
#[derive(Debug, Default)]
pub struct Traces {
    active: AtomicUsize,
    by_number: Mutex<HashMap<u64, Traced>>,
}

#[derive(Debug)]
struct Traced {
    client_id: String,
    lines: mpsc::Sender<TraceEvent>,
    left_out: u64,
}

/// The receiving end of one client's packet trace. Dropping it stops the trace.
#[derive(Debug)]
pub struct Trace {
    traces: Arc<Traces>,
    number: u64,
    lines: mpsc::Receiver<TraceEvent>,
}

impl Traces {
    /// Starts tracing a client, which need not be connected. Returns `None` if the limit of `MOST` concurrent traces is reached.
    pub fn begin(self: &Arc<Self>, client_id: String) -> Option<Trace> {
        let (sender, lines) = mpsc::channel(WAITING);
        let mut by_number = self.by_number.lock();
        if by_number.len() >= MOST {
            return None;
        }
        let number = by_number.keys().max().map_or(0, |last| last + 1);
        by_number.insert(number, Traced { client_id, lines: sender, left_out: 0 });
        self.active.store(by_number.len(), Ordering::Relaxed);
        Some(Trace { traces: Arc::clone(self), number, lines })
    }

    /// Reports an event of a client, if it is traced.
    pub(crate) fn tell(&self, client_id: Option<&(impl AsRef<str> + ?Sized)>, text: impl FnOnce() -> String) {
        if self.active.load(Ordering::Relaxed) > 0
            && let Some(client_id) = client_id
        {
            self.tell_traced(client_id.as_ref(), text);
        }
    }

    #[cold]
    fn tell_traced(&self, client_id: &str, text: impl FnOnce() -> String) {
        let mut by_number = self.by_number.lock();
        let mut traced = by_number.values_mut().filter(|traced| traced.client_id == client_id).peekable();
        if traced.peek().is_none() {
            return;
        }
        let event = TraceEvent::now(text());
        for traced in traced {
            let line = TraceEvent { left_out: traced.left_out, ..event.clone() };
            traced.left_out = match traced.lines.try_send(line) {
                Ok(()) => 0,
                Err(TrySendError::Full(_) | TrySendError::Closed(_)) => traced.left_out + 1,
            };
        }
    }
}

impl Trace {
    /// Waits for the next line.
    pub async fn next(&mut self) -> Option<TraceEvent> {
        self.lines.recv().await
    }
}

impl Drop for Trace {
    fn drop(&mut self) {
        let mut by_number = self.traces.by_number.lock();
        by_number.remove(&self.number);
        self.traces.active.store(by_number.len(), Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn trace_gets_only_its_clients_lines_and_counts_dropped_ones() {
        let traces = Arc::new(Traces::default());
        traces.tell(Some("alice"), || panic!("nobody is traced"));
        let mut trace = traces.begin("alice".to_owned()).expect("the first");
        traces.tell(Some("bob"), || panic!("bob is not traced"));
        for number in 0..WAITING + 3 {
            traces.tell(Some("alice"), || number.to_string());
        }
        for number in 0..WAITING {
            assert_eq!(trace.next().await.map(|line| line.text), Some(number.to_string()));
        }
        traces.tell(Some("alice"), || "after".to_owned());
        assert_eq!(trace.next().await.map(|line| (line.text, line.left_out)), Some(("after".to_owned(), 3)));
        drop(trace);
        traces.tell(Some("alice"), || panic!("nobody is traced any more"));
    }
}
