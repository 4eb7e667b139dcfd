//! The release of a node, and the newest cluster version of the replicated state that it knows.

use std::fmt;

use quartet_broker::{FLOOR_CLUSTER_VERSION, NEWEST_CLUSTER_VERSION};

/// Maximum length of a reported release: it is printed in logs and answers.
const LONGEST: usize = 32;

/// A release, as nodes report it to their peers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Release {
    pub(crate) version: String,
    /// The newest cluster version that the release knows.
    pub(crate) cluster_version: u16,
}

impl Release {
    pub(crate) fn own() -> Self {
        Self { version: env!("CARGO_PKG_VERSION").to_owned(), cluster_version: NEWEST_CLUSTER_VERSION }
    }

    /// The release that another node reports.
    pub(crate) fn reported(version: &str, cluster_version: u16) -> Self {
        Self { version: version.chars().take(LONGEST).collect(), cluster_version }
    }

    /// Whether this release cannot be in one cluster with this node, at any cluster version.
    pub(crate) fn is_too_old(&self) -> bool {
        self.cluster_version < FLOOR_CLUSTER_VERSION
    }

    /// Formats the error text for a node that runs this release, which is too old.
    pub(crate) fn too_old_on(&self, node: &str) -> String {
        format!("{node} runs {self}, which cannot run beside {}", Self::own())
    }
}

impl fmt::Display for Release {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.version)
    }
}
