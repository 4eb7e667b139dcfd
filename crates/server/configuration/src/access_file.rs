//! Watches the ACL file, and loads it for the whole cluster whenever it changes. This node serves no clients until an ACL is in force.
//!
//! ```text
//!   start with a good file ─► the replica is ready ─► handled ─► clients are served ─► checked each second ─► changed: handled
//!                                                        │
//!                                                        ▼
//!                     a new version: loaded for the cluster; otherwise the list in force stays
//! ```
//! The ACL is replicated state. A file provides the cluster's first ACL, and after that replaces it only when edited, that is, when it
//! differs from the last version recorded on this node's disk. So a restart, a new disk or a restore changes nothing. Neither does an
//! invalid file, whose errors are logged with line and column.
//!
//! An edit is refused while the ACL has another owner (`acl_owner.rs`), and if its plan needs force. One node's file may also have fallen
//! behind another's. Then an edit that would undo a newer restriction is refused. In each case, an edit of only comments loads nothing.
//!
//! Adding a file to a node that has served without one also counts as an edit, if it is the cluster's first ACL file and holds an ACL that
//! the cluster never had.

use std::future::pending;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use arc_swap::ArcSwapOption;
use quartet_acl::{AccessList, MAXIMUM_TEXT};
use quartet_broker::{AccessState, text_digest};
use quartet_replica::{AccessLoad, Replica, Serving};

use super::acl_owner::AclOwner;
use super::file_set::refused;
use quartet_edge::file_watch::{FileStamps, FileWatch};
use quartet_text_file as text_file;

/// The configuration key that names the file.
pub const SETTING: &str = "access.file";

/// How often the file is checked. A check costs one system call.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Maximum size of the ACL file in bytes: twice the text limit plus a byte order mark, to allow for UTF-16.
const MAXIMUM_FILE: u64 = 2 * MAXIMUM_TEXT as u64 + 2;

/// The value recorded on disk instead of a file digest when the node serves without an ACL file.
const NO_FILE: u64 = 0;

/// The text of an ACL file, and its parsed rules.
#[derive(Debug)]
pub struct AccessText {
    text: String,
    /// The parsed ACL rules.
    pub list: AccessList,
}

/// Reads and parses an ACL file.
///
/// # Errors
/// Returns all errors, each with file, line and column.
pub fn read(path: &Path) -> Result<AccessText, Vec<String>> {
    let text = text_file::read(path, MAXIMUM_FILE).map_err(|fault| vec![fault.at(path)])?;
    let shown = path.display();
    match AccessList::parse_typed(&text) {
        Ok(list) => Ok(AccessText { text, list }),
        Err(problems) => {
            let say = |p: &quartet_acl::Problem| format!("{shown}:{}:{}: {}", p.line, p.column, p.text);
            Err(problems.iter().map(say).collect())
        }
    }
}

/// The state of the ACL file, as reported in the node's status.
#[derive(Default)]
pub struct AccessFileState {
    /// The text of the file's last valid version, for comparison with the ACL in force.
    pub text: ArcSwapOption<String>,
    /// Detects changes to the file, and holds the errors of a newer version that was rejected.
    pub watch: FileWatch,
    /// The command that puts the file in force, while a valid version of it is refused.
    pub forcing_command: ArcSwapOption<String>,
    /// The text of that version.
    pub refused_text: ArcSwapOption<String>,
}

/// Makes the plan of loading an ACL. Its error says why the ACL is refused.
pub type PlanCheck =
    Box<dyn Fn(AccessList) -> Pin<Box<dyn Future<Output = Result<(), String>> + Send>> + Send + Sync>;

enum NotLoaded {
    /// The ACL in force stays until an operator acts.
    Refused(String),
    /// The next check tries again.
    Failed(quartet_replica::Error),
}

/// The watcher of a node's ACL file.
pub struct AccessFile {
    path: PathBuf,
    replica: Replica,
    state: Arc<AccessFileState>,
    check: PlanCheck,
    /// True until the file has been handled once since start-up: loaded, found to need no loading, or found invalid.
    is_start: bool,
    /// Whether the last attempt to load the ACL into the cluster failed.
    has_failed: bool,
}

impl AccessFile {
    /// Creates a watcher for the ACL file at `path`.
    pub fn new(path: PathBuf, replica: Replica, state: Arc<AccessFileState>, check: PlanCheck) -> Self {
        Self { path, replica, state, check, is_start: true, has_failed: false }
    }

    /// Watches the file for as long as the node runs. Returns, with the errors, only if the file is invalid at start-up and the cluster has
    /// no ACL to fall back on.
    pub async fn watch(mut self) -> String {
        let mut serving = self.replica.serving();
        // Wait until the node has caught up, because its copy of the ACL may be outdated before then.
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
            if !self.is_start {
                break;
            }
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
        self.replica.set_access_list_settled();
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            let now = self.stamps();
            let refused_text = self.state.refused_text.load_full();
            let is_forced =
                refused_text.is_some_and(|text| *text == self.replica.access().borrow().list.text());
            let due = is_forced || self.state.watch.is_due(&now, false, Instant::now());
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
        let read = quartet_host::thread::spawn_blocking(move || read(&path)).await;
        read.unwrap_or_else(|error| Err(vec![error.to_string()]))
    }

    /// Loads a freshly read version of the file, or logs its errors. `stamps` is the file's metadata from before the read.
    async fn handle(&mut self, read: Result<AccessText, Vec<String>>, stamps: FileStamps) {
        let mut forcing_command = None;
        let mut refused_text = None;
        let (faults, has_failed) = match read {
            Ok(written) => match self.load(&written).await {
                Ok(()) => (Vec::new(), false),
                Err(NotLoaded::Refused(why)) => {
                    let path = std::path::absolute(&self.path).unwrap_or_else(|_| self.path.clone());
                    forcing_command = Some(Arc::new(format!("quartet acl load {} --force", path.display())));
                    refused_text = Some(Arc::new(written.list.text().to_owned()));
                    (vec![format!("{}: {why}", self.path.display())], false)
                }
                Err(NotLoaded::Failed(error)) => (vec![format!("{}: {error}", self.path.display())], true),
            },
            Err(faults) => (faults, false),
        };
        self.is_start &= has_failed;
        // Do not report a first failure: another node may just have loaded the same edit. The next check tries again.
        if !std::mem::replace(&mut self.has_failed, has_failed) && has_failed {
            return;
        }
        let advice = forcing_command
            .as_ref()
            .map(|command| format!(". To accept that, run {command}"))
            .unwrap_or_default();
        self.state.forcing_command.store(forcing_command);
        self.state.refused_text.store(refused_text);
        let faults = refused(SETTING, &self.path, faults);
        if self.state.watch.note(stamps, faults.clone(), Instant::now()) {
            for file in faults {
                tracing::error!("{}{advice}; the list in force stays", file.fault);
            }
        }
    }

    /// Checks an edit of a file whose last version has the digest `seen`. Returns whether to load it.
    fn check_edit(&self, new: &AccessList, seen: u64, access: &AccessState) -> Result<bool, NotLoaded> {
        let owner = self.replica.read(|broker| AclOwner::of(broker, Some(seen)));
        let was_in_force = seen == text_digest(&plain(access.list.text()));
        if was_in_force && !matches!(owner, Some(AclOwner::Apply(_))) {
            return Ok(true);
        }
        let earlier = |digest: u64| access.history.0.iter().find(|list| list.digest == digest);
        // A version with only new comments was never in force, and has the rules of the last file that was.
        let in_history = || earlier(seen).or_else(|| earlier(access.file?)).map(|list| list.text.to_string());
        let last = self
            .state
            .text
            .load()
            .as_deref()
            .cloned()
            .or_else(in_history)
            .and_then(|text| AccessList::restore(&text).ok());
        let keeps_its_rules = last.as_ref().is_some_and(|last| last.changes_to(new).is_empty());
        if let Some(other @ (AclOwner::Apply(_) | AclOwner::Operators)) = owner {
            if keeps_its_rules {
                return Ok(false);
            }
            return Err(NotLoaded::Refused(format!(
                "the owner of the ACL is {other}, whose changes this file would replace; quartet acl show prints the ACL to begin from"
            )));
        }
        // If the last version is unknown, nothing shows that a rule was edited.
        let last = last.as_ref().unwrap_or(new);
        let Some(rule) = access.list.restriction_undone_by(new, last) else {
            return Ok(!keeps_its_rules || !access.list.is_loaded());
        };
        Err(NotLoaded::Refused(format!(
            "the file has fallen behind the cluster's ACL, and undoes a later change of {rule:?}; quartet acl show prints the ACL to begin from"
        )))
    }

    /// Whether the file was edited so that it has the ACL which operators have loaded.
    fn takes_acl_back(&self, text: &str, seen: Option<u64>, access: &AccessState) -> bool {
        let is_edited = seen.is_some_and(|seen| ![NO_FILE, text_digest(text)].contains(&seen));
        is_edited
            && access.list.text() == text
            && self.replica.read(|broker| AclOwner::of(broker, None)) == Some(AclOwner::Operators)
    }

    /// Loads the file's ACL for the cluster if it is a new edit, and records the file's digest on this node's disk.
    async fn load(&self, written: &AccessText) -> Result<(), NotLoaded> {
        let shown = self.path.display();
        let text = written.list.text();
        let access = self.replica.access().borrow().clone();
        let digest = text_digest(text);
        let seen = self.replica.last_access_file().unwrap_or_else(|error| {
            tracing::warn!("{SETTING} {shown}: the version that was handled last cannot be read: {error}");
            None
        });
        let in_force = plain(access.list.text());
        if in_force != text {
            let is_old = is_old(digest, seen, self.is_start, &access);
            // Release 0.2.0 misparsed ACLs that contain tabs, so reload such an ACL even though the file is unchanged.
            let was_misread = in_force == written.text;
            if is_old && !was_misread {
                tracing::warn!(
                    "the ACL of {shown} is not in force: the cluster has a newer one, or it was cleared; this stays so \
                     until the file is edited"
                );
            } else if let Some(seen) = seen.filter(|seen| *seen != NO_FILE && !was_misread)
                && !self.check_edit(&written.list, seen, &access)?
            {
                tracing::warn!(
                    "the edit of {shown} changes no rule, so the cluster's newer ACL stays; quartet acl load puts the file in force"
                );
            } else {
                (self.check)(written.list.clone()).await.map_err(NotLoaded::Refused)?;
                let load = AccessLoad { text: text.into(), replaces: access.loaded_at, from_file: true };
                let index = self.replica.load_access(load).await.map_err(NotLoaded::Failed)?;
                tracing::info!(
                    "the ACL of {shown} is in force from entry {}; its owner is {SETTING}",
                    index.0
                );
            }
        } else if self.takes_acl_back(text, seen, &access) {
            // The same text again, so that every node names the file as the owner.
            let load = AccessLoad { text: text.into(), replaces: access.loaded_at, from_file: true };
            self.replica.load_access(load).await.map_err(NotLoaded::Failed)?;
        }
        self.state.text.store(Some(Arc::new(text.to_owned())));
        if seen != Some(digest)
            && let Err(error) = self.replica.note_access_file(digest).await
        {
            tracing::warn!("{SETTING} {shown}: {error}");
        }
        Ok(())
    }
}

/// Records on disk that this node serves without an ACL file, so that adding one later can be told apart from starting with a new disk.
/// This is needed only once the cluster has an ACL, because until then a file is loaded anyway.
pub async fn note_absence(replica: Replica) {
    let has_list = replica.access().wait_for(|access| access.list.is_loaded()).await.is_ok();
    let serves = replica.serving().wait_for(|serving| serving.is_yes()).await.is_ok();
    if has_list
        && serves
        && matches!(replica.last_access_file(), Ok(None))
        && let Err(error) = replica.note_access_file(NO_FILE).await
    {
        tracing::warn!("a first {SETTING} on this node will not replace the ACL until it is edited: {error}");
    }
}

/// Whether the file with this digest is not a new edit, and so must not replace the ACL. `seen` is the last digest recorded on this node's
/// disk.
fn is_old(digest: u64, seen: Option<u64>, is_start: bool, access: &AccessState) -> bool {
    let Some(seen) = seen else { return access.list.is_loaded() || access.file.is_some() };
    // While this node was down, the same edit may have come into force through another node, and may have been replaced since.
    let mut versions =
        [text_digest(access.list.text())].into_iter().chain(access.history.0.iter().map(|list| list.digest));
    let is_overtaken = is_start && versions.find(|version| [digest, seen].contains(version)) == Some(digest);
    let is_further_file = seen == NO_FILE && access.file.is_some();
    is_further_file || seen == digest || access.file == Some(digest) || is_overtaken
}

/// Converts CRLF to LF, as reading a file does, so that the texts can be compared.
fn plain(text: &str) -> String {
    text.replace("\r\n", "\n")
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn reading_an_acl_file_normalizes_line_endings_and_the_tab_before_a_topic() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("acl");
        fs::write(&path, "user ann\r\ntopic\tdeny\tsecret\r\n").expect("written");
        let written = read(&path).expect("a list");
        assert_eq!(written.list.text(), "user ann\ntopic\tdeny secret\n");
    }

    #[test]
    fn acl_file_errors_report_file_line_and_column() {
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
        assert!(
            said(b"allow everyone all M\xfcller/#\n")[0].starts_with(&format!("{shown}:1: it is not UTF-8"))
        );
    }

    #[test]
    fn acl_file_replaces_the_cluster_acl_only_if_it_was_edited() {
        use quartet_broker::{AccessHistory, EarlierAccess};
        let earlier = ["second", "first"]
            .map(|text| EarlierAccess::new(text.into(), Default::default(), Default::default()));
        let list = AccessList::parse_typed("default deny").expect("a list");
        let access = AccessState { list, history: AccessHistory(earlier.into()), ..AccessState::default() };
        for (what, file, seen, is_start, counts) in [
            ("a new disk", "other", None, true, false),
            ("a restart", "first", Some("first"), true, false),
            ("an edit that the cluster has passed", "second", Some("first"), true, false),
            ("an edit", "other", Some("first"), true, true),
            ("an edit that goes back", "first", Some("second"), true, true),
            ("an edit beside a running node", "second", Some("first"), false, true),
        ] {
            assert_eq!(
                !is_old(text_digest(file), seen.map(text_digest), is_start, &access),
                counts,
                "{what}"
            );
        }
        assert!(!is_old(1, Some(NO_FILE), true, &access), "the first file of a cluster");
        assert!(is_old(text_digest("first"), Some(NO_FILE), true, &access), "a list that was replaced");
        assert!(is_old(1, Some(NO_FILE), true, &AccessState { file: Some(2), ..access }), "a further file");
        assert!(!is_old(1, None, true, &AccessState::default()), "a file seeds a new cluster");
    }
}
