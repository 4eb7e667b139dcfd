//! Writes and removes the PID file that `node.pid_file` configures.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Context;
use nix::sys::signal::kill;
use nix::unistd::Pid;

/// A file with the id of this process, for scripts. It is removed when the node stops in order, if no other process has written its own id.
#[derive(Debug)]
pub(super) struct PidFile {
    path: PathBuf,
}

impl PidFile {
    /// Writes the PID file, unless it names a running process. That process may be the same node, if this is a second start by mistake.
    pub(super) fn create(path: &Path) -> anyhow::Result<Self> {
        let file = Self { path: path.to_owned() };
        if file.pid().is_none_or(|pid| kill(pid, None) == Err(nix::errno::Errno::ESRCH)) {
            file.take_over()?;
        }
        Ok(file)
    }

    fn pid(&self) -> Option<Pid> {
        fs::read_to_string(&self.path).ok()?.trim().parse().ok().map(Pid::from_raw)
    }

    /// Overwrites the PID file unconditionally. That is safe once this process holds the node's ports and data directory.
    pub(super) fn take_over(&self) -> anyhow::Result<()> {
        let path = &self.path;
        let text = format!("{}\n", std::process::id());
        let unfinished = path.with_extension(format!("{}.unfinished", std::process::id()));
        path.parent()
            .map_or(Ok(()), fs::create_dir_all)
            .and_then(|()| fs::write(&unfinished, text))
            .and_then(|()| fs::rename(&unfinished, path))
            .with_context(|| {
                format!(
                    "node.pid_file {} cannot be written; correct the path, or leave the key out",
                    path.display()
                )
            })
    }
}

impl Drop for PidFile {
    fn drop(&mut self) {
        if self.pid() == Some(Pid::this()) {
            // Ignore a failure: it leaves a stale PID file, which its readers must expect anyway.
            let _removed = fs::remove_file(&self.path);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pid_file_of_a_running_process_is_overwritten_only_by_take_over() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("pid");
        fs::write(&path, Pid::parent().to_string()).expect("written");
        let file = PidFile::create(&path).expect("left alone");
        assert_eq!(file.pid(), Some(Pid::parent()));
        file.take_over().expect("written");
        assert_eq!(file.pid(), Some(Pid::this()));
    }

    #[test]
    fn a_pid_file_is_removed_unless_another_process_has_written_it() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("new/pid");
        let file = PidFile::create(&path).expect("written");
        assert_eq!(fs::read_to_string(&path).expect("there").trim(), std::process::id().to_string());
        drop(file);
        assert!(!path.exists());
        let file = PidFile::create(&path).expect("written");
        fs::write(&path, "1\n").expect("taken over");
        drop(file);
        assert_eq!(fs::read_to_string(&path).expect("left"), "1\n");
    }

    #[test]
    fn unwritable_pid_file_gives_a_one_line_error() {
        let error = PidFile::create(Path::new("/proc/nowhere/pid")).expect_err("refused");
        let said = format!("{error:#}");
        assert!(said.starts_with("node.pid_file /proc/nowhere/pid cannot be written;"), "{said}");
        assert!(!said.contains('\n'));
    }
}
