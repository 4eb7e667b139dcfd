//! The thread that looks at the node for operators: their calls on the cluster port, and the periodic checks behind the alarms. With
//! thousands of work queues that takes milliseconds, for which neither Raft nor a client should wait.

use std::time::Duration;

use quartet_host::Runtime;
use tokio::runtime::Handle;

/// Its tasks end when it is dropped.
pub(crate) struct OperatorThread {
    runtime: Option<Runtime>,
    handle: Handle,
}

impl OperatorThread {
    pub(crate) fn start() -> Result<Self, quartet_replica::Error> {
        let runtime = Runtime::start("operators", 1)
            .map_err(|error| quartet_replica::Error::Threads { why: error.to_string() })?;
        Ok(Self { handle: runtime.handle().clone(), runtime: Some(runtime) })
    }

    pub(crate) fn runtime(&self) -> &Handle {
        &self.handle
    }
}

impl Drop for OperatorThread {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.end(Duration::ZERO);
        }
    }
}
