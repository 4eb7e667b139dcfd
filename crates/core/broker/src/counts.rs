//! [`Counts`]: what `apply` counts as it goes.

use crate::{EventCounters, Faults};

/// Events, faults, and the work of the present entry.
#[derive(Clone, Debug)]
pub(crate) struct Counts {
    pub(crate) counters: EventCounters,
    /// Faults found here; the parts count their own.
    pub(crate) faults: Faults,
    /// Work units left in this entry for work that no single command causes; reset by each entry.
    pub(crate) spare: u32,
    /// Steps that the filters of this entry may still cost.
    pub(crate) filter_steps: usize,
    /// The copies of messages that this entry has made, or has noted for later.
    pub(crate) copies: u64,
}
