//! Checks whether the clock is synchronised. Expiries follow the leader's clock, and any node may lead.

use std::path::Path;
use std::process::Command;

use super::finding::{Finding, Severity};

const WHAT: &str = "clock";

/// This file exists once systemd's NTP client has synchronised the clock.
const KEPT: &str = "/run/systemd/timesync/synchronized";

pub(super) fn check() -> Finding {
    let asked = Command::new("timedatectl").args(["show", "--property=NTPSynchronized", "--value"]).output();
    let word = asked.ok().filter(|answer| answer.status.success());
    let word = word.map(|answer| String::from_utf8_lossy(&answer.stdout).trim().to_owned());
    judge(word.as_deref(), Path::new(KEPT).exists())
}

fn judge(timedatectl: Option<&str>, kept: bool) -> Finding {
    match timedatectl {
        _ if kept => Finding::good(WHAT, "synchronised"),
        Some("yes") => Finding::good(WHAT, "synchronised"),
        Some("no") => Finding::new(
            WHAT,
            Severity::Poor,
            "it is not synchronised, and sessions and messages expire by it while this node leads",
            "run an NTP client, as chrony or systemd-timesyncd",
        ),
        _ => Finding::new(
            WHAT,
            Severity::Unknown,
            "this system does not tell whether it is synchronised",
            "a container has the clock of its machine: check it there",
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_clock_that_is_not_synchronised_is_reported() {
        assert_eq!(judge(Some("no"), false).severity, Severity::Poor);
        assert_eq!(judge(Some("no"), true).severity, Severity::Good);
        assert_eq!(judge(Some("yes"), false).severity, Severity::Good);
        assert_eq!(judge(None, false).severity, Severity::Unknown);
        assert_eq!(judge(Some(""), false).severity, Severity::Unknown);
    }
}
