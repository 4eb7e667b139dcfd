//! The process that listens on a port, as far as Linux tells.
//!
//! `/proc/net/tcp` and `tcp6` name the inode of the socket, and `/proc/PID/fd` the process that has it open. The descriptors of other
//! users' processes cannot be read.

use std::fs;

use quartet_chaos::cluster::has_socket;

/// The process as "by mosquitto (pid 812)", or what is known of it.
pub(crate) fn describe(port: u16) -> String {
    let by_other = "by a process of another user (another broker, mosquitto perhaps?)".to_owned();
    let Some(inode) = listening_inode(port) else { return by_other };
    match process_with(inode) {
        Some((pid, name)) => format!("by {name} (pid {pid})"),
        None => by_other,
    }
}

/// Whether any process listens on this port.
pub(crate) fn is_taken(port: u16) -> bool {
    listening_inode(port).is_some()
}

/// The inode of the socket that listens on this port.
fn listening_inode(port: u16) -> Option<u64> {
    ["/proc/net/tcp", "/proc/net/tcp6"].into_iter().find_map(|path| {
        let sockets = fs::read_to_string(path).ok()?;
        sockets.lines().skip(1).find_map(|line| inode(line, port))
    })
}

/// State number of a listening socket in those files.
const LISTEN: &str = "0A";

/// The inode in a line of those files, if its socket listens on this port.
fn inode(line: &str, port: u16) -> Option<u64> {
    let mut fields = line.split_whitespace();
    let local = fields.nth(1)?;
    let state = fields.nth(1)?;
    let inode = fields.nth(5)?;
    let (_, local_port) = local.rsplit_once(':')?;
    let same = u16::from_str_radix(local_port, 16).is_ok_and(|local| local == port);
    inode.parse().ok().filter(|_| same && state == LISTEN)
}

/// The process that has this socket open, and its name.
fn process_with(inode: u64) -> Option<(u32, String)> {
    let mut pids =
        fs::read_dir("/proc").ok()?.flatten().filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    let pid = pids.find(|pid| has_socket(*pid, inode))?;
    Some((pid, fs::read_to_string(format!("/proc/{pid}/comm")).unwrap_or_default().trim().to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_of_proc_net_tcp() {
        let line = "   0: 0100007F:075B 00000000:0000 0A 00000000:00000000 00:00000000 00000000  1000        0 424242 1";
        assert_eq!(inode(line, 1883), Some(424_242));
        assert_eq!(inode(line, 1884), None);
        assert_eq!(inode(&line.replace(" 0A ", " 01 "), 1883), None, "not listening");
        assert_eq!(inode("", 1883), None);
    }
}
