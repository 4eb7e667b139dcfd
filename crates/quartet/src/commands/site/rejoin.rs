//! `quartet site rejoin`: prepares a stopped node of a lost site to join the cluster that replaced its own.

use anyhow::Context;
use clap::Args;
use futures::future::join_all;
use quartet_admin::nodes::{GetNode, Node};
use quartet_admin::sites::{ClusterRank, ReplacedCluster};
use quartet_broker::Mutants;
use quartet_configuration::{Config, Overrides};
use quartet_operators::admin::address;
use quartet_replica::sites::fence::Greeting;
use quartet_replica::sites::{ForkDecision, Lineage, Predecessor, Standing, rejoin};
use quartet_replica::{MemberStatus, StoppedDisk};
use serde_json::json;

use super::saved_files;
use crate::commands::config_file::ConfigFile;
use crate::commands::output::Output;
use crate::commands::ownership;
use crate::commands::shell::quoted;

/// Prepare a node of a lost site to rejoin the cluster after another site was promoted
///
/// Run it on each old node while the node is stopped. It saves the messages that the new cluster lacks into a
/// file with one JSON object per line, lists the lost changes of operators as commands, and moves the old data
/// aside. Nothing is deleted. At its next start the node joins as a standby.
///
/// Exit codes: 0 done, now or before; 1 the node runs, or no cluster has replaced its own.
///
/// Examples:
///   quartet site rejoin --config /etc/quartet/quartet.toml
#[derive(Args, Debug)]
#[command(verbatim_doc_comment)]
pub(crate) struct Arguments {
    #[command(flatten)]
    config: ConfigFile,

    #[command(flatten)]
    output: Output,
}

pub(super) async fn run(arguments: &Arguments) -> anyhow::Result<()> {
    let config = Config::load(&arguments.config.path()?, Overrides::of_process(&[]))?;
    ownership::check(&config.node.data_dir)?;
    let said = leave_old_cluster(&config).await?;
    Ok(arguments.output.print(&json!({ "node": config.node.name, "notes": said }), |_| {
        format!("{}\nstart this node now", said.join("\n"))
    })?)
}

/// Saves the messages and changes that the new cluster lacks, and moves the node's old data aside. Returns the lines to print for the
/// operator.
pub(crate) async fn leave_old_cluster(config: &Config) -> anyhow::Result<Vec<String>> {
    let Some(disk) = StoppedDisk::open(&config.for_node().replica)? else {
        return Ok(vec!["the old data is set aside already".to_owned()]);
    };
    let fenced_by = disk.fence()?.map(|fence| fence.by);
    let (own, members) = match disk.cluster() {
        // If the node was fenced (marked as replaced), continue even though its state is unreadable: its log is still worth saving.
        Err(_) if fenced_by.is_some() => {
            (Lineage { cluster_id: disk.content.identity().cluster_id, ..Lineage::default() }, Vec::new())
        }
        read => read?,
    };
    if members.is_empty() && fenced_by.is_none() {
        disk.retire()?;
        return Ok(vec!["this node had got nothing of its cluster yet, and is empty again".to_owned()]);
    }
    // Prefer the members' answer to `fenced_by`, because the cluster that fenced this node may itself have been replaced since.
    let successor = match disk.successor() {
        Some(prepared) => Some(prepared),
        None => ask_members(config, &own, members).await?.or(fenced_by),
    };
    let successor = successor.context(
        "no member says that the cluster of this node is replaced, so nothing was changed; start the \
             node as it is, or check the network",
    )?;
    let aside = disk.retired_dir();
    if disk.successor().is_some() && !successor.is_relative_of(&own) {
        disk.retire()?;
        return Ok(vec![format!(
            "the restored data has never served, and is in {}; delete it when the node has joined",
            quoted(&aside)
        )]);
    }
    let mut said = saved_files::write(&disk, &rejoin::lost_parts(&own, &successor, Mutants::default()))
        .with_context(|| format!("{} cannot be written; make room, and try again", aside.display()))?;
    disk.retire()?;
    said.push(format!("the old data is in {}; delete it when the node has joined and you have published or copied lost-messages.jsonl", quoted(&aside)));
    if successor.promoted_site().is_none() && own.fork_point(successor.cluster_id).is_none() {
        said.push(format!(
            "the cluster was recovered without this node, so it waits for: quartet cluster add {} HOST:PORT",
            config.node.name
        ));
    }
    Ok(said)
}

/// Asks the members and the seeds which cluster has taken the place of `own`.
async fn ask_members(
    config: &Config,
    own: &Lineage,
    members: Vec<MemberStatus>,
) -> anyhow::Result<Option<Lineage>> {
    let (here, seeds) =
        (address::of(config)?, config.for_node().replica.seeds.into_iter().map(|seed| seed.peer_address));
    let addresses = std::collections::BTreeSet::from_iter(
        members.into_iter().map(|member| member.peer_address).chain(seeds),
    );
    let answers =
        join_all(addresses.into_iter().map(async |address| here.beside(address).ask(GetNode {}).await)).await;
    Ok(rejoin::successor(own, &Vec::from_iter(answers.into_iter().flatten().filter_map(greeting))).cloned())
}

fn greeting(node: Node) -> Option<Greeting> {
    let id = |text: &str| u128::from_str_radix(text, 16).ok();
    let predecessor = |ReplacedCluster { cluster_id, term, index, date, promoted_site }| {
        Some(Predecessor { cluster_id: id(&cluster_id)?, term, index, date, promoted_site })
    };
    let ClusterRank { rank, claim, .. } = Some(node.rank).filter(|rank| !rank.is_replaced)?;
    let standing = Standing {
        rank,
        inherited: claim,
        decision: if claim == rank { ForkDecision::Stays } else { ForkDecision::Undecided },
    };
    let lineage = Lineage {
        cluster_id: id(&node.cluster_id)?,
        standing,
        predecessors: node.predecessors.into_iter().filter_map(predecessor).collect(),
    };
    Some(Greeting { lineage, has_leader: node.serving || node.standing_by, ..Greeting::default() })
}
