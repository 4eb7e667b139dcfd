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
//! A node that was declared down because it was slow need not restart. It increments its boot number, and registers again with `NodeUp`.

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
    /// When to call [`turn`](Self::turn) next, for example to propose NodeUp or NodeDown again. `None` if nothing is pending.
    pub(crate) due: Option<Moment>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Stored,
    /// The cluster has declared this node down while it was running. The node is writing a new boot (incarnation) number to disk, to
    /// register again under it.
    Storing,
    /// The node is stopping, and waits until its commands up to this number are applied. NodeDown is not ordered with those commands, so it
    /// could otherwise overtake a DISCONNECT that cancels a will.
    Draining(CommandNumber),
    Retired,
}

impl LocalBoot {
    /// Begins a new incarnation of this node, which has yet to be registered in the log with NodeUp. Its boot number in `origin` must
    /// already be on disk.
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

    /// Proposes a NodeUp or NodeDown again without waiting for its interval, because it may be lost.
    pub(crate) fn propose_again(&mut self) {
        if self.due.is_some() && matches!(self.phase, Phase::Stored | Phase::Retired) {
            self.due = Some(Moment::START);
        }
    }

    /// Records whether the replicated state lists this node as up, and whether a stopping node's last commands are applied. `cursor` is the
    /// sequence number of the node's last applied command, or `None` if the node is not listed as up.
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

    /// Returns the command to propose now, if any: NodeUp to register this node, or NodeDown when it is stopping. If the cluster has
    /// declared the running node down, this first requests a new boot (incarnation) number.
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
        self.due = if mutant!(mutants, NodeUpSentOnce) { None } else { Some(now + RETRY_INTERVAL) };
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
