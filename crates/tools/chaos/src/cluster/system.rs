//! What a local cluster needs of Linux. On other systems [`require_linux`] refuses to start one.

#[cfg(target_os = "linux")]
mod netlink;

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

#[cfg(target_os = "linux")]
pub(super) use netlink::inode;

use crate::Error;

/// Refuses a local cluster on other systems. Its proxies could not tell there which node has opened a connection, so they would cut no wire.
pub(crate) fn require_linux() -> Result<(), Error> {
    let refusal = "chaos starts a cluster of its own only on Linux, since it needs netlink and all of 127.0.0.0/8; \
                   start one with quartet dev, and name its nodes with --targets";
    if cfg!(target_os = "linux") { Ok(()) } else { Err(Error::Usage(refusal.to_owned())) }
}

/// Only Linux names the socket of a connection. A proxy closes each connection without one.
#[cfg(not(target_os = "linux"))]
pub(super) fn inode(_local: std::net::SocketAddrV4, _remote: std::net::SocketAddrV4) -> Option<u64> {
    None
}

/// Whether `/proc` shows that a process has a socket open.
pub fn has_socket(pid: u32, inode: u64) -> bool {
    let wanted = format!("socket:[{inode}]");
    let Ok(open) = fs::read_dir(format!("/proc/{pid}/fd")) else { return false };
    let is_wanted = |file: fs::DirEntry| {
        fs::read_link(file.path()).is_ok_and(|target| target.as_os_str() == wanted.as_str())
    };
    open.flatten().any(is_wanted)
}

/// Waits until a SIGSTOP has taken effect, or the process is gone.
pub(super) async fn until_suspended(pid: u32) {
    let runs = |status: String| !status.contains("State:\tT") && !status.contains("State:\tZ");
    while fs::read_to_string(format!("/proc/{pid}/status")).is_ok_and(runs) {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
}

/// Resident memory of a process in bytes.
pub(super) fn memory(pid: u32) -> Option<u64> {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"))?;
    line.split_whitespace().next()?.parse::<u64>().ok().map(|kilobytes| kilobytes * 1024)
}

/// Where this process finds an absolute path of another process, which has mounts of its own.
pub(super) fn path_of_process(pid: u32, path: &Path) -> PathBuf {
    format!("/proc/{pid}/root{}", path.display()).into()
}
