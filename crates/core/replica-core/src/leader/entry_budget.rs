//! The limits of one entry while it is filled (invariant 12).

use quartet_codec::command::is_publish;

/// An entry is closed at so many steps. Each takes about a microsecond, so that is far below the interval of heartbeats, and far above
/// the fixed cost of an entry.
const STEPS: u64 = 16_384;

/// The most steps of one entry for messages whose receivers nobody has counted. Each counts as the widest that there can be, which few are.
const POSSIBLE_STEPS: u64 = 8 * STEPS;

/// The contents of an entry so far, and its limits. The first command always fits, however large or wide it is.
pub(super) struct EntryBudget {
    most_commands: u32,
    most_bytes: usize,
    /// No message has more receivers than this.
    reach: u64,
    commands: u32,
    bytes: usize,
    steps: u64,
    possible_steps: u64,
}

impl EntryBudget {
    pub(super) fn new(most_commands: u32, most_bytes: usize, reach: u64) -> Self {
        Self { most_commands, most_bytes, reach, commands: 0, bytes: 0, steps: 0, possible_steps: 0 }
    }

    /// Adds a command if it fits, and returns whether it does. If it `is_priced`, its segment has its steps.
    pub(super) fn take(&mut self, command: &[u8], is_priced: bool) -> bool {
        let (bytes, may_be_wide) =
            (self.bytes.saturating_add(command.len()), !is_priced && is_publish(command));
        let has_steps = self.steps < STEPS && (!may_be_wide || self.possible_steps < POSSIBLE_STEPS);
        let fits = self.commands < self.most_commands && bytes <= self.most_bytes && has_steps;
        if !fits && self.commands > 0 {
            return false;
        }
        self.possible_steps += if may_be_wide { self.reach } else { 0 };
        (self.commands, self.bytes) = (self.commands + 1, bytes);
        true
    }

    /// Adds the header and the steps of a segment whose commands were taken.
    pub(super) fn add_segment(&mut self, header: usize, steps: u64) {
        self.bytes = self.bytes.saturating_add(header);
        self.steps = self.steps.saturating_add(steps);
    }
}
