//! The Linux-specific helpers that a local cluster needs. On other systems, [`require_linux`] refuses to start such a cluster.

#[cfg(target_os = "linux")]
mod netlink;

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

#[cfg(target_os = "linux")]
pub(super) use netlink::inode;

use crate::Error;

/// Returns an error on systems other than Linux. There the proxies cannot tell which node has opened a connection, so they could not
/// partition the nodes.
pub(crate) fn require_linux() -> Result<(), Error> {
    let refusal = "chaos starts a cluster of its own only on Linux, since it needs netlink and all of 127.0.0.0/8; \
                   start one with quartet dev, and name its nodes with --targets";
    if cfg!(target_os = "linux") { Ok(()) } else { Err(Error::Usage(refusal.to_owned())) }
}

/// Always `None`, because only Linux can look up the socket inode of a connection. A proxy closes any connection whose inode is unknown.
#[cfg(not(target_os = "linux"))]
pub(super) fn inode(_local: std::net::SocketAddrV4, _remote: std::net::SocketAddrV4) -> Option<u64> {
    None
}

/// Whether `/proc` shows that a process has a socket open.
pub(super) fn has_socket(pid: u32, inode: u64) -> bool {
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

/// Translates an absolute path in the mount namespace of process `pid` to a path that this process can open.
pub(super) fn path_of_process(pid: u32, path: &Path) -> PathBuf {
    format!("/proc/{pid}/root{}", path.display()).into()
}
