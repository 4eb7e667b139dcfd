//! Raft's state machine: it applies committed entries, and builds and installs snapshots.
//!
//! ```text
//!   Raft ─ entries ─► Applier::apply ─┬─► routes for readers
//!                                     ├─► Sink: effects on this node's connections
//!                                     └─► the member: its window, its boot, digests, checkpoints
//! ```
//!
//! The state machine runs on Raft's thread and never waits for the server. The state is behind a lock, so that the few other readers
//! (inspection, the leader's tasks) can read it between two entries. `apply` holds the lock for one entry at a time.

use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::time::Instant;

use futures::{Stream, StreamExt};
use openraft::storage::{EntryResponder, RaftLogStorage, RaftSnapshotBuilder, RaftStateMachine, Snapshot};
use openraft::type_config::alias::SnapshotOf;
use quartet_broker::FLOOR_CLUSTER_VERSION;
use quartet_host::thread::spawn_blocking;
use quartet_raft_log::{Entry, EntryPayload, LogId, Poisoned, RaftLog, StoredMembership, TypeConfig};
use quartet_replica_core::{AppliedEntry, Failure, Input, Member};

use super::entry_reader::EntryReader;
use super::performer::Performer;
use crate::Error;
use crate::disk::blocking;
use crate::disk::checkpoint::{CheckpointData, CheckpointSource, Checkpoints, Meta};
use crate::disk::divergence::DivergenceMark;
use crate::long_work::{self, Turn};
use crate::proposing::handle::MemberHandle;
use crate::shutdown::Shutdown;
use crate::state::Applier;
use crate::state::lock::StateLock;

/// Raft's state machine.
pub(crate) struct StateMachine {
    pub(super) log: RaftLog,
    pub(super) applier: Arc<StateLock>,
    pub(super) checkpoints: Arc<Checkpoints>,
    entry_reader: EntryReader,
    member: Arc<MemberHandle>,
    shutdown: Shutdown,
    performer: Performer,
}

impl StateMachine {
    pub(crate) async fn new(
        mut log: RaftLog,
        checkpoints: Arc<Checkpoints>,
        applier: Arc<StateLock>,
        member: Arc<MemberHandle>,
        shutdown: Shutdown,
        performer: Performer,
    ) -> Self {
        let entry_reader = EntryReader::new(log.get_log_reader().await);
        Self { log, applier, checkpoints, entry_reader, member, shutdown, performer }
    }

    /// Writes an extra checkpoint at once if unwritten messages pile up in memory faster than regular checkpoints write them. Publishers
    /// wait meanwhile, because their nodes' proposal windows fill. Raft and the `Member` are not notified, so the regular checkpoints,
    /// which purge the log, stay due.
    async fn checkpoint_if_memory_is_full(&mut self) -> Result<(), Error> {
        let max_bytes = 2 * self.checkpoints.memory.unwritten_backlog;
        let is_full = move |applier: &StateLock| {
            let applier = applier.lock();
            applier.messages.backlog.bytes(&applier.broker) > max_bytes
                || applier.messages.bytes() > applier.message_memory.saturating_add(max_bytes)
        };
        if !is_full(&self.applier) {
            return Ok(());
        }
        let checkpoints = Arc::clone(&self.checkpoints);
        let applier = Arc::clone(&self.applier);
        let shutdown = self.shutdown.clone();
        self.performer.counters.backlog_waits.one();
        let write = move || {
            checkpoints.wait_for_write();
            if is_full(&applier) {
                checkpoints
                    .write(&CheckpointSource { applier: &applier, stopped: &|| shutdown.is_over() })?;
            }
            Ok(())
        };
        blocking(write).await?
    }

    /// Applies one entry. If a command panics, the state is rebuilt, and the entry is applied again without that command.
    async fn apply_entry(&mut self, entry: &Entry) -> Result<(), Error> {
        self.checkpoint_if_memory_is_full().await?;
        let subscriptions = self.performer.view.subscriptions();
        let is_long = match &entry.payload {
            EntryPayload::Normal(batch) => long_work::batch_may_be_long(&batch.0, subscriptions),
            EntryPayload::Blank | EntryPayload::Membership(_) => long_work::may_be_long(1, 0, subscriptions),
        };
        loop {
            match long_work::run(is_long, || self.try_apply_and_perform_effects(entry))? {
                Err(panicked) => self.recover(panicked).await?,
                Ok(Some(Failure::Diverged(index))) => {
                    // Record the divergence on disk before this node stops, so that its next start rebuilds the state.
                    let membership = self.applier.lock().membership.clone();
                    DivergenceMark { index, membership }.save(&self.log).await?;
                    return Err(Error::Diverged { index });
                }
                Ok(_) => return Ok(()),
            }
        }
    }

    /// Applies one entry and performs its effects. The inner result is the failure that the `Member` detected afterwards, if any, or `Err`
    /// with the command that panicked.
    fn try_apply_and_perform_effects(
        &mut self,
        entry: &Entry,
    ) -> Result<Result<Option<Failure>, Poisoned>, Error> {
        let own = self.member.read(Member::origin);
        let begun = Instant::now();
        let mut applier = self.applier.lock();
        let outcome = match applier.apply(entry, Some(own))? {
            Ok(outcome) => outcome,
            Err(panicked) => return Ok(Err(panicked)),
        };
        self.performer.view.follow(&applier);
        // Until then an older release may have to read this log again.
        if applier.broker.cluster_version() >= FLOOR_CLUSTER_VERSION {
            self.log.use_payload_files();
        }
        drop(applier);
        let took = begun.elapsed();
        let counters = &self.performer.counters;
        counters.apply_times.add(took);
        counters.apply_longest_microseconds.raise(took.as_micros().try_into().unwrap_or(u64::MAX));
        let has_local_gap = outcome.has_local_gap;
        let publishers = outcome.publishers;
        self.performer.perform(entry.log_id.index, outcome);
        let applier = &mut *self.applier.lock();
        let long_lived_bytes =
            applier.messages.long_lived_bytes(applier.broker.time(), applier.broker.next_message());
        Ok(Ok(self.member.tell(Input::Applied(AppliedEntry {
            broker: &applier.broker,
            voters: &|| applier.voters(),
            bytes: entry_size(entry),
            publishers,
            took,
            is_stamped: matches!(entry.payload, EntryPayload::Normal(_)),
            has_local_gap,
            backlog_bytes: applier.messages.backlog.bytes(&applier.broker) + long_lived_bytes,
            grown_backlogs: applier.messages.backlog.grown(),
            released_messages: applier.messages.to_delete(),
        }))))
    }

    /// Replaces the state. The old one may be large, so another thread frees it.
    pub(super) fn replace_state(&self, applier: Applier) {
        let before = {
            let mut current = self.applier.lock();
            let applier = applier.with_rules_of(&current);
            std::mem::replace(&mut *current, applier)
        };
        spawn_blocking(move || drop(before));
    }
}

/// Makes the replica fail, and returns the error that stops Raft.
fn fail_replica(shutdown: &Shutdown, error: Error) -> io::Error {
    let for_raft = io::Error::other(error.to_string());
    shutdown.fail(error);
    for_raft
}

/// The approximate size of an entry in the log.
fn entry_size(entry: &Entry) -> u64 {
    let payload = match &entry.payload {
        EntryPayload::Normal(batch) => batch.len() as u64,
        EntryPayload::Blank | EntryPayload::Membership(_) => 0,
    };
    payload + 64
}

impl RaftStateMachine<TypeConfig> for StateMachine {
    type SnapshotData = CheckpointData;
    type SnapshotBuilder = CheckpointBuilder;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, StoredMembership), io::Error> {
        let applier = self.applier.lock();
        Ok((applier.last_applied, applier.membership.clone()))
    }

    async fn apply<S>(&mut self, entries: S) -> Result<(), io::Error>
    where
        S: Stream<Item = Result<EntryResponder<TypeConfig>, io::Error>> + Unpin + Send,
    {
        let mut entries = pin!(entries);
        let mut turn = Turn::default();
        while let Some(item) = entries.next().await {
            let (entry, responder) = item?;
            let entry = self.entry_reader.entry(entry).await?;
            let begun = Instant::now();
            if let Err(error) = self.apply_entry(&entry).await {
                return Err(fail_replica(&self.shutdown, error));
            }
            if let Some(responder) = responder {
                responder.send(());
            }
            turn.worked_since(begun).await;
        }
        self.entry_reader.end();
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> CheckpointBuilder {
        CheckpointBuilder {
            checkpoints: Arc::clone(&self.checkpoints),
            applier: Arc::clone(&self.applier),
            member: Arc::clone(&self.member),
            shutdown: self.shutdown.clone(),
        }
    }

    async fn install_snapshot(&mut self, meta: &Meta, snapshot: CheckpointData) -> Result<(), io::Error> {
        let CheckpointData::Received(snapshot) = snapshot else {
            return Err(fail_replica(
                &self.shutdown,
                Error::Raft { why: "raft installs its own snapshot".to_owned() },
            ));
        };
        let checkpoints = Arc::clone(&self.checkpoints);
        let wanted = meta.clone();
        // Mark the old state as unusable, so that no checkpoint writes its changes into the new database. A checkpoint waits until the
        // state is replaced.
        self.applier.lock().torn = true;
        let adopted = spawn_blocking(move || checkpoints.adopt(&wanted, &snapshot)).await;
        let applier = match adopted.map_err(io::Error::other)? {
            Ok(applier) => applier,
            Err(error) => return Err(fail_replica(&self.shutdown, error)),
        };
        let index = applier.last_applied.map_or(0, |last| last.index);
        long_work::run(true, || self.performer.view.replace(&applier));
        self.replace_state(applier);
        self.performer.view.set_performed(index);
        self.performer.counters.snapshots_installed.one();
        tracing::info!("installed a snapshot up to entry {index}");
        self.member.tell(Input::Installed(&self.applier.lock().broker));
        Ok(())
    }

    async fn get_current_snapshot(
        &mut self,
    ) -> Result<Option<SnapshotOf<TypeConfig, CheckpointData>>, io::Error> {
        Ok(self.checkpoints.newest().map(|(meta, snapshot)| Snapshot { meta, snapshot }))
    }
}

/// Builds a checkpoint and writes it while `apply` continues.
#[derive(Clone)]
pub(crate) struct CheckpointBuilder {
    applier: Arc<StateLock>,
    member: Arc<MemberHandle>,
    shutdown: Shutdown,
    checkpoints: Arc<Checkpoints>,
}

impl RaftSnapshotBuilder<TypeConfig> for CheckpointBuilder {
    type SnapshotData = CheckpointData;

    async fn build_snapshot(&mut self) -> Result<SnapshotOf<TypeConfig, CheckpointData>, io::Error> {
        let Self { checkpoints, applier, member, shutdown } = self.clone();
        let write = move || {
            // Entries that are applied during the write count for the next checkpoint. Counting some twice is harmless.
            member.tell(Input::CheckpointBegun);
            let stopped = || shutdown.is_over();
            let (meta, database) =
                checkpoints.write(&CheckpointSource { applier: &applier, stopped: &stopped })?;
            Ok((meta, CheckpointData::Own(database)))
        };
        match spawn_blocking(write).await.map_err(io::Error::other)? {
            Ok((meta, snapshot)) => Ok(Snapshot { meta, snapshot }),
            Err(error) => Err(fail_replica(&self.shutdown, error)),
        }
    }
}
