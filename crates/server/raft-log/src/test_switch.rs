//! The environment variables with which tests plant faults in a node.
//!
//! Tests run the shipped binary, so it contains these switches. No switch may grant anybody access, and a node reports each one that is
//! set. They are defined here because this is the lowest crate that reads one.

/// An environment variable that changes a node's behaviour for tests. Reading and reporting both take the variable's name from `LIST`, so
/// no switch can be active without being reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TestSwitch {
    /// Seconds by which the wall clock is ahead, as a [`number`](Self::number).
    ClockAhead,
    /// The variable names a file containing a number of bytes, which the node takes as its free disk space.
    DiskRoom,
    /// The variable names a topic. This node does not apply a PUBLISH to that topic, so that its state diverges.
    DivergeOnTopic,
    /// The variable names a topic. A PUBLISH to that topic counts as an internal fault.
    FaultOnTopic,
    /// The variable names a topic. `apply` panics on a PUBLISH to that topic.
    PanicOnTopic,
    /// Milliseconds that each synced write of the log takes longer, as a [`number`](Self::number).
    SyncDelay,
    /// If the variable is set to any value, each checkpoint is read back and checked.
    VerifyCheckpoints,
}

const LIST: &[(TestSwitch, &str)] = &[
    (TestSwitch::ClockAhead, "QUARTET_TEST_CLOCK_AHEAD"),
    (TestSwitch::DiskRoom, "QUARTET_TEST_DISK_ROOM"),
    (TestSwitch::DivergeOnTopic, "QUARTET_TEST_DIVERGE_ON_TOPIC"),
    (TestSwitch::FaultOnTopic, "QUARTET_TEST_FAULT_ON_TOPIC"),
    (TestSwitch::PanicOnTopic, "QUARTET_TEST_PANIC_ON_TOPIC"),
    (TestSwitch::SyncDelay, "QUARTET_TEST_SYNC_DELAY"),
    (TestSwitch::VerifyCheckpoints, "QUARTET_TEST_VERIFY_CHECKPOINTS"),
];

impl TestSwitch {
    /// The switch's value in this process. An empty variable counts as not set.
    #[must_use]
    pub fn value(self) -> Option<String> {
        let (_, name) = LIST.iter().find(|(switch, _)| *switch == self)?;
        std::env::var(name).ok().filter(|value| !value.is_empty())
    }

    /// The switch's value as a number; 0 if it is not set. If the value names a file, the number is read from that file and may change
    /// while the process runs.
    #[must_use]
    pub fn number(self) -> u64 {
        let number = |value: String| {
            value.parse().ok().or_else(|| std::fs::read_to_string(value).ok()?.trim().parse().ok())
        };
        self.value().and_then(number).unwrap_or(0)
    }
}

/// The names of the switches for tests that are set in this process.
#[must_use]
pub fn test_switches() -> Vec<&'static str> {
    LIST.iter().filter(|(switch, _)| switch.value().is_some()).map(|(_, name)| *name).collect()
}
