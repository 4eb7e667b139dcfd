//! openraft's log storage and state machine, on a simulated disk. They wait for a sync at the same points as the real implementations.
//!
//! The state machine only records which entries are committed. The simulated node applies them later, at its own pace.

use std::fmt::Debug;
use std::io;
use std::ops::RangeBounds;
use std::sync::{Arc, Mutex, MutexGuard};

use futures::channel::oneshot;
use futures::{Stream, TryStreamExt};
use openraft::storage::{EntryResponder, IOFlushed, RaftLogStorage, RaftStateMachine};
use openraft::type_config::alias::{EntryOf, LogIdOf, SnapshotOf, StoredMembershipOf, VoteOf};
use openraft::{LogIdOptionExt, LogState, RaftLogReader, RaftSnapshotBuilder};

use crate::planted_bug::StandInBug;
use crate::proposing::AwaitedEntry;
use crate::raft::disk::{LogRow, Position, ServerDisk, StateImage, StateRow};
use crate::raft::{Envelope, SimulatedTypes};
use crate::snapshot::Snapshot;

/// openraft's snapshot type, with a simulated checkpoint as its data.
pub(super) type RaftSnapshot = SnapshotOf<SimulatedTypes, Snapshot>;

/// The events that a server's tasks have produced since the simulation last collected them.
#[derive(Default)]
pub(crate) struct ServerNews {
    pub(crate) committed: Vec<EntryOf<SimulatedTypes>>,
    pub(crate) installed: Option<StateImage>,
    /// The outcome of each finished proposal: the committed entry, or `Err` with the term of a proposal that failed.
    pub(crate) proposed: Vec<Result<AwaitedEntry, u64>>,
    pub(super) sent: Vec<Envelope>,
    pub(super) truncated: u64,
}

/// The state that the simulation shares with a server's tasks: the disk and the pending events.
pub(crate) struct Machine {
    pub(crate) disk: ServerDisk,
    pub(crate) news: ServerNews,
    /// Whether a snapshot install is in progress: the snapshot is written, but not synced yet.
    pub(crate) is_installing: bool,
    pub(super) planted: Option<StandInBug>,
}

/// A shared handle to a simulated machine's log and state.
#[derive(Clone)]
pub(crate) struct Storage(pub(super) Arc<Mutex<Machine>>);

impl Storage {
    pub(super) fn lock(&self) -> MutexGuard<'_, Machine> {
        self.0.lock().expect("a panic ends the run")
    }

    /// Writes a row of the log, and waits for its sync.
    async fn write_synced(&self, row: LogRow) -> io::Result<()> {
        let (done, synced) = oneshot::channel();
        self.lock().disk.log.write(row).then(move || done.send(()).unwrap_or(()));
        synced.await.map_err(io::Error::other)
    }

    fn checkpoint(&self) -> RaftSnapshot {
        let StateImage { position, snapshot } = self.lock().disk.state.synced().clone();
        RaftSnapshot { meta: position, snapshot }
    }
}

impl RaftLogReader<SimulatedTypes> for Storage {
    async fn try_get_log_entries<R: RangeBounds<u64> + Clone + Debug + Send>(
        &mut self,
        range: R,
    ) -> io::Result<Vec<EntryOf<SimulatedTypes>>> {
        Ok(self.lock().disk.log.written().entries.range(range).map(|(_, entry)| entry.clone()).collect())
    }

    async fn read_vote(&mut self) -> io::Result<Option<VoteOf<SimulatedTypes>>> {
        Ok(self.lock().disk.log.written().vote)
    }
}

impl RaftLogStorage<SimulatedTypes> for Storage {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<SimulatedTypes>> {
        let machine = self.lock();
        let log = machine.disk.log.written();
        Ok(LogState { last_purged_log_id: log.purged, last_log_id: log.last() })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &VoteOf<SimulatedTypes>) -> io::Result<()> {
        self.write_synced(LogRow::Vote(*vote)).await
    }

    async fn append<I: IntoIterator<Item = EntryOf<SimulatedTypes>, IntoIter: Send> + Send>(
        &mut self,
        entries: I,
        flushed: IOFlushed<SimulatedTypes>,
    ) -> io::Result<()> {
        let mut machine = self.lock();
        for entry in entries {
            machine.disk.log.write(LogRow::Append(entry));
        }
        match machine.planted {
            Some(StandInBug::AckBeforeFsync) => flushed.io_completed(Ok(())),
            _ => machine.disk.log.then(|| flushed.io_completed(Ok(()))),
        }
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<LogIdOf<SimulatedTypes>>) -> io::Result<()> {
        let removed = self.lock().disk.log.written().entries.range(last.next_index()..).count();
        self.lock().news.truncated += removed as u64;
        if removed == 0 { Ok(()) } else { self.write_synced(LogRow::Truncate(last.next_index())).await }
    }

    async fn purge(&mut self, upto: LogIdOf<SimulatedTypes>) -> io::Result<()> {
        self.lock().disk.log.write(LogRow::Purge(upto));
        Ok(())
    }
}

impl RaftStateMachine<SimulatedTypes> for Storage {
    type SnapshotData = Snapshot;
    type SnapshotBuilder = Self;

    /// openraft calls this only at startup.
    async fn applied_state(
        &mut self,
    ) -> io::Result<(Option<LogIdOf<SimulatedTypes>>, StoredMembershipOf<SimulatedTypes>)> {
        let position = self.lock().disk.state.synced().position.clone();
        Ok((position.last_log_id, position.last_membership))
    }

    async fn apply<S: Stream<Item = io::Result<EntryResponder<SimulatedTypes>>> + Unpin + Send>(
        &mut self,
        mut entries: S,
    ) -> io::Result<()> {
        while let Some((entry, responder)) = entries.try_next().await? {
            self.lock().news.committed.push(entry);
            responder.into_iter().for_each(|responder| responder.send(()));
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Self {
        self.clone()
    }

    async fn install_snapshot(&mut self, position: &Position, snapshot: Snapshot) -> io::Result<()> {
        let (image, (done, synced)) =
            (StateImage { position: position.clone(), snapshot }, oneshot::channel());
        self.lock().is_installing = true;
        self.lock()
            .disk
            .state
            .write(StateRow::Install(image.clone()))
            .then(move || done.send(()).unwrap_or(()));
        synced.await.map_err(io::Error::other)?;
        let mut machine = self.lock();
        (machine.is_installing, machine.news.installed) = (false, Some(image));
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<RaftSnapshot>> {
        Ok(Some(self.checkpoint()).filter(|checkpoint| checkpoint.meta.last_log_id.is_some()))
    }
}

impl RaftSnapshotBuilder<SimulatedTypes> for Storage {
    type SnapshotData = Snapshot;

    /// Returns the newest synced checkpoint. There is nothing to build, because the simulated node writes checkpoints itself.
    async fn build_snapshot(&mut self) -> io::Result<RaftSnapshot> {
        Ok(self.checkpoint())
    }
}
