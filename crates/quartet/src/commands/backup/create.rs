//! `quartet backup create`: streams a backup from a running node into a file, and verifies it on the way.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, IsTerminal, Write};
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use clap::Args;
use futures::TryStreamExt;
use quartet_admin::members::{self, Member};
use quartet_admin::nodes::{Backup, ConfirmBackup, Role};
use quartet_replica::{BackupContents, BackupExaminer};

use super::progress::{expect_bytes, progress_bar};
use super::room::{Measuring, is_full};
use super::series::BackupSeries;
use super::{STANDARD, describe, show};
use crate::commands::progress::stop_signal;
use crate::commands::target::Target;
use crate::new_file;

/// How long a node may be silent: before it sends the next part it may have to write a large checkpoint.
const PART_TIMEOUT: Duration = Duration::from_secs(300);

/// How long to wait for a serving node. It is long, so that an unattended nightly backup does not fail because a machine is busy.
const NODE_TIMEOUT: Duration = Duration::from_secs(60);
const NODE_RETRY_PAUSE: Duration = Duration::from_secs(1);

/// How many times old backups may be deleted to free space for one new backup. Once is enough unless the state grows meanwhile. If deleting
/// frees nothing, as with file system snapshots, more rounds would only destroy more backups.
const ROUNDS_OF_DELETING: usize = 2;

/// Back up a running cluster into one file
///
/// The backup contains all sessions, queues, open handshakes, retained messages, settings, the
/// ACL, users, bans and tokens, and everything that was acknowledged to a client before the command began. Clients are
/// served meanwhile.
/// The file appears when it is complete. Only you can read it, since it contains what clients have
/// published, and the hashes of passwords.
///
/// Exit codes: 0 the backup is complete; 1 no backup was made.
///
/// Examples:
///   quartet backup create monday.backup
///   quartet backup create /backups --keep 7 --address 10.0.0.1:2884
///   kubectl exec quartet-0 -- quartet backup create - > monday.backup
#[derive(Args, Debug)]
#[command(verbatim_doc_comment)]
pub(crate) struct Arguments {
    /// File to write; - is standard output. An existing file is not overwritten
    #[arg(value_name = "FILE")]
    file: PathBuf,

    /// Treat FILE as a directory: write a timestamped backup there, then delete all but the newest COUNT timestamped backups
    ///
    /// On a full volume the oldest are deleted first, but never the newest complete one
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u16).range(1..))]
    keep: Option<u16>,
    #[command(flatten)]
    target: Target,
}

pub(crate) async fn run(arguments: Arguments) -> anyhow::Result<ExitCode> {
    let Arguments { file, keep, target } = arguments;
    let series = keep.map(|keep| BackupSeries::open(&file, keep)).transpose()?;
    let file = series.as_ref().map_or(file, BackupSeries::next_file);
    let node = &wait_for_node(&target).await?;
    if file.as_os_str() == STANDARD {
        let mut out = io::stdout().lock();
        if out.is_terminal() {
            bail!("a backup is no text for a terminal; name a file, or add > FILE to the command");
        }
        let contents = fetch(node, &mut out).await?;
        out.flush().map_err(write_failed)?;
        let redirected = File::from(out.as_fd().try_clone_to_owned()?);
        if redirected.metadata()?.is_file() {
            redirected.sync_all().map_err(write_failed)?;
        }
        confirm(node, &contents).await;
        // The summary goes to stderr, because stdout carries the backup.
        write!(anstream::stderr(), "{}", describe::summary(&contents, target.output))?;
        return Ok(ExitCode::SUCCESS);
    }
    let storing = async {
        match &series {
            Some(series) => store_in_series(node, &file, series).await,
            None => store(node, &file).await,
        }
    };
    // After a signal the incomplete file has to be removed, since it contains what clients have published.
    let contents = tokio::select! {
        stored = storing => stored?,
        ended = stop_signal() => {
            ended.context("signals")?;
            bail!("interrupted: there is no backup");
        }
    };
    confirm(node, &contents).await;
    series.iter().try_for_each(|series| series.prune(&file))?;
    write!(anstream::stdout(), "{}", describe::summary(&contents, target.output))?;
    Ok(ExitCode::SUCCESS)
}

async fn store(node: &Member, file: &Path) -> anyhow::Result<BackupContents> {
    let part = PartialFile::begin(file)?;
    let contents = fetch(node, &part.to).await?;
    part.finish(file).map(|()| contents)
}

/// Like [`store`], but deletes old backups and tries again if the volume is full.
async fn store_in_series(
    node: &Member,
    file: &Path,
    series: &BackupSeries,
) -> anyhow::Result<BackupContents> {
    for _ in 0..ROUNDS_OF_DELETING {
        // The number of missing bytes. It is unknown if creating or syncing the file fails, and 1 then frees as little as possible.
        let mut lacking = 1;
        let attempt = async {
            let part = PartialFile::begin(file)?;
            let mut to = Measuring { to: &part.to, lacking: 0 };
            let contents = fetch(node, &mut to).await?;
            if to.lacking > 0 {
                lacking = to.lacking;
                return Err(io::Error::from(io::ErrorKind::StorageFull).into());
            }
            part.finish(file).map(|()| contents)
        };
        match attempt.await {
            Err(error) if error.downcast_ref().is_some_and(is_full) => {}
            stored => return stored,
        }
        for old in series.make_room(lacking, |old| show::examine(old).is_ok())? {
            warn(&format!(
                "the volume is full, so {} was deleted early; enlarge the volume, or lower --keep",
                old.display()
            ));
        }
    }
    store(node, file).await
}

/// Tells the node that its backup is stored. The backup is good even if that fails.
async fn confirm(node: &Member, contents: &BackupContents) {
    if let Err(error) = node.address.ask(ConfirmBackup { bytes: contents.bytes }).await {
        warn(&format!("the backup is complete, but the metrics may not show it: {} {error}", node.name));
    }
}

/// Prints a warning to stderr. A write error must not end the backup, because stderr may go to a file on the same full volume.
fn warn(text: &str) {
    writeln!(anstream::stderr(), "warning: {text}").ok();
}

/// A node that serves, and not the leader if there is a choice, since the leader has the most work.
async fn wait_for_node(target: &Target) -> anyhow::Result<Member> {
    let (began, mut has_warned) = (Instant::now(), false);
    loop {
        // The timeout grows: a lost DNS query costs five seconds, and a job may get little processor time.
        let patient = target
            .addresses()?
            .into_iter()
            .map(|(name, address)| (name, address.with_least_timeout(began.elapsed())));
        let members = members::ask(&Vec::from_iter(patient)).await;
        let serving = members.iter().filter(|member| member.serving());
        if let Some(node) = serving.min_by_key(|member| member.role() == Some(Role::Leader)) {
            return Ok(node.clone());
        }
        let faults = members.iter().filter_map(|member| match &member.status {
            Ok(_) => member.fault(),
            Err(error) => Some(format!("{} {error}", member.name)),
        });
        let faults = faults.collect::<Vec<_>>().join("; ");
        let may_serve_soon =
            |member: &Member| matches!(member.status, Ok(_) | Err(quartet_admin::Error::Silent(..)));
        if began.elapsed() >= NODE_TIMEOUT || !members.iter().any(may_serve_soon) {
            bail!("no node can make a backup: {faults}");
        }
        if !std::mem::replace(&mut has_warned, true) {
            warn(&format!("{faults}; trying again for up to {NODE_TIMEOUT:?}"));
        }
        tokio::time::sleep(NODE_RETRY_PAUSE).await;
    }
}

/// Copies a backup from a node, and checks every row.
async fn fetch(node: &Member, mut to: impl Write) -> anyhow::Result<BackupContents> {
    let name = &node.name;
    let mut parts = node.ask(Backup { will_confirm: true }).await?;
    let (mut examiner, progress) = (BackupExaminer::default(), progress_bar("backing up"));
    loop {
        let part = tokio::time::timeout(PART_TIMEOUT, parts.try_next()).await;
        let part = part.with_context(|| format!("{name} has stopped sending the backup"))?;
        let part =
            part.map_err(|status| anyhow::anyhow!("{name} has given up the backup: {}", status.message()))?;
        let Some(part) = part else { break };
        expect_bytes(&progress, part.about_bytes);
        examiner.push(&part.content)?;
        to.write_all(&part.content).map_err(write_failed)?;
        progress.inc(part.content.len() as u64);
    }
    Ok(examiner.finish()?)
}

/// Turns a write error into plain text. `main` treats an `io::Error` for a closed pipe as success, but here it means an incomplete backup.
fn write_failed(error: io::Error) -> anyhow::Error {
    anyhow::anyhow!("writing the backup: {error}")
}

/// A file with a temporary name until it is complete. It is removed if it never is.
struct PartialFile {
    path: PathBuf,
    to: File,
}

impl PartialFile {
    fn begin(file: &Path) -> anyhow::Result<Self> {
        if fs::symlink_metadata(file).is_ok() {
            bail!("{} exists already: name another file, or remove it first", file.display());
        }
        let mut name = OsString::from(file);
        name.push(format!(".{}.part", std::process::id()));
        let path = PathBuf::from(name);
        let to = new_file::create(&path, new_file::PRIVATE);
        let to = to.with_context(|| format!("making {}", path.display()))?;
        // The lock tells others that the file is in use. Not every file system has locks.
        to.try_lock().ok();
        Ok(Self { path, to })
    }

    /// Gives the file its final name, durably. A file that has got this name in the meantime stays.
    fn finish(self, file: &Path) -> anyhow::Result<()> {
        self.to.sync_all().with_context(|| format!("syncing {}", self.path.display()))?;
        let named = match fs::hard_link(&self.path, file) {
            // FAT and many network shares have no hard links. There a file that gets this name at this very moment is overwritten.
            Err(_) if fs::symlink_metadata(file).is_err() => fs::rename(&self.path, file),
            named => named,
        };
        named.with_context(|| format!("naming it {}", file.display()))?;
        let parent = file.parent().filter(|parent| !parent.as_os_str().is_empty());
        let synced = File::open(parent.unwrap_or(Path::new("."))).and_then(|dir| dir.sync_all());
        synced.with_context(|| format!("syncing the directory of {}", file.display()))
    }
}

impl Drop for PartialFile {
    fn drop(&mut self) {
        fs::remove_file(&self.path).ok();
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn backup_file_appears_only_when_complete_is_private_and_overwrites_nothing() {
        let dir = tempfile::tempdir().expect("a directory");
        let names = || fs::read_dir(dir.path()).expect("it lists").count();
        let file = dir.path().join("monday.backup");
        drop(PartialFile::begin(&file).expect("begun"));
        assert_eq!(names(), 0, "what was given up is left");
        let part = PartialFile::begin(&file).expect("begun");
        (&part.to).write_all(b"all").expect("written");
        part.finish(&file).expect("named");
        assert_eq!(fs::metadata(&file).expect("there").permissions().mode() & 0o777, 0o600);
        assert!(PartialFile::begin(&file).is_err(), "it is there already");

        let other = dir.path().join("tuesday.backup");
        let part = PartialFile::begin(&other).expect("begun");
        fs::write(&other, "another's").expect("written");
        assert!(part.finish(&other).is_err(), "it has come meanwhile");
        assert_eq!(fs::read(&other).expect("there"), b"another's");
        assert_eq!(names(), 2, "more than the two files");
    }

    /// A closed pipe ends other commands with success, but a backup that was cut off is no backup.
    #[test]
    fn closed_pipe_during_a_backup_is_not_treated_as_success() {
        let error = write_failed(io::ErrorKind::BrokenPipe.into());
        assert!(error.downcast_ref::<io::Error>().is_none(), "{error}");
    }
}
