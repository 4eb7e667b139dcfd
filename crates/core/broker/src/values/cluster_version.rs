//! The cluster version: the feature level that decides by which rules log entries are applied. The CLI, JSON and metrics call it
//! `behaviour`.
//!
//! During a rolling upgrade, nodes of two releases apply the same log, so new rules may start only when all nodes know them.
//! [`Upgrade`](crate::Upgrade) raises the version on every node at the same entry.
//!
//! `values/capability.rs` lists what the newest cluster version adds, and `values/old_rule.rs` how the oldest ones differed.

/// The feature level at which an empty state starts, until an `Upgrade` command raises it.
pub(crate) const FIRST_CLUSTER_VERSION: u16 = 1;

/// The oldest cluster version at which clients are served and commands are proposed: that of the last release. An older state is only
/// replayed by its own rules, and then raised to this one.
pub const FLOOR_CLUSTER_VERSION: u16 = NEWEST_CLUSTER_VERSION - 1;

/// The newest cluster version that this release supports. A node stops if it finds a newer version in an `Upgrade` command or in a stored
/// state, because it would otherwise diverge from its peers.
pub const NEWEST_CLUSTER_VERSION: u16 = 9;

/// The release that introduced each cluster version, starting with version 1.
const RELEASES: &[&str] = &["0.1.0", "0.2.0", "0.3.0", "0.4.0", "0.5.0", "0.6.0", "0.7.0", "0.8.0", "0.9.0"];

/// Returns the release that introduced `cluster_version`. `None` if the version is unknown to this release.
#[must_use]
pub fn release_with(cluster_version: u16) -> Option<&'static str> {
    let index = cluster_version.checked_sub(FIRST_CLUSTER_VERSION)?;
    RELEASES.get(usize::from(index)).copied()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_cluster_version_maps_to_the_release_that_introduced_it() {
        assert_eq!(
            [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10].map(release_with),
            [
                None,
                Some("0.1.0"),
                Some("0.2.0"),
                Some("0.3.0"),
                Some("0.4.0"),
                Some("0.5.0"),
                Some("0.6.0"),
                Some("0.7.0"),
                Some("0.8.0"),
                Some("0.9.0"),
                None
            ]
        );
        assert!(
            (FIRST_CLUSTER_VERSION..=NEWEST_CLUSTER_VERSION)
                .all(|cluster_version| release_with(cluster_version).is_some())
        );
    }
}
