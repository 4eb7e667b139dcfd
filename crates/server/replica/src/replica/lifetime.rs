//! The threads of a replica.
//!
//! Raft, the member's loop and `apply` share one worker thread: an entry passes a dozen of their tasks, and waking another thread costs
//! more than most of their work. Long work gives the tasks to another thread first (`long_work.rs`).
//!
//! That thread limits the whole cluster. So where there are cores to spare, the connections to peers have threads of their own, with their
//! sockets, TLS and HTTP/2, and with the QoS 0 messages that bypass the log.
//!
//! The end of a runtime waits for its blocking work, which a task must not do. So a separate thread owns the runtimes, and ends them.

use std::fs::File;
use std::time::Duration;

use parking_lot::Mutex;
use quartet_host::Runtime;
use quartet_host::thread::{Thread, block_on};
use tokio::runtime::Handle;
use tokio::sync::{oneshot, watch};
use tokio_util::sync::CancellationToken;

use crate::Error;

/// How long the end of the runtime waits for blocking work, such as a checkpoint that is being written.
const LAST_WORK: Duration = Duration::from_secs(5);

pub(super) struct Lifetime {
    runtime: Handle,
    peer_runtime: Handle,
    stopping: CancellationToken,
    end: Mutex<Option<oneshot::Sender<()>>>,
    ended: watch::Receiver<bool>,
}

impl Lifetime {
    /// Starts the replica's runtimes. `disk` is the lock on the data directory, which is released after all threads have ended.
    pub(super) fn begin(peer_threads: usize, stopping: CancellationToken, disk: File) -> Result<Self, Error> {
        let failed = |error: std::io::Error| Error::Threads { why: error.to_string() };
        let runtime = Runtime::start("raft", 1).map_err(failed)?;
        let of_peers = if peer_threads > 0 {
            Some(Runtime::start("peers", peer_threads).map_err(failed)?)
        } else {
            None
        };
        let handle = runtime.handle().clone();
        let peer_runtime = of_peers.as_ref().unwrap_or(&runtime).handle().clone();
        let (end, told) = oneshot::channel();
        let (tell, ended) = watch::channel(false);
        let keep = move || {
            // An error means that the last handle was dropped, which also ends the runtime.
            block_on(told).ok();
            if let Some(of_peers) = of_peers {
                of_peers.end(LAST_WORK);
            }
            runtime.end(LAST_WORK);
            drop(disk);
            tell.send_replace(true);
        };
        Thread::spawn("raft-keeper", keep).map_err(failed)?;
        Ok(Self { runtime: handle, peer_runtime, stopping, end: Mutex::new(Some(end)), ended })
    }

    pub(super) fn runtime(&self) -> &Handle {
        &self.runtime
    }

    /// The same as [`runtime`](Self::runtime) if the peers have no threads of their own.
    pub(super) fn peer_runtime(&self) -> &Handle {
        &self.peer_runtime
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
