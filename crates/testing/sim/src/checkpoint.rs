//! An incremental checkpoint: the changes since the last one, as of one index, fetched in steps while entries are applied.
//!
//! ```text
//!   begin (index i) ── step ── step ── … ── last step ──► one write to the state's file ── fsync ──► complete
//!                        entries are applied between         all of it or nothing            the log may be purged
//! ```
//!
//! The broker treats changed rows as written once the checkpoint has fetched them, and never returns them again. So a process either
//! finishes the checkpoint, or dies and restarts from its disk.

use std::sync::Arc;

use bytes::Bytes;
use quartet_broker::{Changes, Message, MessageHandle, Mutants, RowChange};
use quartet_replica_core::Input;
use quartet_replica_core::backlog::{UnwrittenBacklog, UnwrittenMessage};

use crate::backlog::StoredBacklogs;
use crate::cluster::Cluster;
use crate::finding::Finding;
use crate::snapshot::{encoded, through_codec};

/// The changes to rows and messages that one checkpoint writes to disk.
#[derive(Clone, Debug, Default)]
pub(crate) struct CheckpointChange {
    pub(crate) rows: Vec<RowChange>,
    /// The changed messages: the encoded bytes of a new message, or `None` for one that is to be deleted.
    pub(crate) messages: Vec<(MessageHandle, Option<Bytes>)>,
    pub(crate) backlogs: StoredBacklogs,
    /// The deliberate bugs to enable in the sweep that deletes unused backlog data after this checkpoint.
    pub(crate) mutants: Mutants,
}

/// A checkpoint that is being taken.
pub(crate) struct CheckpointInProgress {
    index: u64,
    changes: Changes,
    has_more_rows: bool,
    messages: Vec<(MessageHandle, Arc<Message>)>,
    released: Vec<MessageHandle>,
    backlogs: Arc<UnwrittenBacklog>,
}

impl Cluster {
    /// Makes node `at` begin a checkpoint of its applied state, unless one is in progress.
    pub(crate) fn begin_checkpoint(&mut self, at: usize) -> Result<(), Finding> {
        let Some(process) = self.nodes[at].running().filter(|process| process.taking.is_none()) else {
            return Ok(());
        };
        let index = process.applied().0;
        let (changes, released) =
            (process.broker.begin_changes(), process.messages.begin(process.broker.next_message()));
        process.taking = Some(CheckpointInProgress {
            index,
            changes,
            has_more_rows: true,
            messages: Vec::new(),
            released,
            backlogs: process.messages.backlog.begin(),
        });
        self.tell(at, Input::CheckpointBegun)
    }

    /// Advances the checkpoint of node `at` by one step, beginning one if necessary. A complete checkpoint is written, then reloaded and
    /// verified.
    pub(crate) fn step_checkpoint(&mut self, at: usize) -> Result<(), Finding> {
        self.begin_checkpoint(at)?;
        if self.raft.as_ref().is_some_and(|raft| raft.servers[at].machine().is_installing) {
            return Ok(());
        }
        let Some(process) = self.nodes[at].running() else { return Ok(()) };
        let Some(taking) = &mut process.taking else { return Ok(()) };
        let most = *self.random.pick(&[1, 2, usize::MAX]).unwrap_or(&1);
        // In a third of the steps, simulate memory pressure by evicting messages from memory.
        process.messages.evict(0, usize::from(most == 1));
        taking.has_more_rows = taking.has_more_rows && process.broker.more_changes(most, &mut taking.changes);
        let is_complete = !taking.has_more_rows && !process.messages.fetch(most, &mut taking.messages);
        let Some(mut taken) = process.taking.take_if(|_| is_complete) else { return Ok(()) };
        process.messages.written();
        process.messages.backlog.written();
        let mut change =
            CheckpointChange { mutants: process.broker.mutants(), ..CheckpointChange::default() };
        change.backlogs.add_pieces(taken.backlogs.pieces());
        for (number, message) in taken.backlogs.messages() {
            let bytes = match message {
                UnwrittenMessage::Encoded(bytes) => Some(bytes.clone()),
                UnwrittenMessage::CopyOf(handle) => {
                    self.nodes[at].checkpoint.message(*handle).as_ref().map(encoded)
                }
            };
            change.backlogs.messages.extend(bytes.map(|bytes| (number, bytes)));
        }
        taken.changes.drain(|row| change.rows.push(through_codec(row)));
        change.messages.extend(taken.released.into_iter().map(|handle| (handle, None)));
        change
            .messages
            .extend(taken.messages.iter().map(|(handle, message)| (*handle, Some(encoded(message)))));
        self.trace.note(self.step, &("checkpoint", at, taken.index, change.rows.len()));
        // Skip the write at index 0: a new server has no Raft log position before its first snapshot.
        if let Some(raft) = self.raft.as_mut().filter(|_| taken.index > 0) {
            raft.tally.checkpoints += 1;
            raft.servers[at].write_checkpoint(&raft.positions[taken.index as usize], change.clone());
        }
        self.nodes[at].checkpoint.write(change);
        self.log.compare(&self.nodes[at].checkpoint)
    }
}
