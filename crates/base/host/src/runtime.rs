//! A Tokio runtime with threads of its own.

use std::io;
use std::time::Duration;

use tokio::runtime::{Builder, Handle};

use crate::simulator::{Simulator, ThreadId, installed};

/// A Tokio runtime with threads of its own. Dropping it ends its tasks without waiting for them, so a task may drop it.
pub struct Runtime {
    handle: Handle,
    /// `None` once the runtime has ended.
    threads: Option<Threads>,
}

enum Threads {
    Real(tokio::runtime::Runtime),
    Simulated(&'static dyn Simulator, ThreadId),
}

impl Runtime {
    /// Starts `workers` threads with this name.
    pub fn start(name: &str, workers: usize) -> io::Result<Self> {
        if let Some(simulator) = installed() {
            let (thread, handle) = simulator.start_runtime();
            return Ok(Self { handle, threads: Some(Threads::Simulated(simulator, thread)) });
        }
        let runtime =
            Builder::new_multi_thread().worker_threads(workers).thread_name(name).enable_all().build()?;
        Ok(Self { handle: runtime.handle().clone(), threads: Some(Threads::Real(runtime)) })
    }

    /// The handle that spawns tasks on this runtime.
    pub fn handle(&self) -> &Handle {
        &self.handle
    }

    /// Ends all tasks, and waits at most `patience` for blocking work. A task must not call this.
    pub fn end(mut self, patience: Duration) {
        self.end_threads(patience);
    }

    fn end_threads(&mut self, patience: Duration) {
        match self.threads.take() {
            Some(Threads::Real(runtime)) => runtime.shutdown_timeout(patience),
            Some(Threads::Simulated(simulator, thread)) => simulator.end_runtime(thread),
            None => {}
        }
    }
}

impl Drop for Runtime {
    fn drop(&mut self) {
        self.end_threads(Duration::ZERO);
    }
}
