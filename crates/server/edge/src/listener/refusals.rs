//! Notices a listener that closes connections before their CONNECT, and lets none through in between. One stranger among working clients
//! does not show here.

use std::net::IpAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// So many refusals in a row are reported.
const MANY: u64 = 5;

/// A run of refusals ends after this pause, and is logged at most this often.
const PAUSE: Duration = Duration::from_secs(60);

/// The step at which a listener has closed a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RefusedAt {
    /// The peer is not one of the trusted proxies.
    Address,
    /// A trusted proxy has sent no valid header.
    ProxyHeader,
    /// The TLS handshake has failed.
    Tls,
    /// The HTTP request is no upgrade that the listener takes.
    WebSocket,
}

impl RefusedAt {
    /// The cause, and the remedy.
    #[must_use]
    pub fn words(self) -> [&'static str; 2] {
        match self {
            Self::Address => [
                "the peer is not in its trusted_proxies",
                "if that is your balancer, add its address; clients connect to the balancer",
            ],
            Self::ProxyHeader => {
                ["the proxy sends no valid PROXY header", "let the balancer use the PROXY protocol"]
            }
            Self::Tls => ["the TLS handshake fails", "the node's log says why"],
            Self::WebSocket => [
                "the request for a WebSocket is refused",
                "compare the client's URL and origin with the listener's",
            ],
        }
    }
}

/// Refusals with no admitted connection between them.
#[derive(Clone, Copy, Debug)]
pub struct RefusalRun {
    /// How many.
    pub count: u64,
    /// The step of the last one.
    pub step: RefusedAt,
    /// The peer of the last one.
    pub peer: IpAddr,
    at: Instant,
}

/// The recent refusals of one listener, and the number of its open connections.
#[derive(Debug, Default)]
pub struct Refusals {
    run: Mutex<Option<RefusalRun>>,
    logged_at: Mutex<Option<Instant>>,
    open: AtomicU64,
}

/// An open connection that has passed all steps.
pub struct Admitted<'a>(&'a Refusals);

impl Refusals {
    /// Counts a refusal. Returns the run if it is due for the log.
    pub fn note_refusal(&self, step: RefusedAt, peer: IpAddr) -> Option<RefusalRun> {
        let mut last = self.run.lock();
        let before = last.filter(|run| run.at.elapsed() < PAUSE).map_or(0, |run| run.count);
        let run = *last.insert(RefusalRun { count: before + 1, step, peer, at: Instant::now() });
        let mut logged_at = self.logged_at.lock();
        if run.count < MANY || logged_at.is_some_and(|at| at.elapsed() < PAUSE) {
            return None;
        }
        *logged_at = Some(run.at);
        Some(run)
    }

    /// Ends the run of refusals, and counts a connection as open until the result is dropped.
    pub fn admit(&self) -> Admitted<'_> {
        *self.run.lock() = None;
        self.open.fetch_add(1, Ordering::Relaxed);
        Admitted(self)
    }

    /// The present run, if it is long enough to report.
    pub fn run(&self) -> Option<RefusalRun> {
        self.run.lock().filter(|run| run.count >= MANY && run.at.elapsed() < PAUSE)
    }

    /// The number of open connections.
    pub fn connections(&self) -> u64 {
        self.open.load(Ordering::Relaxed)
    }
}

impl Drop for Admitted<'_> {
    fn drop(&mut self) {
        self.0.open.fetch_sub(1, Ordering::Relaxed);
    }
}
