//! Builds the shell commands that let the `quartet` service user read the old broker's certificate files, without taking access away from
//! Mosquitto.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use nix::unistd::{Gid, Group, User};

use crate::commands::shell::quoted;

/// The name of the user and of the group as which the systemd service runs.
const SERVICE: &str = "quartet";

/// The directories that the systemd unit hides from the service.
const HIDDEN: [&str; 4] = ["/home", "/root", "/tmp", "/var/tmp"];

/// The ownership and permissions of a file or a directory.
#[derive(Clone, Copy, Debug)]
struct Rights<'a> {
    is_directory: bool,
    is_of_service: bool,
    /// The name of the file's group, or its number if it has no name.
    group: &'a str,
    mode: u32,
}

/// Returns the shell commands, without duplicates, that give the service access to these files and their parent directories.
pub(super) fn commands(files: &BTreeSet<PathBuf>) -> Vec<String> {
    let service = User::from_name(SERVICE).ok().flatten();
    let mut commands = Vec::new();
    for path in files.iter().flat_map(|file| way_to(file)) {
        let Ok(found) = fs::metadata(&path) else { continue };
        let group = Group::from_gid(Gid::from_raw(found.gid())).ok().flatten();
        let rights = Rights {
            is_directory: found.is_dir(),
            is_of_service: service.as_ref().is_some_and(|service| service.uid.as_raw() == found.uid()),
            group: &group.map_or_else(|| found.gid().to_string(), |group| group.name),
            mode: found.mode(),
        };
        commands.extend(command(&path, rights).filter(|command| !commands.contains(command)));
    }
    commands
}

/// Returns the first of these files that is under a directory which the systemd unit hides.
pub(super) fn hidden(files: &BTreeSet<PathBuf>) -> Option<&Path> {
    let is_hidden =
        |file: &&Path| way_to(file).iter().any(|path| HIDDEN.iter().any(|hidden| path == Path::new(hidden)));
    files.iter().map(PathBuf::as_path).find(is_hidden)
}

/// All paths that must be accessible to read `file`: its parent directories, the file with symbolic links resolved, and the parents of
/// that.
fn way_to(file: &Path) -> BTreeSet<PathBuf> {
    let target = fs::canonicalize(file).unwrap_or_else(|_| file.to_owned());
    file.ancestors().skip(1).chain(target.ancestors()).map(Path::to_owned).collect()
}

fn command(path: &Path, Rights { is_directory, is_of_service, group, mode }: Rights<'_>) -> Option<String> {
    let (bit, letter) = if is_directory { (0o1, 'x') } else { (0o4, 'r') };
    let group_may = mode & (bit << 3) != 0;
    if is_of_service || mode & bit != 0 || (group_may && group == SERVICE) {
        None
    } else if group_may && group != "root" {
        Some(format!("usermod -aG {} {SERVICE}", quoted(Path::new(group))))
    } else {
        Some(format!("chgrp {SERVICE} {0} && chmod g+{letter} {0}", quoted(path)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn service_gets_read_access_by_joining_the_files_group_or_else_by_chgrp() {
        for (is_directory, group, mode, wanted) in [
            (false, "root", 0o644, None),
            (true, "root", 0o711, None),
            (false, "quartet", 0o640, None),
            (false, "ssl-cert", 0o640, Some("usermod -aG ssl-cert quartet")),
            (false, "mosquitto", 0o600, Some("chgrp quartet '/a b' && chmod g+r '/a b'")),
            (true, "root", 0o750, Some("chgrp quartet '/a b' && chmod g+x '/a b'")),
        ] {
            let rights = Rights { is_directory, is_of_service: false, group, mode };
            assert_eq!(command(Path::new("/a b"), rights).as_deref(), wanted);
            assert_eq!(command(Path::new("/a b"), Rights { is_of_service: true, ..rights }), None);
        }
    }
}
