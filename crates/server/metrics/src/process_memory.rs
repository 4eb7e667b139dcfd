//! The memory of this process, as the system reports it.

use quartet_host::machine::system_file;

/// The resident memory in bytes, now and at its highest; 0 where the system does not report it.
pub fn resident() -> (u64, u64) {
    let status = system_file("/proc/self/status").unwrap_or_default();
    let bytes = |name| kibibytes(&status, name).unwrap_or_default();
    (bytes("VmRSS:"), bytes("VmHWM:"))
}

/// The value of a line such as `VmRSS:   1234 kB`, in bytes.
pub fn kibibytes(text: &str, name: &str) -> Option<u64> {
    let line = text.lines().find_map(|line| line.strip_prefix(name))?;
    line.split_whitespace().next()?.parse::<u64>().ok()?.checked_mul(1024)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resident_memory_is_read_from_proc_status() {
        let (now, most) = resident();
        assert!(now > 100_000 && most >= now, "{now} and {most}");
        assert_eq!(kibibytes("VmPeak:\t 9 kB\nVmRSS:\t  12 kB\n", "VmRSS:"), Some(12_288));
        assert_eq!(kibibytes("nothing", "VmRSS:"), None);
    }
}
