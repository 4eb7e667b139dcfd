//! The text of a password file. A change replaces one user's line; all other lines, comments too, stay as they are.

use std::fs;
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::{MetadataExt, fchown};
use std::path::{Path, PathBuf};

use anyhow::{anyhow, ensure};
use quartet_authentication::password_file::LARGEST;
use quartet_packet::Utf8String;
use quartet_text_file as text_file;

use crate::new_file::{self, PRIVATE};

/// A password file, as text.
#[derive(Debug, Default)]
pub(super) struct PasswordFile(String);

/// Rejects user names that MQTT does not allow, or that a password file cannot represent.
pub(super) fn check_name(name: &str) -> anyhow::Result<()> {
    let fits = !name.is_empty() && !name.starts_with('#') && name.trim_end() == name;
    ensure!(
        fits && !name.contains(':')
            && !name.chars().any(char::is_control)
            && Utf8String::try_from(name).is_ok(),
        "{name:?} cannot be a user of a password file; choose a name without ':' that does not begin with '#'"
    );
    Ok(())
}

impl PasswordFile {
    /// Reads a password file. A missing file counts as empty.
    pub(super) fn read(path: &Path) -> anyhow::Result<Self> {
        match text_file::read(path, LARGEST) {
            Ok(text) => Ok(Self(text)),
            Err(fault) if fault.is_missing() => Ok(Self::default()),
            Err(fault) => Err(anyhow!(fault.at(path))),
        }
    }

    pub(super) fn text(&self) -> &str {
        &self.0
    }

    /// The names of all users, in the order of the file.
    pub(super) fn names(&self) -> impl Iterator<Item = &str> {
        self.0.lines().filter_map(name)
    }

    /// Sets the hash of a user, whose line stays in its place; a new user comes last. Returns whether the user is new.
    pub(super) fn set(&mut self, user: &str, hash: &str) -> anyhow::Result<bool> {
        check_name(user)?;
        let line = format!("{user}:{hash}");
        if self.replace(user, Some(&line)) {
            return Ok(false);
        }
        if !self.0.is_empty() && !self.0.ends_with('\n') {
            self.0.push('\n');
        }
        self.0.push_str(&line);
        self.0.push('\n');
        Ok(true)
    }

    /// Removes a user. Returns whether the user existed.
    pub(super) fn remove(&mut self, user: &str) -> bool {
        self.replace(user, None)
    }

    /// Replaces the user's first line with `by`, or deletes it, and returns whether there was one. Duplicate lines are deleted, so that no
    /// old password stays valid.
    fn replace(&mut self, user: &str, by: Option<&str>) -> bool {
        let Some(place) = self.0.lines().position(|line| name(line) == Some(user)) else { return false };
        let mut text = String::with_capacity(self.0.len());
        for (at, line) in self.0.lines().enumerate() {
            if let Some(line) =
                if at == place { by } else { Some(line).filter(|line| name(line) != Some(user)) }
            {
                text.push_str(line);
                text.push('\n');
            }
        }
        self.0 = text;
        true
    }

    /// Writes the file, completely or not at all. It keeps its owner, group and mode, so that a node that runs as another user can still
    /// read it. Symbolic links to it stay.
    pub(super) fn write(&self, path: &Path) -> anyhow::Result<()> {
        // Write a comment if no users are left, because an empty file would look truncated.
        let text = if self.0.trim().is_empty() { NO_USERS } else { &self.0 };
        let path = follow_links(path);
        let beside = PathBuf::from(format!("{}.{}", path.display(), std::process::id()));
        let written = write_new(text, &beside, &path).and_then(|()| fs::rename(&beside, &path));
        if written.is_err() {
            fs::remove_file(&beside).ok();
        }
        written.map_err(|error| {
            let remedy = match error.kind() {
                ErrorKind::PermissionDenied => {
                    "; run this as the owner of the file or as root, who can write to its directory and keep owner and group"
                }
                ErrorKind::ResourceBusy => "; it is a mount of its own: change the original file",
                _ => "",
            };
            anyhow!("{} cannot be written, and stays as it was: {error}{remedy}", path.display())
        })
    }
}

/// The user name on a line, or `None` for a blank line or a comment. The rest of the line is not validated.
fn name(line: &str) -> Option<&str> {
    let name = line.split(':').next().unwrap_or_default().trim();
    (!name.is_empty() && !name.starts_with('#')).then_some(name)
}

/// Text of a file without users.
const NO_USERS: &str = "# nobody\n";

/// Limit of symbolic links to follow: as many as the system follows.
const MOST_LINKS: usize = 40;

/// The file that a path leads to through symbolic links. It need not exist yet.
fn follow_links(path: &Path) -> PathBuf {
    let mut path = path.to_owned();
    for _ in 0..MOST_LINKS {
        match fs::read_link(&path) {
            Ok(target) => path = path.parent().unwrap_or(Path::new("")).join(target),
            Err(_) => break,
        }
    }
    path
}

/// Writes `text` to the temporary file `unfinished`, with the owner, group and mode of the existing file at `path`.
fn write_new(text: &str, unfinished: &Path, path: &Path) -> io::Result<()> {
    let mut file = new_file::create(unfinished, PRIVATE)?;
    file.write_all(text.as_bytes())?;
    if let Ok(old) = fs::metadata(path) {
        let new = file.metadata()?;
        if (old.uid(), old.gid()) != (new.uid(), new.gid()) {
            fchown(&file, Some(old.uid()), Some(old.gid()))?;
        }
        file.set_permissions(old.permissions())?;
    }
    file.sync_all()
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{PermissionsExt, symlink};

    use super::*;

    #[test]
    fn setting_or_removing_a_user_leaves_the_other_lines_unchanged() {
        let mut users = PasswordFile("# ours\nann:1\n\nbob:2".to_owned());
        assert!(!users.set("ann", "3").expect("set"));
        assert_eq!(users.0, "# ours\nann:3\n\nbob:2\n");
        assert!(users.set("eve", "4").expect("set"));
        assert!(users.remove("bob") && !users.remove("bob"));
        assert_eq!(users.0, "# ours\nann:3\n\neve:4\n");
        assert_eq!(users.names().collect::<Vec<_>>(), ["ann", "eve"]);
        for name in ["", "a:b", "#a", "a\nb", "a "] {
            assert!(users.set(name, "5").is_err(), "{name:?}");
        }
    }

    #[test]
    fn setting_or_removing_a_user_deletes_its_duplicate_lines() {
        let twice = || PasswordFile("ann:1\nbob:2\nann:3\n".to_owned());
        let (mut changed, mut removed) = (twice(), twice());
        assert!(!changed.set("ann", "4").expect("set") && removed.remove("ann"));
        assert_eq!((changed.text(), removed.text()), ("ann:4\nbob:2\n", "bob:2\n"));
    }

    #[test]
    fn rewritten_password_file_keeps_its_mode_and_symlinks() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("passwords");
        let mut users = PasswordFile::read(&path).expect("none yet");
        users.set("ann", "1").expect("set");
        let link = directory.path().join("link");
        symlink("passwords", &link).expect("linked");
        users.write(&link).expect("written");
        assert_eq!(
            fs::metadata(&path).expect("there").mode() & 0o777,
            0o600,
            "a new one is its owner's alone"
        );
        fs::set_permissions(&path, fs::Permissions::from_mode(0o640)).expect("opened");
        users.set("bob", "2").expect("set");
        users.write(&link).expect("written");
        assert_eq!(fs::read_to_string(&path).expect("there"), "ann:1\nbob:2\n");
        assert_eq!(fs::metadata(&path).expect("there").mode() & 0o777, 0o640);
        assert_eq!(fs::read_link(&link).expect("a link"), Path::new("passwords"));
        assert_eq!(fs::read_dir(directory.path()).expect("there").count(), 2, "nothing else is left");
        assert!(users.remove("ann") && users.remove("bob"));
        users.write(&path).expect("written");
        assert_eq!(fs::read_to_string(&path).expect("there"), NO_USERS);
        let nowhere = directory.path().join("no/passwords");
        assert!(
            format!("{:#}", users.write(&nowhere).expect_err("no directory")).contains("stays as it was")
        );
    }
}
