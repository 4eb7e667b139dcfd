//! `quartet dev --apply`: applies a file before any client is served, and again whenever it has changed.

use std::io::Write;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::Context;
use quartet_units::Span;

use super::Arguments;
use crate::cluster_file::ClusterFile;
use crate::commands::style::BAD;
use crate::commands::target::Target;

/// The polling interval. A file is applied only if it is the same in two consecutive polls, because an editor may still be writing it.
const LOOK: Duration = Duration::from_millis(500);

/// Watches a cluster file that has been applied, and the files that it refers to.
pub(crate) struct Follower {
    arguments: Arguments,
    /// The digest of the version that was tried last, or why it could not be read.
    tried: String,
}

/// Applies a file as soon as a node serves operators. Generated secrets go to the file `secrets`.
pub(crate) async fn apply_first(
    file: ClusterFile,
    secrets: PathBuf,
    target: Target,
) -> anyhow::Result<Follower> {
    let arguments = Arguments {
        file: file.path.clone(),
        if_changed: true,
        secrets: Some(secrets),
        wait: Some(Span(Duration::MAX)),
        is_for_dev: true,
        target,
        ..Arguments::default()
    };
    let tried = file.digest(false);
    arguments.apply(file).await.with_context(|| {
        format!(
            "{} is not applied, so no client is served; correct it, or start without --apply",
            arguments.file.display()
        )
    })?;
    Ok(Follower { arguments, tried })
}

impl Follower {
    /// Applies each change of the file, until the future is dropped.
    pub(crate) async fn run(mut self) {
        let mut seen = self.tried.clone();
        loop {
            tokio::time::sleep(LOOK).await;
            let path = self.arguments.file.clone();
            // Read the file on a blocking thread, because the load balancer shares this runtime's only thread.
            let look = move || {
                let file = ClusterFile::load(&path);
                (file.as_ref().map_or_else(ToString::to_string, |file| file.digest(false)), file)
            };
            let Ok((version, file)) = tokio::task::spawn_blocking(look).await else { return };
            if version == seen && version != self.tried {
                self.tried.clone_from(&version);
                if let Err(error) = async { self.arguments.apply(file?).await }.await {
                    writeln!(anstream::stderr(), "{BAD}error:{BAD:#} {error:#}").ok();
                }
            }
            seen = version;
        }
    }
}
