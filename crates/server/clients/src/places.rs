//! The node's connection slots. Unless their number is configured, it follows from the machine's resources.

use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use quartet_edge::limits::capacity::Capacity;
use quartet_edge::limits::{Limits, memory, open_files};

/// Limits the total number of connections across all listeners, with one semaphore permit per connection.
pub struct Places {
    pub(super) free: Arc<Semaphore>,
    pub(super) capacity: Capacity,
    /// Permits for the file descriptors that remain after reserving enough for the node and its maximum number of clients.
    spare_files: Arc<Semaphore>,
}

/// A permit for one connection on the HTTP port.
pub struct LentSocket {
    _permit: OwnedSemaphorePermit,
}

impl Places {
    pub(super) fn new(limits: &Limits) -> Self {
        let cores = quartet_host::machine::cores();
        let machine = Capacity::of_machine(memory::mark_or_usual(limits.memory_mark), cores);
        let capacity = limits.capacity.or(machine).within(open_files::limit());
        tracing::info!(
            "this node takes {} connections, and {} CONNECTs a second",
            capacity.connections,
            capacity.connects_per_second
        );
        let spare = open_files::connections(open_files::limit(), u32::MAX.into())
            .saturating_sub(capacity.connections.into());
        Self {
            free: Arc::new(Semaphore::new(capacity.connections as usize)),
            capacity,
            spare_files: Arc::new(Semaphore::new(spare as usize)),
        }
    }

    /// Takes a permit for an HTTP connection: a spare file descriptor, or else an MQTT connection slot. `None` if neither can be spared.
    pub fn lend(&self) -> Option<LentSocket> {
        let take = |from: &Arc<Semaphore>| Arc::clone(from).try_acquire_owned().ok();
        let permit = take(&self.spare_files).or_else(|| self.can_lend().then(|| take(&self.free))?)?;
        Some(LentSocket { _permit: permit })
    }

    /// Whether a permit is available for an HTTP connection. The last quarter of the connection slots is reserved for MQTT clients.
    pub fn can_lend(&self) -> bool {
        self.spare_files.available_permits() > 0 || self.free.available_permits() > self.all() / 4
    }

    /// Returns the maximum number of connections.
    pub fn all(&self) -> usize {
        self.capacity.connections as usize
    }

    /// The number of connection slots that are in use.
    pub(super) fn taken(&self) -> usize {
        self.all().saturating_sub(self.free.available_permits())
    }
}
