//! Checks whether the process may open as many files and sockets as its connections need.

use quartet_configuration::Config;
use quartet_edge::limits::capacity::Capacity;
use quartet_edge::limits::open_files;

use super::finding::{Finding, Severity};

pub(super) fn check(config: &Config) -> Finding {
    judge(open_files::raise_limit(), u64::from(config.limits.capacity().or(Capacity::FIXED).connections))
}

fn judge(limit: u64, connections: u64) -> Finding {
    let needed = open_files::needed(connections);
    let what = "open files";
    if limit >= needed {
        return Finding::good(what, format!("{limit} allowed, {needed} needed"));
    }
    Finding::new(
        what,
        Severity::Poor,
        format!(
            "{limit} allowed, and limits.maximum_connections = {connections} needs {needed}: the node accepts {} clients",
            open_files::connections(limit, connections)
        ),
        format!(
            "start the node with LimitNOFILE={needed} (systemd) or ulimit -n {needed}, or lower limits.maximum_connections"
        ),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn too_low_open_file_limit_is_reported_with_the_needed_number() {
        assert_eq!(judge(11_024, 10_000).severity, Severity::Good);
        let finding = judge(11_023, 10_000);
        assert_eq!(finding.severity, Severity::Poor);
        assert!(finding.remedy.contains("LimitNOFILE=11024"), "{finding:?}");
    }
}
