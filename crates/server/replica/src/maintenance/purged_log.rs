//! Frees the disk space of purged log entries once the write load has ended. A node that rejects messages for lack of disk space writes too
//! little for RocksDB to do so by itself.

use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::WatchReceiver;

use crate::disk::blocking;
use crate::formed::Formed;
use crate::tick::tick;

/// The log counts as quiet if fewer than `QUIET_BYTES` are written within this period.
const PERIOD: Duration = Duration::from_secs(4);
const QUIET_BYTES: u64 = 1 << 20;

/// Compacts purged entries away whenever little is being written, until the replica stops.
pub(crate) async fn run(formed: Arc<Formed>) {
    let (mut written, mut freed) = (0, None);
    while formed.shutdown.stopping.run_until_cancelled(tick(PERIOD)).await.is_some() {
        let bytes = formed.log.statistics().bytes;
        let purged = formed.raft.metrics().borrow_watched().purged.map(|last| last.index);
        if bytes - std::mem::replace(&mut written, bytes) < QUIET_BYTES && purged > freed {
            freed = purged;
            let log = formed.log.clone();
            blocking(move || purged.inspect(|last| log.free_purged(last + 1))).await.ok();
        }
    }
}
