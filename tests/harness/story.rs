//! Runs async tests with a runtime and an overall timeout, and prints the end of each node's log if a test fails.

use std::cell::RefCell;
use std::fmt::Display;
use std::future::Future;
use std::io::Write as _;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use tokio::time::Instant;

/// The timeout for a whole test. It is generous enough for a small, busy machine, and is only meant to stop a test that hangs.
pub const LIMIT: Duration = Duration::from_secs(400);

/// The timeout for one step of a test, such as a node start, an election or a snapshot, on a small, busy machine.
pub const SOON: Duration = Duration::from_secs(90);

thread_local! {
    /// Ends of the logs of the clusters that this test's thread has dropped.
    static LOG_TAILS: RefCell<Vec<String>> = const { RefCell::new(Vec::new()) };
    /// The faults that their nodes have found in themselves.
    static FAULTS: RefCell<Vec<String>> = const { RefCell::new(Vec::new()) };
}

/// Runs one test; if it fails or exceeds `limit`, prints the ends of its nodes' logs.
///
/// # Errors
///
/// Fails if the test fails, exceeds `limit`, or if a node has logged an internal inconsistency.
pub fn story(limit: Duration, told: impl Future<Output = Result<()>>) -> Result<()> {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()
        .context("while starting the test's runtime")?;
    let outcome = runtime.block_on(async {
        match tokio::time::timeout(limit, told).await {
            Ok(outcome) => outcome,
            Err(_) => bail!("the whole test took longer than {limit:?}"),
        }
    });
    let faults = FAULTS.take();
    let outcome = outcome.and_then(|()| match faults.is_empty() {
        true => Ok(()),
        false => bail!("nodes have found errors of their own:\n{}", faults.join("\n")),
    });
    if outcome.is_err() {
        print_log_tails();
    }
    LOG_TAILS.with_borrow_mut(Vec::clear);
    outcome
}

/// Shows the ends of the logs of the clusters that this thread has dropped.
pub fn print_log_tails() {
    LOG_TAILS.with_borrow(|words| words.iter().for_each(tell));
}

/// Saves log output, which is printed if the test fails. Must be called from the test's own thread.
pub fn keep_log_tail(words: String) {
    if std::thread::panicking() {
        tell(words);
    } else {
        LOG_TAILS.with_borrow_mut(|kept| kept.push(words));
    }
}

/// Records an internal inconsistency that a node has logged, which makes the test fail. Must be called from the test's own thread.
pub(crate) fn keep_fault(words: String) {
    FAULTS.with_borrow_mut(|kept| kept.push(words));
}

/// Prints a line that is shown even if the test passes. It writes directly to stderr, because the test runner captures `println!`.
pub fn tell(words: impl Display) {
    // Ignore a write error: there is nowhere else to report it.
    drop(writeln!(std::io::stderr(), "{words}"));
}

/// The longest pause between two calls in [`eventually`].
const LONGEST_PAUSE: Duration = Duration::from_millis(250);

/// Calls a function until it returns `Some`, with growing pauses, or fails after `limit`.
///
/// # Errors
///
/// Fails when `limit` has passed. The error includes the last error that `question` returned.
pub async fn eventually<T, F>(what: &str, limit: Duration, mut question: impl FnMut() -> F) -> Result<T>
where
    F: Future<Output = Result<Option<T>>>,
{
    let until = Instant::now() + limit;
    let mut pause = Duration::from_millis(10);
    loop {
        let last = match question().await {
            Ok(Some(answer)) => return Ok(answer),
            Ok(None) => None,
            Err(error) => Some(error),
        };
        if Instant::now() >= until {
            let what = format!("waited {limit:?} in vain until {what}");
            return Err(
                last.map_or_else(|| anyhow::anyhow!(what.clone()), |error| error.context(what.clone()))
            );
        }
        tokio::time::sleep(pause).await;
        pause = (pause * 3 / 2).min(LONGEST_PAUSE);
    }
}

/// Waits until a condition holds, for [`SOON`] at most. An error counts as "not yet".
///
/// # Errors
///
/// Fails when `SOON` has passed. The error includes the last error that `condition` returned.
pub async fn until<F>(what: &str, mut condition: impl FnMut() -> F) -> Result<()>
where
    F: Future<Output = Result<bool>>,
{
    eventually(what, SOON, || {
        let holds = condition();
        async { Ok(holds.await?.then_some(())) }
    })
    .await
}

/// Chooses a test parameter, such as a message count: `long` if `QUARTET_LONG=1` is set, and otherwise `usual`.
pub fn size(usual: u64, long: u64) -> u64 {
    if std::env::var_os("QUARTET_LONG").is_some() { long } else { usual }
}
