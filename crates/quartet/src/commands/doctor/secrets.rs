//! Checks whether the secrets of links can be read. A node starts without them, and its links fail when it has to run them.

use std::fs::{self, File};
use std::io;
use std::path::Path;

use quartet_configuration::Config;

use super::finding::{Finding, Severity};
use crate::commands::ownership;

pub(super) fn check(config: &Config) -> Option<Finding> {
    let directory = config.link_secrets()?;
    // The directory may be missing until a link needs it.
    let files = fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path());
    let is_closed =
        |path: &Path| File::open(path).is_err_and(|error| error.kind() == io::ErrorKind::PermissionDenied);
    let closed = [directory.to_owned()]
        .into_iter()
        .chain(files.filter(|path| path.is_file()))
        .find(|path| is_closed(path))?;
    let found = format!("user {} may not read {}", ownership::this_user(), closed.display());
    Some(Finding::new(
        "links.secrets",
        Severity::Poor,
        found,
        "change its owner or mode: links that name it fail on this node",
    ))
}
