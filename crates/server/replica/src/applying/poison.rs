//! Recovery from a panic in `apply`: the state is rebuilt from the last checkpoint and the log, without the command that panicked.
//!
//! ```text
//!   command p of entry i panics ─► (i, p) written to disk ─► checkpoint loaded ─► entries up to i-1 replayed without
//!   effects ─► entry i applied as usual, except that command p is skipped and its connection closed
//! ```
//!
//! Every node recovers in this way, since the command panics on each of them. A restart reads the list of such commands from the log's
//! directory. The effects of the replayed entries were performed before, so they are dropped. The routing table already reflects entry i-1.

use std::collections::BTreeSet;
use std::sync::Arc;

use quartet_raft_log::Poisoned;

use super::state_machine::StateMachine;
use crate::Error;
use crate::disk::blocking;
use crate::state::Applier;
use crate::state::replay::replay;

impl StateMachine {
    /// Records on disk that the command `first` panicked, and rebuilds the state as it was before that command's entry.
    pub(super) async fn recover(&mut self, first: Poisoned) -> Result<(), Error> {
        let mut panicked = first;
        loop {
            tracing::error!(
                "{panicked} caused a panic: it is skipped, and its client is disconnected; report this"
            );
            self.log.add_poisoned(panicked).await?;
            let poisoned: BTreeSet<Poisoned> = self.log.poisoned()?.into_iter().collect();
            match self.replay(Arc::new(poisoned), first.index).await? {
                Ok(rebuilt) => {
                    self.replace_state(rebuilt);
                    return Ok(());
                }
                Err(again) => panicked = again,
            }
        }
    }

    async fn replay(
        &mut self,
        poisoned: Arc<BTreeSet<Poisoned>>,
        upto: u64,
    ) -> Result<Result<Applier, Poisoned>, Error> {
        let checkpoints = Arc::clone(&self.checkpoints);
        let mut applier = blocking(move || checkpoints.load_newest()).await??;
        {
            let mut current = self.applier.lock();
            current.poisoned = poisoned;
            applier = applier.with_rules_of(&current);
        }
        replay(applier, &mut self.log, upto).await
    }
}
