//! Code that differs between Linux and macOS.
//!
//! Code uses `#[cfg]` only where it would not compile on the other system. `scripts/check-mac.sh` checks that the macOS variants compile.

pub(crate) mod port_holder;

use std::ffi::CStr;
use std::path::{Path, PathBuf};
use std::{env, fs, io};

use nix::unistd::Gid;
use quartet_edge::system::sysctl;

const IS_LINUX: bool = cfg!(target_os = "linux");

/// mimalloc is the allocator on Linux only; `Cargo.toml` explains why other systems keep their default.
#[cfg(target_os = "linux")]
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Keeps returning memory to the system once it has been free for a second. By itself, mimalloc waits four seconds, and returns memory
/// only while the program allocates. An idle node could then stay above its memory mark, and refuse clients.
#[cfg(target_os = "linux")]
pub(crate) async fn return_freed_memory() {
    mimalloc::option_set(mimalloc::sys::mi_option_arena_purge_mult, 1);
    loop {
        quartet_replica::tick(quartet_replica::IDLE_TICK).await;
        mimalloc::collect(false);
    }
}

/// A warning that this operating system is unfit for production, and the remedy. `None` on Linux.
pub(crate) const CAVEAT: Option<(&str, &str)> = match IS_LINUX {
    true => None,
    false => Some((
        "this system is for development only: a node cannot measure its memory, so limits.memory_mark does not protect it",
        "run servers on Linux",
    )),
};

/// Gives this process the supplementary groups of a user, or none.
#[cfg(target_os = "linux")]
pub(crate) fn set_groups(user: Option<(&CStr, Gid)>) -> anyhow::Result<()> {
    match user {
        Some((name, group)) => Ok(nix::unistd::initgroups(name, group)?),
        None => Ok(nix::unistd::setgroups(&[])?),
    }
}

/// Always fails outside Linux. If the process kept root's groups, permission checks would pass that fail for the real user.
#[cfg(not(target_os = "linux"))]
pub(crate) fn set_groups(_user: Option<(&CStr, Gid)>) -> anyhow::Result<()> {
    anyhow::bail!("Quartet can change its groups only on Linux")
}

/// The name of this machine.
pub(crate) fn host_name() -> Option<String> {
    kernel_setting("kernel/hostname", "kern.hostname")
}

/// The first port that the system uses for outgoing connections.
pub(crate) fn first_outgoing_port() -> Option<u16> {
    let range = kernel_setting("net/ipv4/ip_local_port_range", "net.inet.ip.portrange.first")?;
    range.split_whitespace().next()?.parse().ok()
}

fn kernel_setting(on_linux: &str, on_macos: &str) -> Option<String> {
    let text = if IS_LINUX {
        fs::read_to_string(Path::new("/proc/sys").join(on_linux)).ok()?
    } else {
        sysctl(on_macos)?
    };
    Some(text.trim().to_owned())
}

/// Returns a path to the running executable. On Linux, the path works even after an upgrade has replaced the file.
pub(crate) fn this_program() -> io::Result<PathBuf> {
    match env::current_exe() {
        Ok(path) if path.exists() => Ok(path),
        _ if IS_LINUX => Ok("/proc/self/exe".into()),
        other => other,
    }
}
