//! A Tokio runtime with threads of its own.

use std::io;
use std::time::Duration;

use tokio::runtime::{Builder, Handle};

use crate::simulator::{Simulator, ThreadId, installed};

/// A Tokio runtime with threads of its own.
pub struct Runtime(Kind);

enum Kind {
    Real(tokio::runtime::Runtime),
    Simulated(&'static dyn Simulator, (ThreadId, Handle)),
}

impl Runtime {
    /// Starts `workers` threads with this name.
    pub fn start(name: &str, workers: usize) -> io::Result<Self> {
        Ok(Self(match installed() {
            None => Kind::Real(
                Builder::new_multi_thread().worker_threads(workers).thread_name(name).enable_all().build()?,
            ),
            Some(simulator) => Kind::Simulated(simulator, simulator.start_runtime()),
        }))
    }

    /// The handle that spawns tasks on this runtime.
    pub fn handle(&self) -> &Handle {
        match &self.0 {
            Kind::Real(runtime) => runtime.handle(),
            Kind::Simulated(_, (_, handle)) => handle,
        }
    }

    /// Ends all tasks, and waits at most `patience` for blocking work. Only with a patience of zero may a task call it.
    pub fn end(self, patience: Duration) {
        match self.0 {
            Kind::Real(runtime) => runtime.shutdown_timeout(patience),
            Kind::Simulated(simulator, (thread, _)) => simulator.end_runtime(thread),
        }
    }
}
