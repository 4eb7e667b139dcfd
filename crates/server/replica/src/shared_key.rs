//! The key that the nodes and operators of a cluster without TLS share. Whoever calls the cluster port proves that it has the key
//! (`cluster-port/proof.rs`).
//!
//! ```text
//!   cluster.shared_key, if it is set; otherwise the first file that exists:
//!     cluster-port.key beside the configuration      the Debian package makes it
//!     .quartet.key in the data directory             made if the account has no home directory
//!     .quartet.key in the home directory             made otherwise, so all nodes and commands of one account agree
//! ```

mod file;
mod node;

use std::path::{Path, PathBuf};

pub use file::{KeyFileError, SharedKey};
pub use node::NodeKey;
pub(crate) use node::{CLOSED_NOTE, Stage};

/// The name of the key's file beside a configuration file.
pub const BESIDE_CONFIGURATION: &str = "cluster-port.key";

/// The name of the key's file in a home directory or a data directory. For a service these are often the same directory.
pub const HIDDEN: &str = ".quartet.key";

/// Where a node looks for its key.
#[derive(Clone, Debug)]
pub struct KeyPlaces {
    /// The file that the configuration names. If there is one, no other counts.
    pub named: Option<PathBuf>,
    /// The directory of the configuration file.
    pub configuration_dir: PathBuf,
    /// The node's data directory.
    pub data_dir: PathBuf,
    /// The home directory of the node's account, if it has one of its own.
    pub home: Option<PathBuf>,
}

impl KeyPlaces {
    /// The files that may hold the key. The first that exists counts.
    #[must_use]
    pub fn files(&self) -> Vec<PathBuf> {
        if let Some(named) = &self.named {
            return vec![named.clone()];
        }
        let mut files = vec![self.configuration_dir.join(BESIDE_CONFIGURATION), self.data_dir.join(HIDDEN)];
        files.extend(self.home.iter().map(|home| home.join(HIDDEN)));
        files
    }

    fn existing_file(&self) -> Option<PathBuf> {
        self.files().into_iter().find(|file| file.exists())
    }

    fn is_data_dir(&self, dir: &Path) -> bool {
        dir == self.data_dir
            || dir.canonicalize().is_ok_and(|dir| self.data_dir.canonicalize().ok() == Some(dir))
    }
}
