//! A simulated Raft server: a disk that survives crashes, and an openraft instance that ends with the process.

use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use futures::FutureExt;
use futures::channel::oneshot;
use openraft::async_runtime::WatchReceiver;
use openraft::{Config, LogIdOptionExt, ServerState};
use quartet_broker::{Boot, NodeId};

use crate::checkpoint::CheckpointChange;
use crate::entry::Proposal;
use crate::finding::Finding;
use crate::planted_bug::StandInBug;
use crate::proposing::AwaitedEntry;
use crate::raft::calls::Caller;
use crate::raft::disk::{LogRow, Position, ServerDisk, StateImage, StateRow};
use crate::raft::rules::purge_overtaken_log;
use crate::raft::runtime::Executor;
use crate::raft::storage::{Machine, ServerNews, Storage};
use crate::raft::{Envelope, Raft};
use crate::seed::Random;

const RUNS: &str = "Raft starts from its disk and never fails";

/// A simulated Raft server, with its disk and its openraft instance.
pub(crate) struct RaftServer {
    pub(crate) id: NodeId,
    storage: Storage,
    /// The openraft instance and the executor of its tasks. `None` while the process is not running.
    process: Option<(Raft, Executor)>,
    /// The server's term, and the leader that it knows.
    pub(crate) leader: (u64, Option<NodeId>),
    /// The last entry that the server knows to be committed.
    pub(crate) commit: u64,
    /// The disk is lost for good. The server never comes back under this id.
    pub(crate) is_lost: bool,
}

impl RaftServer {
    /// Creates a server whose disk holds the initial `state`. It does not run until `start` is called.
    pub(crate) fn new(id: NodeId, state: StateImage, planted: Option<StandInBug>) -> Self {
        let machine = Machine {
            disk: ServerDisk::new(state),
            news: ServerNews::default(),
            is_installing: false,
            planted,
        };
        Self {
            id,
            storage: Storage(Arc::new(Mutex::new(machine))),
            process: None,
            leader: (0, None),
            commit: 0,
            is_lost: false,
        }
    }

    pub(crate) fn machine(&self) -> MutexGuard<'_, Machine> {
        self.storage.lock()
    }

    /// Kills the server's process. With `power` (a power failure), unsynced writes may be lost. Returns the number of lost writes.
    pub(super) fn crash(&mut self, power: bool, random: &mut Random) -> usize {
        (self.process, self.leader.1) = (None, None);
        let mut machine = self.machine();
        (machine.news, machine.is_installing) = Default::default();
        machine.disk.log.crash(power, random) + machine.disk.state.crash(power, random)
    }

    /// Increments the boot counter on disk, and starts openraft from the disk's contents.
    pub(crate) fn start(&mut self, config: &Arc<Config>, seed: u64) -> Result<(), Finding> {
        let boot = self.machine().disk.log.written().boot;
        self.machine().disk.log.write(LogRow::Boot(Boot(boot.0 + 1))).sync(usize::MAX);
        let applied = self.machine().disk.state.synced().position.last_log_id;
        let purged = purge_overtaken_log(&mut self.storage, applied).now_or_never();
        purged
            .and_then(Result::ok)
            .ok_or_else(|| Finding::new(RUNS, "it cannot purge its log".to_owned()))?;
        let (mut executor, (done, started), own) = (Executor::new(seed), oneshot::channel(), &self.storage);
        let calls = Caller { from: self.id, to: self.id, own: own.clone() };
        executor.spawn(
            Raft::new(self.id.0, Arc::clone(config), calls, own.clone(), own.clone())
                .map(|raft| drop(done.send(raft))),
        );
        executor.run(Duration::ZERO);
        let raft = started
            .now_or_never()
            .and_then(Result::ok)
            .ok_or_else(|| Finding::new(RUNS, "it hangs".to_owned()))?;
        self.process = Some((raft.map_err(|fatal| Finding::new(RUNS, fatal.to_string()))?, executor));
        self.commit = applied.index().unwrap_or(0);
        Ok(())
    }

    /// Spawns a task with a handle to the server's openraft instance. Does nothing if the process is down.
    pub(crate) fn spawn<F: Future<Output = ()> + Send + 'static>(&mut self, task: impl FnOnce(Raft) -> F) {
        if let Some((raft, executor)) = &mut self.process {
            executor.spawn(task(raft.clone()));
        }
    }

    pub(crate) fn receive(&mut self, envelope: &Envelope) {
        let own = self.storage.clone();
        self.spawn(|raft| (envelope.arrive)(raft, own));
    }

    /// Proposes an entry to Raft. If `term` is given, the result is later reported in `ServerNews::proposed`.
    pub(crate) fn propose(&mut self, proposal: Proposal, term: Option<u64>) {
        let own = self.storage.clone();
        self.spawn(async move |raft| {
            let index = raft.client_write(proposal).await.ok().map(|written| written.log_id.index);
            own.lock()
                .news
                .proposed
                .extend(term.map(|term| index.map(|index| AwaitedEntry { index, term }).ok_or(term)));
        });
    }

    /// Advances the server's clock by `passed`, and runs its tasks until none is ready.
    pub(super) fn run(&mut self, passed: Duration) -> Result<(), Finding> {
        let Some((raft, executor)) = &mut self.process else { return Ok(()) };
        executor.run(passed);
        let metrics = raft.metrics();
        let metrics = metrics.borrow_watched();
        let is_known = |leader: &NodeId| *leader != self.id || metrics.state == ServerState::Leader;
        self.leader = (metrics.current_term, metrics.current_leader.map(NodeId).filter(is_known));
        metrics.running_state.clone().map_err(|fatal| Finding::new(RUNS, format!("{:?}: {fatal}", self.id)))
    }

    /// Writes the boot counter `boot` to disk, unless it is written already. Returns whether that write is synced yet.
    pub(crate) fn has_boot(&self, boot: Boot) -> bool {
        let log = &mut self.machine().disk.log;
        if log.written().boot < boot {
            log.write(LogRow::Boot(boot));
        }
        log.synced().boot >= boot
    }

    /// Syncs either the state file, or some or all pending writes of the log file, chosen at random. Returns false if no write is pending.
    pub(crate) fn sync(&mut self, random: &mut Random) -> bool {
        let mut machine = self.storage.lock();
        let (log, all) = (machine.disk.log.pending(), machine.disk.pending());
        if all > 0 && random.below(all) < log {
            machine.disk.log.sync(if random.chance(70) { log } else { 1 + random.below(log) });
        } else if all > 0 {
            machine.disk.state.sync(usize::MAX);
            drop(machine);
            self.spawn(async |raft| raft.trigger().snapshot().await.unwrap_or(()));
        }
        all > 0
    }

    /// Writes a checkpoint in one atomic write, or in two with the planted bug `CheckpointNotAtomic`.
    pub(crate) fn write_checkpoint(&self, position: &Position, mut change: CheckpointChange) {
        let mut machine = self.machine();
        if machine.planted == Some(StandInBug::CheckpointNotAtomic) {
            let rows =
                CheckpointChange { rows: std::mem::take(&mut change.rows), ..CheckpointChange::default() };
            machine.disk.state.write(StateRow::Change(position.clone(), rows));
        }
        machine.disk.state.write(StateRow::Change(position.clone(), change));
    }
}
