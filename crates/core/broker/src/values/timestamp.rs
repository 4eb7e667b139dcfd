//! Replicated time and the index in the log: the core knows no other clocks.

/// Replicated time in milliseconds since the Unix epoch. The leader stamps it into each entry; it never decreases. It decides about expiry,
/// and is exact to about a second, since a quiet leader moves it once a second while something has a deadline.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Timestamp(pub u64);

impl Timestamp {
    /// This time plus `seconds`; stays at the greatest time instead of wrapping.
    #[must_use]
    pub fn plus_seconds(self, seconds: u32) -> Self {
        Self(self.0.saturating_add(u64::from(seconds).saturating_mul(1000)))
    }
}

/// The index of an entry in the Raft log (Raft §5.3). The first is 1; 0 means none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LogIndex(pub u64);

/// The Session Expiry Interval that means never (MQTT 5.0, 3.1.2.11.2).
pub(crate) const NEVER: u32 = u32::MAX;
