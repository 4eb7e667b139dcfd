//! A lightweight wake-up signal for a connection's task.
//!
//! The task starts a new wait after every packet. With tokio's `Notify`, each wait would lock the list of waiters twice, to join it and to
//! leave it.

use std::sync::atomic::{AtomicBool, Ordering};
use std::task::Poll;

use futures::task::AtomicWaker;

/// A flag that one task waits for.
#[derive(Debug, Default)]
pub(super) struct Signal {
    is_raised: AtomicBool,
    task: AtomicWaker,
}

impl Signal {
    pub(super) fn raise(&self) {
        self.is_raised.store(true, Ordering::Release);
        self.task.wake();
    }

    /// Waits until the signal is raised, and resets it. Cancel-safe.
    pub(super) fn wait(&self) -> impl Future<Output = ()> + Send {
        let take = || self.is_raised.load(Ordering::Acquire) && self.is_raised.swap(false, Ordering::AcqRel);
        std::future::poll_fn(move |context| {
            if take() {
                return Poll::Ready(());
            }
            self.task.register(context.waker());
            if take() { Poll::Ready(()) } else { Poll::Pending }
        })
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use futures::FutureExt;

    use super::*;

    #[test]
    fn signal_raised_twice_completes_exactly_one_later_wait() {
        let signal = Signal::default();
        assert!(signal.wait().now_or_never().is_none());
        signal.raise();
        signal.raise();
        assert!(signal.wait().now_or_never().is_some());
        assert!(signal.wait().now_or_never().is_none());
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn no_signal_is_lost_between_threads() {
        let signals = Arc::new((Signal::default(), Signal::default()));
        let others = Arc::clone(&signals);
        tokio::spawn(async move {
            loop {
                others.0.wait().await;
                others.1.raise();
            }
        });
        let rounds = async {
            for _ in 0..10_000 {
                signals.0.raise();
                signals.1.wait().await;
            }
        };
        assert!(tokio::time::timeout(std::time::Duration::from_secs(60), rounds).await.is_ok());
    }
}
