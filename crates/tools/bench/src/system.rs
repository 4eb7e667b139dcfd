//! Reads the CPU time and memory of processes from Linux's `/proc`. On other systems, the benchmark can measure only its own CPU time.

use std::fs;

use crate::Error;

/// Clock ticks a second in `/proc/PID/stat`: always 100 on Linux.
const TICKS: f64 = 100.0;

/// Bytes of a memory page in `/proc/PID/stat`, as on x86-64 and most other machines.
const PAGE: u64 = 4096;

/// The resources that processes use.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ResourceUse {
    /// CPU time so far, user and system, of all threads.
    pub(crate) seconds: f64,
    /// Resident memory in bytes.
    pub(crate) memory: u64,
}

/// Returns the total CPU time and resident memory of these processes.
pub(crate) fn used(pids: &[u32]) -> Result<ResourceUse, Error> {
    if !cfg!(target_os = "linux") && !pids.is_empty() {
        return Err(Error::Usage("--pid measures other processes only on Linux; leave it out".to_owned()));
    }
    let mut sum = ResourceUse::default();
    for pid in pids {
        let one = used_by(&pid.to_string())?;
        sum.seconds += one.seconds;
        sum.memory += one.memory;
    }
    Ok(sum)
}

/// Whose CPU time `own_seconds` measures: this whole process, or one thread.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Own {
    Process,
    /// The calling thread.
    Thread,
}

/// The user and system CPU time that this process or thread has used so far, in seconds.
#[cfg(target_os = "linux")]
pub(crate) fn own_seconds(of: Own) -> Result<f64, Error> {
    let used = match of {
        Own::Process => used_by(&std::process::id().to_string()),
        Own::Thread => used_by("thread-self"),
    };
    Ok(used?.seconds)
}

/// The user and system CPU time that this process or thread has used so far, in seconds.
#[cfg(not(target_os = "linux"))]
pub(crate) fn own_seconds(of: Own) -> Result<f64, Error> {
    let clock = match of {
        Own::Process => nix::time::ClockId::CLOCK_PROCESS_CPUTIME_ID,
        Own::Thread => nix::time::ClockId::CLOCK_THREAD_CPUTIME_ID,
    };
    let time =
        clock.now().map_err(|error| Error::System { what: "the processor time", source: error.into() })?;
    Ok(std::time::Duration::from(time).as_secs_f64())
}

fn used_by(process: &str) -> Result<ResourceUse, Error> {
    let path = format!("/proc/{process}/stat");
    let wrong = |why: String| Error::Process { process: process.to_owned(), path: path.clone(), why };
    let text = fs::read_to_string(&path).map_err(|error| wrong(error.to_string()))?;
    // The process name in parentheses may contain any character, so the fields are counted from the last `)`.
    let numbers: Vec<&str> =
        text.rsplit_once(')').map(|(_, rest)| rest.split_whitespace().collect()).unwrap_or_default();
    let field = |index: usize| -> Result<u64, Error> {
        let number = numbers.get(index).and_then(|word| word.parse().ok());
        number.ok_or_else(|| wrong(format!("no number in field {index} after the name")))
    };
    Ok(ResourceUse { seconds: (field(11)? + field(12)?) as f64 / TICKS, memory: field(21)? * PAGE })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn own_resource_use_is_readable_and_an_unknown_pid_is_an_error() {
        assert!(used_by("thread-self").expect("Linux").memory > PAGE);
        assert!(own_seconds(Own::Thread).is_ok() && own_seconds(Own::Process).is_ok());
        let error = used(&[u32::MAX]).expect_err("no such process").to_string();
        assert!(error.contains("process 4294967295"), "{error}");
    }
}
