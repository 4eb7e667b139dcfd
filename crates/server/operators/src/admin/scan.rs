//! Runs a long look at the state in short steps, so that `apply` goes on between them.

use std::time::{Duration, Instant};

use quartet_broker::{Broker, Page};
use quartet_replica::Replica;
use tokio::sync::Semaphore;
use tonic::Status;

/// After this time the operator gets what was found, and the place to continue from. It is half of what a command waits.
pub(super) const LONGEST: Duration = Duration::from_secs(1);

/// Long looks take turns, so that together they use at most one core.
static TURN: Semaphore = Semaphore::const_new(1);

/// Runs `work` in its turn, on a thread that may block.
pub(super) async fn in_turn<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, Status> {
    let turn = TURN.acquire().await;
    let done = tokio::task::spawn_blocking(move || (work(), turn).0).await;
    done.map_err(|error| Status::internal(error.to_string()))
}

/// Calls `step` until it returns `false`, or the time is over.
pub(super) async fn run<S: Send + 'static>(
    replica: &Replica,
    mut state: S,
    step: impl Fn(&mut S, &Broker) -> bool + Send + 'static,
) -> Result<S, Status> {
    let (replica, began) = (replica.clone(), Instant::now());
    if !replica.read(|broker| step(&mut state, broker)) {
        return Ok(state);
    }
    in_turn(move || {
        while began.elapsed() < LONGEST && replica.read(|broker| step(&mut state, broker)) {
            std::thread::yield_now();
        }
        state
    })
    .await
}

/// Joins short pages of the state to one with `most` items. `page` gets the place and the number that is still missing.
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
