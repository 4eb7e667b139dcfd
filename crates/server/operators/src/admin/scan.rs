//! Runs a long scan of the replicated state in short steps, so that log entries can be applied in between.

use std::ops::ControlFlow;
use std::time::{Duration, Instant};

use quartet_broker::{Broker, Page};
use quartet_host::thread::spawn_blocking;
use quartet_replica::Replica;
use tokio::sync::Semaphore;
use tonic::Status;

/// The time limit of one scan. After it, the operator gets the results so far and a position to continue from. It is half of the CLI's
/// timeout.
pub(super) const LONGEST: Duration = Duration::from_secs(1);

/// Lets only one long scan run at a time, so that scans use at most one core.
static TURN: Semaphore = Semaphore::const_new(1);

/// Waits until no other long scan is running, then runs `work` on a blocking thread.
pub(super) async fn in_turn<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, Status> {
    let turn = TURN.acquire().await;
    let done = spawn_blocking(move || (work(), turn).0).await;
    done.map_err(|error| Status::internal(error.to_string()))
}

/// Calls `step` until it returns `false`, or the time limit `LONGEST` is reached.
pub(crate) async fn run<S: Send + 'static>(
    replica: &Replica,
    mut state: S,
    step: impl Fn(&mut S, &Broker) -> bool + Send + 'static,
) -> Result<S, Status> {
    let (replica, began) = (replica.clone(), Instant::now());
    if !replica.read(|broker| step(&mut state, broker)) {
        return Ok(state);
    }
    in_turn(move || {
        replica.read_in_steps(|broker| {
            let goes_on = began.elapsed() < LONGEST && step(&mut state, broker);
            if goes_on { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        });
        state
    })
    .await
}

/// Collects up to `most` items by calling `page` repeatedly. `page` gets the position to continue from, and the number of items still
/// wanted.
pub(super) async fn fill<T: Send + 'static>(
    replica: &Replica,
    from: String,
    most: usize,
    page: impl Fn(&Broker, &str, usize) -> Page<T> + Send + 'static,
) -> Result<Page<T>, Status> {
    run(replica, Page { items: Vec::new(), next: Some(from) }, move |all, broker| {
        let more = page(broker, all.next.as_deref().unwrap_or_default(), most - all.items.len());
        all.items.extend(more.items);
        all.next = more.next;
        all.next.is_some() && all.items.len() < most
    })
    .await
}

/// Whether `text` contains `part`, which is in lower case, without regard to case. Most texts are in lower case too, and are not converted.
pub(super) fn contains_lowered(text: &str, part: &str) -> bool {
    let may_have_capitals =
        text.bytes().fold(false, |found, byte| found | byte.is_ascii_uppercase() | !byte.is_ascii());
    if may_have_capitals { text.to_lowercase().contains(part) } else { text.contains(part) }
}
