//! Operating system calls that differ between Linux and macOS.
//!
//! A branch is behind `#[cfg]` only if it does not compile on the other system. `scripts/check-mac.sh` compiles those for macOS.

mod control_group;

use std::io;
use std::os::fd::AsFd;
use std::path::Path;
use std::process::Command;
use std::sync::LazyLock;

use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use quartet_host::machine::system_file;
use quartet_metrics::process_memory::kibibytes;

const IS_LINUX: bool = cfg!(target_os = "linux");

/// Whether accepted sockets get the options of TCP keepalive from their listener. macOS would probe the listener itself, and close it
/// when nobody answers.
pub const INHERITS_KEEPALIVE: bool = IS_LINUX;

/// The bytes of memory for each core that is used. The password hashes of half the cores then take less than a tenth of it.
const MEMORY_OF_A_CORE: u64 = 128 << 20;

/// `OPEN_MAX` of macOS: a limit of open files that it always grants.
const OPEN_MAX: u64 = 10_240;

/// The highest limit of open files that works under this hard limit. On macOS the hard limit is infinite, but the kernel has its own.
pub(crate) fn highest_file_limit(hard: u64) -> u64 {
    if IS_LINUX { hard } else { hard.min(sysctl_number("kern.maxfilesperproc").unwrap_or(OPEN_MAX)) }
}

/// The free disk space that this process may use on the file system of `directory`, in bytes.
///
/// # Errors
/// Fails if the `statvfs` call fails.
pub fn free_bytes(directory: &Path) -> io::Result<u64> {
    let disk = nix::sys::statvfs::statvfs(directory)?;
    let blocks = disk.blocks_available();
    #[cfg(target_os = "macos")]
    let blocks = u64::from(blocks);
    Ok(blocks.saturating_mul(disk.fragment_size()))
}

/// The anonymous memory of this process in bytes. Only Linux reports it.
pub fn anonymous_memory() -> Option<u64> {
    kibibytes(&system_file("/proc/self/status")?, "RssAnon:")
}

/// The socket buffers that count towards the memory limit of this process's container.
#[derive(Debug)]
pub(crate) struct SocketBuffers {
    statistics_file: String,
}

impl SocketBuffers {
    /// `None` unless they count towards a limit of at most `highest` bytes.
    pub(crate) fn under_limit(highest: u64) -> Option<Self> {
        let file = control_group::statistics_file(|path| system_file(path.to_str()?), highest)?;
        Some(Self { statistics_file: file.into_os_string().into_string().ok()? })
    }

    pub(crate) fn bytes(&self) -> Option<u64> {
        control_group::socket_bytes(&system_file(&self.statistics_file)?)
    }
}

/// The cores for which this process has memory. A small container on a large machine sees all of its cores, and each thread has a heap
/// of its own, or computes a password hash of 19 MiB.
pub fn usable_cores() -> usize {
    cores_within(quartet_host::machine::cores(), allowed_memory())
}

fn cores_within(cores: usize, memory: Option<u64>) -> usize {
    let affordable = usize::try_from(memory.unwrap_or(u64::MAX) / MEMORY_OF_A_CORE).unwrap_or(usize::MAX);
    cores.min(affordable.max(2))
}

/// The bytes of memory that this process may use: the machine's memory, or its cgroup limit if that is lower.
pub fn allowed_memory() -> Option<u64> {
    static OF_A_MAC: LazyLock<Option<u64>> = LazyLock::new(|| sysctl_number("hw.memsize"));
    if !IS_LINUX {
        return *OF_A_MAC;
    }
    let machine = system_file("/proc/meminfo").and_then(|text| kibibytes(&text, "MemTotal:"));
    let group = control_group::memory_limit(|path| system_file(path.to_str()?));
    [machine, group].into_iter().flatten().min()
}

/// Reads a macOS kernel setting. Runs the `sysctl` program, since the system call would need `unsafe` code.
pub fn sysctl(name: &str) -> Option<String> {
    let answer = Command::new("/usr/sbin/sysctl").args(["-n", name]).output().ok()?;
    String::from_utf8(answer.stdout).ok().filter(|_| answer.status.success())
}

fn sysctl_number(name: &str) -> Option<u64> {
    sysctl(name)?.trim().parse().ok()
}

/// The number of bytes that the peer's TCP has acknowledged on this socket. `None` if it is not a TCP socket.
///
/// Successful writes would show the peer's progress much later: Linux reports a socket as writable only when a third of its buffer is free,
/// and that may be over 1 MiB.
#[cfg(target_os = "linux")]
pub(crate) fn delivered_bytes(socket: &impl AsFd) -> Option<u64> {
    use nix::{getsockopt_impl, libc, sockopt_impl};

    // The start of `struct tcp_info`, up to `tcpi_bytes_acked` (Linux 4.1). Its fields never move, and newer ones follow.
    sockopt_impl!(TcpInfo, GetOnly, libc::IPPROTO_TCP, libc::TCP_INFO, [u64; 16]);
    nix::sys::socket::getsockopt(socket, TcpInfo).ok().map(|[.., bytes_acked]| bytes_acked)
}

/// Always `None`, because the acknowledged bytes are only read on Linux. Elsewhere, only writes and MQTT acknowledgements show a client's
/// progress.
#[cfg(not(target_os = "linux"))]
pub(crate) fn delivered_bytes(_socket: &impl AsFd) -> Option<u64> {
    None
}

/// Limits the unsent data that the kernel buffers to `bytes`, for this socket and for the sockets that it accepts.
#[cfg(target_os = "linux")]
pub fn limit_unsent(socket: &impl AsFd, bytes: u32) {
    // A socket that refuses this option still works.
    let _unlimited = socket2::SockRef::from(socket).set_tcp_notsent_lowat(bytes);
}

/// Does nothing, because the send buffers of macOS are small anyway.
#[cfg(not(target_os = "linux"))]
pub fn limit_unsent(_socket: &impl AsFd, _bytes: u32) {}

/// Sends the TCP acknowledgement that the kernel has delayed.
#[cfg(target_os = "linux")]
pub(crate) fn acknowledge_input(socket: &impl AsFd) {
    // The acknowledgement then goes with the next write.
    let _delayed = socket2::SockRef::from(socket).set_tcp_quickack(true);
}

/// Does nothing, because macOS has no such option.
#[cfg(not(target_os = "linux"))]
pub(crate) fn acknowledge_input(_socket: &impl AsFd) {}

/// Whether the kernel wants more bytes for this socket. If not, it tells the runtime when it does.
pub(crate) fn wants_bytes(socket: &impl AsFd) -> bool {
    poll(&mut [PollFd::new(socket.as_fd(), PollFlags::POLLOUT)], PollTimeout::ZERO) != Ok(0)
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};
    use std::net::{TcpListener, TcpStream};
    use std::os::unix::net::UnixStream;

    use super::*;

    #[test]
    fn small_container_on_a_large_machine_uses_few_cores() {
        let memories = [Some(64 << 20), Some(1 << 30), Some(64 << 30), None];
        assert_eq!(memories.map(|memory| cores_within(96, memory)), [2, 8, 96, 96]);
        assert_eq!(cores_within(1, Some(1 << 30)), 1);
    }

    #[test]
    fn delivered_bytes_are_those_that_the_peer_has_confirmed() -> io::Result<()> {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let mut client = TcpStream::connect(listener.local_addr()?)?;
        let (mut server, _) = listener.accept()?;
        let before = delivered_bytes(&server);
        server.write_all(&[7; 1000])?;
        client.read_exact(&mut [0; 1000])?;
        // Send a byte back, because its segment carries the TCP acknowledgement.
        client.write_all(b"x")?;
        server.read_exact(&mut [0])?;
        assert_eq!(delivered_bytes(&server).zip(before).map(|(after, before)| after - before), Some(1000));
        assert_eq!(delivered_bytes(&UnixStream::pair()?.0), None);
        Ok(())
    }
}
