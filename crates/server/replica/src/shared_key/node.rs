//! The shared key of a running node, and whether the node still talks to those who prove nothing.
//!
//! ```text
//!                                                        admits them    calls them
//!   Empty    no cluster yet                                  no            yes       a seed may run an earlier release
//!   Open     member of a cluster below version 9             yes           yes
//!   Closed   version 9, or formed or restored for it         no            no        noted on the disk
//! ```
//! The cluster version alone cannot tell: every log begins at version 1, also that of a new cluster.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use quartet_host::thread::spawn_blocking;

use super::{BESIDE_CONFIGURATION, HIDDEN, KeyFileError, KeyPlaces, SharedKey};
use crate::tick::tick;

/// The content of the slot that says that this disk's cluster asks everybody for proof.
pub(crate) const CLOSED_NOTE: [u8; 1] = [1];

/// How often the file is read again, so that a copied key needs no restart.
const LOOK: Duration = Duration::from_secs(2);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stage {
    Empty,
    Open,
    Closed,
}

/// The key in force at a node.
#[derive(Debug)]
pub struct NodeKey {
    places: KeyPlaces,
    held: Mutex<Held>,
}

#[derive(Clone, Debug)]
struct Held {
    key: SharedKey,
    /// `None` while the key is only in memory.
    file: Option<PathBuf>,
    stage: Stage,
}

impl NodeKey {
    /// Reads nothing yet. Until the replica starts, the key is one that nobody else has.
    #[must_use]
    pub fn new(places: KeyPlaces) -> Self {
        Self { places, held: Mutex::new(Held { key: SharedKey::random(), file: None, stage: Stage::Empty }) }
    }

    /// The key in force.
    #[must_use]
    pub fn key(&self) -> SharedKey {
        self.held.lock().key.clone()
    }

    /// Whether callers that prove nothing are admitted.
    #[must_use]
    pub fn admits_unproved(&self) -> bool {
        self.held.lock().stage == Stage::Open
    }

    /// Whether this node calls nodes that do not prove its key.
    #[must_use]
    pub fn calls_unproved(&self) -> bool {
        self.held.lock().stage != Stage::Closed
    }

    /// The file that has the key in force, if one has.
    pub(crate) fn file(&self) -> Option<PathBuf> {
        let file = self.held.lock().file.clone()?;
        Some(std::path::absolute(&file).unwrap_or(file))
    }

    /// Where an operator puts another key for this node.
    #[must_use]
    pub fn place_for_a_copy(&self) -> PathBuf {
        let beside = self.places.configuration_dir.join(BESIDE_CONFIGURATION);
        self.file().unwrap_or_else(|| std::path::absolute(&beside).unwrap_or(beside))
    }

    pub(crate) fn enter(&self, stage: Stage) {
        self.held.lock().stage = stage;
    }

    /// Reads the key's file, or makes it. Blocks.
    ///
    /// A node at the stage `Open` writes nothing into its data directory: the release before refuses a directory with an unknown file, and
    /// the node must be able to go back to it.
    pub(crate) fn load(&self, stage: Stage) -> Result<(), KeyFileError> {
        let own = self.key();
        let store = |file: PathBuf| own.store_unless_present(&file).map(|key| (key, Some(file)));
        let in_home = || {
            let home = self.places.home.as_deref().filter(|home| !self.places.is_data_dir(home))?;
            store(home.join(HIDDEN)).ok()
        };
        let (key, file) = if let Some(file) = self.places.existing_file().or(self.places.named.clone()) {
            store(file)?
        } else if let Some(stored) = in_home() {
            stored
        } else if stage == Stage::Open {
            (own.clone(), None)
        } else {
            store(self.places.data_dir.join(HIDDEN))?
        };
        let mut held = self.held.lock();
        if let Some(path) = file.as_deref().map(Path::display)
            && (held.key != key || held.file != file)
        {
            tracing::info!("the shared key of the cluster port is in {path}");
        }
        (held.key, held.file) = (key, file);
        Ok(())
    }

    /// Follows the key's file for ever. While that is faulty, the last good key stays in force.
    pub(crate) async fn follow(self: Arc<Self>) {
        let mut said = None;
        loop {
            tick(LOOK).await;
            let (key, stage) = (Arc::clone(&self), self.held.lock().stage);
            let fault = spawn_blocking(move || key.load(stage)).await.ok().and_then(Result::err);
            if let Some(fault) = fault.as_ref().filter(|fault| said.as_ref() != Some(*fault)) {
                tracing::warn!("{fault}; the last good key stays in force until this node stops");
            }
            said = fault;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    fn node(root: &Path, name: &str, home: Option<&str>) -> NodeKey {
        let data_dir = root.join(name).join("data");
        fs::create_dir_all(&data_dir).expect("made");
        let home = home.map(|home| root.join(home));
        NodeKey::new(KeyPlaces { named: None, configuration_dir: root.join(name), data_dir, home })
    }

    #[test]
    fn nodes_of_one_account_share_a_key_unless_one_stands_beside_the_configuration() {
        let root = tempfile::tempdir().expect("a directory");
        let [a, b] = ["a", "b"].map(|name| node(root.path(), name, Some(".")));
        a.load(Stage::Empty).expect("made");
        b.load(Stage::Open).expect("read");
        assert_eq!(a.key(), b.key());
        let beside = root.path().join("b").join(BESIDE_CONFIGURATION);
        let other = SharedKey::random().store_unless_present(&beside).expect("made");
        b.load(Stage::Open).expect("read");
        assert_eq!((b.key(), b.file()), (other, Some(beside)));
    }

    #[test]
    fn the_data_directory_gets_no_key_while_the_node_can_be_rolled_back() {
        for home in [None, Some("a/data"), Some("missing")] {
            let root = tempfile::tempdir().expect("a directory");
            let (node, file) = (node(root.path(), "a", home), root.path().join("a/data").join(HIDDEN));
            node.load(Stage::Open).expect("kept in memory");
            assert!(!file.exists(), "{home:?}");
            assert_eq!(node.place_for_a_copy(), root.path().join("a").join(BESIDE_CONFIGURATION));
            let key = node.key();
            node.load(Stage::Closed).expect("written");
            assert_eq!(SharedKey::read(&file), Ok(key));
        }
    }
}
