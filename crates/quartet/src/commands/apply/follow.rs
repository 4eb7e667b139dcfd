//! `quartet dev --apply`: applies a file whenever it has changed.

use std::io::Write;
use std::path::PathBuf;
use std::time::Duration;

use quartet_units::Span;

use super::Arguments;
use crate::cluster_file::ClusterFile;
use crate::commands::style::BAD;
use crate::commands::target::Target;

/// The polling interval. A file is applied only if it is the same in two consecutive polls, because an editor may still be writing it.
const LOOK: Duration = Duration::from_millis(500);

/// Watches the cluster file and the files that it refers to, and applies each change to the cluster in `dir`. Runs until the future is
/// dropped.
pub(crate) async fn run(file: PathBuf, dir: PathBuf) {
    let (secrets, wait) = (Some("-".into()), Some(Span(Duration::MAX)));
    let arguments = Arguments {
        file,
        if_changed: true,
        secrets,
        wait,
        target: Target::local(dir),
        ..Arguments::default()
    };
    let (mut seen, mut tried) = (None, None);
    loop {
        let path = arguments.file.clone();
        // Read the file on a blocking thread, because the load balancer shares this runtime's only thread.
        let look = move || {
            let file = ClusterFile::load(&path);
            (Some(file.as_ref().map_or_else(ToString::to_string, |file| file.digest(false))), file)
        };
        let Ok((version, file)) = tokio::task::spawn_blocking(look).await else { return };
        if version == seen && version != tried {
            tried.clone_from(&version);
            if let Err(error) = async { arguments.apply(file?).await }.await {
                writeln!(anstream::stderr(), "{BAD}error:{BAD:#} {error:#}").ok();
            }
        }
        seen = version;
        tokio::time::sleep(LOOK).await;
    }
}
