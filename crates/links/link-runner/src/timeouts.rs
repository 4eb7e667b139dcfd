//! Bounds each wait for a target.

use std::time::Duration;

use crate::error::Failure;

/// Longest wait for one step of connecting: the name, TCP, TLS or the login.
pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// Longest wait for one batch or statement. A batch has a few MiB, which pass a slow line in this time.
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
