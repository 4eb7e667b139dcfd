//! The threads of a replica.
//!
//! All tasks share one worker thread: an entry passes a dozen of them, and waking another thread costs more than most of their work.
//! Long work gives the tasks to another thread first (`long_work.rs`).
//!
//! A tokio runtime must not be dropped inside another runtime, where the server's tasks run. So a separate thread owns it and drops it.

use std::fs::File;
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::runtime::{Builder, Handle};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::Error;

/// How long the end of the runtime waits for blocking work, such as a checkpoint that is being written.
const LAST_WORK: Duration = Duration::from_secs(5);

pub(super) struct Lifetime {
    runtime: Handle,
    stopping: CancellationToken,
    end: Mutex<Option<mpsc::Sender<()>>>,
    ended: watch::Receiver<bool>,
}

impl Lifetime {
    /// Starts the replica's runtime. `disk` is the lock on the data directory, which is released after all threads have ended.
    pub(super) fn begin(stopping: CancellationToken, disk: File) -> Result<Self, Error> {
        let failed = |error: std::io::Error| Error::Threads { why: error.to_string() };
        let mut builder = Builder::new_multi_thread();
        let runtime = builder.worker_threads(1).thread_name("raft").enable_all().build().map_err(failed)?;
        let handle = runtime.handle().clone();
        let (end, told) = mpsc::channel();
        let (tell, ended) = watch::channel(false);
        let keep = move || {
            // An error means that the last handle was dropped, which also ends the runtime.
            told.recv().ok();
            runtime.shutdown_timeout(LAST_WORK);
            drop(disk);
            tell.send_replace(true);
        };
        thread::Builder::new().name("raft-keeper".to_owned()).spawn(keep).map_err(failed)?;
        Ok(Self { runtime: handle, stopping, end: Mutex::new(Some(end)), ended })
    }

    pub(super) fn runtime(&self) -> &Handle {
        &self.runtime
    }

    /// Ends all tasks and waits until the threads have ended.
    pub(super) async fn end(&self) {
        self.stopping.cancel();
        drop(self.end.lock().take());
        self.ended.clone().wait_for(|ended| *ended).await.ok();
    }
}

impl Drop for Lifetime {
    fn drop(&mut self) {
        self.stopping.cancel();
    }
}
