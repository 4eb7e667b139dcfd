//! Bounds each wait for a target.

use std::time::Duration;

use crate::error::Failure;

/// The time-out of each step of connecting: DNS lookup, TCP, TLS or login.
pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// The time-out of one batch or statement. It lets a batch of a few MiB pass over a slow network.
pub(crate) const WRITE_TIMEOUT: Duration = Duration::from_secs(30);

/// Bounds a wait for the target.
pub(crate) async fn within<T>(
    limit: Duration,
    work: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    tokio::time::timeout(limit, work).await.unwrap_or(Err(Failure::Timeout { limit }))
}

/// Bounds the wait for one step of connecting. The time-out error names the step.
pub(crate) async fn step<T>(
    doing: &'static str,
    limit: Duration,
    work: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    within(limit, async { Ok(work.await) })
        .await
        .map_err(|late| Failure::InStep { doing, why: late.into() })?
}
