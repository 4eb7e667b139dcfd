//! Looks up the secrets of links by name. A link cannot name an arbitrary path or environment variable, because it could then send the
//! node's own keys to its target.

use std::path::PathBuf;

use quartet_link_runner::Secrets;
use quartet_link_runner::error::SecretError;

use quartet_text_file as text_file;

/// The maximum size of a secret, in bytes. It is enough for a bundle of CAs.
const LARGEST: u64 = 1 << 20;

pub(super) struct NodeSecrets {
    /// The directory with one file per secret (configuration key `links.secrets`).
    pub(super) directory: Option<PathBuf>,
}

impl Secrets for NodeSecrets {
    fn read(&self, name: &str) -> Result<String, SecretError> {
        let variable = format!("QUARTET_SECRET_{}", name.to_ascii_uppercase().replace(['-', '.'], "_"));
        let missing = |place: &str| SecretError::Missing {
            name: name.to_owned(),
            variable: variable.clone(),
            place: place.to_owned(),
        };
        let text =
            match (std::env::var(&variable), self.directory.as_ref().map(|directory| directory.join(name))) {
                (Ok(text), _) => text,
                (Err(_), None) => return Err(missing("a file into the directory of links.secrets")),
                (Err(_), Some(path)) => text_file::read(&path, LARGEST).map_err(|fault| {
                    if fault.is_missing() {
                        missing(&path.to_string_lossy())
                    } else {
                        SecretError::UnreadableFile { fault: fault.at(&path) }
                    }
                })?,
            };
        match text.trim_end_matches(['\r', '\n']) {
            "" => Err(SecretError::Empty { name: name.to_owned() }),
            text => Ok(text.to_owned()),
        }
    }
}
