//! How many unsent bytes the kernel holds for one client. A container's memory limit counts them, and one large message to a fleet of
//! slow devices fills all their sockets at once.
//!
//! The more sockets are open, the less a new one gets, so the total grows only with the logarithm of their number. Bytes that are on
//! their way do not count, so a fast client stays fast: the node only writes more often.

/// The unsent bytes that the kernel may hold for one socket.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct UnsentLimit(pub u32);

impl UnsentLimit {
    /// Without a limit the kernel would buffer megabytes towards a load balancer, and a PINGRESP would have to wait for all of them.
    pub const LARGEST: Self = Self(128 << 10);

    /// A quarter of the memory that `capacity.rs` plans for a connection. Smaller writes would cost too many system calls.
    pub(crate) const SMALLEST: Self = Self(8 << 10);

    /// The limit of the node's `nth` open socket. All limits above the smallest add up to less than a sixteenth of `memory_mark`.
    pub(super) fn of_socket(nth: usize, memory_mark: u64) -> Self {
        let share = memory_mark / 64 / (nth as u64).max(1);
        Self(u32::try_from(share).unwrap_or(u32::MAX)).clamp(Self::SMALLEST, Self::LARGEST)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sockets_of_a_full_node_hold_less_than_a_third_of_its_memory_mark() {
        for mark in [768 << 20, 3 << 30, 48 << 30] {
            let limits = (1..=mark / (32 << 10)).map(|nth| UnsentLimit::of_socket(nth as usize, mark));
            assert!(limits.map(|limit| u64::from(limit.0)).sum::<u64>() < mark / 3);
            assert_eq!(UnsentLimit::of_socket(50, mark), UnsentLimit::LARGEST);
        }
    }
}
