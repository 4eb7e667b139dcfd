//! How a test runs: a runtime, a time limit for the whole test, and the ends of the nodes' logs if it fails.

use std::cell::RefCell;
use std::fmt::Display;
use std::future::Future;
use std::io::Write as _;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use tokio::time::Instant;

/// The longest time for a whole test, beside others on a small machine. It only ends a test that hangs.
pub const LIMIT: Duration = Duration::from_secs(400);

/// The longest time for one step, such as a start, an election or a snapshot, on the same machine.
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
/// The test's own error, the time limit, or a fault that a node found in itself.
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

/// Keeps the text that would explain a failure. Call it from the test's own thread.
pub fn keep_log_tail(words: String) {
    if std::thread::panicking() {
        tell(words);
    } else {
        LOG_TAILS.with_borrow_mut(|kept| kept.push(words));
    }
}

/// Keeps a fault that a node found in itself: it fails the test. Call it from the test's own thread.
pub(crate) fn keep_fault(words: String) {
    FAULTS.with_borrow_mut(|kept| kept.push(words));
}

/// Prints a line also if the test passes: the test runner captures `println!`.
pub fn tell(words: impl Display) {
    // If stderr is gone too, the line is lost.
    drop(writeln!(std::io::stderr(), "{words}"));
}

/// The longest pause between two calls in [`eventually`].
const LONGEST_PAUSE: Duration = Duration::from_millis(250);

/// Calls a function until it returns `Some`, with growing pauses, or fails after `limit`.
///
/// # Errors
///
/// The time limit, with the last error of the function.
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
/// The time limit, with the last error of the condition.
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

/// The size of a test: the usual one, or the larger one of long runs (`QUARTET_LONG=1`).
pub fn size(usual: u64, long: u64) -> u64 {
    if std::env::var_os("QUARTET_LONG").is_some() { long } else { usual }
}
