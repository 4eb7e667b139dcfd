//! Resources that a process uses.

use anyhow::{Context, Result};

/// Anonymous resident memory of a process, in bytes: without pages of files that the system could free.
///
/// # Errors
///
/// Fails if the process is not running.
pub fn resident(pid: u32) -> Result<u64> {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).context("a process's status")?;
    let line = status.lines().find_map(|line| line.strip_prefix("RssAnon:")).context("no RssAnon")?;
    let kibibytes: u64 = line.split_whitespace().next().context("no number")?.parse()?;
    Ok(kibibytes * 1024)
}

/// Returns the number of open file descriptors of the process `pid`, and how many of them are TCP sockets from or to one of `ports`.
pub(crate) fn descriptors(pid: u32, ports: &[u16]) -> Result<(usize, usize)> {
    let open = std::fs::read_dir(format!("/proc/{pid}/fd")).context("a process's descriptors")?;
    let mut open: Vec<_> = open.flatten().filter_map(|entry| entry.path().read_link().ok()).collect();
    // Ignore the files of the checkpoint database. It is opened by the first checkpoint, whose timing depends on the machine's speed.
    open.retain(|path| !path.iter().any(|part| part == "checkpoints"));
    let has_port = |address: &str| ports.iter().any(|port| address.ends_with(&format!(":{port:04X}")));
    let is_such = |row: &&str| match row.split_whitespace().collect::<Vec<_>>()[..] {
        [_, local, remote, _, _, _, _, _, _, inode, ..] => {
            (has_port(local) || has_port(remote)) && open.contains(&format!("socket:[{inode}]").into())
        }
        _ => false,
    };
    Ok((open.len(), std::fs::read_to_string(format!("/proc/{pid}/net/tcp"))?.lines().filter(is_such).count()))
}
