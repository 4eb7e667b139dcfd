//! `quartet cluster upgrade`: activates the newest cluster version now, if all nodes support it.

use std::process::ExitCode;

use anyhow::bail;
use clap::Args;
use quartet_admin::membership::Upgrade;
use quartet_broker::FLOOR_CLUSTER_VERSION;
use serde_json::json;

use super::change::ask_leader;
use super::cluster_version::ClusterVersion;
use crate::commands::target::Target;

/// Raise the cluster version (behaviour), which enables the features of the release that all nodes run
///
/// The leader does this automatically once cluster.upgrade_after has passed since the last node was upgraded.
/// After that, no node can be downgraded to the previous release. `quartet cluster status` shows the cluster
/// version as "behaviour".
///
/// The upgrade to behaviour 9 migrates settings and queue rules, and this command names each change.
///
/// Exit codes: 0 the new cluster version is in force; 1 refused, and the error names the nodes that run an older release,
/// or the limit that has dropped messages.
///
/// Examples:
///   quartet cluster upgrade
///   quartet cluster upgrade --address 10.0.0.1:2884
#[derive(Args, Debug)]
#[command(verbatim_doc_comment)]
pub(crate) struct Arguments {
    /// Upgrade to behaviour 9 although the disk budget, a quota or a retained limit has dropped messages within a day.
    /// Publishers then wait at that limit
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    target: Target,
}

pub(crate) async fn run(arguments: Arguments) -> anyhow::Result<ExitCode> {
    let target = arguments.target;
    // Check for old nodes here: the leader would not fail, but would choose the highest cluster version that all nodes support.
    // Below the floor, that is what the operator needs.
    let members = target.members().await?;
    if let Some(ClusterVersion { in_force, newest, old, .. }) = ClusterVersion::of(&members)
        && newest > in_force
        && in_force >= FLOOR_CLUSTER_VERSION.into()
        && !old.is_empty()
    {
        bail!(
            "behaviour {newest} is not known by every node: {}; upgrade them first: nothing has changed",
            old.join(", ")
        );
    }
    let reply = ask_leader(&target, Upgrade { force: arguments.force }).await?;
    let already = if reply.changed { "" } else { " already" };
    let mut lines = vec![format!("behaviour {} is in force{already}", reply.cluster_version)];
    lines.extend(reply.migrated.iter().map(|change| format!("  {change}")));
    let answer =
        json!({ "behaviour": reply.cluster_version, "changed": reply.changed, "migrated": reply.migrated });
    target.print(&answer, |_| lines.join("\n"))
}
