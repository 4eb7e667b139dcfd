//! Keeps a boot of this node live. A boot is one run of its numbered command stream.
//!
//! ```text
//!   next boot on disk ─► NodeUp, again and again ─► applied here: the boot is live ─► retire: last commands, then NodeDown
//!        ▲                                                     │
//!        └───────────────── its end is applied here ◄──────────┘
//!                           (all connections closed)
//! ```
//!
//! A node that was declared down because it was slow continues under its next boot, in the same process.

use alloc::vec::Vec;
use core::time::Duration;

use quartet_broker::{Boot, ClusterCommand, CommandNumber, Mutants, NodeDown, NodeUp, Origin, mutant};

use crate::state_facts::StateFacts;
use crate::{Failure, Moment, Notice, Output};

/// NodeUp and NodeDown are proposed again after this time until they are applied. Repeating them is harmless.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// The boot of this process.
#[derive(Debug)]
pub(crate) struct OwnBoot {
    pub(crate) origin: Origin,
    pub(crate) is_live: bool,
    phase: Phase,
    /// When something has to be done next.
    pub(crate) due: Option<Moment>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Stored,
    /// The log has ended it, and the next one is being stored.
    Storing,
    /// One of the commands up to this one may be a DISCONNECT, which cancels a will. NodeDown has no number and could overtake it.
    Draining(CommandNumber),
    Retired,
}

impl OwnBoot {
    /// A boot whose number is on disk.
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

    /// Ends the boot once the commands up to `last` are applied, or at `latest`.
    pub(crate) fn retire(&mut self, latest: Moment, last: CommandNumber, cursor: CommandNumber) {
        (self.phase, self.due) = (Phase::Draining(last), Some(latest));
        self.follow(self.is_live.then_some(cursor));
    }

    /// Follows the state, which has applied this boot's commands up to `cursor`, or has no live one.
    pub(crate) fn follow(&mut self, cursor: Option<CommandNumber>) {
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

    /// Does what is due. Returns the command to propose.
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
