//! Checks the owner and the permissions of a node's data directory.
//!
//! Commands that write to the data directory of a stopped node must run as its owner, or the node cannot open the files.

use std::ffi::CString;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{self, Path};

use anyhow::{Context, anyhow};
use nix::errno::Errno;
use nix::fcntl::{AT_FDCWD, AtFlags};
use nix::unistd::{AccessFlags, Gid, Uid, User, faccessat, setgid, setuid};

use crate::system;

/// Refuses to run as root if the data directory belongs to another user. The error names the user to run as.
pub(crate) fn check(data_dir: &Path) -> anyhow::Result<()> {
    match owner(data_dir) {
        Some(owner) if Uid::effective().is_root() && !owner.is_root() => Err(refusal(data_dir, owner)),
        Some(_) | None => Ok(()),
    }
}

/// If running as root and the data directory belongs to another user, permanently switches to that user. Root may read every file, so
/// checks as root say nothing about the node. Returns whether the user has changed.
pub(super) fn become_owner(data_dir: &Path) -> anyhow::Result<bool> {
    let Some(directory) = nearest(data_dir).filter(|found| Uid::effective().is_root() && found.uid() != 0)
    else {
        return Ok(false);
    };
    let owner = Uid::from_raw(directory.uid());
    let change = || -> anyhow::Result<()> {
        match User::from_uid(owner)? {
            Some(user) => {
                system::set_groups(Some((&CString::new(user.name)?, user.gid)))?;
                setgid(user.gid)?;
            }
            // The owner has no entry in the user database, as is common in containers. Use the directory's group.
            None => {
                system::set_groups(None)?;
                setgid(Gid::from_raw(directory.gid()))?;
            }
        }
        Ok(setuid(owner)?)
    };
    change().with_context(|| format!("root cannot become user {owner}, who owns {}", data_dir.display()))?;
    Ok(true)
}

/// The name of the user of this process, or its number.
pub(super) fn this_user() -> String {
    let id = Uid::effective();
    User::from_uid(id).ok().flatten().map_or_else(|| id.to_string(), |user| user.name)
}

/// If the current user cannot create the data directory or write to it, returns the problem and its remedy.
pub(super) fn obstacle(data_dir: &Path) -> Option<(String, String)> {
    let data_dir = path::absolute(data_dir).ok()?;
    let there = data_dir.ancestors().find(|path| path.exists())?;
    let (user, shown) = (this_user(), data_dir.display());
    let elsewhere = "choose another node.data_dir".to_owned();
    if !there.is_dir() {
        return Some((format!("{} is not a directory", there.display()), elsewhere));
    }
    match faccessat(AT_FDCWD, there, AccessFlags::W_OK | AccessFlags::X_OK, AtFlags::AT_EACCESS) {
        Err(Errno::EROFS) => Some((format!("{shown} is on a read-only file system"), elsewhere)),
        Err(Errno::EACCES) if there == data_dir => Some((
            format!("user {user} may not write to {shown}"),
            format!(
                "run the command as its owner, or if the node is to run as {user}: sudo chown -R {user} {shown}"
            ),
        )),
        Err(Errno::EACCES) => Some((
            format!("user {user} may not make {shown}"),
            format!("make it with sudo install -d -m 700 -o {user} {shown}, or {elsewhere}"),
        )),
        Ok(()) | Err(_) => None,
    }
}

/// The owner of the data directory, or of the nearest existing directory above it.
fn owner(data_dir: &Path) -> Option<Uid> {
    nearest(data_dir).map(|there| Uid::from_raw(there.uid()))
}

fn nearest(data_dir: &Path) -> Option<fs::Metadata> {
    path::absolute(data_dir).ok()?.ancestors().find_map(|directory| fs::metadata(directory).ok())
}

fn refusal(data_dir: &Path, owner: Uid) -> anyhow::Error {
    let known = User::from_uid(owner).ok().flatten();
    // For a user without a name, `sudo -u` takes the numeric id as `#UID`.
    let user = known.map_or_else(|| format!("'#{owner}'"), |user| user.name);
    anyhow!(
        "{} belongs to {user}, who could not open files that root has written: write sudo -u {user} before the command; \
         if the node does run as root, make root the owner of that directory first",
        data_dir.display()
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn data_directory_of_the_current_user_is_accepted_even_before_it_exists() {
        let own = tempfile::tempdir().expect("a directory");
        for data_dir in [own.path().to_owned(), own.path().join("not/yet")] {
            assert_eq!(owner(&data_dir), Some(Uid::effective()));
            check(&data_dir).expect("it is one's own");
        }
    }

    #[test]
    fn ownership_error_suggests_sudo_with_the_owners_name_or_uid() {
        let refused = |owner| refusal(Path::new("/var/lib/quartet"), Uid::from_raw(owner)).to_string();
        assert!(refused(0).contains(" sudo -u root before"), "{}", refused(0));
        assert!(refused(4_000_000_001).contains(" sudo -u '#4000000001' before"), "a user without a name");
    }
}
