//! Caches the public keys for verifying JWTs on this node's disk. They are not replicated: each node fetches them from the key server
//! itself.

use crate::disk::data_directory::TOKEN_KEYS_SLOT;
use crate::{Error, Replica};

impl Replica {
    /// Whether keys can be stored yet, which requires a formatted data directory.
    #[must_use]
    pub fn can_store_token_keys(&self) -> bool {
        self.formation.formed().is_some()
    }

    /// The JWT keys that were stored last, if any.
    #[must_use]
    pub fn stored_token_keys(&self) -> Option<Vec<u8>> {
        self.formation.formed()?.log.slot(TOKEN_KEYS_SLOT).ok()?
    }

    /// Stores the JWT keys if they have changed, and if this node has a disk yet.
    ///
    /// # Errors
    /// [`Error::Log`] if the keys cannot be written.
    pub async fn store_token_keys(&self, keys: &[u8]) -> Result<(), Error> {
        match self.formation.formed().filter(|_| self.stored_token_keys().as_deref() != Some(keys)) {
            Some(formed) => Ok(formed.log.save_slot(TOKEN_KEYS_SLOT, keys).await?),
            None => Ok(()),
        }
    }
}
