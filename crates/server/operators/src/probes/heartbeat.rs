//! Checks whether an event loop still runs, by pinging a task on it.

use std::sync::Arc;
use std::time::Duration;

use tokio::runtime::Handle;
use tokio::sync::{Notify, watch};
use tokio::task::AbortHandle;

/// How long the event loop has to answer a ping. By default, orchestrators give a probe one second.
const TIMEOUT: Duration = Duration::from_millis(800);

/// The liveness check of one event loop.
#[derive(Debug)]
pub(super) struct Heartbeat {
    asked: Arc<Notify>,
    beats: Arc<watch::Sender<()>>,
    task: AbortHandle,
}

impl Heartbeat {
    /// Spawns the task that answers pings on `runtime`.
    pub(super) fn of(runtime: &Handle) -> Self {
        let (asked, beats) = (Arc::new(Notify::new()), Arc::new(watch::Sender::new(())));
        let (question, answer) = (Arc::clone(&asked), Arc::clone(&beats));
        let task = runtime.spawn(async move {
            loop {
                question.notified().await;
                answer.send_replace(());
            }
        });
        Self { asked, beats, task: task.abort_handle() }
    }

    /// Pings the task, and returns whether it answers within `TIMEOUT`. Concurrent pings share one answer.
    pub(super) async fn answers(&self) -> bool {
        let mut beats = self.beats.subscribe();
        self.asked.notify_one();
        matches!(tokio::time::timeout(TIMEOUT, beats.changed()).await, Ok(Ok(())))
    }
}

impl Drop for Heartbeat {
    fn drop(&mut self) {
        self.task.abort();
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use super::*;

    #[test]
    fn a_blocked_event_loop_does_not_answer() {
        let own = tokio::runtime::Builder::new_current_thread().enable_time().build().expect("a runtime");
        let other = tokio::runtime::Builder::new_multi_thread().worker_threads(1).build().expect("another");
        let heartbeat = Heartbeat::of(other.handle());
        assert!(own.block_on(heartbeat.answers()));
        let (release, held) = mpsc::sync_channel::<()>(0);
        other.spawn(async move { held.recv().ok() });
        // Repeat until a ping fails, since one may still be answered before the thread is blocked.
        while own.block_on(heartbeat.answers()) {}
        release.send(()).expect("it waits");
        while !own.block_on(heartbeat.answers()) {}
    }
}
