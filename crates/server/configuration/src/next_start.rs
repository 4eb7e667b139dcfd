//! Checks whether a running node could restart with its files as they are on disk now.
//!
//! The certificates and login files that are in use are watched elsewhere. This module checks the other files: the configuration, the
//! tokens, the ACL, and files that only an edited configuration names. It only reports faults, and applies no change.

use std::path::{Path, PathBuf};
use std::time::Instant;

use quartet_edge::file_watch::{FileStamps, FileWatch, RefusedFile};

use super::file_set::FileSet;
use super::{Config, Overrides};

/// Checks whether the files on disk would let this node start again.
pub struct NextStart {
    path: PathBuf,
    overrides: Overrides,
    /// The files that the node was started with.
    started: Vec<FileSet>,
    /// The files that the last check examined, in addition to the configuration file.
    checked: Vec<FileSet>,
}

impl NextStart {
    /// Creates the check for a node that was started with the configuration `started`. Returns `None` if `path` is not a regular file: a
    /// pipe cannot be read twice.
    pub fn new(path: &Path, overrides: Overrides, started: &Config) -> Option<Self> {
        let started = Vec::from_iter(started.file_sets());
        let checked = started.iter().filter(|set| set.is_read_late()).cloned().collect();
        path.is_file().then(|| Self { path: path.to_owned(), overrides, started, checked })
    }

    /// Checks the files if `watch` says that a check is due. `reloaded` is the last configuration that the node has accepted. Blocks on
    /// file I/O.
    pub fn look(&mut self, watch: &FileWatch, reloaded: &Config) {
        if watch.is_due(&self.stamps(), self.checked.iter().any(FileSet::is_tls), Instant::now()) {
            self.check(watch, reloaded);
        }
    }

    /// Checks the files now, and records the faulty ones in `watch`. Blocks on file I/O.
    pub fn check(&mut self, watch: &FileWatch, reloaded: &Config) {
        let (stamps, mut refused) = (self.stamps(), Vec::new());
        self.checked = self.started.iter().filter(|set| set.is_read_late()).cloned().collect();
        match Config::load(&self.path, self.overrides.clone()) {
            Ok(config) => self.checked.extend(config.file_sets().filter(|set| match set {
                FileSet::Authentication(files) => **files != reloaded.authentication,
                set => !self.started.contains(set),
            })),
            Err(error) => {
                let fault = without_values(error.to_string().lines().next().unwrap_or_default());
                let shown = self.path.display().to_string();
                let fault = if fault.contains(&shown) { fault } else { format!("{shown}: {fault}") };
                refused.push(RefusedFile { setting: String::new(), path: self.path.clone(), fault });
            }
        }
        refused.extend(self.checked.iter().flat_map(FileSet::faults));
        if watch.note(stamps, refused.clone(), Instant::now()) {
            for RefusedFile { fault, .. } in refused {
                tracing::error!("this node could not start with a file as it is now: {fault}");
            }
        }
    }

    fn stamps(&self) -> FileStamps {
        FileStamps::of(self.checked.iter().flat_map(FileSet::paths).chain([&*self.path]))
    }
}

/// Replaces quoted values in an error message with an ellipsis. Read-only operators see the message in the status, and a URL in the
/// configuration may contain a secret.
fn without_values(fault: &str) -> String {
    Vec::from_iter(fault.replace("\\\"", "").split('"').step_by(2)).join("\"…\"")
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    const GOOD: &str = "node = { name = 'a', data_dir = 'data' }\nlistener = [{ address = '127.0.0.1:1' }]\n\
        cluster = { address = '127.0.0.1:2', seeds = ['a=127.0.0.1:2'] }\naccess.file = 'acl'\n";

    #[test]
    fn file_that_would_prevent_a_restart_is_reported_until_it_is_fixed() {
        let directory = tempfile::tempdir().expect("a directory");
        let [path, acl, users] = ["quartet.toml", "acl", "users"].map(|name| directory.path().join(name));
        fs::write(&path, GOOD).expect("written");
        let config = Config::load(&path, Overrides::default()).expect("good");
        let mut next = NextStart::new(&path, Overrides::default(), &config).expect("a file");
        let watch = FileWatch::default();
        let with_users = format!("{GOOD}authentication.password_file.path = 'users'");
        let [unquoted, wrong] = ["http://a/sesame", "'ftp://a/sesame'"]
            .map(|url| format!("{GOOD}[authentication.http]\nurl = {url}"));
        for (file, text, wanted) in [
            (&acl, Some("default deny"), vec![]),
            (&acl, None, vec![&acl]),
            (&path, Some(&unquoted), vec![&path, &acl]),
            (&acl, Some("default deny"), vec![&path]),
            (&path, Some(&wrong), vec![&path]),
            (&path, Some(&with_users), vec![&users]),
            (&users, Some("# nobody"), vec![]),
            (&path, None, vec![&path]),
        ] {
            text.map_or_else(|| fs::remove_file(file), |text| fs::write(file, text)).expect("changed");
            (0..2).for_each(|_| next.look(&watch, &config));
            let refused = watch.refused();
            assert!(refused.iter().map(|file| &file.path).eq(wanted), "{text:?}: {refused:?}");
            assert!(refused.iter().all(|file| !file.fault.contains("sesame")), "{refused:?}");
        }
    }
}
