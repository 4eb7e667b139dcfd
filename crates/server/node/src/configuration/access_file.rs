//! An access list in a file. It is in force before this node serves clients, and is loaded for the whole cluster whenever it changes.
//!
//! ```text
//!   start with a good file ─► the replica is ready ─► handled ─► clients are served ─► checked each second ─► changed: handled
//!                                                        │
//!                                                        ▼
//!                     a new version: loaded for the cluster; otherwise the list in force stays
//! ```
//! The last change wins, whether the file or `quartet acl load` made it. The replicated state has the digest of the last list that came
//! from a file, and this node's disk has the digest of the last version that it handled. So a restart changes nothing: a list that was
//! loaded since, or that came from another node's file, stays. A file with a fault changes nothing either, and the log has each fault with
//! line and column.

use std::future::pending;
use std::path::{Path, PathBuf};
use std::time::Duration;

use quartet_access::{AccessList, MAXIMUM_TEXT};
use quartet_broker::text_digest;
use quartet_replica::{AccessLoad, Replica, Serving};

use crate::authentication::FileStamps;
use crate::text_file;

/// The configuration key that names the file.
pub(crate) const SETTING: &str = "access.file";

/// How often the file is checked. A check costs one system call.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Most bytes of the file. A list in UTF-16 has twice its length.
const MAXIMUM_FILE: u64 = 2 * MAXIMUM_TEXT as u64 + 2;

/// The content of an access file.
#[derive(Debug)]
pub struct AccessText {
    text: String,
    /// The rules.
    pub list: AccessList,
}

/// Reads a file.
///
/// # Errors
/// All faults, each with file, line and column.
pub fn read(path: &Path) -> Result<AccessText, Vec<String>> {
    let text = text_file::read(path, MAXIMUM_FILE).map_err(|fault| vec![fault.at(path)])?;
    let shown = path.display();
    match AccessList::parse_typed(&text) {
        Ok(list) => Ok(AccessText { text, list }),
        Err(problems) => {
            let say = |p: &quartet_access::Problem| format!("{shown}:{}:{}: {}", p.line, p.column, p.text);
            Err(problems.iter().map(say).collect())
        }
    }
}

/// The file that a node watches.
pub(crate) struct AccessFile {
    path: PathBuf,
    replica: Replica,
    /// At the last check.
    seen: FileStamps,
    /// The version that was handled last: loaded, in force already, or refused.
    done: Option<FileStamps>,
}

impl AccessFile {
    pub(crate) fn new(path: PathBuf, replica: Replica) -> Self {
        Self { path, replica, seen: FileStamps::default(), done: None }
    }

    /// Watches the file while the node runs. Returns the faults of the file if no list is in force that the node could serve clients with.
    pub(crate) async fn watch(mut self) -> String {
        let mut serving = self.replica.serving();
        // Before that, the state of this node may be old.
        let could_serve = |now: &Serving| matches!(now, Serving::AccessList | Serving::Yes);
        if serving.wait_for(could_serve).await.is_err() {
            return pending().await;
        }
        loop {
            let stamps = self.stamps();
            match self.read().await {
                Err(faults) if !self.replica.access().borrow().list.is_loaded() => return faults.join("\n"),
                read => self.handle(read, stamps).await,
            }
            if self.done.is_some() {
                break;
            }
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
        self.replica.set_access_list_settled();
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            let now = self.stamps();
            // The file may still be written: a version counts once it stays the same for one interval.
            let due = self.seen == now && self.done.as_ref() != Some(&now);
            self.seen = now.clone();
            if due && self.replica.serving().borrow().is_yes() {
                let read = self.read().await;
                self.handle(read, now).await;
            }
        }
    }

    fn stamps(&self) -> FileStamps {
        FileStamps::of([self.path.as_path()])
    }

    async fn read(&self) -> Result<AccessText, Vec<String>> {
        let path = self.path.clone();
        let read = tokio::task::spawn_blocking(move || read(&path)).await;
        read.unwrap_or_else(|error| Err(vec![error.to_string()]))
    }

    /// Handles the version that has these stamps.
    async fn handle(&mut self, read: Result<AccessText, Vec<String>>, stamps: FileStamps) {
        let is_done = match read {
            Ok(written) => self.load(&written).await,
            Err(faults) => {
                for fault in faults {
                    tracing::error!("{SETTING} {fault}; the list in force stays");
                }
                true
            }
        };
        if is_done {
            self.done = Some(stamps);
        }
    }

    /// Puts a list in force if it is new. False: it has to be tried again.
    async fn load(&self, written: &AccessText) -> bool {
        let (shown, text) = (self.path.display(), written.list.text());
        let access = self.replica.access().borrow().clone();
        let digest = text_digest(text);
        let seen = self.replica.last_access_file().unwrap_or_else(|error| {
            tracing::warn!("{SETTING} {shown}: the version that was handled last cannot be read: {error}");
            None
        });
        let in_force = plain(access.list.text());
        if in_force != text {
            let is_known = access.file.is_some_and(|file| written.is_version(file));
            let is_old = access.file == Some(digest) || seen.map_or(is_known, |seen| seen == digest);
            // 0.2.0 misread a list with tabs.
            let was_misread = in_force == written.text;
            if is_old && !was_misread {
                tracing::warn!(
                    "the access list of {shown} is not in force: another one was loaded, or the list was cleared, since the file \
                     last changed; this stays so until the file changes again"
                );
            } else {
                let load = AccessLoad { text: text.into(), replaces: access.loaded_at, from_file: true };
                match self.replica.load_access(load).await {
                    Ok(index) => {
                        tracing::info!("the access list of {shown} is in force from entry {}", index.0);
                    }
                    Err(error) => {
                        tracing::warn!("{SETTING} {shown}: {error}");
                        return false;
                    }
                }
            }
        }
        if seen != Some(digest)
            && let Err(error) = self.replica.note_access_file(digest).await
        {
            tracing::warn!("{SETTING} {shown}: {error}");
        }
        true
    }
}

impl AccessText {
    /// Whether this digest is that of this text. 0.2.0 loaded texts with the line ends of the file.
    fn is_version(&self, digest: u64) -> bool {
        [self.list.text(), &self.text]
            .into_iter()
            .any(|text| text_digest(text) == digest || text_digest(&text.replace('\n', "\r\n")) == digest)
    }
}

/// The text with the line ends that files get when they are read.
fn plain(text: &str) -> String {
    text.replace("\r\n", "\n")
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn a_version_loaded_by_0_2_0_is_recognised() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("acl");
        fs::write(&path, "user ann\r\ntopic\tdeny\tsecret\r\n").expect("written");
        let written = read(&path).expect("a list");
        assert_eq!(written.list.text(), "user ann\ntopic\tdeny secret\n");
        for text in [written.list.text(), "user ann\r\ntopic\tdeny\tsecret\r\n"] {
            assert!(written.is_version(text_digest(text)), "{text:?}");
        }
        assert!(!written.is_version(text_digest("user ann\n")));
    }

    #[test]
    fn every_fault_has_its_file_line_and_column() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("acl");
        let said = |text: &[u8]| {
            fs::write(&path, text).expect("written");
            read(&path).expect_err("refused")
        };
        let shown = path.display();
        let faults = said(b"allow everyone publish a/#\nallow somebody publish b\ndeny user ann read c\n");
        assert!(faults[0].starts_with(&format!("{shown}:2:7: ")), "{faults:?}");
        assert!(faults[1].starts_with(&format!("{shown}:3:15: ")), "{faults:?}");
        assert!(said(b"")[0].contains("the list says nothing"));
        assert!(said(b"allow everyone all M\xfcller/#\n")[0].starts_with(&format!("{shown}:1: byte 0xfc")));
    }
}
