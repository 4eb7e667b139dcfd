//! Replaces some functions of the C library for the whole program: the linker prefers these to those of a shared library.
//!
//! That reaches what no seam in our own code can: the timers of Tokio and h2, the hashers of std, openraft's random timeouts, and RocksDB's
//! syncs. Only the simulation's thread gets simulated clocks and randomness. RocksDB's background threads get the real ones.
#![allow(unsafe_code, reason = "these functions have the names and the pointers of C")]

use std::cell::Cell;
use std::ffi::{c_char, c_int, c_uint};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use std::{mem, ptr};

use nix::libc;

use super::{disk, machine, random, threads};

static HAS_SIMULATION: AtomicBool = AtomicBool::new(false);

thread_local! {
    static IS_SIMULATED: Cell<bool> = const { Cell::new(false) };
}

pub(super) fn take_over() {
    assert!(!HAS_SIMULATION.swap(true, Ordering::Relaxed), "a process can run only one simulation");
    IS_SIMULATED.set(true);
}

#[unsafe(no_mangle)]
unsafe extern "C" fn clock_gettime(clock: libc::clockid_t, into: *mut libc::timespec) -> c_int {
    let time = match (IS_SIMULATED.get(), clock) {
        (true, libc::CLOCK_MONOTONIC) => machine::current().monotonic_clock(),
        (true, libc::CLOCK_REALTIME) => machine::current().wall_clock(),
        // SAFETY: the system call has the contract of this function.
        _ => return unsafe { libc::syscall(libc::SYS_clock_gettime, clock, into) } as c_int,
    };
    // SAFETY: the caller has room for one value.
    unsafe {
        into.write(libc::timespec { tv_sec: time.as_secs() as _, tv_nsec: time.subsec_nanos().into() })
    };
    0
}

#[unsafe(no_mangle)]
unsafe extern "C" fn getrandom(into: *mut u8, length: usize, flags: c_uint) -> isize {
    if !IS_SIMULATED.get() {
        // SAFETY: the system call has the contract of this function.
        return unsafe { libc::syscall(libc::SYS_getrandom, into, length, flags) } as isize;
    }
    for at in 0..length {
        // SAFETY: the caller has room for `length` bytes.
        unsafe { into.add(at).write(random::number(0..=255) as u8) };
    }
    length as isize
}

/// Tokio calls this when it has no task to run, with the time to its next timer.
#[unsafe(no_mangle)]
unsafe extern "C" fn epoll_wait(
    epoll: c_int,
    into: *mut libc::epoll_event,
    most: c_int,
    millis: c_int,
) -> c_int {
    if !IS_SIMULATED.get() {
        // SAFETY: without a signal mask, `epoll_pwait` has the contract of this function.
        return unsafe { libc::epoll_pwait(epoll, into, most, millis, ptr::null()) };
    }
    threads::park(u64::try_from(millis).ok().map(Duration::from_millis));
    0
}

/// A status has the process id, and must be the same in each run.
#[unsafe(no_mangle)]
extern "C" fn getpid() -> libc::pid_t {
    if IS_SIMULATED.get() {
        return libc::pid_t::MAX;
    }
    // SAFETY: the system call has no arguments.
    unsafe { libc::syscall(libc::SYS_getpid) as libc::pid_t }
}

/// No packet of a simulation may reach a real network.
#[unsafe(no_mangle)]
extern "C" fn socket(domain: c_int, kind: c_int, protocol: c_int) -> c_int {
    assert!(!HAS_SIMULATION.load(Ordering::Relaxed), "a real socket is opened: use quartet_host::net");
    // SAFETY: the system call takes only numbers.
    unsafe { libc::syscall(libc::SYS_socket, domain, kind, protocol) as c_int }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn statvfs(path: *const c_char, into: *mut libc::statvfs) -> c_int {
    // SAFETY: on 64-bit Linux, `statvfs64` is another name for the function that this one replaces. It fills `into` if it succeeds.
    unsafe {
        let result = libc::statvfs64(path, into.cast());
        if result == 0 && IS_SIMULATED.get() {
            ((*into).f_frsize, (*into).f_bavail) = (1, machine::current().hardware().free_disk);
        }
        result
    }
}

/// Notes what would outlast a power cut. The real disk need not keep anything.
#[unsafe(no_mangle)]
extern "C" fn fsync(file: c_int) -> c_int {
    // SAFETY: zeros are a valid `stat`, and `fstat` gets room for one.
    let (result, status) = unsafe {
        let mut status: libc::stat = mem::zeroed();
        (libc::fstat(file, &raw mut status), status)
    };
    disk::note_sync(status.st_ino, status.st_size as u64);
    result
}

#[unsafe(no_mangle)]
extern "C" fn fdatasync(file: c_int) -> c_int {
    fsync(file)
}

/// Ends the process at once. Destructors would find nodes that still run.
pub(crate) fn exit(code: c_int) -> ! {
    // SAFETY: the function takes only a number.
    unsafe { libc::_exit(code) }
}
