//! A shared key, and its file: one line of text that only the owner and the group can read.

use std::fmt;
use std::fs::{self, File, OpenOptions};
use std::io::{self, ErrorKind, Read, Write};
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The fewest bytes of a key. Whoever reaches the port gets a proof, and can test guesses against it at leisure.
const SHORTEST: usize = 32;

/// The most bytes of a key's file. A longer file is something else.
const LONGEST: u64 = 1024;

/// The permissions to read and to write of all other accounts.
const OF_OTHERS: u32 = 0o006;

/// A key. It is never printed.
#[derive(Clone, PartialEq, Eq)]
pub struct SharedKey(Arc<[u8]>);

/// Why the file of a key cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the shared key {}: {why}; {remedy}", .path.display())]
pub struct KeyFileError {
    path: PathBuf,
    why: String,
    remedy: &'static str,
}

impl KeyFileError {
    fn new(path: &Path, why: impl Into<String>, remedy: &'static str) -> Self {
        Self { path: path.to_owned(), why: why.into(), remedy }
    }
}

impl From<KeyFileError> for crate::Error {
    fn from(KeyFileError { path, why, remedy }: KeyFileError) -> Self {
        Self::Config { what: format!("the shared key {}: {why}", path.display()), remedy }
    }
}

impl SharedKey {
    /// A new key of 256 bits.
    #[must_use]
    pub fn random() -> Self {
        let [high, low] = rand::random::<[u128; 2]>();
        Self(format!("{high:032x}{low:032x}").as_bytes().into())
    }

    /// The secret itself.
    #[must_use]
    pub fn secret(&self) -> &[u8] {
        &self.0
    }

    /// Reads a key. Blocks.
    ///
    /// # Errors
    /// If the file cannot be read, is open to other accounts, or holds no key.
    pub fn read(path: &Path) -> Result<Self, KeyFileError> {
        const MAKE: &str =
            "copy the file of another node, or make one with: (umask 077; openssl rand -hex 32 > FILE)";
        let unreadable = |error: io::Error| {
            let remedy = match error.kind() {
                ErrorKind::PermissionDenied => {
                    "the node's user needs to read it (chgrp quartet, chmod 0640), and commands need sudo"
                }
                _ => MAKE,
            };
            KeyFileError::new(path, error.to_string(), remedy)
        };
        // Looked at before it is opened, because opening a pipe would wait.
        let about = fs::metadata(path).map_err(unreadable)?;
        if !about.is_file() || about.len() > LONGEST {
            return Err(KeyFileError::new(path, format!("it is no file of at most {LONGEST} bytes"), MAKE));
        }
        if about.permissions().mode() & OF_OTHERS != 0 {
            let remedy = "run chmod o-rw on it (in Kubernetes: defaultMode: 0440)";
            return Err(KeyFileError::new(path, "every account of this machine has access to it", remedy));
        }
        let mut text = Vec::new();
        File::open(path).and_then(|file| file.take(LONGEST).read_to_end(&mut text)).map_err(unreadable)?;
        let secret = text.trim_ascii();
        if secret.len() < SHORTEST {
            return Err(KeyFileError::new(path, format!("it has fewer than {SHORTEST} characters"), MAKE));
        }
        Ok(Self(secret.into()))
    }

    /// Writes this key to `path` unless a file is there, and returns the key of that file. Processes that do this at the same time all get
    /// the same key. Blocks.
    ///
    /// # Errors
    /// If the file cannot be written, or is faulty.
    pub fn store_unless_present(&self, path: &Path) -> Result<Self, KeyFileError> {
        if !path.exists() {
            self.create(path).map_err(|error| {
                let remedy = "copy the file of another node there, or name a place that can be written in cluster.shared_key";
                KeyFileError::new(path, format!("it is missing, and cannot be made: {error}"), remedy)
            })?;
        }
        Self::read(path)
    }

    fn create(&self, path: &Path) -> io::Result<()> {
        let unfinished = path.with_added_extension(format!("{:016x}", rand::random::<u64>()));
        let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&unfinished)?;
        let written = file.write_all(&[self.secret(), b"\n"].concat()).and_then(|()| file.sync_all());
        // A link, unlike a rename, never replaces the file of a process that was faster.
        let placed = written.and_then(|()| match fs::hard_link(&unfinished, path) {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => Ok(()),
            // Some file systems have no links.
            Err(_) if !path.exists() => fs::rename(&unfinished, path),
            linked => linked,
        });
        fs::remove_file(&unfinished).ok();
        placed?;
        let dir = path.parent().filter(|dir| !dir.as_os_str().is_empty());
        File::open(dir.unwrap_or(Path::new(".")))?.sync_all()
    }
}

impl fmt::Debug for SharedKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SharedKey")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn processes_that_make_a_key_at_once_get_the_same_one_in_a_private_file() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("key");
        let make = || SharedKey::random().store_unless_present(&path).expect("made");
        let keys = std::thread::scope(|scope| {
            [(); 8].map(|()| scope.spawn(make)).map(|thread| thread.join().expect("no panic"))
        });
        assert!(keys.iter().all(|key| *key == keys[0]));
        assert_eq!(fs::metadata(&path).expect("there").permissions().mode() & 0o777, 0o600);
        assert_eq!(fs::read_dir(dir.path()).expect("there").count(), 1, "nothing else is left");
    }

    #[test]
    fn a_file_that_others_can_read_or_that_holds_no_key_is_refused() {
        let dir = tempfile::tempdir().expect("a directory");
        let read = |text: &str, mode| {
            let path = dir.path().join("key");
            fs::write(&path, text).expect("written");
            fs::set_permissions(&path, fs::Permissions::from_mode(mode)).expect("set");
            SharedKey::read(&path).map_err(|error| error.to_string())
        };
        let key = "k".repeat(SHORTEST);
        assert_eq!(read(&format!("{key}\r\n"), 0o640).expect("the group may").secret(), key.as_bytes());
        for mode in [0o644, 0o602] {
            assert!(read(&key, mode).expect_err("open").contains("chmod o-rw"));
        }
        assert!(read(&key[1..], 0o600).expect_err("short").contains("fewer than 32"));
        assert!(read(&key.repeat(40), 0o600).expect_err("long").contains("at most 1024"));
        assert!(SharedKey::read(dir.path()).is_err());
    }
}
