//! Registers this node's boot in the log, and renews it. A *boot* is one incarnation of a node: connections and command numbers belong to
//! it. A boot is *live* from its `NodeUp` command until its `NodeDown` command.
//!
//! ```text
//!   next boot on disk ─► NodeUp (with retries) ───► applied here: the boot is live ─► retire: last commands, then NodeDown
//!        ▲                                                     │
//!        └───────────────── NodeDown is applied here ◄─────────┘
//!                           (all connections closed)
//! ```
//!
//! A node that was declared down because it was slow continues under its next boot, in the same process.

use alloc::vec::Vec;
use core::time::Duration;

use quartet_broker::{Boot, ClusterCommand, CommandNumber, Mutants, NodeDown, NodeUp, Origin, mutant};

use crate::state_facts::StateFacts;
use crate::{Failure, Moment, Notice, Output};

/// NodeUp and NodeDown are proposed again at this interval until they are applied. Repeating them is harmless.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// This node's current boot (its incarnation in the cluster), and the progress of starting or ending that boot.
#[derive(Debug)]
pub(crate) struct LocalBoot {
    pub(crate) origin: Origin,
    pub(crate) is_live: bool,
    phase: Phase,
    /// When [`turn`](Self::turn) next has work to do. `None` if it has none.
    pub(crate) due: Option<Moment>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Stored,
    /// The cluster has declared this boot down, and the next boot number is being written to disk.
    Storing,
    /// The node is stopping, and waits until its commands up to this number are applied. NodeDown is not ordered with those commands, so it
    /// could otherwise overtake a DISCONNECT that cancels a will.
    Draining(CommandNumber),
    Retired,
}

impl LocalBoot {
    /// Starts a boot that is not live yet. The boot number in `origin` must already be on disk.
    pub(crate) fn new(origin: Origin) -> Self {
        Self { origin, is_live: false, phase: Phase::Stored, due: Some(Moment::START) }
    }

    pub(crate) fn live(&self) -> Option<Origin> {
        self.is_live.then_some(self.origin)
    }

    pub(crate) fn stored(&mut self, boot: Boot) {
        if self.phase == Phase::Storing {
            *self = Self::new(Origin { boot, ..self.origin });
        }
    }

    /// Begins a graceful stop: NodeDown is proposed once the commands up to `last` are applied, or at `deadline` at the latest.
    pub(crate) fn retire(&mut self, deadline: Moment, last: CommandNumber, cursor: CommandNumber) {
        (self.phase, self.due) = (Phase::Draining(last), Some(deadline));
        self.update(self.is_live.then_some(cursor));
    }

    /// Updates the boot from the replicated state. `cursor` is the number of its last applied command, or `None` if the boot is not live.
    pub(crate) fn update(&mut self, cursor: Option<CommandNumber>) {
        let is_drained =
            matches!(self.phase, Phase::Draining(last) if cursor.is_none_or(|cursor| cursor >= last));
        if is_drained {
            self.phase = Phase::Retired;
        }
        if is_drained || self.is_live != cursor.is_some() {
            self.due = Some(Moment::START);
        }
        self.is_live = cursor.is_some();
    }

    /// Takes the next step of starting, renewing or ending the boot, if one is due. Returns the NodeUp or NodeDown to propose.
    pub(crate) fn turn(
        &mut self,
        now: Moment,
        facts: &StateFacts,
        mutants: Mutants,
        outputs: &mut Vec<Output>,
    ) -> Option<ClusterCommand> {
        self.due.take_if(|due| *due <= now)?;
        let origin = self.origin;
        let command = match (self.phase, facts.highest_boot(origin.node)) {
            (Phase::Draining(_) | Phase::Retired, _) => {
                if core::mem::replace(&mut self.phase, Phase::Retired) != Phase::Retired {
                    outputs.push(Output::Notice(Notice::LastCommandsLate));
                }
                self.is_live.then_some(ClusterCommand::NodeDown(NodeDown { origin }))?
            }
            (Phase::Storing, _) => return None,
            (Phase::Stored, Some((known, is_live))) if known >= origin.boot => {
                match known {
                    Boot::REMOVED => outputs.push(Output::Fail(Failure::Removed)),
                    _ if known > origin.boot => {
                        outputs.push(Output::Fail(Failure::StaleBoot { own: origin.boot, known }));
                    }
                    _ if is_live || mutant!(mutants, BootNotRenewed) => {}
                    _ => self.renew(mutants, outputs),
                }
                return None;
            }
            (Phase::Stored, _) => ClusterCommand::NodeUp(NodeUp { origin }),
        };
        self.due = Some(now + RETRY_INTERVAL).filter(|_| !mutant!(mutants, NodeUpSentOnce));
        Some(command)
    }

    fn renew(&mut self, mutants: Mutants, outputs: &mut Vec<Output>) {
        self.phase = Phase::Storing;
        outputs.push(Output::NextBoot);
        if mutant!(mutants, BootNotDurable) {
            self.stored(Boot(self.origin.boot.0 + 1));
        }
    }
}
