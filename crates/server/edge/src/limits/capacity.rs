//! How many clients a node accepts, and how fast. Limits that are not configured are derived from the machine's resources.

use super::open_files;

/// The bytes of `limits.memory_mark` budgeted for each connection. Its task, TLS state and session use less than half of this.
const MEMORY_OF_A_CONNECTION: u64 = 32 << 10;

/// The default CONNECTs per second for each CPU core: about half of what a core can handle, so that connected clients are still served.
const CONNECTS_OF_A_CORE: u32 = 5000;

/// The limits that hold for all clients of a node together.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Capacity {
    /// The maximum number of connections. At the limit, the listeners stop accepting until a connection ends.
    pub connections: u32,
    /// The maximum average number of CONNECTs per second. 0 means no limit.
    pub connects_per_second: u32,
    /// The maximum number of CONNECTs in one burst.
    pub(crate) connect_burst: u32,
}

/// The `Capacity` limits that are set in the configuration. `None` means that the default applies.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WrittenCapacity {
    /// The configured maximum number of connections.
    pub connections: Option<u32>,
    /// The configured maximum number of CONNECTs per second.
    pub connects_per_second: Option<u32>,
    /// The configured maximum number of CONNECTs in one burst.
    pub connect_burst: Option<u32>,
}

impl Capacity {
    /// What every machine is expected to carry. The limits from `of_machine` are never lower.
    pub const FIXED: Self = Self { connections: 10_000, connects_per_second: 2000, connect_burst: 10_000 };

    /// Derives the default limits from the node's memory threshold (`memory_mark`, in bytes) and its number of CPU cores.
    pub fn of_machine(memory_mark: u64, cores: usize) -> Self {
        let connections = u32::try_from(memory_mark / MEMORY_OF_A_CONNECTION)
            .unwrap_or(u32::MAX)
            .max(Self::FIXED.connections);
        let connects_per_second = u32::try_from(cores).unwrap_or(u32::MAX).saturating_mul(CONNECTS_OF_A_CORE);
        Self { connections, connects_per_second, connect_burst: connections }
    }

    /// Lowers the number of connections to fit this limit of open files.
    pub fn within(self, open_files: u64) -> Self {
        let connections = open_files::connections(open_files, self.connections.into());
        Self { connections: u32::try_from(connections).unwrap_or(u32::MAX), ..self }
    }
}

impl WrittenCapacity {
    /// Returns the configured limits, with those that are not set taken from `usual`.
    #[must_use]
    pub fn or(self, usual: Capacity) -> Capacity {
        Capacity {
            connections: self.connections.unwrap_or(usual.connections),
            connects_per_second: self.connects_per_second.unwrap_or(usual.connects_per_second),
            connect_burst: self.connect_burst.unwrap_or(usual.connect_burst),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connection_limit_follows_memory_and_open_files_unless_configured() {
        let connections = |mark, files| Capacity::of_machine(mark, 2).within(files).connections;
        assert_eq!(connections(16 << 30, 1 << 20), 524_288);
        assert_eq!(connections(16 << 30, 65_536), 64_512);
        assert_eq!(connections(256 << 20, 1 << 20), 10_000);
        let written = WrittenCapacity { connections: Some(5), ..WrittenCapacity::default() };
        let capacity = written.or(Capacity::of_machine(16 << 30, 8));
        assert_eq!((capacity.connections, capacity.connects_per_second), (5, 40_000));
    }
}
