//! Tracks whether a replica has been stopped or has failed.

use std::sync::Arc;

use quartet_replica_core::Serving;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::Error;
use crate::view::View;

/// A replica's stop signal and its first fatal error. Clones share both.
#[derive(Clone)]
pub(crate) struct Shutdown {
    pub(crate) stopping: CancellationToken,
    /// The first failure. The replica cannot be used after it.
    failed: watch::Sender<Option<Error>>,
    view: Arc<View>,
}

impl Shutdown {
    pub(crate) fn new(view: Arc<View>) -> Self {
        Self { stopping: CancellationToken::new(), failed: watch::Sender::new(None), view }
    }

    /// Makes the replica fail. Only the first error is kept.
    pub(crate) fn fail(&self, error: Error) {
        // Work that was interrupted by a requested stop does not count as a failure.
        if matches!(error, Error::Stopped) && self.stopping.is_cancelled() {
            return;
        }
        self.failed.send_if_modified(|failed| {
            let first = failed.is_none();
            if first {
                match error {
                    Error::FirstStateWaits(_) | Error::TakesOver(_) | Error::Follows => {
                        tracing::info!("{error}")
                    }
                    _ => tracing::error!("this replica has failed: {error}"),
                }
                *failed = Some(error);
            }
            first
        });
        self.view.set_serving(Serving::Stopping);
    }

    /// Waits until the replica fails, and returns the error.
    pub(crate) async fn failure(&self) -> Error {
        let mut failed = self.failed.subscribe();
        failed
            .wait_for(Option::is_some)
            .await
            .ok()
            .and_then(|failure| failure.clone())
            .unwrap_or(Error::Stopped)
    }

    pub(crate) fn has_failed(&self) -> bool {
        self.failed.borrow().is_some()
    }

    /// Whether the replica has failed or is stopping.
    pub(crate) fn is_over(&self) -> bool {
        self.has_failed() || self.stopping.is_cancelled()
    }
}
