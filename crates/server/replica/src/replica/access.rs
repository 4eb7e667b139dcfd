//! Proposes an ACL until it is in force here.

use std::sync::Arc;
use std::time::Duration;

use quartet_acl::AccessList;
use quartet_broker::{AccessState, ClusterCommand, LoadAccess, LogIndex};
use tokio::sync::watch;

use crate::disk::data_directory::ACCESS_FILE_SLOT;
use crate::{Error, Replica};

/// An ACL is proposed again after this time: a proposal may be lost with its leader, and applying it twice changes nothing.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// How long to wait for an ACL to be committed: enough for several elections.
const GIVEN_UP: Duration = Duration::from_secs(10);

/// The format of the stored digest of the access file.
const SEEN_VERSION: u8 = 1;

/// A new ACL for the cluster.
#[derive(Clone, Debug)]
pub struct AccessLoad {
    /// The text of the ACL; empty to remove the ACL.
    pub text: Arc<str>,
    /// The log index at which the ACL to be replaced was loaded: its [`AccessState::loaded_at`].
    pub replaces: LogIndex,
    /// Whether the ACL comes from a file that a node watches.
    pub from_file: bool,
}

impl Replica {
    /// The ACL that is in force on this node.
    #[must_use]
    pub fn access(&self) -> watch::Receiver<AccessState> {
        self.parts.view.access.subscribe()
    }

    /// Reports that the configured ACL ([`Config::access_list`](crate::Config::access_list)), or an ACL that takes priority over it, is in
    /// force. This node may serve clients from now on.
    pub fn set_access_list_settled(&self) {
        self.parts.gates.own_file_is_processed();
    }

    /// The [digest](quartet_broker::text_digest) of the last version of the access file that this node processed, if there was one.
    ///
    /// # Errors
    /// [`Error::Log`] if the stored digest cannot be read.
    pub fn last_access_file(&self) -> Result<Option<u64>, Error> {
        let Some(formed) = self.formation.formed() else { return Ok(None) };
        let note = formed.log.slot(ACCESS_FILE_SLOT)?.unwrap_or_default();
        // Ignore a value with another format version, which a later release has written.
        Ok(note
            .split_first()
            .filter(|(version, _)| **version == SEEN_VERSION)
            .and_then(|(_, digest)| Some(u64::from_be_bytes(digest.try_into().ok()?))))
    }

    /// Stores the digest of the access file that this node has processed. It is durable when this returns.
    ///
    /// # Errors
    /// [`Error::Log`] if the digest cannot be written.
    pub async fn note_access_file(&self, digest: u64) -> Result<(), Error> {
        let Some(formed) = self.formation.formed() else { return Ok(()) };
        let note = [&[SEEN_VERSION], digest.to_be_bytes().as_slice()].concat();
        Ok(formed.log.save_slot(ACCESS_FILE_SLOT, &note).await?)
    }

    /// Loads an ACL and waits until it is in force here. On every node it is in force from the same entry on, which is returned.
    ///
    /// # Errors
    /// [`Error::Access`]: the text is not a valid list, another list came first, or the list was not committed.
    pub async fn load_access(&self, load: AccessLoad) -> Result<LogIndex, Error> {
        let AccessLoad { text, replaces, from_file } = load;
        let list = if text.is_empty() { Ok(AccessList::default()) } else { AccessList::parse_typed(&text) };
        let text: Arc<str> = match list {
            Ok(list) => list.text().into(),
            Err(problems) => {
                let what = problems.first().map(ToString::to_string).unwrap_or_default();
                return Err(Error::Access { what, remedy: "correct the list" });
            }
        };
        let mut access = self.access();
        let in_force = async {
            loop {
                let now = access.borrow_and_update().clone();
                if now.loaded_at != replaces {
                    return now;
                }
                let text = Arc::clone(&text);
                self.propose_cluster(&ClusterCommand::LoadAccess(LoadAccess { text, replaces, from_file }));
                // A time-out needs no handling: the next iteration checks which ACL is in force.
                let _changed = tokio::time::timeout(RETRY_INTERVAL, access.changed()).await;
            }
        };
        match tokio::time::timeout(GIVEN_UP, in_force).await {
            Ok(now) if now.list.text() == &*text => Ok(now.loaded_at),
            Ok(now) => Err(Error::Access {
                what: format!("another ACL came first, with entry {}", now.loaded_at.0),
                remedy: "look at it (quartet acl show), then load yours again",
            }),
            Err(_) => Err(Error::Access {
                what: format!("the ACL is not committed after {} s", GIVEN_UP.as_secs()),
                remedy: "it may still come into force: see quartet cluster status and quartet acl show",
            }),
        }
    }
}
