//! How many clients a node takes, and how fast. What its configuration does not say follows from the machine, if the cluster says so.

use super::open_files;

/// Memory below the mark for each connection, in bytes: its task, TLS and session take less than half.
const MEMORY_OF_A_CONNECTION: u64 = 32 << 10;

/// CONNECTs a second for each core: about half of what one can take, so that connected clients are still served.
const CONNECTS_OF_A_CORE: u32 = 5000;

/// The limits that hold for all clients of a node together.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Capacity {
    /// The most connections. At the limit the listeners stop accepting until one ends.
    pub connections: u32,
    /// The most CONNECTs a second, on average; 0 is no limit.
    pub connects_per_second: u32,
    /// The most CONNECTs at once.
    pub(crate) connect_burst: u32,
}

/// The parts of the capacity that the configuration sets.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WrittenCapacity {
    /// The most connections.
    pub connections: Option<u32>,
    /// The most CONNECTs a second.
    pub connects_per_second: Option<u32>,
    /// The most CONNECTs at once.
    pub connect_burst: Option<u32>,
}

impl Capacity {
    /// The least that any node has, and all that it has in a cluster from before 0.4.0.
    pub const FIXED: Self = Self { connections: 10_000, connects_per_second: 2000, connect_burst: 10_000 };

    /// What a machine with this memory mark and these cores can take.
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
    /// The written limits, and those of `usual` for the others.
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
    fn the_least_of_memory_and_open_files_counts_and_what_is_written_wins() {
        let connections = |mark, files| Capacity::of_machine(mark, 2).within(files).connections;
        assert_eq!(connections(16 << 30, 1 << 20), 524_288);
        assert_eq!(connections(16 << 30, 65_536), 64_512);
        assert_eq!(connections(256 << 20, 1 << 20), 10_000);
        let written = WrittenCapacity { connections: Some(5), ..WrittenCapacity::default() };
        let capacity = written.or(Capacity::of_machine(16 << 30, 8));
        assert_eq!((capacity.connections, capacity.connects_per_second), (5, 40_000));
    }
}
