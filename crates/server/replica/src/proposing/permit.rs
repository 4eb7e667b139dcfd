//! The permit to propose. It is taken before the socket is read: so `propose` cannot fail, and TCP slows down the client.

use std::fmt;
use std::sync::Arc;

use quartet_replica_core::WindowCost;

use super::inlet::Inlet;

/// Which of the proposal window's two budgets a permit draws from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PermitClass {
    Small,
    Large,
}

/// Bytes of the proposal window that belong to one connection until it uses them or drops the permit.
///
/// A command may be longer than its permit (a topic behind an alias is longer than the bytes that were read). The rest is taken from the
/// window anyway, counted, and paid back before the next permit is given.
pub struct ProposalPermit {
    inlet: Arc<Inlet>,
    class: PermitClass,
    left: usize,
}

impl ProposalPermit {
    pub(super) fn new(inlet: Arc<Inlet>, class: PermitClass, left: usize) -> Self {
        Self { inlet, class, left }
    }

    /// The bytes of this permit that are not used yet.
    #[must_use]
    pub fn left(&self) -> usize {
        self.left
    }

    /// Takes `bytes`. Returns the cost, which is returned to the window later, and how much of it exceeded the permit.
    pub(super) fn spend(&mut self, bytes: usize) -> (WindowCost, usize) {
        let overdrawn = bytes.saturating_sub(self.left);
        self.left -= bytes - overdrawn;
        if overdrawn > 0 {
            self.inlet.budget(self.class).overdraw(overdrawn);
        }
        let cost = match self.class {
            PermitClass::Small => WindowCost { small: bytes, ..WindowCost::default() },
            PermitClass::Large => WindowCost { large: bytes, ..WindowCost::default() },
        };
        (cost, overdrawn)
    }
}

impl Drop for ProposalPermit {
    fn drop(&mut self) {
        self.inlet.budget(self.class).give(self.left);
    }
}

impl fmt::Debug for ProposalPermit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ProposalPermit")
            .field("class", &self.class)
            .field("left", &self.left)
            .finish_non_exhaustive()
    }
}
