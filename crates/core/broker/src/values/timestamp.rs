//! The timestamp and the index of a Raft log entry. The state machine uses them instead of a system clock, to stay deterministic.

/// The Session Expiry Interval that means never (MQTT 5.0, 3.1.2.11.2).
pub(crate) const NEVER: u32 = u32::MAX;

/// Replicated time in milliseconds since the Unix epoch. The leader stamps each log entry with this time, which never decreases and drives
/// expiry. It is accurate to about a second, because an idle leader advances it once a second while a deadline is pending.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Timestamp(pub u64);

impl Timestamp {
    /// Returns this time plus `seconds`, saturating instead of overflowing.
    #[must_use]
    pub fn plus_seconds(self, seconds: u32) -> Self {
        Self(self.0.saturating_add(u64::from(seconds).saturating_mul(1000)))
    }
}

/// The index of an entry in the Raft log (Raft §5.3). The first is 1; 0 means none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LogIndex(pub u64);
