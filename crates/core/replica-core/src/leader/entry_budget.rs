//! Limits the size of one log entry, and the work of applying it (invariant 12). Work is estimated in *steps*: about one per command, and
//! one per receiver of a message.

use quartet_codec::command::is_publish;

/// An entry is full at this many steps (units of work, about a microsecond each). Applying it then takes far less than a heartbeat
/// interval, but far more than the fixed cost of an entry.
const MAX_STEPS: u64 = 16_384;

/// A separate limit on the deliveries that one entry may cause, for messages whose number of receivers is unknown. It is higher than
/// [`MAX_STEPS`] because each is assumed to reach the largest possible number of receivers, which few do.
const MAX_WORST_CASE_STEPS: u64 = 8 * MAX_STEPS;

/// Tracks how full a log entry is while the leader builds it. The first command always fits, however large or expensive it is.
pub(super) struct EntryBudget {
    max_commands: u32,
    max_bytes: usize,
    /// An upper bound on the number of receivers of any message.
    max_receivers: u64,
    commands: u32,
    bytes: usize,
    steps: u64,
    worst_case_steps: u64,
}

impl EntryBudget {
    pub(super) fn new(max_commands: u32, max_bytes: usize, max_receivers: u64) -> Self {
        Self { max_commands, max_bytes, max_receivers, commands: 0, bytes: 0, steps: 0, worst_case_steps: 0 }
    }

    /// Counts a command against the entry's limits if it fits, and returns whether it does. `has_estimate` means that the sender has
    /// estimated the work of applying it, which [`add_segment`](Self::add_segment) counts. Otherwise a publish is assumed to have the
    /// worst-case fan-out.
    pub(super) fn try_add(&mut self, command: &[u8], has_estimate: bool) -> bool {
        let (bytes, may_be_wide) =
            (self.bytes.saturating_add(command.len()), !has_estimate && is_publish(command));
        let has_steps =
            self.steps < MAX_STEPS && (!may_be_wide || self.worst_case_steps < MAX_WORST_CASE_STEPS);
        let fits = self.commands < self.max_commands && bytes <= self.max_bytes && has_steps;
        if !fits && self.commands > 0 {
            return false;
        }
        self.worst_case_steps += if may_be_wide { self.max_receivers } else { 0 };
        (self.commands, self.bytes) = (self.commands + 1, bytes);
        true
    }

    /// Counts a batch of one node's commands against the entry's limits: the bytes of its header, and the estimated work of applying it.
    pub(super) fn add_segment(&mut self, header: usize, steps: u64) {
        self.bytes = self.bytes.saturating_add(header);
        self.steps = self.steps.saturating_add(steps);
    }
}
