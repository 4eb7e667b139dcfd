//! Makes `quartet doctor` run its checks as the operating-system user of the node.

use nix::unistd::Uid;
use quartet_configuration::Config;

use super::finding::{Finding, Severity};
use crate::commands::ownership;

/// If running as root, switches to the user who owns the data directory. The finding says as which user the other checks run.
pub(super) fn become_that_of_the_node(config: &Config) -> Finding {
    let (what, data_dir) = ("user", &config.node.data_dir);
    let remedy =
        "if the node runs as another user, write sudo -u USER before this command: root may read every file";
    match ownership::become_owner(data_dir) {
        Ok(true) => {
            Finding::good(what, format!("checked as {}, who owns node.data_dir", ownership::this_user()))
        }
        Ok(false) if Uid::effective().is_root() => {
            Finding::new(what, Severity::Unknown, "checked as root", remedy)
        }
        Ok(false) => Finding::good(what, format!("checked as {}", ownership::this_user())),
        Err(error) => Finding::new(what, Severity::Unknown, format!("checked as root: {error:#}"), remedy),
    }
}
